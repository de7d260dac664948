import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.*;

/** The steps of report.py with the Java client: {@code Report java BOOTSTRAP STEP}. */
public class Report {
    public static void main(String[] args) {
        String bootstrap = args[1];
        boolean clean = args[2].equals("clean");
        var config = Map.<String, Object>of(
                "bootstrap.servers", bootstrap, "enable.idempotence", clean);
        var text = new StringSerializer();
        try (var producer = new KafkaProducer<>(config, text, text)) {
            for (int number = 0; number < (clean ? 90 : 1); number++) {
                producer.send(new ProducerRecord<>("orders", number % 3, null, "" + number));
            }
        }
        try {
            readAndCommit(bootstrap, clean ? 10 : 2);
        } catch (KafkaException rejected) {
            if (clean) throw rejected;
        }
        readAndCommit(bootstrap, clean ? 80 : 2);
    }

    static void readAndCommit(String bootstrap, int count) {
        var config = Map.<String, Object>of("bootstrap.servers", bootstrap, "group.id", "billing",
                "auto.offset.reset", "earliest", "enable.auto.commit", false,
                "max.poll.records", 1);
        var text = new StringDeserializer();
        try (var consumer = new KafkaConsumer<>(config, text, text)) {
            consumer.subscribe(List.of("orders"));
            while (count > 0) count -= consumer.poll(Duration.ofSeconds(1)).count();
            consumer.commitSync();
        }
    }
}
