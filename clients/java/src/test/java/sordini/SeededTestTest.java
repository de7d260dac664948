package sordini;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;
import static org.junit.jupiter.api.Assumptions.assumeTrue;
import static org.junit.platform.engine.discovery.DiscoverySelectors.selectUniqueId;
import static sordini.BrokerTest.assertContains;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.platform.engine.TestExecutionResult.Status;

/** What users of {@link SeededTest} see. The static classes stand for their tests. */
class SeededTestTest {
    private static final String LOST_RESPONSE = """
            [[fault]]
            match = { api = "Produce" }
            when = "after"
            do = "disconnect"
            """;

    @TempDir Path output;

    private Launch launch(Class<?> tests, String... settings) {
        var parameters = new HashMap<>(Map.of("sordini.output", output.toString(),
                "junit.jupiter.execution.parallel.enabled", "true",
                "junit.jupiter.execution.parallel.mode.default", "concurrent"));
        for (var setting : settings) {
            parameters.put("sordini." + setting.split("=")[0], setting.split("=")[1]);
        }
        return Launch.of(tests, parameters);
    }

    private String lostResponse() throws Exception {
        return "faults=" + Files.writeString(output.resolve("lost.toml"), LOST_RESPONSE);
    }

    @WithBroker(topics = "orders")
    static class Duplicates {
        static final List<String> CALLS = Collections.synchronizedList(new ArrayList<>());

        @BeforeEach
        void before(Broker broker) {
            assertEquals(List.of(), broker.values("orders"));
            CALLS.add("before");
        }

        @SeededTest
        void test(Broker broker) throws Exception {
            CALLS.add("test");
            Clients.send(broker.bootstrap(), "a", "b", "c");
            assertEquals(List.of("a", "b", "c"), broker.values("orders"));
        }

        @AfterEach
        void after() {
            CALLS.add("after");
        }
    }

    @Test
    void aBugIsOneFailureWhoseFaultsFileReplaysIt() {
        Duplicates.CALLS.clear();
        var launch = launch(Duplicates.class, "seeds=50");
        var failure = launch.onlyFailure();
        var message = failure.error().getMessage();
        assertContains("shrunk to 1 fault", message);
        assertContains("expected: <[a, b, c]>", failure.error().getCause().getMessage());
        assertTrue(launch.with(Status.ABORTED).size() > 1, "the shrinking runs are skipped");
        var runs = Collections.nCopies(launch.all().size() - 1, List.of("before", "test", "after"));
        assertEquals(runs.stream().flatMap(List::stream).toList(), Duplicates.CALLS);

        var file = output.resolve("sordini.SeededTestTest_Duplicates.test.toml");
        assertContains("-Dsordini.faults=" + file, message);
        assertTrue(Files.exists(output.resolve("sordini.SeededTestTest_Duplicates.test.html")));
        var replay = launch(Duplicates.class, "faults=" + file);
        assertContains("expected: <[a, b, c]>", replay.onlyFailure().error().getMessage());
        assertEquals(2, replay.all().size());

        var rerun = Launch.of(selectUniqueId(failure.test().getUniqueId()),
                Map.of("sordini.seeds", "50"));
        assertContains("select the method", rerun.onlyFailure().error().getMessage());
    }

    @Test
    void withoutSeedsItRunsOnce() {
        assertEquals(List.of("no seed"), launch(Duplicates.class).passed());
    }

    @WithBroker(topics = "orders")
    static class Idle {
        @SeededTest(seeds = 3)
        void test(Broker broker) {
            assertEquals(List.of(), broker.values("orders"));
        }
    }

    @Test
    void propertiesOverrideTheAnnotation() {
        var launch = launch(Idle.class);
        assertEquals(3, launch.with(Status.SUCCESSFUL).size());
        assertContains("no fault fired", launch.onlyFailure().error().getMessage());
        assertEquals(2, launch(Idle.class, "seeds=2").with(Status.SUCCESSFUL).size());
        var one = launch(Idle.class, "seed=7").with(Status.SUCCESSFUL);
        assertEquals(1, one.size());
        assertContains("seed 7", one.get(0).test().getDisplayName());
        assertEquals(List.of("no seed"), launch(Idle.class, "seeds=0").passed());
    }

    @Test
    void badPropertiesAreNamed() {
        Map.of("sordini.seeds must be", List.of("seeds=many"),
                "sordini.seed must be", List.of("seed=-1"),
                "only one of", List.of("seed=1", "seeds=2"),
                "missing.toml", List.of("faults=missing.toml"))
                .forEach((expected, settings) -> assertContains(expected,
                        launch(Idle.class, settings.toArray(String[]::new))
                                .onlyFailure().error().getMessage()));
    }

    @WithBroker(topics = "orders")
    static class FailsAfterEach {
        @SeededTest
        void test(Broker broker) throws Exception {
            Clients.send(broker.bootstrap(), "a");
        }

        @AfterEach
        void check(Broker broker) {
            assertEquals(List.of("a"), broker.values("orders"));
        }
    }

    @WithBroker(topics = "orders")
    static class BrokenRestart {
        @SeededTest
        void test(Broker broker) throws Exception {
            broker.onRestart(() -> fail("cannot restart"));
            broker.fault(Fault.restart().api("Produce"));
            Clients.send(broker.bootstrap(), "a");
        }
    }

    @Test
    void failuresOutsideTheMethodCount() throws Exception {
        var afterEach = launch(FailsAfterEach.class, lostResponse()).onlyFailure();
        assertContains("but was: <[a, a]>", afterEach.error().getMessage());
        var restart = launch(BrokenRestart.class, lostResponse()).onlyFailure();
        assertContains("cannot restart", restart.error().getMessage());
    }

    static class Skipped {
        @SeededTest(seeds = 5)
        void test() {
            assumeTrue(false);
        }
    }

    @Test
    void aFailedAssumptionSkipsTheTest() {
        var launch = launch(Skipped.class);
        assertEquals(1, launch.all().size());
        assertEquals(launch.all(), launch.with(Status.ABORTED));
    }
}
