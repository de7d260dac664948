package sordini;

import java.time.Duration;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;

/** The registration of a {@link RestartCallback}. Close it before stopping the application. */
public final class Restarts implements AutoCloseable {
    private static final Duration POLL = Duration.ofSeconds(10);
    private static final int CALLBACK_SECONDS = 60;

    private final Api application;
    private final RestartCallback callback;
    private final Consumer<SordiniException> onFailure;
    private final ReentrantLock running = new ReentrantLock();
    private volatile boolean isClosed;

    Restarts(Api application, RestartCallback callback, Consumer<SordiniException> onFailure) {
        this.application = application;
        this.callback = callback;
        this.onFailure = onFailure;
    }

    void watch() {
        Background.run("sordini-restart", () -> {
            while (!isClosed) serveOne();
            return null;
        }).exceptionally(error -> {
            var isGone = error instanceof SordiniException lost && lost.isNotFound();
            if (!isClosed && !isGone) {
                onFailure.accept(new SordiniException("cannot wait for restarts: " + error, error));
            }
            return null;
        });
    }

    private void serveOne() {
        var request = application.at("restart").await(POLL);
        if (request.isEmpty()) return;
        running.lock();
        try {
            if (!isClosed) callback.restart();
        } catch (Throwable error) {
            onFailure.accept(new SordiniException("the restart callback failed: " + error, error));
        } finally {
            running.unlock();
        }
        Thread.interrupted(); // a flag that the callback left would abort the next request
        application.follow(request).delete();
    }

    /** Waits for a running callback, and prevents further ones. */
    @Override
    public void close() {
        if (isClosed) return;
        isClosed = true;
        try {
            if (running.tryLock(CALLBACK_SECONDS, TimeUnit.SECONDS)) {
                running.unlock();
            } else {
                onFailure.accept(new SordiniException(
                        "the restart callback did not return within " + CALLBACK_SECONDS + " s"));
            }
            application.delete();
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
        }
    }
}
