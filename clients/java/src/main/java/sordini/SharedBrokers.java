package sordini;

import java.util.Collection;
import java.util.LinkedHashSet;
import java.util.List;
import org.junit.platform.commons.support.HierarchyTraversalMode;
import org.junit.platform.commons.support.ReflectionSupport;

/**
 * Finds the brokers that outlive a test. It is also where Spring's listener and the JUnit extension
 * meet, on the test's thread, so that the extension needs no class of Spring.
 */
final class SharedBrokers {
    private static final ThreadLocal<SpringTest> CURRENT = new ThreadLocal<>();

    private static final class SpringTest {
        List<Broker> beans;
        boolean isExplored;
    }

    private SharedBrokers() {}

    /** The open brokers in the Spring context and in the fields of a test's instances. */
    static List<Broker> find(List<Object> instances) {
        var found = new LinkedHashSet<Broker>();
        if (CURRENT.get() != null) found.addAll(CURRENT.get().beans);
        for (var instance : instances) {
            var fields = ReflectionSupport.findFields(instance.getClass(),
                    field -> field.getType() == Broker.class, HierarchyTraversalMode.TOP_DOWN);
            for (var field : fields) {
                ReflectionSupport.tryToReadFieldValue(field, instance)
                        .toOptional()
                        .ifPresent(broker -> found.add((Broker) broker));
            }
        }
        return found.stream().filter(broker -> !broker.isClosed()).toList();
    }

    /** A test begins whose Spring context has these brokers. */
    static void beginSpringTest(Collection<Broker> beans) {
        var test = new SpringTest();
        test.beans = List.copyOf(beans);
        CURRENT.set(test);
    }

    /** The current test is a run of an exploration. */
    static void markExplored() {
        if (CURRENT.get() != null) CURRENT.get().isExplored = true;
    }

    /** Returns whether the test was a run of an exploration. */
    static boolean endSpringTest() {
        var test = CURRENT.get();
        CURRENT.remove();
        return test != null && test.isExplored;
    }
}
