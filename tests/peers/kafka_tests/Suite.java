// Runs each of Kafka's group request tests on new Sordini nodes, and compares the failures with the
// expected ones. Arguments: the program, the file of expected failures, a regex for test names.

import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.regex.Pattern;
import org.apache.kafka.common.test.ClusterInstance;
import org.apache.kafka.common.test.api.ClusterConfigProperty;
import org.apache.kafka.common.test.api.ClusterTest;
import org.apache.kafka.common.test.api.ClusterTestDefaults;
import org.apache.kafka.common.test.api.ClusterTests;
import org.junit.jupiter.api.AfterEach;

final class Suite {
    private static final List<String> CLASSES = List.of(
        "ConsumerGroupDescribeRequest", "ConsumerGroupHeartbeatRequest",
        "ConsumerProtocolMigration", "DeleteGroupsRequest", "DescribeGroupsRequest",
        "HeartbeatRequest", "JoinGroupRequest", "LeaveGroupRequest", "ListGroupsRequest",
        "OffsetCommitRequest", "OffsetDeleteRequest", "OffsetFetchRequest",
        "ShareFetchAcknowledgeRequest", "ShareGroupDescribeRequest", "ShareGroupHeartbeatRequest",
        "StreamsGroupDescribeRequest", "StreamsGroupHeartbeatRequest", "SyncGroupRequest");
    /** The tests mostly wait. */
    private static final int THREADS = 4;

    private Suite() {}

    public static void main(String[] arguments) throws Exception {
        List<String> expected = Files.readAllLines(Path.of(arguments[1]));
        Pattern wanted = Pattern.compile(arguments[2]);
        var pool = Executors.newFixedThreadPool(THREADS);
        Map<String, Future<Throwable>> results = new TreeMap<>();
        for (String name : CLASSES) {
            Class<?> type = Class.forName("kafka.server." + name + "Test");
            Method[] methods = type.getDeclaredMethods();
            Arrays.sort(methods, Comparator.comparing(Method::getName));
            for (Method method : methods) {
                ClusterTest test = variant(method);
                String id = name + "." + method.getName();
                // Sordini's features cannot be turned off.
                if (test != null && test.features().length == 0 && wanted.matcher(id).find()) {
                    results.put(id, pool.submit(run(arguments[0], method, test)));
                }
            }
        }
        int done = 0;
        int passed = 0;
        int surprises = 0;
        for (var result : results.entrySet()) {
            Throwable failure = result.getValue().get();
            boolean isAsExpected = (failure != null) == expected.contains(result.getKey());
            passed += failure == null ? 1 : 0;
            surprises += isAsExpected ? 0 : 1;
            System.out.printf("%d/%d %s%s %s%n", ++done, results.size(),
                isAsExpected ? "" : "UNEXPECTED ", failure == null ? "pass" : "fail",
                result.getKey());
            if (failure != null && !isAsExpected) {
                System.out.println("    " + failure);
                Arrays.stream(failure.getStackTrace())
                    .filter(frame -> frame.getClassName().startsWith("kafka.server.")).limit(3)
                    .forEach(frame -> System.out.println("    at " + frame));
            }
        }
        System.out.printf("%d of %d pass; %d unexpected results%n", passed, done, surprises);
        System.exit(surprises == 0 && done > 0 ? 0 : 1);
    }

    /** The last configuration of a test; earlier ones differ in Kafka's share group persister. */
    private static ClusterTest variant(Method method) {
        List<ClusterTest> all = new ArrayList<>();
        all.addAll(List.of(method.getAnnotationsByType(ClusterTest.class)));
        ClusterTests several = method.getAnnotation(ClusterTests.class);
        if (several != null) {
            all.addAll(List.of(several.value()));
        }
        return all.isEmpty() ? null : all.get(all.size() - 1);
    }

    /** Runs one test, and returns its failure or null. */
    private static Callable<Throwable> run(String program, Method method, ClusterTest test) {
        return () -> {
            Class<?> type = method.getDeclaringClass();
            ClusterTestDefaults defaults = type.getAnnotation(ClusterTestDefaults.class);
            Map<String, String> settings = new TreeMap<>();
            for (var list : List.of(defaults.serverProperties(), test.serverProperties())) {
                for (ClusterConfigProperty property : list) {
                    settings.put(property.key(), property.value());
                }
            }
            settings.remove("group.share.persister.class.name");
            int count = test.brokers() > 0 ? test.brokers() : defaults.brokers();
            Nodes nodes = new Nodes(program, count, settings);
            Adapter adapter = null;
            try {
                nodes.startAll();
                adapter = new Adapter(nodes, settings);
                var constructor = type.getConstructor(ClusterInstance.class);
                invoke(method, constructor.newInstance(adapter.cluster()));
                return null;
            } catch (InvocationTargetException failed) {
                return failed.getCause();
            } catch (java.io.IOException notStarted) {
                return notStarted;
            } finally {
                if (adapter != null) {
                    adapter.admin.close();
                }
                nodes.destroy();
            }
        };
    }

    private static void invoke(Method test, Object instance) throws ReflectiveOperationException {
        try {
            test.invoke(instance);
        } finally {
            for (Method method : instance.getClass().getMethods()) {
                if (method.isAnnotationPresent(AfterEach.class)) {
                    method.invoke(instance);
                }
            }
        }
    }
}
