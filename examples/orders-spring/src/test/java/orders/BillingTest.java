package orders;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import sordini.Broker;
import sordini.NewRecord;
import sordini.SeededTest;
import sordini.SharedBroker;
import sordini.StoredRecord;

@SpringBootTest
@SharedBroker(topics = {"orders", "orders-retry", "orders-dlt", "invoices"}, nodes = 3)
class BillingTest {
    @Autowired Broker broker;

    @SeededTest
    void eachOrderIsBilledOnceOrGivenUp() {
        order("a", "valid");
        order("b", "busy");
        order("c", "expired");
        order("d", "valid");
        broker.waitForGroup("billing-retry", "orders-retry");
        broker.calm();

        var billed = keys("invoices");
        assertEquals(List.of("a", "b", "d"), billed.stream().distinct().toList(), "billed");
        assertEquals(3, billed.size(), "invoices");
        assertEquals(List.of("c"), keys("orders-dlt"), "given up");
        assertEquals(List.of(), broker.report().bugs());
    }

    private void order(String id, String card) {
        broker.produce("orders", List.of(NewRecord.of(card).key(id)));
        broker.waitForGroup("billing", "orders");
    }

    private List<String> keys(String topic) {
        return broker.records(topic).stream().map(StoredRecord::key).sorted().toList();
    }
}
