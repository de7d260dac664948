package sordini;

import com.google.gson.JsonObject;
import java.time.Duration;

/**
 * Something that happens to a broker: at once with {@link Broker#act}, or at a request with {@link
 * Fault#action}. Immutable: each method returns a changed copy.
 *
 * <pre>{@code broker.act(Action.stop().node(2).lasting(Duration.ofSeconds(1)))}</pre>
 *
 * <p>The broker rejects a field that the action does not have, and names a missing one.
 */
public final class Action {
    private final JsonObject json;

    private Action(JsonObject json) {
        this.json = json;
    }

    private static Action named(String name) {
        return new Action(Json.object("do", name));
    }

    /** Shuts a {@link #node} down in order. */
    public static Action stop() {
        return named("stop");
    }

    /** Starts a {@link #node} again. */
    public static Action start() {
        return named("start");
    }

    /** Cuts the power of a {@link #node} or all. It restarts at once or after {@link #lasting}. */
    public static Action crash() {
        return named("crash");
    }

    /** Cuts a {@link #node} off from its peers, or the link {@link #between} two. */
    public static Action cut() {
        return named("cut");
    }

    /** Undoes {@link #cut} for a {@link #node}, {@link #between} two, or everywhere. */
    public static Action heal() {
        return named("heal");
    }

    /** Moves the leadership of a {@link #topic}'s {@link #partition}. */
    public static Action moveLeader() {
        return named("move_leader");
    }

    /** Moves the coordinator of a {@link #group} or {@link #transactionalId}. */
    public static Action moveCoordinator() {
        return named("move_coordinator");
    }

    /** Evicts a {@link #member} of a {@link #group}, which forces a rebalance. */
    public static Action rebalance() {
        return named("rebalance");
    }

    /** Fences the producer of a {@link #transactionalId}, as a new instance would. */
    public static Action fence() {
        return named("fence");
    }

    /** Leaves a transaction open on a {@link #topic}'s {@link #partition}. */
    public static Action hang() {
        return named("hang");
    }

    /** Fills the disk. */
    public static Action fullDisk() {
        return named("disk").with("full", true);
    }

    /** Delays every disk operation. */
    public static Action slowDisk(Duration delay) {
        return named("disk").with("delay", delay);
    }

    /** Restores normal disk behaviour. */
    public static Action restoreDisk() {
        return named("disk");
    }

    /** Applies retention, expiry and transaction timeouts as if this time had passed. */
    public static Action age(Duration time) {
        return named("age").with("by", time);
    }

    /** Removes all faults, heals links, restores disks, starts all nodes and awaits leaders. */
    public static Action calm() {
        return named("calm");
    }

    /** The node to act on. */
    public Action node(int id) {
        return with("node", id);
    }

    /** The two ends of a link. */
    public Action between(int one, int other) {
        return with("between", new int[] {one, other});
    }

    /** The node that a leader or coordinator moves to; by default any other. */
    public Action to(int node) {
        return with("to", node);
    }

    /** The topic to act on. */
    public Action topic(String name) {
        return with("topic", name);
    }

    /** The partition to act on. */
    public Action partition(int partition) {
        return with("partition", partition);
    }

    /** The consumer group to act on. */
    public Action group(String id) {
        return with("group", id);
    }

    /** The group member to evict; by default the first. */
    public Action member(String id) {
        return with("member", id);
    }

    /** The transactional ID to act on. */
    public Action transactionalId(String id) {
        return with("transactional_id", id);
    }

    /** Undoes a stop, crash, cut or disk fault in the background after this time. */
    public Action lasting(Duration duration) {
        return with("for", duration);
    }

    private Action with(String name, Object value) {
        return new Action(Json.with(json, name, value));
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
