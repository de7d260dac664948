import java.io.FileReader;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The Java twin of echo.py. Arguments: PROPERTIES TOPIC. */
public class Echo {
    public static void main(String[] args) throws Exception {
        var keys = new Properties();
        keys.load(new FileReader(args[0]));
        keys.put("group.id", args[1]);
        keys.put("enable.auto.commit", "false");
        keys.put("auto.offset.reset", "earliest");
        // The default only from Kafka 4.0 on.
        keys.put("metadata.recovery.strategy", "rebootstrap");
        var producer = new KafkaProducer<>(keys, new StringSerializer(), new StringSerializer());
        var text = new StringDeserializer();
        var consumer = new KafkaConsumer<>(keys, text, text);
        consumer.subscribe(List.of(args[1]));
        for (int number = 0; ; number++) {
            var value = String.valueOf(number);
            Thread.sleep(200);
            try {
                producer.send(new ProducerRecord<>(args[1], value), (stored, error) ->
                    System.out.println(error == null ? "acknowledged " + value : "error " + error));
                long next = 0;
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    System.out.println("read " + record.offset());
                    next = record.offset() + 1;
                }
                if (next > 0) {
                    consumer.commitSync(Duration.ofSeconds(5));
                    System.out.println("committed " + next);
                }
            } catch (KafkaException error) {
                System.out.println("error " + error);
            }
        }
    }
}
