package sordini;

import java.lang.reflect.AnnotatedElement;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.AfterTestExecutionCallback;
import org.junit.jupiter.api.extension.BeforeTestExecutionCallback;
import org.junit.jupiter.api.extension.ExtensionConfigurationException;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolutionException;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.platform.commons.support.AnnotationSupport;
import org.opentest4j.TestAbortedException;

/** Injects brokers and closes them. All state is in the test's store, so tests can run at once. */
final class BrokerExtension implements ParameterResolver, BeforeTestExecutionCallback,
        AfterTestExecutionCallback, AfterEachCallback {
    private static final Namespace NAMESPACE = Namespace.create(BrokerExtension.class);

    /** The brokers of the current test. */
    static TestBrokers brokers(ExtensionContext context) {
        var store = context.getStore(NAMESPACE);
        // The key is the test's ID, because a store also sees the entries of its ancestors.
        var brokers = store.get(context.getUniqueId(), TestBrokers.class);
        if (brokers == null) {
            brokers = new TestBrokers();
            store.put(context.getUniqueId(), brokers);
        }
        return brokers;
    }

    /** The brokers that the current test shares with others; none if it asks for its own. */
    static List<Broker> shared(ExtensionContext context) {
        var takesBroker = Arrays.stream(context.getRequiredTestMethod().getParameters())
                .anyMatch(each -> isBroker(each.getType()) && !isAutowired(each));
        var hasOwn = annotation(context).isPresent() || brokers(context).hasOwn()
                || takesBroker && !isShared(context);
        if (hasOwn) return List.of();
        var found = SharedBrokers.find(context.getRequiredTestInstances().getAllInstances());
        if (found.isEmpty() && isShared(context)) {
            throw new ExtensionConfigurationException("@SharedBroker needs a Spring test, such as"
                    + " @SpringBootTest; otherwise keep Broker.builder().start() in a field");
        }
        return found;
    }

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        return isBroker(parameter.getParameter().getType())
                && !isAutowired(parameter.getParameter())
                && !isAutowired(parameter.getDeclaringExecutable());
    }

    @Override
    public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
        if (context.getTestMethod().isEmpty()) {
            throw new ParameterResolutionException("a broker belongs to one test: take it in the"
                    + " test or in @BeforeEach, or share one from Broker.builder().start()");
        }
        var brokers = brokers(context);
        var builder = configure(new BrokerBuilder(brokers::start), context);
        var wantsBuilder = parameter.getParameter().getType() == BrokerBuilder.class;
        if (wantsBuilder) return builder;
        var shared = isShared(context) ? shared(context) : List.<Broker>of();
        return shared.isEmpty() ? brokers.injected(builder) : shared.get(0);
    }

    /** A field may get its broker only in {@code @BeforeEach}. */
    @Override
    public void beforeTestExecution(ExtensionContext context) {
        shared(context).forEach(brokers(context)::share);
    }

    /** No callback may restart an application that {@code @AfterEach} has stopped. */
    @Override
    public void afterTestExecution(ExtensionContext context) {
        brokers(context).endRestarts();
    }

    @Override
    public void afterEach(ExtensionContext context) {
        var brokers = brokers(context);
        // A seeded run does this itself, because it may have to hold a failure back.
        if (brokers.isExplored()) return;
        try {
            var failed = context.getExecutionException()
                    .filter(error -> !(error instanceof TestAbortedException));
            if (failed.isPresent() || brokers.hasFailedRestart()) {
                var bugs = brokers.printReports(new Artifacts(context));
                if (!bugs.isEmpty()) failed.ifPresent(error -> error.addSuppressed(note(bugs)));
            }
        } finally {
            brokers.close();
        }
    }

    /** Puts text into the failure that test reports show. */
    private static Throwable note(String text) {
        var note = new AssertionError(text);
        note.setStackTrace(new StackTraceElement[0]);
        return note;
    }

    private static boolean isBroker(Class<?> type) {
        return type == Broker.class || type == BrokerBuilder.class;
    }

    /** Spring resolves such a parameter, and JUnit allows only one resolver. */
    private static boolean isAutowired(AnnotatedElement element) {
        return Arrays.stream(element.getAnnotations())
                .anyMatch(each -> each.annotationType().getSimpleName().equals("Autowired"));
    }

    private static boolean isShared(ExtensionContext context) {
        return AnnotationSupport.isAnnotated(context.getElement(), SharedBroker.class)
                || context.getParent().filter(BrokerExtension::isShared).isPresent();
    }

    private static BrokerBuilder configure(BrokerBuilder builder, ExtensionContext context) {
        var found = annotation(context);
        if (found.isEmpty()) return builder;
        var settings = found.get();
        builder = withConfig(builder, settings.config(), "@WithBroker");
        return builder.topics(settings.topics()).nodes(settings.nodes()).spare(settings.spare());
    }

    /** Applies the {@code KEY=VALUE} settings of an annotation. */
    static BrokerBuilder withConfig(BrokerBuilder builder, String[] config, String annotation) {
        for (var setting : config) {
            var parts = setting.split("=", 2);
            if (parts.length != 2) {
                throw new ExtensionConfigurationException(
                        "config of " + annotation + ": expected KEY=VALUE, not " + setting);
            }
            builder = builder.config(parts[0].strip(), parts[1].strip());
        }
        return builder;
    }

    private static Optional<WithBroker> annotation(ExtensionContext context) {
        return AnnotationSupport.findAnnotation(context.getElement(), WithBroker.class)
                .or(() -> context.getParent().flatMap(BrokerExtension::annotation));
    }
}
