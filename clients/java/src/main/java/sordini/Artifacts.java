package sordini;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.regex.Pattern;
import org.junit.jupiter.api.extension.ExtensionContext;

/** The files that a failing test leaves, named after it. */
record Artifacts(Path directory, String test) {
    /** The index of a parameterized or repeated invocation, in a test's unique ID. */
    private static final Pattern INVOCATION = Pattern.compile("-invocation:#(\\d+)]");

    Artifacts(ExtensionContext context) {
        this(Path.of(context.getConfigurationParameter("sordini.output").orElse("target/sordini")),
                name(context));
    }

    private static String name(ExtensionContext context) {
        var name = new StringBuilder(context.getRequiredTestClass().getName());
        name.append('.').append(context.getRequiredTestMethod().getName());
        var invocations = INVOCATION.matcher(context.getUniqueId()).results();
        invocations.forEach(index -> name.append('.').append(index.group(1)));
        return name.toString();
    }

    /** Returns the file's path, or why it is missing: that must not hide the test's failure. */
    String save(String suffix, String content) {
        // No `$` of a nested class, which a shell would expand in the replay command.
        var file = directory.resolve(test.replaceAll("[^\\w.-]", "_") + suffix).toAbsolutePath();
        try {
            Files.createDirectories(directory);
            return Files.writeString(file, content).toString();
        } catch (IOException error) {
            return "(not saved: " + error + "; set sordini.output to a writable directory)";
        }
    }
}
