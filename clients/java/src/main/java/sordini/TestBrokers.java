package sordini;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;

/** The brokers of one test, or of one run of a seeded test. */
final class TestBrokers {
    private final List<Broker> brokers = new CopyOnWriteArrayList<>();
    /** Those of them that outlive the test. */
    private final Map<Broker, Broker.Loan> loans = new ConcurrentHashMap<>();
    private volatile JsonElement exploration;
    private final Map<Broker, History> closedEarly = new ConcurrentHashMap<>();
    private volatile boolean isOver;
    private Broker injected;

    private record History(Report report, String timeline) {
        History(Broker broker) {
            this(broker.report(), broker.timeline());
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

    /** Adds a broker that outlives the test. Under exploration, it gets the run's faults. */
    void share(Broker broker) {
        if (brokers.contains(broker)) return;
        loans.put(broker, broker.lend(exploration));
        brokers.add(broker);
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

    /** Whether the test has started a broker for itself. */
    boolean hasOwn() {
        return brokers.size() > loans.size();
    }

    boolean isEmpty() {
        return brokers.isEmpty();
    }

    void endRestarts() {
        for (var broker : brokers) {
            if (loans.containsKey(broker)) loans.get(broker).endRestarts();
            else broker.endRestarts();
        }
    }

    boolean hasFailedRestart() {
        return brokers.stream().anyMatch(Broker::hasFailedRestart);
    }

    /**
     * Prints all reports in one piece, so that parallel tests do not interleave them. Returns the
     * bugs that they name, one on each line.
     */
    String printReports(Artifacts artifacts) {
        var text = new StringBuilder();
        var bugs = new LinkedHashMap<Object, String>();
        for (int index = 0; index < brokers.size(); index++) {
            var broker = brokers.get(index);
            var suffix = index == 0 ? "" : "-" + (index + 1);
            text.append("Sordini's report for ").append(artifacts.test()).append(suffix);
            try {
                var history = closedEarly.computeIfAbsent(broker, History::new);
                for (var bug : history.report().bugs()) {
                    bugs.putIfAbsent(bug.get("kind"), "Likely bug (%s): %s. Remedy: %s"
                            .formatted(bug.get("kind"), bug.get("text"), bug.get("remedy")));
                }
                text.append(":\n").append(history.report().text().stripTrailing());
                text.append("\nTimeline: ");
                text.append(artifacts.save(suffix + ".html", history.timeline()));
            } catch (SordiniException error) {
                text.append(" is not available: ").append(error.getMessage());
            }
            text.append('\n');
        }
        System.err.print(text);
        return String.join("\n", bugs.values());
    }

    /** Deletes or returns all brokers, and throws the first failure, such as a callback's. */
    void close() {
        isOver = true;
        RuntimeException first = null;
        for (var broker : brokers) {
            try {
                if (loans.containsKey(broker)) loans.get(broker).end();
                else broker.close();
            } catch (RuntimeException error) {
                if (first == null) first = error;
                else first.addSuppressed(error);
            }
        }
        if (first != null) throw first;
    }
}
