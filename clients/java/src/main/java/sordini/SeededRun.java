package sordini;

import com.google.gson.JsonElement;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.Extension;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.LifecycleMethodExecutionExceptionHandler;
import org.junit.jupiter.api.extension.TestExecutionExceptionHandler;
import org.junit.jupiter.api.extension.TestTemplateInvocationContext;
import org.junit.jupiter.api.extension.TestWatcher;
import org.opentest4j.TestAbortedException;

/**
 * One run of a seeded test. It records a failure and shows the run as skipped, so that the user
 * sees one failure with the shrunk faults instead of one per run.
 */
final class SeededRun implements TestTemplateInvocationContext, BeforeEachCallback,
        AfterEachCallback, TestExecutionExceptionHandler, LifecycleMethodExecutionExceptionHandler,
        TestWatcher {
    private final JsonElement exploration;
    private final String progress;
    private Throwable failure;
    private String testClass = "";
    private boolean hadBroker;
    private boolean hasFinished;
    private boolean wasSkipped;

    SeededRun(JsonElement exploration, String progress) {
        this.exploration = exploration;
        this.progress = progress;
    }

    /** Why the run failed, or null. */
    Throwable failure() {
        return failure;
    }

    String testClass() {
        return testClass;
    }

    boolean hadBroker() {
        return hadBroker;
    }

    /** False if a filter kept JUnit from running it. */
    boolean hasFinished() {
        return hasFinished;
    }

    /** Whether an assumption or a condition ended it. */
    boolean wasSkipped() {
        return wasSkipped;
    }

    @Override
    public String getDisplayName(int index) {
        return progress;
    }

    @Override
    public List<Extension> getAdditionalExtensions() {
        return List.of(this);
    }

    @Override
    public void beforeEach(ExtensionContext context) {
        testClass = context.getRequiredTestMethod().getDeclaringClass().getName();
        var brokers = BrokerExtension.brokers(context);
        brokers.explore(exploration);
        SharedBrokers.markExplored();
        BrokerExtension.shared(context).forEach(brokers::share);
    }

    @Override
    public void afterEach(ExtensionContext context) {
        var brokers = BrokerExtension.brokers(context);
        hadBroker = !brokers.isEmpty();
        try {
            brokers.close();
        } catch (RuntimeException error) {
            throw hold(error);
        }
    }

    @Override
    public void handleTestExecutionException(ExtensionContext context, Throwable error) {
        throw hold(error);
    }

    @Override
    public void handleBeforeEachMethodExecutionException(
            ExtensionContext context, Throwable error) {
        throw hold(error);
    }

    @Override
    public void handleAfterEachMethodExecutionException(ExtensionContext context, Throwable error) {
        throw hold(error);
    }

    @Override
    public void testSuccessful(ExtensionContext context) {
        hasFinished = true;
    }

    @Override
    public void testAborted(ExtensionContext context, Throwable cause) {
        hasFinished = true;
        wasSkipped = failure == null;
    }

    @Override
    public void testDisabled(ExtensionContext context, Optional<String> reason) {
        hasFinished = true;
        wasSkipped = true;
    }

    /** A failure in another extension's callback cannot be held back, but it counts. */
    @Override
    public void testFailed(ExtensionContext context, Throwable cause) {
        hasFinished = true;
        if (failure == null) failure = cause;
    }

    private TestAbortedException hold(Throwable error) {
        if (error instanceof TestAbortedException assumption) return assumption;
        if (failure == null) failure = error;
        else if (failure != error) failure.addSuppressed(error);
        return new TestAbortedException("this run failed; the result follows the last run");
    }
}
