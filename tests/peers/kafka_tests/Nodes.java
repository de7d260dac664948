// The Sordini processes of one test.

import java.io.IOException;
import java.net.BindException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

final class Nodes {
    /** Below the ephemeral range, whose ports outgoing connections take. */
    private static final AtomicInteger NEXT_PORT = new AtomicInteger(17000);

    final int count;
    private final String program;
    private final Map<String, String> settings;
    private final Path directory = Files.createTempDirectory("sordini-kafka-tests");
    /** The client ports, then the peer ports. */
    private final List<Integer> ports = new ArrayList<>();
    private final Process[] processes;

    Nodes(String program, int count, Map<String, String> settings) throws IOException {
        this.program = program;
        this.count = count;
        this.settings = settings;
        processes = new Process[count];
        while (ports.size() < 2 * count) {
            int port = NEXT_PORT.getAndIncrement();
            try {
                new ServerSocket(port, 1, InetAddress.getLoopbackAddress()).close();
                ports.add(port);
            } catch (BindException taken) {
                continue;
            }
        }
    }

    int port(int node) {
        return ports.get(node);
    }

    String bootstrapServers() {
        return IntStream.range(0, count).mapToObj(node -> "127.0.0.1:" + port(node))
            .collect(Collectors.joining(","));
    }

    void startAll() throws IOException {
        for (int node = 0; node < count; node++) {
            spawn(node);
        }
        for (int node = 0; node < count; node++) {
            awaitReady(node);
        }
    }

    void start(int node) throws IOException {
        spawn(node);
        awaitReady(node);
    }

    void stop(int node) throws InterruptedException {
        processes[node].destroy();
        processes[node].waitFor();
    }

    /** Kills the nodes, and deletes their data. */
    void destroy() throws IOException, InterruptedException {
        for (Process process : processes) {
            if (process != null) {
                process.destroyForcibly().waitFor();
            }
        }
        try (var paths = Files.walk(directory)) {
            for (Path path : paths.sorted(Comparator.reverseOrder()).toList()) {
                Files.delete(path);
            }
        }
    }

    private void spawn(int node) throws IOException {
        List<String> command = new ArrayList<>(List.of(program, "serve", "--node", "" + node,
            "--listen", "127.0.0.1:" + port(node), "--data", directory.resolve("" + node) + ""));
        if (count > 1) {
            command.add("--peers");
            command.add(IntStream.range(0, count).mapToObj(n -> n + "@127.0.0.1:" + port(count + n))
                .collect(Collectors.joining(",")));
        }
        settings.forEach((key, value) -> command.addAll(List.of("--set", key + "=" + value)));
        processes[node] = new ProcessBuilder(command).redirectError(log(node).toFile()).start();
    }

    /** A node prints its first line once it serves clients. */
    private void awaitReady(int node) throws IOException {
        if (processes[node].inputReader().readLine() == null) {
            throw new IOException("node " + node + " failed: " + Files.readString(log(node)));
        }
    }

    private Path log(int node) {
        return directory.resolve(node + ".log");
    }
}
