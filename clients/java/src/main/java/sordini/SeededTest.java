package sordini;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.TestTemplate;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;

/**
 * Replaces {@code @Test}: runs the test once per seed, with faults that the broker draws from it.
 *
 * <p>After a failing seed, further runs shrink its faults. Failing runs are shown as skipped, and
 * one last invocation fails with the shrunk faults and the report. Each run has its own brokers and
 * its own {@code @BeforeEach} and {@code @AfterEach} calls.
 *
 * <p>A test without {@link WithBroker} and without a broker parameter explores the brokers that it
 * shares with other tests: the {@link Broker} fields of its class, and the {@code Broker} beans of
 * its Spring context, such as that of {@link SharedBroker}.
 *
 * <p>One of these system properties or JUnit configuration parameters overrides {@link #seeds}:
 * {@code sordini.seeds=N}, {@code sordini.seed=S} or {@code sordini.faults=FILE}.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.METHOD, ElementType.ANNOTATION_TYPE})
@TestTemplate
@Execution(ExecutionMode.SAME_THREAD) // each run depends on the result of the previous one
@ExtendWith({BrokerExtension.class, SeededExtension.class})
public @interface SeededTest {
    /** Runs seeds 1 to this number. With 0, the test runs once and no faults are drawn. */
    int seeds() default 0;

    /** Whether the faults of a failing seed are shrunk. */
    boolean shrink() default true;

    /**
     * Whether all seeds run although some fail, and each distinct failure is listed. The property
     * {@code sordini.keepGoing} overrides it.
     */
    boolean keepGoing() default false;

    /**
     * Whether only faults that clients retry are drawn, so that no delivery fails for good. The
     * property {@code sordini.transientOnly} overrides it.
     */
    boolean transientOnly() default false;

    /**
     * Whether a run that passed leaves its Spring context to the next. That is faster, but the test
     * must cope with the records and the state of earlier runs.
     */
    boolean reuseContext() default false;
}
