import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** The paced load through Kafka's Java client; driver.py describes the arguments and files. */
public final class Paced {
    static final int RECORD_BYTES = 1024;
    static final int PRIMER = -1;

    final Random random = new Random();
    /** Tells this run's records from older ones in the topic. */
    final long tag = random.nextLong();
    final AtomicLong pending = new AtomicLong();
    final String bootstrap, topic;
    final int partitions, rate, records;
    final AtomicLongArray[] waits;
    final KafkaProducer<byte[], byte[]> producer;
    volatile long start;

    Paced(String[] args) {
        bootstrap = args[0];
        topic = args[1];
        partitions = Integer.parseInt(args[2]);
        waits = new AtomicLongArray[1 + Integer.parseInt(args[3])];
        rate = Integer.parseInt(args[4]);
        records = Integer.parseInt(args[5]);
        for (int row = 0; row < waits.length; row++) {
            waits[row] = new AtomicLongArray(records);
            for (int number = 0; number < records; number++) waits[row].set(number, -1);
        }
        // Each partition with a record in flight takes a whole batch of 16 KiB from the buffer.
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", bootstrap,
                "buffer.memory", 256L << 20,
                "max.block.ms", 300_000,
                "delivery.timeout.ms", 300_000);
        var bytes = new ByteArraySerializer();
        producer = new KafkaProducer<>(settings, bytes, bytes);
    }

    static void fail(Object cause) {
        System.err.println(cause);
        Runtime.getRuntime().halt(1);
    }

    long due(int number) {
        return start + number * 1_000_000_000L / rate;
    }

    void send(int number, int partition) {
        byte[] value = new byte[RECORD_BYTES];
        random.nextBytes(value);
        ByteBuffer.wrap(value).putLong(tag).putLong(number);
        pending.addAndGet(waits.length);
        producer.send(new ProducerRecord<>(topic, partition, null, value), (stored, error) -> {
            if (error != null) fail("record " + number + " failed: " + error);
            arrived(0, number);
        });
    }

    void arrived(int row, int number) {
        if (number != PRIMER) {
            long wait = (System.nanoTime() - due(number)) / 1000;
            if (waits[row].getAndSet(number, wait) >= 0) fail("duplicate record " + number);
        }
        pending.decrementAndGet();
    }

    void consume(int row) {
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", bootstrap,
                "group.id", tag + "-" + row,
                "auto.offset.reset", "earliest");
        var bytes = new ByteArrayDeserializer();
        var consumer = new KafkaConsumer<>(settings, bytes, bytes);
        consumer.subscribe(List.of(topic));
        while (true) {
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                var value = ByteBuffer.wrap(record.value());
                if (value.getLong() == tag) arrived(row, (int) value.getLong());
            }
        }
    }

    void prime() throws InterruptedException {
        for (int group = 1; group < waits.length; group++) {
            int row = group;
            new Thread(() -> consume(row)).start();
        }
        // With few partitions, the rest warms up the JVM.
        for (int n = 0; n < Math.max(partitions, rate); n++) send(PRIMER, n % partitions);
        while (pending.get() > 0) Thread.sleep(10);
    }

    void run(double patience) throws InterruptedException {
        start = System.nanoTime();
        long end = due(records - 1) + (long) (patience * 1e9);
        for (int number = 0; number < records && System.nanoTime() - end < 0; number++) {
            long early;
            while ((early = due(number) - System.nanoTime()) > 0) LockSupport.parkNanos(early);
            send(number, random.nextInt(partitions));
        }
        while (pending.get() > 0 && System.nanoTime() - end < 0) Thread.sleep(10);
    }

    String report() {
        var text = new StringBuilder();
        for (var row : waits) {
            for (int n = 0; n < records; n++) text.append(row.get(n)).append(' ');
            text.append('\n');
        }
        return text.toString();
    }

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        var load = new Paced(args);
        var directory = Path.of(args[7]);
        load.prime();
        Files.createFile(directory.resolve("ready"));
        while (!Files.exists(directory.resolve("go"))) Thread.sleep(1);
        load.run(Double.parseDouble(args[6]));
        var partial = Files.writeString(directory.resolve("partial"), load.report());
        Files.move(partial, directory.resolve("waits"));
        // Closing would wait for a broker that is down or overloaded.
        Runtime.getRuntime().halt(0);
    }
}
