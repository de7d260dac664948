package sordini;

import java.util.Optional;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.AfterTestExecutionCallback;
import org.junit.jupiter.api.extension.ExtensionConfigurationException;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolutionException;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.platform.commons.support.AnnotationSupport;
import org.opentest4j.TestAbortedException;

/** Injects brokers and closes them. All state is in the test's store, so tests can run at once. */
final class BrokerExtension
        implements ParameterResolver, AfterTestExecutionCallback, AfterEachCallback {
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

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        var type = parameter.getParameter().getType();
        return type == Broker.class || type == BrokerBuilder.class;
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
        return wantsBuilder ? builder : brokers.injected(builder);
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
                brokers.printReports(new Artifacts(context));
            }
        } finally {
            brokers.close();
        }
    }

    private static BrokerBuilder configure(BrokerBuilder builder, ExtensionContext context) {
        var found = annotation(context);
        if (found.isEmpty()) return builder;
        var settings = found.get();
        for (var setting : settings.config()) {
            var parts = setting.split("=", 2);
            if (parts.length != 2) {
                throw new ExtensionConfigurationException(
                        "config of @WithBroker: expected KEY=VALUE, not " + setting);
            }
            builder = builder.config(parts[0].strip(), parts[1].strip());
        }
        return builder.topics(settings.topics()).nodes(settings.nodes()).spare(settings.spare());
    }

    private static Optional<WithBroker> annotation(ExtensionContext context) {
        return AnnotationSupport.findAnnotation(context.getElement(), WithBroker.class)
                .or(() -> context.getParent().flatMap(BrokerExtension::annotation));
    }
}
