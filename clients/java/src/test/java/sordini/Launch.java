package sordini;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.platform.engine.DiscoverySelector;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.TestExecutionResult.Status;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/** Runs a test class as a user's build would, and records what the user sees. */
final class Launch implements TestExecutionListener {
    record Result(TestIdentifier test, TestExecutionResult result) {
        Throwable error() {
            return result.getThrowable().orElseThrow();
        }
    }

    private final List<Result> results = new CopyOnWriteArrayList<>();

    static Launch of(Class<?> tests, Map<String, String> parameters) {
        return of(DiscoverySelectors.selectClass(tests), parameters);
    }

    static Launch of(DiscoverySelector selector, Map<String, String> parameters) {
        var request = LauncherDiscoveryRequestBuilder.request()
                .selectors(selector)
                .configurationParameters(parameters);
        var launch = new Launch();
        LauncherFactory.create().execute(request.build(), launch);
        return launch;
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        if (test.isTest() || result.getStatus() != Status.SUCCESSFUL) {
            results.add(new Result(test, result));
        }
    }

    List<Result> all() {
        return new ArrayList<>(results);
    }

    List<Result> with(Status status) {
        return results.stream().filter(each -> each.result.getStatus() == status).toList();
    }

    Result onlyFailure() {
        var failures = with(Status.FAILED);
        if (failures.size() != 1) throw new AssertionError("expected one failure: " + results);
        return failures.get(0);
    }

    /** The names of the tests, all of which must have passed. */
    List<String> passed() {
        if (with(Status.SUCCESSFUL).size() < results.size()) throw new AssertionError(results);
        return results.stream().map(each -> each.test.getDisplayName()).toList();
    }
}
