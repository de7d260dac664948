// A test written for the first SordiniBroker.java, which must keep working as a copied file.
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

public class FirstTest {
    public static void main(String[] args) throws Exception {
        try (var broker = new SordiniBroker("orders:1")) {
            broker.fault("{'match': {'api': 'Produce'}, 'when': 'after', 'do': 'disconnect'}");
            var config = new HashMap<String, Object>(Map.of("bootstrap.servers", broker.bootstrap));
            config.put("enable.idempotence", true);
            var text = new StringSerializer();
            try (var producer = new KafkaProducer<>(config, text, text)) {
                producer.send(new ProducerRecord<>("orders", "order-1")).get();
            }
            var seen = new ArrayList<String>();
            var read = new StringDeserializer();
            try (var consumer = new KafkaConsumer<>(config, read, read)) {
                var orders = new TopicPartition("orders", 0);
                consumer.assign(List.of(orders));
                consumer.seek(orders, 0);
                long end = consumer.endOffsets(List.of(orders)).get(orders);
                while (consumer.position(orders) < end) {
                    consumer.poll(Duration.ofSeconds(1)).forEach(r -> seen.add(r.value()));
                }
            }
            if (!seen.equals(List.of("order-1"))) throw new AssertionError(seen);
        }
    }
}
