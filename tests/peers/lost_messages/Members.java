import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/** The members that use Kafka's Java clients. libraries.py describes the protocol. */
public record Members(
        String bootstrap, String name, String workload, String group, CountDownLatch stop) {
    static final Duration PACE = Duration.ofMillis(500);
    static final StringDeserializer TEXT = new StringDeserializer();

    public static void main(String[] arguments) throws Exception {
        var stops = new HashMap<String, CountDownLatch>();
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            var stop = stops.computeIfAbsent(words[1], name -> new CountDownLatch(1));
            if (words[0].equals("start")) {
                var member = new Members(arguments[0], words[1], words[2], words[3], stop);
                new Thread(member::run, words[1]).start();
            } else {
                stop.countDown();
            }
        }
        Runtime.getRuntime().halt(0);
    }

    void run() {
        try {
            switch (workload) {
                case "produce" -> produce();
                case "transactions" -> transact();
                case "classic", "consumer" -> consume();
                case "share" -> share();
                default -> stream();
            }
        } catch (Exception error) {
            fail(error);
        }
        System.out.println("stopped " + name);
    }

    void fail(Throwable error) {
        error.printStackTrace();
        System.out.println("failed " + name + " " + error.toString().replace('\n', ' '));
    }

    void report(Object partition, String created) {
        System.out.println("work " + name + " " + partition + " " + created);
    }

    void report(ConsumerRecords<String, String> records) {
        records.forEach(record -> report(record.partition(), record.value()));
    }

    Properties config(String role, Map<String, String> own) {
        var config = new Properties();
        config.put("bootstrap.servers", bootstrap);
        config.put("client.id", name + "-" + role);
        config.putAll(own);
        return config;
    }

    KafkaProducer<String, String> producer(Map<String, String> own) {
        var text = new StringSerializer();
        return new KafkaProducer<>(config("producer", own), text, text);
    }

    KafkaConsumer<String, String> subscribe() {
        var config = config("consumer", Map.of("group.id", group, "enable.auto.commit", "false"));
        if (workload.equals("consumer")) {
            config.put("group.protocol", "consumer");
        } else {
            config.put("heartbeat.interval.ms", "500");
        }
        var consumer = new KafkaConsumer<>(config, TEXT, TEXT);
        consumer.subscribe(List.of("in"));
        return consumer;
    }

    void produce() throws Exception {
        try (var producer = producer(Map.of())) {
            while (!stop.await(PACE.toMillis(), TimeUnit.MILLISECONDS)) {
                String now = Long.toString(System.currentTimeMillis());
                var sent = new ArrayList<Future<RecordMetadata>>();
                for (int partition = 0; partition < 2; partition++) {
                    sent.add(producer.send(new ProducerRecord<>("out", partition, null, now)));
                }
                for (var future : sent) {
                    report(future.get().partition(), now);
                }
            }
        }
    }

    void consume() {
        try (var consumer = subscribe()) {
            while (stop.getCount() > 0) {
                var records = consumer.poll(PACE);
                try {
                    if (!records.isEmpty()) {
                        consumer.commitSync();
                        report(records);
                    }
                } catch (CommitFailedException | RebalanceInProgressException
                        | RetriableException error) {
                    System.err.println(name + ": " + error);
                }
            }
        }
    }

    void transact() {
        try (var producer = producer(Map.of("transactional.id", name));
                var consumer = subscribe()) {
            producer.initTransactions();
            while (stop.getCount() > 0) {
                var records = consumer.poll(PACE);
                if (records.isEmpty()) {
                    continue;
                }
                producer.beginTransaction();
                try {
                    for (var record : records) {
                        producer.send(new ProducerRecord<>("out", record.key(), record.value()));
                    }
                    var offsets = records.nextOffsets();
                    producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
                    producer.commitTransaction();
                    report(records);
                } catch (KafkaException error) {
                    // This throws if the error was fatal.
                    producer.abortTransaction();
                }
            }
        }
    }

    void share() {
        var config = config("consumer", Map.of("group.id", group));
        try (var consumer = new KafkaShareConsumer<>(config, TEXT, TEXT)) {
            consumer.subscribe(List.of("in"));
            while (stop.getCount() > 0) {
                var records = consumer.poll(PACE);
                if (!records.isEmpty()
                        && consumer.commitSync().values().stream().allMatch(Optional::isEmpty)) {
                    report(records);
                }
            }
        }
    }

    /** A record's key is its partition. */
    void stream() throws InterruptedException {
        var builder = new StreamsBuilder();
        var store = Materialized.<String, String>as(Stores.inMemoryKeyValueStore("newest"));
        builder.stream("in", Consumed.with(Serdes.String(), Serdes.String()))
                .groupByKey()
                .reduce((older, newer) -> newer, store)
                .toStream()
                .peek((key, created) -> report(key, created))
                .to("out");
        var config = config("streams", Map.of(
                "application.id", group,
                "auto.offset.reset", "latest",
                "commit.interval.ms", "500",
                "state.dir", System.getProperty("java.io.tmpdir") + "/" + name));
        if (workload.equals("streams")) {
            config.put("group.protocol", "streams");
        } else {
            config.put("heartbeat.interval.ms", "500");
            // A client that has lost its only broker drops its metadata. If that is the group's
            // leader during an assignment, all members end with MissingSourceTopicException.
            config.put("metadata.recovery.strategy", "none");
        }
        var streams = new KafkaStreams(builder.build(), config);
        streams.setUncaughtExceptionHandler(error -> {
            fail(error);
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });
        streams.start();
        stop.await();
        var leave = CloseOptions.GroupMembershipOperation.LEAVE_GROUP;
        streams.close(CloseOptions.groupMembershipOperation(leave));
    }
}
