package sordini;

import java.time.Duration;

/** A fault that was injected into a broker. */
public final class ActiveFault {
    private final Api api;
    private final Fault fault;
    /** The final count, once the broker has forgotten the fault. */
    private volatile Long finalHits;

    ActiveFault(Api api, Fault fault) {
        this.api = api;
        this.fault = fault;
    }

    /** How many requests it has hit. */
    public long hits() {
        return hits(Duration.ZERO);
    }

    /**
     * Waits for the first hit.
     *
     * @throws AssertionError if there is none in time
     */
    public void awaitHit(Duration timeout) {
        if (hits(timeout) == 0) {
            throw new AssertionError("no request met " + fault + " in " + Json.duration(timeout));
        }
    }

    /** Removes the fault. {@link #hits} keeps the count from just before. */
    public synchronized void end() {
        if (finalHits != null) return;
        var hits = hits();
        api.delete();
        finalHits = hits;
    }

    private long hits(Duration wait) {
        var ended = finalHits;
        return ended != null ? ended : api.await(wait).get("hits").getAsLong();
    }
}
