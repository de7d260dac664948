package sordini;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static sordini.BrokerTest.assertContains;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Seeded tests of a broker that their class shares. examples/orders-spring covers Spring. */
class SharedBrokersTest {
    @TempDir Path output;

    abstract static class Suite {
        static Broker broker;

        @BeforeAll
        static void start() {
            broker = Broker.builder().topics("orders").start();
        }

        @AfterAll
        static void stop() {
            broker.close();
        }
    }

    static class SendsOnce extends Suite {
        @SeededTest(keepGoing = true)
        void test() throws Exception {
            var before = broker.values("orders").size();
            var settings = Map.<String, Object>of("enable.idempotence", false);
            try (var producer = Clients.producer(broker.bootstrap(), settings)) {
                for (var order : List.of("a", "b", "c")) {
                    producer.send(new ProducerRecord<>("orders", order));
                    producer.flush();
                }
            }
            broker.calm();
            var stored = broker.values("orders").size() - before;
            assertTrue(stored <= 3, "stored twice");
            assertTrue(stored >= 3, "lost");
        }
    }

    @Test
    void eachBugIsListedWithTheReportOfItsOwnRun() {
        var launch = Launch.of(SendsOnce.class, Map.of(
                "sordini.output", output.toString(), "sordini.seeds", "7"));
        var message = launch.onlyFailure().error().getMessage();
        assertContains("has 2 distinct failures", message);
        var failures = List.of(message.split("--- Failure")).subList(1, 3);
        for (var failure : failures) {
            var isLost = failure.contains("AssertionFailedError: lost");
            assertContains("shrunk to 1 fault", failure);
            assertEquals(isLost, failure.contains("never retried"), failure);
            assertEquals(!isLost, failure.contains("without idempotence"), failure);
        }
        for (var number : List.of(1, 2)) {
            var name = "sordini.SharedBrokersTest_SendsOnce.test." + number + ".toml";
            var file = output.resolve(name);
            assertContains("-Dsordini.faults=" + file, message);
            assertTrue(Files.exists(file));
        }
    }

    @WithBroker(topics = "orders")
    static class HasItsOwn extends Suite {
        @SeededTest(seeds = 1)
        void test(Broker own) {
            assertEquals(List.of(), broker.report().unfiredFaults());
            assertTrue(own.report().unfiredFaults().size() >= 3);
        }
    }

    @Test
    void aTestWithItsOwnBrokerLeavesTheSharedOneAlone() {
        var launch = Launch.of(HasItsOwn.class, Map.of("sordini.output", output.toString()));
        assertContains("no fault fired", launch.onlyFailure().error().getMessage());
    }

    @SharedBroker
    static class WithoutSpring {
        @Test
        void test() {}
    }

    @Test
    void sharedBrokerIsNotIgnoredWithoutSpring() {
        var failure = Launch.of(WithoutSpring.class, Map.of()).onlyFailure();
        assertContains("needs a Spring test", failure.error().getMessage());
    }
}
