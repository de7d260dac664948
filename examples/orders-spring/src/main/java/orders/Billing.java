package orders;

import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.stereotype.Component;

/** Writes one invoice for each paid order, in the transaction that commits the order's offset. */
@Component
class Billing {
    private final KafkaTemplate<String, String> template;
    private final Payments payments;

    Billing(KafkaTemplate<String, String> template, Payments payments) {
        this.template = template;
        this.payments = payments;
    }

    @KafkaListener(topics = "orders", groupId = "billing")
    void bill(ConsumerRecord<String, String> order) {
        payments.charge(order.key(), order.value());
        template.send("invoices", order.key(), "invoice for " + order.key());
    }
}
