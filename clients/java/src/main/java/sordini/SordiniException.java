package sordini;

/** The test broker could not be started or reached, or it rejected a request. */
public final class SordiniException extends RuntimeException {
    private static final long serialVersionUID = 1;

    /** The HTTP status of the rejection, or 0 if there was no response. */
    private final int status;

    SordiniException(String message) {
        this(message, 0);
    }

    SordiniException(String message, int status) {
        super(message);
        this.status = status;
    }

    SordiniException(String message, Throwable cause) {
        super(message, cause);
        this.status = 0;
    }

    boolean isNotFound() {
        return status == 404;
    }
}
