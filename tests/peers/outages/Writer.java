import java.io.BufferedOutputStream;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.util.Properties;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Kafka's producer, set to retry at once. load.py describes the arguments and the output. */
public final class Writer {
    private static final String BACKOFF_MS = "5";
    private static final String TIMEOUT_MS = "1000";
    private static final int TICKS_PER_FLUSH = 10;

    public static void main(String[] args) throws IOException {
        String topic = args[1];
        int partitions = Integer.parseInt(args[2]);
        long tick = (long) (Double.parseDouble(args[3]) * 1e9);
        String name = args[4];
        var out = new PrintStream(new BufferedOutputStream(new FileOutputStream(FileDescriptor.out)));
        System.setOut(System.err); // for the client's log
        var strings = new StringSerializer();
        try (var producer = new KafkaProducer<>(settings(args[0]), strings, strings)) {
            long number = 0;
            while (System.in.available() == 0 && !out.checkError()) {
                for (int i = 0; i < TICKS_PER_FLUSH; i++, number++) {
                    for (int partition = 0; partition < partitions; partition++) {
                        String id = partition + " " + number;
                        var record = new ProducerRecord<String, String>(
                                topic, partition, null, name + " " + number);
                        producer.send(record, (metadata, error) -> out.println(error == null
                                ? "acked " + id + " " + System.nanoTime()
                                : "failed " + id + " " + error.getClass().getSimpleName()));
                    }
                    LockSupport.parkNanos(tick);
                }
                out.println("sent " + number); // checkError() flushes it
            }
            out.flush();
        }
        out.flush();
    }

    private static Properties settings(String addresses) {
        var settings = new Properties();
        settings.put("bootstrap.servers", addresses);
        settings.put("acks", "all");
        settings.put("enable.idempotence", "true");
        settings.put("linger.ms", "1"); // one request per node and tick
        // The retry backoff also paces Metadata requests.
        settings.put("retry.backoff.ms", BACKOFF_MS);
        settings.put("retry.backoff.max.ms", BACKOFF_MS);
        settings.put("reconnect.backoff.ms", BACKOFF_MS);
        settings.put("reconnect.backoff.max.ms", BACKOFF_MS);
        settings.put("request.timeout.ms", TIMEOUT_MS);
        return settings;
    }
}
