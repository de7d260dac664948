package orders;

import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;

/** Takes orders from customers, who wait at most a second or two for the confirmation. */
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
        var delivery = producer.send(new ProducerRecord<>("orders", order, order));
        if (Bug.IGNORE_ERRORS.isActive()) {
            producer.flush(); // BUG: it also returns when the delivery has failed.
            return true;
        }
        try {
            delivery.get();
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
