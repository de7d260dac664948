package sordini;

import com.google.gson.JsonObject;
import java.nio.file.Path;
import java.util.Objects;
import java.util.Optional;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtensionConfigurationException;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.TestTemplateInvocationContext;
import org.junit.jupiter.api.extension.TestTemplateInvocationContextProvider;
import org.junit.jupiter.api.parallel.ExecutionMode;
import org.junit.platform.commons.support.AnnotationSupport;

/** Turns a {@link SeededTest} and the {@code sordini.*} parameters into invocations. */
final class SeededExtension implements TestTemplateInvocationContextProvider {
    @Override
    public boolean supportsTestTemplate(ExtensionContext context) {
        return AnnotationSupport.isAnnotated(context.getTestMethod(), SeededTest.class);
    }

    @Override
    public Stream<TestTemplateInvocationContext> provideTestTemplateInvocationContexts(
            ExtensionContext context) {
        var request = request(context);
        if (request.isEmpty()) return Stream.of(new Unseeded());
        if (context.getExecutionMode() == ExecutionMode.CONCURRENT) {
            throw new ExtensionConfigurationException("the runs of a @SeededTest depend on each"
                    + " other; remove @Execution(CONCURRENT) from the method");
        }
        var exploration = new Exploration(request.get(), new Artifacts(context));
        // JUnit runs each invocation before it asks for the next.
        return Stream.iterate(exploration.first(), Objects::nonNull, exploration::after)
                .onClose(exploration::close);
    }

    /** The body that creates the exploration, or none for a single run without drawn faults. */
    private static Optional<JsonObject> request(ExtensionContext context) {
        var test = AnnotationSupport.findAnnotation(context.getTestMethod(), SeededTest.class)
                .orElseThrow();
        var seeds = parameter(context, "seeds");
        var seed = parameter(context, "seed");
        var faults = parameter(context, "faults");
        if (Stream.of(seeds, seed, faults).filter(Optional::isPresent).count() > 1) {
            throw new ExtensionConfigurationException(
                    "set only one of sordini.seeds, sordini.seed and sordini.faults");
        }
        JsonObject request;
        if (faults.isPresent()) {
            request = Json.object("faults", BrokerBuilder.readFaults(Path.of(faults.get())));
        } else if (seed.isPresent()) {
            request = Json.object("seed", number("sordini.seed", seed.get()));
        } else {
            var count = seeds.map(text -> number("sordini.seeds", text))
                    .orElseGet(() -> number("seeds", Integer.toString(test.seeds())));
            if (count == 0) return Optional.empty();
            request = Json.object("seeds", count);
        }
        if (flag(context, "keepGoing", test.keepGoing())) {
            request = Json.with(request, "keep_going", true);
        }
        if (flag(context, "transientOnly", test.transientOnly())) {
            request = Json.with(request, "transient_only", true);
        }
        return Optional.of(test.shrink() ? request : Json.with(request, "shrink", false));
    }

    private static Optional<String> parameter(ExtensionContext context, String name) {
        return context.getConfigurationParameter("sordini." + name).filter(text -> !text.isBlank());
    }

    private static boolean flag(ExtensionContext context, String name, boolean annotated) {
        var text = parameter(context, name).orElse(Boolean.toString(annotated)).strip();
        if (!text.matches("true|false")) {
            throw new ExtensionConfigurationException(
                    "sordini." + name + " must be true or false, not " + text);
        }
        return text.equals("true");
    }

    private static long number(String name, String text) {
        if (!text.strip().matches("\\d{1,18}")) {
            throw new ExtensionConfigurationException(
                    name + " must be a whole number that is not negative, not " + text);
        }
        return Long.parseLong(text.strip());
    }

    private static final class Unseeded implements TestTemplateInvocationContext {
        @Override
        public String getDisplayName(int index) {
            return "no seed";
        }
    }
}
