// Starts the image with each class of Testcontainers for Java; see test_testcontainers.py.

import java.io.IOException;
import java.util.function.Function;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

@SuppressWarnings("deprecation")
class Start {
    static <T extends GenericContainer<?>> void offer(T container, Function<T, String> bootstrap)
            throws IOException {
        try (container) {
            container.start();
            System.out.println(container.getContainerId() + " " + bootstrap.apply(container));
            System.in.read();
        }
    }

    public static void main(String[] arguments) throws IOException {
        var image = DockerImageName.parse("sordini:8.0.0");
        var apache = image.asCompatibleSubstituteFor("apache/kafka");
        var confluent = image.asCompatibleSubstituteFor("confluentinc/cp-kafka");
        offer(new KafkaContainer(apache), one -> one.getBootstrapServers());
        var listening = new KafkaContainer(apache).withListener("kafka:19092");
        listening.withCreateContainerCmdModifier(create -> create.withHostName("kafka"));
        offer(listening, one -> one.getBootstrapServers());
        offer(new ConfluentKafkaContainer(confluent), one -> one.getBootstrapServers());
        var deprecated = new org.testcontainers.containers.KafkaContainer(confluent);
        offer(deprecated, one -> one.getBootstrapServers());
        deprecated = new org.testcontainers.containers.KafkaContainer(confluent).withKraft();
        offer(deprecated, one -> one.getBootstrapServers());
    }
}
