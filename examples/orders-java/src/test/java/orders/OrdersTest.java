package orders;

import static java.util.Collections.frequency;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.util.ArrayList;
import java.util.List;
import sordini.Broker;
import sordini.SeededTest;
import sordini.WithBroker;

/** One test of the order service. It names no fault; {@code -Dsordini.seeds=50} adds them. */
@WithBroker(topics = {"orders:3:3", "invoices:3:3", "unconfirmed:1:3"}, nodes = 3)
class OrdersTest {
    @SeededTest
    void eachOrderIsBilledOnce(Broker broker) throws InterruptedException {
        var confirmed = new ArrayList<String>();
        List<String> invoices;
        try (var billing = new BillingService(broker.bootstrap());
                var checkout = new Checkout(broker.bootstrap())) {
            broker.onRestart("billing", billing::restart);
            for (int number = 0; number < 20; number++) {
                if (checkout.place("order-" + number)) confirmed.add("order-" + number);
                Thread.sleep(50); // customers arrive while billing works
            }
            broker.waitForGroup("billing", "orders");
            broker.calm();
            invoices = Accounts.readInvoices(broker.bootstrap());
        }

        assertFalse(confirmed.isEmpty(), "no order was confirmed");
        var unbilled = confirmed.stream().filter(order -> !invoices.contains(order));
        assertEquals(List.of(), unbilled.toList(), "confirmed, but never billed");
        var repeated = invoices.stream().filter(order -> frequency(invoices, order) > 1);
        assertEquals(List.of(), repeated.distinct().toList(), "billed twice");
        if (System.getProperty("orders.bug", "").isEmpty()) {
            assertEquals(List.of(), broker.report().bugs(), "the report names a bug");
        }
    }
}
