package sordini;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Each method of the API against the real server, which rejects unknown fields. */
@WithBroker(topics = "orders:1")
class BrokerTest {
    private static final Duration SECOND = Duration.ofSeconds(1);

    static void assertContains(String part, String text) {
        assertTrue(text.contains(part), () -> "expected " + part + " in:\n" + text);
    }

    @Test
    void recordsKeepTheirBytes(Broker broker) {
        var bytes = new byte[] {(byte) 0xff, 0};
        broker.produce("orders", List.of(
                NewRecord.of("\"é\n😀").key("k").partition(0).header("a", "b").header("c", bytes),
                NewRecord.of(bytes).key(bytes),
                NewRecord.tombstone()));
        var records = broker.records("orders");
        assertEquals(List.of(0L, 1L, 2L), records.stream().map(StoredRecord::offset).toList());
        var first = records.get(0);
        assertEquals(List.of("k", "\"é\n😀"), List.of(first.key(), first.value()));
        assertEquals(Set.of("a", "c"), first.headerNames());
        assertEquals("b", first.header("a"));
        assertArrayEquals(bytes, first.headerBytes("c"));
        assertEquals(0, first.partition());
        assertTrue(first.timestamp() > 0);
        assertArrayEquals(bytes, records.get(1).keyBytes());
        assertArrayEquals(bytes, records.get(1).valueBytes());
        assertNull(records.get(2).value());

        broker.reset();
        assertEquals(List.of(), broker.values("orders"));
    }

    @Test
    void aLostResponseShowsInHitsLogAndReport(Broker broker) throws Exception {
        var fault = broker.fault(Fault.disconnect().api("Produce").withRecords());
        var unfired = broker.fault(Fault.silence().client("nobody"));
        Clients.send(broker.bootstrap(), "a");
        fault.awaitHit(SECOND);
        assertThrows(AssertionError.class, () -> unfired.awaitHit(Duration.ZERO));
        assertEquals(List.of("a", "a"), broker.values("orders"));
        assertEquals(2, broker.log().stream().filter(e -> "Produce".equals(e.get("api"))).count());

        var report = broker.report();
        var found = List.of(report.storedTwice(), report.faults(), report.unfiredFaults());
        assertEquals(List.of(1, 1, 1), found.stream().map(List::size).toList(), report.text());
        var empty = List.of(report.deliveredTwice(), report.committedUndelivered(),
                report.rejectedCommits(), report.openTransactions(), report.neverStored(),
                report.abortedDelivered(), report.incomplete());
        assertFalse(report.isClean());
        assertTrue(empty.stream().allMatch(List::isEmpty), report.text());
        fault.end();
        assertEquals(1, fault.hits());
    }

    @Test
    void anEndedFaultHitsNothing(Broker broker) throws Exception {
        broker.fault(Fault.error("INVALID_RECORD").api("Produce").times(0)).end();
        Clients.send(broker.bootstrap(), "a");
        assertEquals(List.of("a"), broker.values("orders"));
    }

    @Test
    void theServerKnowsEveryFieldOfAFault(Broker broker) {
        var faults = List.of(
                Fault.error("NOT_ENOUGH_REPLICAS").api("Produce").transactionalId("t*"),
                Fault.delay(SECOND).api("Produce", "Fetch").topic("orders").partition(0),
                Fault.cut().group("g").client("c").node(broker.nodes().get(0).id()),
                Fault.silence().after().nth(2).times(3).total(4).chance(0.5).note("a \"note\""),
                Fault.throttle(1024).lasting(SECOND),
                Fault.action(Action.rebalance().member("m")).api("Heartbeat"),
                Fault.restart());
        faults.forEach(broker::fault);
        assertEquals(faults.size(), broker.report().unfiredFaults().size());
        var typo = Fault.disconnect().api("Prodce");
        assertContains("Prodce",
                assertThrows(SordiniException.class, () -> broker.fault(typo)).getMessage());
    }

    @Test
    @WithBroker(topics = "orders:1:3", nodes = 3)
    void aClusterObeysActions(Broker broker) throws Exception {
        broker.stop(2);
        assertEquals(List.of(true, false, true),
                broker.nodes().stream().map(Broker.Node::running).toList());
        broker.start(2);
        broker.cut(1, 3);
        broker.heal();
        broker.cut(3);
        broker.act(Action.heal().node(3));
        broker.crash(1);
        broker.act(Action.slowDisk(Duration.ofMillis(1)).node(1).lasting(SECOND));
        broker.act(Action.fullDisk().node(2));
        broker.act(Action.restoreDisk().node(2));
        broker.calm();
        broker.moveCoordinator("billing");
        broker.moveLeader("orders", 0);
        broker.act(Action.moveLeader().topic("orders").partition(0).to(2));
        try (var admin = Admin.create(Map.of("bootstrap.servers", broker.bootstrap()))) {
            var orders = admin.describeTopics(List.of("orders")).allTopicNames().get();
            assertEquals(2, orders.get("orders").partitions().get(0).leader().id());
        }
    }

    @Test
    void anOpenTransactionIsOnlyInUncommittedRecords(Broker broker) {
        var hanging = broker.act(Action.hang().topic("orders").partition(0));
        assertEquals(List.of(), broker.records("orders"));
        assertEquals(1, broker.uncommittedRecords("orders").size());
        assertEquals(1, broker.report().openTransactions().size());
        broker.act(Action.fence().transactionalId((String) hanging.get("transactional_id")));
        broker.act(Action.age(Duration.ofMinutes(1)));
        broker.crash();
        assertEquals(List.of(), broker.records("orders"));
    }

    @Test
    void waitingForAGroupEndsAtLagZeroOrNamesTheLag(Broker broker) throws Exception {
        var group = "billing a/b?";
        broker.produce("orders", "a", "b");
        var late = assertThrows(AssertionError.class,
                () -> broker.waitForGroup(group, Duration.ofMillis(10), "orders"));
        assertContains("lag of 2", late.getMessage());
        try (var admin = Admin.create(Map.of("bootstrap.servers", broker.bootstrap()))) {
            var end = Map.of(new TopicPartition("orders", 0), new OffsetAndMetadata(2));
            admin.alterConsumerGroupOffsets(group, end).all().get();
        }
        broker.waitForGroup(group);
    }

    @Test
    void aRestartCallbackRunsUntilItIsClosed(Broker broker) throws Exception {
        var calls = new AtomicInteger();
        var restarts = broker.onRestart("sho*", calls::incrementAndGet);
        broker.fault(Fault.restart().api("Produce"));
        Clients.send(broker.bootstrap(), "a");
        assertEquals(1, calls.get());

        restarts.close();
        var late = broker.fault(Fault.restart().api("Produce"));
        Clients.send(broker.bootstrap(), "b");
        assertEquals(List.of(1L, 0L), List.of(calls.longValue(), late.hits()));
    }

    @Test
    void aBuilderPassesItsSettingsOn(BrokerBuilder builder, @TempDir Path dir) throws Exception {
        var faults = Files.writeString(dir.resolve("faults.toml"),
                "[[fault]]\ndo = 'disconnect'\ntimes = 0\n");
        var broker = builder.seed(7).ttl(Duration.ofMinutes(5)).console().faults(faults)
                .spare("shop").user("ann", "secret")
                .config("listeners", "SASL_PLAINTEXT://127.0.0.1:0")
                .config("sasl.enabled.mechanisms", "PLAIN")
                .start();
        assertEquals(Set.of("SASL_PLAINTEXT"), broker.nodes().get(0).listeners().keySet());
        assertEquals("http", broker.console().getScheme());
        Map<String, Object> login = Map.of("security.protocol", "SASL_PLAINTEXT",
                "sasl.mechanism", "PLAIN",
                "sasl.jaas.config", "org.apache.kafka.common.security.plain.PlainLoginModule"
                        + " required username=\"ann\" password=\"secret\";");
        try (var producer = Clients.producer(broker.bootstrap(), login)) {
            producer.send(new ProducerRecord<>("orders", "a")).get();
        }
        assertEquals(List.of("a"), broker.values("orders"));
        assertFalse(broker.report().unfiredFaults().isEmpty());
    }
}
