import java.io.FileReader;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.SaslAuthenticationException;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Works off a topic in a share group, logged in with a delegation token, and pushes its metrics:
 * FILE BROKER TOPIC RECORDS. Prints each delivery, and what a login says once the token has expired.
 */
public class Queues {
    static void set(Admin admin, ConfigResource.Type type, String name, String key, String value) throws Exception {
        var change = new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET);
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(type, name), List.of(change))).all().get();
    }

    public static void main(String[] args) throws Exception {
        var config = new Properties();
        try (var file = new FileReader(args[0])) {
            config.load(file);
        }
        config.put("bootstrap.servers", args[1]);
        try (var admin = Admin.create(config)) {
            set(admin, ConfigResource.Type.GROUP, "workers", "share.auto.offset.reset", "earliest");
            set(admin, ConfigResource.Type.CLIENT_METRICS, "all", "metrics", "org.apache.kafka.consumer.");
            set(admin, ConfigResource.Type.CLIENT_METRICS, "all", "interval.ms", "100");
            var token = admin.createDelegationToken().delegationToken().get();
            config.put("sasl.jaas.config", String.format(
                    "org.apache.kafka.common.security.scram.ScramLoginModule required"
                            + " username=\"%s\" password=\"%s\" tokenauth=\"true\";",
                    token.tokenInfo().tokenId(), token.hmacAsBase64String()));
            work(config, args[2], Integer.parseInt(args[3]));
            admin.expireDelegationToken(token.hmac()).expiryTimestamp().get();
        }
        try (var late = Admin.create(config)) {
            late.describeCluster().clusterId().get();
        } catch (java.util.concurrent.ExecutionException e) {
            System.out.println(e.getCause() instanceof SaslAuthenticationException ? "refused" : e);
        }
    }

    /** Releases each record once, and accepts it the second time. */
    static void work(Properties login, String topic, int records) {
        var config = new Properties();
        config.putAll(login);
        config.putAll(Map.of("group.id", "workers", "client.id", "worker", "share.acknowledgement.mode", "explicit"));
        var text = new StringDeserializer();
        var seen = new TreeSet<String>();
        try (var consumer = new KafkaShareConsumer<>(config, text, text)) {
            consumer.subscribe(List.of(topic));
            for (int polls = 0; seen.size() < 2 * records && polls < 600; polls++) {
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    short count = record.deliveryCount().orElseThrow();
                    seen.add(record.value() + "#" + count);
                    consumer.acknowledge(record, count == 1 ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT);
                }
                consumer.commitSync().values().forEach(error -> error.ifPresent(e -> { throw e; }));
            }
            // It has a subscription then, and pushes at the latest when it closes.
            consumer.clientInstanceId(Duration.ofSeconds(60));
        }
        System.out.println(seen);
    }
}
