import java.io.FileReader;
import java.util.Properties;
import org.apache.storm.Config;
import org.apache.storm.LocalCluster;
import org.apache.storm.kafka.bolt.KafkaBolt;
import org.apache.storm.kafka.bolt.mapper.FieldNameBasedTupleToKafkaMapper;
import org.apache.storm.kafka.bolt.selector.DefaultTopicSelector;
import org.apache.storm.kafka.spout.KafkaSpout;
import org.apache.storm.kafka.spout.KafkaSpoutConfig;
import org.apache.storm.topology.TopologyBuilder;

/** Storm copies "orders" to "copies" in a local cluster. Argument: HOST:PORT. */
public class Spout {
    public static void main(String[] args) throws Exception {
        Properties login = new Properties();
        login.load(new FileReader("client.properties"));
        var spout = KafkaSpoutConfig.builder(args[0], "orders")
            .setProp(login)
            .setProp("group.id", "storm")
            .setOffsetCommitPeriodMs(500)
            .build();
        Properties producer = new Properties();
        producer.putAll(login);
        producer.put("bootstrap.servers", args[0]);
        producer.put("key.serializer", "org.apache.kafka.common.serialization.StringSerializer");
        producer.put("value.serializer", "org.apache.kafka.common.serialization.StringSerializer");
        var bolt = new KafkaBolt<String, String>()
            .withProducerProperties(producer)
            .withTopicSelector(new DefaultTopicSelector("copies"))
            .withTupleToKafkaMapper(new FieldNameBasedTupleToKafkaMapper<>("key", "value"));

        TopologyBuilder topology = new TopologyBuilder();
        topology.setSpout("orders", new KafkaSpout<>(spout));
        topology.setBolt("copies", bolt).shuffleGrouping("orders");
        new LocalCluster().submitTopology("copy", new Config(), topology.createTopology());
        Thread.sleep(Long.MAX_VALUE);
    }
}
