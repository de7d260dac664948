package sordini;

import com.google.gson.JsonArray;
import com.google.gson.JsonObject;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.function.Function;

/**
 * The description of a broker. Immutable: each method returns a changed copy.
 *
 * <p>A builder that JUnit injected ties its brokers to the test: they get the faults of a {@link
 * SeededTest}, and are closed after it.
 */
public final class BrokerBuilder {
    private final JsonObject json;
    private final Function<JsonObject, Broker> starter;

    BrokerBuilder(Function<JsonObject, Broker> starter) {
        this(new JsonObject(), starter);
    }

    private BrokerBuilder(JsonObject json, Function<JsonObject, Broker> starter) {
        this.json = json;
        this.starter = starter;
    }

    /** Adds topics, each as {@code NAME[:PARTITIONS[:REPLICAS[:POLICY]]]}. */
    public BrokerBuilder topics(String... topics) {
        return adding("topics", topics);
    }

    /** The number of nodes; 1 by default. */
    public BrokerBuilder nodes(int count) {
        return with("nodes", count);
    }

    /** Determines which requests a fault with a {@link Fault#chance} hits. */
    public BrokerBuilder seed(long seed) {
        return with("seed", seed);
    }

    /** Sets one of Kafka's broker keys to the text of a value. */
    public BrokerBuilder config(String key, Object value) {
        return new BrokerBuilder(Json.with(json, "config", key, value.toString()), starter);
    }

    /** Adds a SASL user. */
    public BrokerBuilder user(String name, String password) {
        return new BrokerBuilder(Json.with(json, "users", name, password), starter);
    }

    /** Adds patterns of client IDs that no fault hits, such as the test's own clients. */
    public BrokerBuilder spare(String... clients) {
        return adding("spare", clients);
    }

    /** Starts with the faults of a faults file. */
    public BrokerBuilder faults(Path file) {
        return with("faults", readFaults(file));
    }

    /** Serves the console, the schema registry and the REST proxy at {@link Broker#console}. */
    public BrokerBuilder console() {
        return with("console", true);
    }

    /** Deletes the broker after this time, even if it is never closed. */
    public BrokerBuilder ttl(Duration time) {
        return with("ttl", time);
    }

    /** Starts a broker on free ports, and returns when its topics are ready. */
    public Broker start() {
        return starter.apply(json);
    }

    static String readFaults(Path file) {
        try {
            // The control API takes no more, and a wrong path must not exhaust the heap.
            if (Files.size(file) > 1 << 20) throw new IOException("it is larger than 1 MiB");
            return Files.readString(file);
        } catch (IOException error) {
            var why = "cannot read the faults file " + file.toAbsolutePath() + ": " + error;
            throw new SordiniException(why, error);
        }
    }

    private BrokerBuilder adding(String name, String[] values) {
        if (values.length == 0) return this;
        var all = json.has(name) ? json.getAsJsonArray(name).deepCopy() : new JsonArray();
        for (var value : values) all.add(value);
        return with(name, all);
    }

    private BrokerBuilder with(String name, Object value) {
        return new BrokerBuilder(Json.with(json, name, value), starter);
    }
}
