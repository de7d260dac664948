package orders;

import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.TopicPartition;

/** Asks customers to pay. */
public final class Accounts {
    private static final Duration TIMEOUT = Duration.ofSeconds(30);

    private Accounts() {}

    /** The orders to be paid, one entry for each invoice. */
    public static List<String> readInvoices(String bootstrap) {
        // BUG: read_uncommitted, the client's default, shows aborted invoices too.
        var isolation = Bug.READ_UNCOMMITTED.isActive() ? "read_uncommitted" : "read_committed";
        var clients = new Clients(bootstrap, "accounts");
        var ends = highWatermarks(clients);
        try (var consumer = clients.consumer(Map.of("isolation.level", isolation))) {
            consumer.assign(ends.keySet());
            var invoices = new ArrayList<String>();
            var deadline = Instant.now().plus(TIMEOUT);
            for (var end : ends.entrySet()) {
                while (consumer.position(end.getKey()) < end.getValue()) {
                    if (Instant.now().isAfter(deadline)) {
                        throw new IllegalStateException("cannot read " + end.getKey());
                    }
                    consumer.poll(Duration.ofMillis(100)).forEach(r -> invoices.add(r.value()));
                }
            }
            return invoices;
        }
    }

    /** Reading up to these waits for transactions whose markers are still being written. */
    private static Map<TopicPartition, Long> highWatermarks(Clients clients) {
        try (var consumer = clients.consumer(Map.of("isolation.level", "read_uncommitted"))) {
            return consumer.endOffsets(consumer.partitionsFor("invoices").stream()
                    .map(info -> new TopicPartition(info.topic(), info.partition()))
                    .toList());
        }
    }
}
