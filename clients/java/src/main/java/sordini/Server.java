package sordini;

import java.io.IOException;
import java.io.OutputStream;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** The {@code sordini test} process of this JVM, which hosts all of its brokers. */
final class Server {
    private static final int START_SECONDS = 60;
    private static final int BUSY_RETRIES = 50;

    /** Holds the pipe to its stdin. It exits when that closes, however the JVM ends. */
    private static Process process;
    private static Api api;

    private Server() {}

    /** Whether the server is somebody else's, and outlives this JVM. */
    static boolean isExternal() {
        return Environment.get("SORDINI_TEST_API").isPresent();
    }

    /** The root of the control API. The first call starts the process. */
    static synchronized Api api() {
        var external = Environment.get("SORDINI_TEST_API");
        if (external.isPresent()) return external(external.get());
        if (process == null || !process.isAlive()) {
            try {
                start();
            } catch (InterruptedException error) {
                Thread.currentThread().interrupt();
                throw new SordiniException("interrupted while starting sordini test", error);
            }
        }
        return api;
    }

    private static Api external(String url) {
        if (!url.matches("https?://.+")) {
            throw new SordiniException(
                    "SORDINI_TEST_API must be a URL such as http://127.0.0.1:9080, not " + url);
        }
        return new Api(url.replaceAll("/+$", "")).at("v1");
    }

    private static void start() throws InterruptedException {
        var configured = Environment.get("SORDINI_BINARY");
        if (configured.isPresent()) {
            try {
                attach(configured.get());
            } catch (IOException error) {
                throw new SordiniException(
                        "cannot run SORDINI_BINARY: " + error.getMessage(), error);
            }
            return;
        }
        try (var binary = Binary.extract()) {
            attach(binary.path().toString());
        } catch (IOException error) {
            throw new SordiniException("cannot run the jar's sordini binary (" + error + "); set"
                    + " java.io.tmpdir to a writable directory that is not mounted noexec, or"
                    + " SORDINI_BINARY to an installed binary", error);
        }
    }

    private static void attach(String program) throws IOException, InterruptedException {
        var started = spawn(program);
        // Not inherited: test runners capture System.err, but not the JVM's own descriptor.
        var log = Background.run(
                "sordini-log", () -> started.getErrorStream().transferTo(new CurrentStderr()));
        var firstLine = Background.run(
                "sordini-start", started.inputReader(StandardCharsets.UTF_8)::readLine);
        try {
            var line = firstLine.get(START_SECONDS, TimeUnit.SECONDS);
            if (line == null) log.get(START_SECONDS, TimeUnit.SECONDS);
            if (line == null || !line.startsWith("{\"api\"")) {
                throw new SordiniException("`" + program + " test --attached` "
                        + (line == null ? "exited; its error is on stderr" : "printed " + line));
            }
            api = new Api(Json.text(Json.parse(line), "api")).at("v1");
            process = started;
        } catch (ExecutionException | TimeoutException error) {
            throw new SordiniException(
                    program + " did not start within " + START_SECONDS + " s", error);
        } finally {
            if (process != started) started.destroyForcibly();
        }
    }

    private static Process spawn(String program) throws IOException, InterruptedException {
        for (int attempt = 0; ; attempt++) {
            try {
                return new ProcessBuilder(program, "test", "--attached").start();
            } catch (IOException error) {
                // ETXTBSY: a process that another thread forked still holds the new file open.
                var isBusy = String.valueOf(error.getMessage()).matches("(?s).*error(=|: )26\\b.*");
                if (!isBusy || attempt == BUSY_RETRIES) throw error;
                Thread.sleep(20);
            }
        }
    }

    /** Test runners replace System.err between tests. */
    private static final class CurrentStderr extends OutputStream {
        @Override
        public void write(int value) {
            System.err.write(value);
        }

        @Override
        public void write(byte[] bytes, int offset, int length) {
            System.err.write(bytes, offset, length);
        }
    }
}
