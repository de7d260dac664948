package orders;

import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;

/** Takes orders from customers, and gives up on an order after a second or two. */
public final class Checkout implements AutoCloseable {
    private final Producer<String, String> producer;

    public Checkout(String bootstrap) {
        producer = new Clients(bootstrap, "checkout").producer(Map.of(
                // BUG if false: a retry stores the order again.
                "enable.idempotence", !Bug.NO_IDEMPOTENCE.isActive(),
                "max.block.ms", 1000,
                "request.timeout.ms", 500,
                "delivery.timeout.ms", 1000));
    }

    /** Whether the order is confirmed. An unconfirmed one may still have been stored. */
    public boolean place(String order) throws InterruptedException {
        if (Bug.IGNORE_ERRORS.isActive()) {
            producer.send(new ProducerRecord<>("orders", order, order));
            producer.flush(); // BUG: it also returns when the delivery has failed.
            return true;
        }
        if (write("orders", order)) return true;
        // Sending it again could bill it twice, so the support team gets to look at it.
        while (!write("unconfirmed", order)) Thread.sleep(100);
        return false;
    }

    private boolean write(String topic, String order) throws InterruptedException {
        try {
            producer.send(new ProducerRecord<>(topic, order, order)).get();
            return true;
        } catch (ExecutionException failed) {
            return false;
        }
    }

    @Override
    public void close() {
        producer.close(Duration.ZERO);
    }
}
