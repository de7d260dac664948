package sordini;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static sordini.BrokerTest.assertContains;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** How other JVMs start the server, and that it ends with them. */
@Timeout(120)
class ServerTest {
    @TempDir Path tmp;

    /** Starts a broker, prints its URL, and waits for the end of its input. */
    static final class Runner {
        public static void main(String[] args) throws IOException {
            System.out.println(Broker.builder().start().url());
            System.in.readAllBytes();
        }
    }

    private Process jvm(String main, Map<String, String> environment, String option)
            throws IOException {
        var java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
        var builder = new ProcessBuilder(java, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
                "-XX:-UsePerfData", "-Djava.io.tmpdir=" + tmp, option,
                "-cp", System.getProperty("java.class.path"), main);
        builder.environment().keySet().removeIf(name -> name.startsWith("SORDINI_"));
        builder.environment().putAll(environment);
        return builder.redirectErrorStream(true).start();
    }

    private String output(String main, Map<String, String> environment, String option)
            throws Exception {
        var process = jvm(main, environment, option);
        process.getOutputStream().close();
        var output = new String(process.getInputStream().readAllBytes());
        return "exit " + process.waitFor() + ": " + output;
    }

    /** A container's first process may never reap an orphan, so a zombie counts as gone. */
    private static boolean isRunning(ProcessHandle process) throws IOException {
        try {
            return !Files.readString(Path.of("/proc/" + process.pid() + "/stat")).contains(") Z ");
        } catch (IOException error) {
            if (error instanceof NoSuchFileException || !process.isAlive()) return false;
            throw error;
        }
    }

    @Test
    void parallelJvmsLeaveNoProcessAndNoFileAfterSigkill() throws Exception {
        var runner = Runner.class.getName();
        var jvms = List.of(jvm(runner, Map.of(), "-ea"), jvm(runner, Map.of(), "-ea"));
        try {
            var first = jvms.get(0).inputReader().readLine();
            var second = jvms.get(1).inputReader().readLine();
            assertTrue(first.startsWith("http://") && second.startsWith("http://"), first + second);
            assertNotEquals(first, second);
            var servers = jvms.stream().flatMap(Process::children).toList();
            assertEquals(2, servers.size());
            jvms.forEach(jvm -> jvm.toHandle().destroyForcibly());
            for (var jvm : jvms) assertEquals(128 + 9, jvm.waitFor());
            for (var server : servers) {
                while (isRunning(server)) Thread.sleep(10);
            }
            try (var left = Files.list(tmp)) {
                assertEquals(List.of(), left.toList());
            }
        } finally {
            jvms.forEach(Process::destroyForcibly);
        }
    }

    @Test
    void aMissingBinaryIsExplained() throws Exception {
        var runner = Runner.class.getName();
        assertContains("no sordini binary for Linux-sparc; set SORDINI_BINARY",
                output(runner, Map.of(), "-Dos.arch=sparc"));
        assertContains("cannot run SORDINI_BINARY",
                output(runner, Map.of("SORDINI_BINARY", tmp + "/missing"), "-ea"));
    }

    @Test
    void aRunningServerIsUsedByTheJarAndByTheSingleFile() throws Exception {
        var url = Server.api().url().replace("/v1", "");
        var environment = Map.of("SORDINI_TEST_API", url);
        assertContains("exit 0: " + url + "/v1/brokers/",
                output(Runner.class.getName(), environment, "-Dos.arch=sparc"));
        assertEquals("exit 0: ", output("SingleFileCheck", environment, "-ea"));
    }
}
