package sordini;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;
import static sordini.BrokerTest.assertContains;

import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.RepetitionInfo;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.platform.engine.TestExecutionResult.Status;

/** What users of {@link WithBroker} see. The static classes stand for their tests. */
class ExtensionTest {
    @TempDir Path output;

    private Map<String, String> parameters() {
        return Map.of("sordini.output", output.toString());
    }

    private String stderrOf(Runnable work) {
        var original = System.err;
        var captured = new ByteArrayOutputStream();
        System.setErr(new PrintStream(captured, true));
        try {
            work.run();
        } finally {
            System.setErr(original);
        }
        return captured.toString();
    }

    @WithBroker(topics = "orders")
    static class Parallel {
        static final CyclicBarrier ALL_RUNNING = new CyclicBarrier(4);
        static final Set<Broker> SEEN = ConcurrentHashMap.newKeySet();
        Broker before;

        @BeforeEach
        void before(Broker broker) {
            before = broker;
        }

        @RepeatedTest(4)
        void test(Broker broker, RepetitionInfo repetition) throws Exception {
            assertSame(before, broker);
            var value = "order-" + repetition.getCurrentRepetition();
            broker.produce("orders", value);
            ALL_RUNNING.await(60, TimeUnit.SECONDS);
            assertEquals(List.of(value), broker.values("orders"));
        }

        @AfterEach
        void after(Broker broker) {
            assertEquals(1, broker.values("orders").size());
            SEEN.add(broker);
        }
    }

    @Test
    void parallelTestsHaveABrokerEachWhichIsClosedAfterwards() {
        var parallel = "junit.jupiter.execution.parallel.";
        var launch = Launch.of(Parallel.class, Map.of(
                parallel + "enabled", "true",
                parallel + "mode.default", "concurrent",
                parallel + "config.strategy", "fixed",
                parallel + "config.fixed.parallelism", "8"));
        assertEquals(4, launch.passed().size());
        assertEquals(4, Parallel.SEEN.size());
        Parallel.SEEN.forEach(broker -> assertThrows(SordiniException.class, broker::log));
    }

    @WithBroker(topics = "orders")
    static class Failing {
        @Test
        void open(Broker broker) {
            broker.fault(Fault.silence().client("first-broker"));
            fail("as intended");
        }

        @Test
        void closed(BrokerBuilder builder) {
            try (var broker = builder.start()) {
                broker.fault(Fault.silence().client("closed-broker"));
                fail("as intended");
            }
        }

        @Test
        void passing(Broker broker) {
            broker.fault(Fault.silence().client("quiet-broker"));
        }
    }

    @Test
    void onlyFailingTestsPrintTheirReports() throws Exception {
        var printed = stderrOf(() -> assertEquals(
                2, Launch.of(Failing.class, parameters()).with(Status.FAILED).size()));
        assertContains("first-broker", printed);
        assertContains("closed-broker", printed);
        assertTrue(!printed.contains("quiet-broker"), printed);
        var timeline = output.resolve("sordini.ExtensionTest_Failing.open.html");
        assertContains(timeline.toString(), printed);
        assertContains("<html", Files.readString(timeline));
    }

    @WithBroker(topics = "orders")
    static class BrokenRestart {
        @BeforeEach
        void restartOnce(Broker broker) throws Exception {
            broker.onRestart(() -> fail("cannot restart"));
            broker.fault(Fault.restart().api("Produce"));
            Clients.send(broker.bootstrap(), "a");
        }

        @Test
        void unaware(Broker broker) {
            assertEquals(List.of("a"), broker.values("orders"));
        }

        @Test
        void waiting(Broker broker) {
            broker.waitForGroup("billing", Duration.ofMinutes(10), "orders");
        }
    }

    @Test
    void anExceptionInARestartCallbackFailsTheTest() {
        stderrOf(() -> {
            var failures = Launch.of(BrokenRestart.class, parameters()).with(Status.FAILED);
            assertEquals(2, failures.size());
            failures.forEach(each -> assertContains("cannot restart", each.error().getMessage()));
        });
    }

    @WithBroker(topics = "outer", config = "num.partitions = 2")
    static class Outer {
        @Nested
        class Inner {
            @Test
            void inherits(Broker broker) {
                broker.produce("outer", List.of(NewRecord.of("a").partition(1)));
                assertEquals(List.of("a"), broker.values("outer"));
            }

            @Test
            @WithBroker(topics = "own:3:3", nodes = 3)
            void overrides(Broker broker) {
                assertEquals(3, broker.nodes().size());
            }
        }
    }

    @Test
    void theNearestAnnotationApplies() {
        assertEquals(2, Launch.of(Outer.class, parameters()).passed().size());
    }

    @WithBroker
    static class Shared {
        @BeforeAll
        static void share(Broker broker) {
            fail("got " + broker);
        }

        @Test
        void test() {
            fail("must not run");
        }
    }

    @Test
    void aBrokerForAWholeClassIsRefusedWithTheRemedy() {
        var failure = Launch.of(Shared.class, parameters()).onlyFailure();
        assertContains("Broker.builder().start()", failure.error().getMessage());
    }
}
