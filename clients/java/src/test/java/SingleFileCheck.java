import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Uses every method of SordiniBroker.java. ServerTest runs it with SORDINI_TEST_API set. */
public final class SingleFileCheck {
    private SingleFileCheck() {}

    public static void main(String[] args) throws Exception {
        try (var broker = new SordiniBroker("orders:1")) {
            var fault = broker.fault(
                    "{'match': {'api': 'Produce'}, 'when': 'after', 'do': 'disconnect'}");
            assertEquals(1, send(broker));
            assertEquals(1, broker.hits(fault, "10s"));
            assertEquals(2, produceRequests(broker));
            assertTrue(broker.act("{'do': 'age', 'by': '1s'}").contains("aged_by"));
            broker.reset();
            assertEquals(0, produceRequests(broker));
        }
        try (var broker = new SordiniBroker(7, Map.of("num.partitions", 3))) {
            broker.end(broker.fault("{'match': {'api': 'Produce'}, 'do': 'disconnect'}"));
            assertEquals(3, send(broker));
            assertEquals(1, produceRequests(broker));
        }
        var rejected = assertThrows(IllegalArgumentException.class,
                () -> new SordiniBroker(0, Map.of("no\"such\\key", 1)));
        assertTrue(rejected.getMessage().contains("such"), rejected.getMessage());
    }

    /** Sends a record, and returns the number of the topic's partitions. */
    private static int send(SordiniBroker broker) throws Exception {
        var text = new StringSerializer();
        Map<String, Object> config = Map.of("bootstrap.servers", broker.bootstrap);
        try (var producer = new KafkaProducer<>(config, text, text)) {
            producer.send(new ProducerRecord<>("orders", "order-1")).get();
            return producer.partitionsFor("orders").size();
        }
    }

    private static long produceRequests(SordiniBroker broker) {
        return broker.log().stream().filter(line -> line.contains("\"api\":\"Produce\"")).count();
    }
}
