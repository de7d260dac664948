package sordini;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;

/**
 * A copy of the jar's binary in a new private directory.
 *
 * <p>There is no shared cache, so parallel JVMs cannot race and no other user can replace the file.
 * On Linux it is deleted as soon as it runs, so a killed JVM leaves nothing on disk either.
 */
record Binary(Path path) implements AutoCloseable {
    static Binary extract() throws IOException {
        var platform = System.getProperty("os.name") + "-" + System.getProperty("os.arch");
        try (var content = Binary.class.getResourceAsStream("bin/" + platform + "/sordini")) {
            if (content == null) {
                throw new SordiniException("this jar has no sordini binary for " + platform
                        + "; set SORDINI_BINARY to one, or SORDINI_TEST_API to the URL of a"
                        + " running `sordini test`");
            }
            requireLoader(platform);
            // On POSIX systems, a temporary directory has mode 0700.
            var binary = new Binary(Files.createTempDirectory("sordini-").resolve("sordini"));
            try {
                Files.copy(content, binary.path);
                var executable = PosixFilePermissions.fromString("r-x------");
                Files.setPosixFilePermissions(binary.path, executable);
                return binary;
            } catch (IOException error) {
                binary.close();
                throw error;
            }
        }
    }

    /** A dynamically linked binary comes with the path of its loader. */
    private static void requireLoader(String platform) throws IOException {
        try (var note = Binary.class.getResourceAsStream("bin/" + platform + "/loader")) {
            if (note == null) return;
            var loader = Path.of(new String(note.readAllBytes(), StandardCharsets.UTF_8));
            if (!Files.exists(loader)) {
                throw new SordiniException("this jar's sordini binary is for another C library: "
                        + loader + " is missing; use a jar with a static binary, or set"
                        + " SORDINI_BINARY");
            }
        }
    }

    @Override
    public void close() throws IOException {
        if (!System.getProperty("os.name").equals("Linux")) {
            // Only Linux lets the broker start its schema workers from a deleted file.
            path.getParent().toFile().deleteOnExit();
            path.toFile().deleteOnExit();
            return;
        }
        Files.deleteIfExists(path);
        Files.delete(path.getParent());
    }
}
