package sordini;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Gives each test a broker of its own, and prints the broker's report if the test fails.
 *
 * <p>The test and its {@code @BeforeEach} and {@code @AfterEach} methods receive the same broker as
 * a {@link Broker} parameter. For other settings or several brokers, take a {@link BrokerBuilder}
 * parameter. The annotation nearest to the test applies: the method's, the class's, or that of an
 * enclosing class.
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.TYPE, ElementType.METHOD, ElementType.ANNOTATION_TYPE})
@ExtendWith(BrokerExtension.class)
public @interface WithBroker {
    /** Topics to create, each as {@code NAME[:PARTITIONS[:REPLICAS[:POLICY]]]}. */
    String[] topics() default {};

    /** The number of nodes. */
    int nodes() default 1;

    /** Kafka's broker keys, each as {@code KEY=VALUE}. */
    String[] config() default {};

    /** Patterns of client IDs that no fault hits. */
    String[] spare() default {};
}
