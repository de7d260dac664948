package orders;

import java.util.HashMap;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Creates the Kafka clients of one component, which share its client ID. */
record Clients(String bootstrap, String id) {
    KafkaProducer<String, String> producer(Map<String, Object> settings) {
        var text = new StringSerializer();
        return new KafkaProducer<>(config(settings), text, text);
    }

    KafkaConsumer<String, String> consumer(Map<String, Object> settings) {
        var config = config(settings);
        config.put("enable.auto.commit", false);
        config.put("auto.offset.reset", "earliest");
        config.put("fetch.max.wait.ms", 100);
        var text = new StringDeserializer();
        return new KafkaConsumer<>(config, text, text);
    }

    private Map<String, Object> config(Map<String, Object> settings) {
        var config = new HashMap<>(settings);
        config.put("bootstrap.servers", bootstrap);
        config.put("client.id", id);
        config.put("reconnect.backoff.max.ms", 500);
        return config;
    }
}
