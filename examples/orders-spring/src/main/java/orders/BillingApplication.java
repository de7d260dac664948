package orders;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.retrytopic.RetryTopicConfiguration;
import org.springframework.kafka.retrytopic.RetryTopicConfigurationBuilder;
import org.springframework.scheduling.annotation.EnableScheduling;

/** Bills orders. One whose payment fails goes to orders-retry, and finally to orders-dlt. */
@SpringBootApplication
@EnableScheduling // resumes the partitions of the retry topic
public class BillingApplication {
    public static void main(String[] args) {
        SpringApplication.run(BillingApplication.class, args);
    }

    @Bean
    RetryTopicConfiguration retries(KafkaTemplate<?, ?> template) {
        return RetryTopicConfigurationBuilder.newInstance()
                .maxAttempts(3)
                .fixedBackOff(100)
                .useSingleTopicForSameIntervals()
                .autoStartDltHandler(false)
                .doNotAutoCreateRetryTopics()
                .create(template);
    }
}
