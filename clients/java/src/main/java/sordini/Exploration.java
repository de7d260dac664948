package sordini;

import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import java.util.Arrays;
import java.util.List;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.Extension;
import org.junit.jupiter.api.extension.ExtensionConfigurationException;
import org.junit.jupiter.api.extension.TestTemplateInvocationContext;

/** Relays the results of a seeded test's runs to the server, which decides what runs next. */
final class Exploration {
    private final Artifacts artifacts;
    private final JsonObject created;
    private final Api api;
    private Throwable lastFailure;
    private long tolerated;

    Exploration(JsonObject request, Artifacts artifacts) {
        this.artifacts = artifacts;
        var explorations = Server.api().at("explorations");
        created = explorations.post(Json.with(request, "name", artifacts.test()));
        api = explorations.follow(created);
    }

    TestTemplateInvocationContext first() {
        return new SeededRun(id(), Json.text(created, "progress"));
    }

    /** The invocation that follows a finished one, or null at the end. */
    TestTemplateInvocationContext after(TestTemplateInvocationContext previous) {
        if (!(previous instanceof SeededRun run)) return null;
        if (!run.hasFinished()) {
            // Otherwise a rerun of only the failing invocation would pass without running anything.
            throw new ExtensionConfigurationException("single runs of a @SeededTest cannot be"
                    + " selected; select the method, with -Dsordini.seed or -Dsordini.faults");
        }
        // A test that is skipped before it gets a broker has nothing to explore.
        if (run.wasSkipped() && !run.hadBroker() && lastFailure == null) return null;

        var failure = run.failure();
        var result = Json.object("passed", failure == null);
        if (failure != null) {
            result = Json.with(result, "message", message(failure));
            result = Json.with(result, "location", location(failure, run.testClass()));
        }
        var next = api.at("results").post(result);
        var before = tolerated;
        if (next.has("tolerated")) tolerated = next.get("tolerated").getAsLong();
        if (failure != null && tolerated == before) lastFailure = failure;
        if (!next.get("done").getAsBoolean()) {
            return new SeededRun(id(), Json.text(next, "progress"));
        }
        return next.get("passed").getAsBoolean() ? null : verdict(next);
    }

    void close() {
        api.delete();
    }

    private JsonElement id() {
        return created.get("id");
    }

    private Verdict verdict(JsonObject outcome) {
        var text = new StringBuilder(Json.text(outcome, "text").stripTrailing()).append('\n');
        if (outcome.get("failures") instanceof JsonArray failures && failures.size() > 1) {
            for (int number = 1; number <= failures.size(); number++) {
                text.append("\nFailure ").append(number).append(':');
                save(failures.get(number - 1).getAsJsonObject(), "." + number, text);
            }
            return new Verdict("result", new AssertionError(text.toString(), lastFailure));
        }
        save(outcome, "", text);
        var seed = Json.text(outcome, "seed");
        var name = seed == null ? "result" : "result of seed " + seed;
        return new Verdict(name, new AssertionError(text.toString(), lastFailure));
    }

    /** Saves the files of one failure, and appends the lines about them. */
    private void save(JsonObject outcome, String infix, StringBuilder text) {
        var timeline = Json.text(outcome, "timeline");
        if (timeline != null && !timeline.isEmpty()) {
            text.append("\nTimeline: ").append(artifacts.save(infix + ".html", timeline));
        }
        if (outcome.get("faults") instanceof JsonArray faults && !faults.isEmpty()) {
            text.append("\nReplay these faults: -Dsordini.faults=");
            text.append(artifacts.save(infix + ".toml", Json.text(outcome, "faults_file")));
        }
        var seed = Json.text(outcome, "seed");
        if (seed != null) text.append("\nRun the seed again: -Dsordini.seed=").append(seed);
    }

    /** The innermost frame of the test's own class, or nothing. */
    private static String location(Throwable failure, String testClass) {
        return Arrays.stream(failure.getStackTrace())
                .filter(frame -> frame.getClassName().equals(testClass))
                .map(frame -> frame.getFileName() + ":" + frame.getLineNumber())
                .findFirst()
                .orElse("");
    }

    /** Bounded, because an assertion on a large collection prints all of it. */
    private static String message(Throwable failure) {
        var text = failure.toString();
        // Frameworks wrap a client's error, and the server looks for it.
        var cause = failure.getCause();
        for (int depth = 0; cause != null && depth < 10; depth++, cause = cause.getCause()) {
            if (!text.contains(cause.toString())) text += "\nCaused by: " + cause;
        }
        var length = text.codePointCount(0, text.length());
        return length <= 4000 ? text : text.substring(0, text.offsetByCodePoints(0, 4000)) + "...";
    }

    /** The one failing invocation. It throws before {@code @BeforeEach}, so no user code runs. */
    private record Verdict(String name, AssertionError failure)
            implements TestTemplateInvocationContext {
        @Override
        public String getDisplayName(int index) {
            return name;
        }

        @Override
        public List<Extension> getAdditionalExtensions() {
            BeforeEachCallback fail = context -> {
                throw failure;
            };
            return List.of(fail);
        }
    }
}
