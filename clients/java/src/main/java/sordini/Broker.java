package sordini;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import java.net.URI;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.stream.Collectors;

/** An in-memory broker or cluster on free ports. Any thread may call its methods. */
public final class Broker implements AutoCloseable {
    private static final Duration GROUP_TIMEOUT = Duration.ofSeconds(60);
    /** An external server cannot tell that this JVM was killed. */
    private static final Duration EXTERNAL_TTL = Duration.ofHours(1);

    private final Api api;
    private final JsonObject created;
    private final Consumer<Broker> beforeClose;
    private final List<Restarts> restarts = new CopyOnWriteArrayList<>();
    private volatile CompletableFuture<SordiniException> restartFailure = new CompletableFuture<>();
    private final AtomicBoolean isClosed = new AtomicBoolean();

    /**
     * A node of the cluster.
     *
     * @param listeners {@code host:port} by listener name
     */
    public record Node(int id, String bootstrap, Map<String, String> listeners, boolean running) {}

    Broker(JsonObject spec, Consumer<Broker> beforeClose) {
        var needsTtl = Server.isExternal() && !spec.has("ttl");
        var brokers = Server.api().at("brokers");
        this.created = brokers.post(needsTtl ? Json.with(spec, "ttl", EXTERNAL_TTL) : spec);
        this.api = brokers.follow(created);
        this.beforeClose = beforeClose;
    }

    /** Describes a broker that the caller closes. A {@link SeededTest} finds it in a field. */
    public static BrokerBuilder builder() {
        return new BrokerBuilder(spec -> new Broker(spec, broker -> {}));
    }

    /** The value for {@code bootstrap.servers}. */
    public String bootstrap() {
        return Json.text(created, "bootstrap");
    }

    /** The broker's URL in the control API. */
    public URI url() {
        return URI.create(api.url());
    }

    /** The URL of the console, the schema registry and the REST proxy. */
    public URI console() {
        if (!created.has("console")) {
            throw new IllegalStateException("this broker was built without console()");
        }
        return URI.create(Json.text(created, "console"));
    }

    /** The nodes, as they are now. */
    public List<Node> nodes() {
        return api.get().getAsJsonArray("nodes").asList().stream().map(Broker::node).toList();
    }

    /** Injects a fault. */
    public ActiveFault fault(Fault fault) {
        var faults = api.at("faults");
        return new ActiveFault(faults.follow(faults.post(fault.json())), fault);
    }

    /** Performs an action. Returns when it has taken effect, with the broker's description. */
    public Map<String, Object> act(Action action) {
        return Json.toMap(api.at("actions").post(action.json()));
    }

    /** Shuts a node down in order. */
    public void stop(int node) {
        act(Action.stop().node(node));
    }

    /** Starts a node again. */
    public void start(int node) {
        act(Action.start().node(node));
    }

    /** A power loss of one node, which loses unsynced data and restarts. */
    public void crash(int node) {
        act(Action.crash().node(node));
    }

    /** A power loss of all nodes. */
    public void crash() {
        act(Action.crash());
    }

    /** Cuts a node off from its peers. Clients still reach it. */
    public void cut(int node) {
        act(Action.cut().node(node));
    }

    /** Cuts the link between two nodes. */
    public void cut(int one, int other) {
        act(Action.cut().between(one, other));
    }

    /** Heals all links. */
    public void heal() {
        act(Action.heal());
    }

    /** Moves a partition's leadership to another node. */
    public void moveLeader(String topic, int partition) {
        act(Action.moveLeader().topic(topic).partition(partition));
    }

    /** Moves a group's coordinator to another node. */
    public void moveCoordinator(String group) {
        act(Action.moveCoordinator().group(group));
    }

    /** Removes all faults, heals links, restores disks, starts all nodes and awaits leaders. */
    public void calm() {
        act(Action.calm());
    }

    /** Stores records with these values. Faults and ACLs do not apply. */
    public void produce(String topic, String... values) {
        produce(topic, Arrays.stream(values).map(NewRecord::of).toList());
    }

    /** Stores records. Faults and ACLs do not apply. */
    public void produce(String topic, List<NewRecord> records) {
        var body = Json.object("records", records.stream().map(NewRecord::json).toList());
        api.at("topics", topic, "records").post(body);
    }

    /** The records that a {@code read_committed} consumer gets, by partition and offset. */
    public List<StoredRecord> records(String topic) {
        return read(api.at("topics", topic, "records"));
    }

    /** All records, including those of aborted and open transactions. */
    public List<StoredRecord> uncommittedRecords(String topic) {
        return read(api.at("topics", topic, "records").query("isolation", "read_uncommitted"));
    }

    /** The values of {@link #records}. */
    public List<String> values(String topic) {
        return records(topic).stream().map(StoredRecord::value).toList();
    }

    /** Like {@link #waitForGroup(String, Duration, String...)}, for at most 60 s. */
    public void waitForGroup(String group, String... topics) {
        waitForGroup(group, GROUP_TIMEOUT, topics);
    }

    /**
     * Waits until a group has committed all records of these topics; by default, of those that it
     * has subscribed to or committed. A failing restart callback ends the wait.
     *
     * @throws AssertionError with the lag, if it is not 0 in time
     */
    public void waitForGroup(String group, Duration timeout, String... topics) {
        var all = api.at("groups", group, "lag");
        var query = topics.length == 0 ? all : all.query("topics", String.join(",", topics));
        var response = Background.run("sordini-lag", () -> query.await(timeout));
        try {
            CompletableFuture.anyOf(restartFailure, response).get();
        } catch (ExecutionException error) {
            throw new SordiniException(error.getCause().getMessage(), error.getCause());
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
            throw new SordiniException("interrupted while waiting for the group " + group, error);
        }
        throwRestartFailure();
        var lag = response.join();
        if (lag.get("lag").getAsLong() > 0) {
            throw new AssertionError("the group " + group + " still has a lag of " + lag.get("lag")
                    + " after " + Json.duration(timeout) + ": " + lag.get("partitions"));
        }
    }

    /** Like {@link #onRestart(String, RestartCallback)}, for all clients. */
    public Restarts onRestart(RestartCallback callback) {
        return onRestart("*", callback);
    }

    /**
     * Lets faults restart the application whose client IDs match a pattern. If the callback throws,
     * so do {@link #waitForGroup} and {@link #close}.
     */
    public Restarts onRestart(String client, RestartCallback callback) {
        var applications = api.at("applications");
        var application = applications.follow(applications.post(Json.object("client", client)));
        var registration =
                new Restarts(application, callback, error -> restartFailure.complete(error));
        restarts.add(registration);
        registration.watch();
        return registration;
    }

    /** The request log. Whole numbers are of type {@code Long}. */
    public List<Map<String, Object>> log() {
        return api.at("log").text().lines().map(Json::parse).map(Json::toMap).toList();
    }

    /** Duplicates, gaps, rejected commits, open transactions and faults so far. */
    public Report report() {
        return new Report(api.at("report").get());
    }

    /** The request log as a self-contained HTML page. */
    public String timeline() {
        return api.at("timeline").text();
    }

    /** Returns to the initial state on the same ports. Faults and restart callbacks are gone. */
    public void reset() {
        endRestarts();
        api.at("reset").post(new JsonObject());
    }

    /**
     * Deletes the broker.
     *
     * @throws SordiniException if a restart callback has failed
     */
    @Override
    public void close() {
        if (isClosed.getAndSet(true)) return;
        try {
            endRestarts();
            beforeClose.accept(this);
        } finally {
            api.delete();
        }
        throwRestartFailure();
    }

    @Override
    public String toString() {
        return "Broker at " + bootstrap();
    }

    /** Lends the broker to one test, and to the current run of an exploration unless it is null. */
    Loan lend(JsonElement exploration) {
        if (exploration != null) api.at("exploration").post(Json.object("id", exploration));
        return new Loan(exploration != null);
    }

    /** One test's use of a broker that outlives it. */
    final class Loan {
        private final boolean isExplored;
        private final List<Restarts> earlier = List.copyOf(restarts);

        private Loan(boolean isExplored) {
            this.isExplored = isExplored;
        }

        /** Ends the callbacks that the test has registered. */
        void endRestarts() {
            var own = restarts.stream().filter(each -> !earlier.contains(each)).toList();
            own.forEach(Restarts::close);
            restarts.removeAll(own);
        }

        /** Removes the run's faults, and throws a callback's failure, which is then forgotten. */
        void end() {
            if (isClosed()) return;
            try {
                endRestarts();
                if (isExplored) api.at("exploration").delete();
                throwRestartFailure();
            } finally {
                restartFailure = new CompletableFuture<>();
            }
        }
    }

    boolean isClosed() {
        return isClosed.get();
    }

    void endRestarts() {
        restarts.forEach(Restarts::close);
    }

    boolean hasFailedRestart() {
        return restartFailure.isDone();
    }

    private void throwRestartFailure() {
        var failure = restartFailure.getNow(null);
        // A new one each time: try-with-resources cannot add an exception to itself.
        if (failure != null) throw new SordiniException(failure.getMessage(), failure.getCause());
    }

    private static List<StoredRecord> read(Api records) {
        var all = records.get().getAsJsonArray("records").asList();
        return all.stream().map(record -> new StoredRecord(record.getAsJsonObject())).toList();
    }

    private static Node node(JsonElement element) {
        var node = element.getAsJsonObject();
        var listeners = node.getAsJsonObject("listeners").entrySet().stream()
                .collect(Collectors.toUnmodifiableMap(
                        Map.Entry::getKey, entry -> entry.getValue().getAsString()));
        var running = node.get("running").getAsBoolean();
        var id = node.get("id").getAsInt();
        return new Node(id, Json.text(node, "bootstrap"), listeners, running);
    }
}
