package sordini;

import java.util.Optional;

/** Environment variables. An empty one counts as unset, as CI systems often leave them so. */
final class Environment {
    private Environment() {}

    static Optional<String> get(String name) {
        return Optional.ofNullable(System.getenv(name)).filter(value -> !value.isEmpty());
    }
}
