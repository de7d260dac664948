import java.io.FileReader;
import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.annotation.EnableKafka;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.DefaultAfterRollbackProcessor;
import org.springframework.kafka.transaction.KafkaTransactionManager;
import org.springframework.util.backoff.FixedBackOff;

/** Spring Kafka turns "orders" into "invoices" and "parcels", exactly once. Argument: HOST:PORT. */
@EnableKafka
@Configuration(proxyBeanMethods = false)
public class Billing {
    private static final Map<String, Object> CLIENT = new HashMap<>();

    public static void main(String[] args) throws IOException {
        Properties login = new Properties();
        login.load(new FileReader("client.properties"));
        login.forEach((key, value) -> CLIENT.put((String) key, value));
        CLIENT.put("bootstrap.servers", args[0]);
        new AnnotationConfigApplicationContext(Billing.class, Listener.class);
    }

    @Bean
    KafkaTemplate<String, String> template() {
        var text = new StringSerializer();
        var producers = new DefaultKafkaProducerFactory<>(CLIENT, text, text);
        producers.setTransactionIdPrefix("billing-");
        return new KafkaTemplate<>(producers);
    }

    @Bean
    ConcurrentKafkaListenerContainerFactory<String, String> kafkaListenerContainerFactory(
            KafkaTemplate<String, String> template) {
        var config = new HashMap<>(CLIENT);
        config.put("auto.offset.reset", "earliest");
        config.put("isolation.level", "read_committed");
        config.put("max.poll.records", 5);
        config.put("session.timeout.ms", 6000);
        config.put("heartbeat.interval.ms", 2000);
        var text = new StringDeserializer();
        var factory = new ConcurrentKafkaListenerContainerFactory<String, String>();
        factory.setConsumerFactory(new DefaultKafkaConsumerFactory<>(config, text, text));
        factory.setBatchListener(true);
        var transactions = new KafkaTransactionManager<>(template.getProducerFactory());
        factory.getContainerProperties().setKafkaAwareTransactionManager(transactions);
        // By default, Spring skips a record after ten failures.
        var forever = new FixedBackOff(100, FixedBackOff.UNLIMITED_ATTEMPTS);
        factory.setAfterRollbackProcessor(new DefaultAfterRollbackProcessor<>(forever));
        return factory;
    }

    public static class Listener {
        private final KafkaTemplate<String, String> template;
        private final Set<String> failed = ConcurrentHashMap.newKeySet();

        public Listener(KafkaTemplate<String, String> template) {
            this.template = template;
        }

        /** Slow enough that kills hit open transactions. Some orders fail once, half written. */
        @KafkaListener(id = "billing", topics = "orders")
        public void bill(List<String> orders) throws InterruptedException {
            for (String order : orders) {
                template.send("invoices", order, order).join();
                if (order.endsWith("77") && failed.add(order)) {
                    throw new IllegalStateException("planned failure of " + order);
                }
                Thread.sleep(30);
                template.send("parcels", order, order);
            }
        }
    }
}
