package sordini;

import com.google.gson.JsonObject;
import java.time.Duration;

/**
 * What happens to which requests. Immutable: each method returns a changed copy.
 *
 * <pre>{@code broker.fault(Fault.disconnect().after().api("Produce").topic("orders"))}</pre>
 *
 * <p>By default a fault hits the next request of each client, before the broker handles it. In
 * names, {@code *} is a wildcard.
 */
public final class Fault {
    private final JsonObject json;

    private Fault(JsonObject json) {
        this.json = json;
    }

    private static Fault doing(Object effect) {
        return new Fault(Json.object("do", effect));
    }

    /** Responds with a Kafka error, such as {@code NOT_ENOUGH_REPLICAS}. Needs {@link #api}. */
    public static Fault error(String name) {
        return doing(Json.object("error", name));
    }

    /** Delays the request or its response, and with it later requests on the connection. */
    public static Fault delay(Duration delay) {
        return doing(Json.object("delay", delay));
    }

    /** Closes the connection without a response. */
    public static Fault disconnect() {
        return doing("disconnect");
    }

    /** Closes the connection in the middle of the response. */
    public static Fault cut() {
        return doing("cut").after();
    }

    /** Sends nothing more on the connection, but keeps it open. */
    public static Fault silence() {
        return doing("silence");
    }

    /** Limits the connection's bandwidth. */
    public static Fault throttle(long bytesPerSecond) {
        return doing(Json.object("throttle", Long.toString(bytesPerSecond)));
    }

    /** Holds the request while an action runs. The request supplies what the action omits. */
    public static Fault action(Action action) {
        return doing(Json.object("action", action.json()));
    }

    /** Holds the request while the callback of {@link Broker#onRestart} runs, then disconnects. */
    public static Fault restart() {
        return doing("restart");
    }

    /** Matches these APIs, by Kafka's names, such as {@code Produce}. */
    public Fault api(String... names) {
        return matching("api", names.length == 1 ? names[0] : names);
    }

    /** Matches requests that name this topic. */
    public Fault topic(String pattern) {
        return matching("topic", pattern);
    }

    /** Matches requests that name this partition. */
    public Fault partition(int partition) {
        return matching("partition", partition);
    }

    /** Matches this client ID. */
    public Fault client(String pattern) {
        return matching("client", pattern);
    }

    /** Matches this consumer group. */
    public Fault group(String pattern) {
        return matching("group", pattern);
    }

    /** Matches this transactional ID. */
    public Fault transactionalId(String pattern) {
        return matching("transactional_id", pattern);
    }

    /** Matches requests to this node. */
    public Fault node(int id) {
        return matching("node", id);
    }

    /** Matches a stored Produce, or a Fetch response that has records. Implies {@link #after}. */
    public Fault withRecords() {
        return matching("records", true).after();
    }

    /** Matches a Produce with these acks: "all", "1" or "0". */
    public Fault acks(String acks) {
        return matching("acks", acks);
    }

    /** Strikes after the broker has handled the request, so only the response is affected. */
    public Fault after() {
        return with("when", "after");
    }

    /** The first matching request of each client that is hit, starting at 1. */
    public Fault nth(long request) {
        return with("nth", request);
    }

    /** How many requests of each client are hit; 0 means all. */
    public Fault times(long count) {
        return with("times", count);
    }

    /** The most hits over all clients. */
    public Fault total(long count) {
        return with("total", count);
    }

    /** The probability of each hit, drawn from {@link BrokerBuilder#seed}. */
    public Fault chance(double probability) {
        return with("chance", probability);
    }

    /** An outage: from its first hit, the fault hits every matching request for this long. */
    public Fault lasting(Duration duration) {
        return with("for", duration);
    }

    /** A sentence for people, which stays with the fault. */
    public Fault note(String text) {
        return with("note", text);
    }

    private Fault with(String name, Object value) {
        return new Fault(Json.with(json, name, value));
    }

    private Fault matching(String name, Object value) {
        return new Fault(Json.with(json, "match", name, value));
    }

    JsonObject json() {
        return json;
    }

    /** The JSON that the control API receives. */
    @Override
    public String toString() {
        return json.toString();
    }
}
