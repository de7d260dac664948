package orders;

import java.lang.System.Logger.Level;

/** Runs {@link Billing} on a thread. After any error it starts over from the committed offsets. */
public final class BillingService implements AutoCloseable {
    private static final System.Logger LOG = System.getLogger("billing");

    private final String bootstrap;
    private Thread thread;
    private volatile boolean isKilled;
    private boolean isClosed;

    public BillingService(String bootstrap) {
        this.bootstrap = bootstrap;
        start();
    }

    /** Abandons whatever billing is doing, and starts it again with nothing in memory. */
    public synchronized void restart() {
        kill();
        if (!isClosed) start();
    }

    @Override
    public synchronized void close() {
        isClosed = true;
        kill();
    }

    private void start() {
        isKilled = false;
        thread = new Thread(this::run, "billing");
        thread.start();
    }

    private void run() {
        while (!isKilled) {
            try (var billing = new Billing(bootstrap)) {
                billing.run();
            } catch (RuntimeException error) {
                if (!isKilled) LOG.log(Level.DEBUG, "billing starts over", error);
            }
        }
    }

    private void kill() {
        isKilled = true;
        try {
            // Repeatedly, because Kafka's clients swallow an interrupt in some places.
            while (thread.isAlive()) {
                thread.interrupt();
                thread.join(1000);
            }
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException("interrupted while stopping billing", error);
        }
    }
}
