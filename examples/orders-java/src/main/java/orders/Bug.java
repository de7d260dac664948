package orders;

import java.util.Locale;

/** The safeguards that can be removed, for example with {@code -Dorders.bug=commit-first}. */
enum Bug {
    NONE,
    COMMIT_FIRST,
    NO_IDEMPOTENCE,
    STALE_BATCH,
    IGNORE_ERRORS,
    READ_UNCOMMITTED;

    private static final Bug ACTIVE = valueOf(
            System.getProperty("orders.bug", "none").replace('-', '_').toUpperCase(Locale.ROOT));

    boolean isActive() {
        return this == ACTIVE;
    }
}
