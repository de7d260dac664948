package orders;

import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.event.EventListener;
import org.springframework.kafka.config.ContainerCustomizer;
import org.springframework.kafka.event.ConsumerStoppedEvent;
import org.springframework.kafka.listener.ConcurrentMessageListenerContainer;
import org.springframework.kafka.listener.MessageListenerContainer;

/**
 * Starts over from the committed offsets after a transaction has timed out. By default, a fenced
 * container goes on with the next record, and the order of the aborted transaction is lost.
 */
@Configuration
class Fencing {
    @Bean
    ContainerCustomizer<Object, Object, ConcurrentMessageListenerContainer<Object, Object>> stop() {
        return container -> container.getContainerProperties().setStopContainerWhenFenced(true);
    }

    @EventListener
    void restart(ConsumerStoppedEvent event) {
        if (event.getReason() != ConsumerStoppedEvent.Reason.FENCED) return;
        var container = event.getContainer(MessageListenerContainer.class);
        // Not on the consumer's thread, whose end stop() waits for.
        new Thread(() -> {
            container.stop();
            container.start();
        }).start();
    }
}
