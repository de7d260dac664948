package sordini;

/** Kills an application, without a chance to commit or flush, and starts it again. */
@FunctionalInterface
public interface RestartCallback {
    /** Runs on a background thread. Whatever it throws fails the test. */
    void restart() throws Exception;
}
