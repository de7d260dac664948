package sordini;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;

/** The brokers of one test, or of one run of a seeded test. */
final class TestBrokers {
    private final List<Broker> brokers = new CopyOnWriteArrayList<>();
    private volatile JsonElement exploration;
    private final Map<Broker, History> closedEarly = new ConcurrentHashMap<>();
    private volatile boolean isOver;
    private Broker injected;

    private record History(String report, String timeline) {
        History(Broker broker) {
            this(broker.report().text().stripTrailing(), broker.timeline());
        }
    }

    /** Brokers that start from now on get the faults of this exploration's current run. */
    void explore(JsonElement id) {
        exploration = id;
    }

    boolean isExplored() {
        return exploration != null;
    }

    Broker start(JsonObject spec) {
        var broker = isExplored()
                ? new Broker(Json.with(spec, "exploration", exploration), closing -> {})
                : new Broker(spec, this::keepHistory);
        brokers.add(broker);
        return broker;
    }

    /** A test that closes a broker itself may still fail, and then needs its report. */
    private void keepHistory(Broker broker) {
        if (isOver) return;
        try {
            closedEarly.put(broker, new History(broker));
        } catch (SordiniException error) {
            if (!error.isNotFound()) throw error; // its TTL may have passed
        }
    }

    /** The broker that all of the test's {@link Broker} parameters share. */
    synchronized Broker injected(BrokerBuilder builder) {
        if (injected == null) injected = builder.start();
        return injected;
    }

    boolean isEmpty() {
        return brokers.isEmpty();
    }

    void endRestarts() {
        brokers.forEach(Broker::endRestarts);
    }

    boolean hasFailedRestart() {
        return brokers.stream().anyMatch(Broker::hasFailedRestart);
    }

    /** Prints all reports in one piece, so that parallel tests do not interleave them. */
    void printReports(Artifacts artifacts) {
        var text = new StringBuilder();
        for (int index = 0; index < brokers.size(); index++) {
            var broker = brokers.get(index);
            var suffix = index == 0 ? "" : "-" + (index + 1);
            text.append("Sordini's report for ").append(artifacts.test()).append(suffix);
            try {
                var history = closedEarly.computeIfAbsent(broker, History::new);
                text.append(":\n").append(history.report()).append("\nTimeline: ");
                text.append(artifacts.save(suffix + ".html", history.timeline()));
            } catch (SordiniException error) {
                text.append(" is not available: ").append(error.getMessage());
            }
            text.append('\n');
        }
        System.err.print(text);
    }

    /** Deletes all brokers, and throws the first failure, such as that of a restart callback. */
    void close() {
        isOver = true;
        RuntimeException first = null;
        for (var broker : brokers) {
            try {
                broker.close();
            } catch (RuntimeException error) {
                if (first == null) first = error;
                else first.addSuppressed(error);
            }
        }
        if (first != null) throw first;
    }
}
