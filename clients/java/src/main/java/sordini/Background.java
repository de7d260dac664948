package sordini;

import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;

/** Blocking work on a daemon thread, which never keeps the JVM from exiting. */
final class Background {
    private Background() {}

    static <T> CompletableFuture<T> run(String name, Callable<T> work) {
        var result = new CompletableFuture<T>();
        var thread = new Thread(() -> {
            try {
                result.complete(work.call());
            } catch (Throwable error) {
                result.completeExceptionally(error);
            }
        }, name);
        thread.setDaemon(true);
        thread.start();
        return result;
    }
}
