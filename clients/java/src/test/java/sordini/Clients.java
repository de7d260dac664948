package sordini;

import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Kafka's own client, for tests that need requests. */
final class Clients {
    private Clients() {}

    static KafkaProducer<String, String> producer(String bootstrap, Map<String, Object> settings) {
        var config = new HashMap<String, Object>(Map.of("bootstrap.servers", bootstrap,
                "client.id", "shop", "linger.ms", 0, "retry.backoff.ms", 5,
                "reconnect.backoff.ms", 5));
        config.putAll(settings);
        return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    }

    /** Sends each value to the topic {@code orders}, without idempotence. */
    static void send(String bootstrap, String... values)
            throws ExecutionException, InterruptedException {
        try (var producer = producer(bootstrap, Map.of("enable.idempotence", false))) {
            for (var value : values) producer.send(new ProducerRecord<>("orders", value)).get();
        }
    }
}
