package orders;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;

/** Writes one invoice for each order, in batches. Each batch is one transaction. */
final class Billing implements ConsumerRebalanceListener, AutoCloseable {
    private static final Duration BATCH_TIME = Duration.ofMillis(250);

    private final Producer<String, String> producer;
    private final Consumer<String, String> consumer;
    private final List<ConsumerRecord<String, String>> batch = new ArrayList<>();

    Billing(String bootstrap) {
        var clients = new Clients(bootstrap, "billing");
        consumer = clients.consumer(Map.of(
                "group.id", "billing",
                // A restart need not wait for the session timeout.
                "group.instance.id", "billing-1",
                "heartbeat.interval.ms", 100,
                "session.timeout.ms", 6000,
                "request.timeout.ms", 5000));
        producer = clients.producer(Map.of(
                "transactional.id", "billing",
                "max.block.ms", 10_000,
                "request.timeout.ms", 5000));
    }

    /** Runs until a client fails or the thread is interrupted. */
    void run() {
        producer.initTransactions(); // aborts what a predecessor left open
        consumer.subscribe(List.of("orders"), this);
        while (true) {
            var deadline = System.nanoTime() + BATCH_TIME.toNanos();
            for (long left; (left = deadline - System.nanoTime()) > 0; ) {
                consumer.poll(Duration.ofNanos(left).plusMillis(1)).forEach(batch::add);
            }
            if (!batch.isEmpty()) bill();
        }
    }

    private void bill() {
        var offsets = new HashMap<TopicPartition, OffsetAndMetadata>();
        for (var order : batch) {
            offsets.put(source(order), new OffsetAndMetadata(order.offset() + 1));
        }
        // BUG: if anything below fails, the orders are never billed.
        if (Bug.COMMIT_FIRST.isActive()) consumer.commitSync(offsets);
        producer.beginTransaction();
        for (var order : batch) {
            producer.send(new ProducerRecord<>("invoices", order.key(), order.value()));
        }
        producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
        producer.commitTransaction();
        batch.clear();
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        if (Bug.STALE_BATCH.isActive()) return; // BUG: the next owner reads these orders again.
        batch.removeIf(order -> partitions.contains(source(order)));
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        // The consumer resumes at the committed offsets by itself.
    }

    /** Drops the connections like a killed process: no flush, commit, abort or LeaveGroup. */
    @Override
    public void close() {
        try {
            producer.close(Duration.ZERO);
        } finally {
            consumer.close(CloseOptions.timeout(Duration.ZERO));
        }
    }

    private static TopicPartition source(ConsumerRecord<?, ?> order) {
        return new TopicPartition(order.topic(), order.partition());
    }
}
