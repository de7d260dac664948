package sordini;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Gives a Spring test's application context a broker, and points the application at it.
 *
 * <p>The broker is a bean of type {@link Broker}, and ends with the context. Test classes with
 * equal settings share both. A {@link SeededTest} injects its faults into this broker, and a
 * failing test prints its report.
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.TYPE, ElementType.ANNOTATION_TYPE})
@ExtendWith(BrokerExtension.class)
public @interface SharedBroker {
    /** Topics to create, each as {@code NAME[:PARTITIONS[:REPLICAS[:POLICY]]]}. */
    String[] topics() default {};

    /** The number of nodes. */
    int nodes() default 1;

    /** Kafka's broker keys, each as {@code KEY=VALUE}. */
    String[] config() default {};

    /** Patterns of client IDs that no fault hits. */
    String[] spare() default {};

    /** The Spring properties that are set to the broker's address. */
    String[] bootstrapProperties() default "spring.kafka.bootstrap-servers";
}
