package sordini;

import com.google.gson.JsonObject;
import java.util.Base64;

/** A record for {@link Broker#produce}. Immutable: each method returns a changed copy. */
public final class NewRecord {
    private final JsonObject json;

    private NewRecord(JsonObject json) {
        this.json = json;
    }

    /** A record with this value in UTF-8. */
    public static NewRecord of(String value) {
        return new NewRecord(Json.object("value", value));
    }

    /** A record with this value. */
    public static NewRecord of(byte[] value) {
        return new NewRecord(Json.object("value_base64", base64(value)));
    }

    /** A record whose value is null. */
    public static NewRecord tombstone() {
        return new NewRecord(new JsonObject());
    }

    /** The key in UTF-8. */
    public NewRecord key(String key) {
        return new NewRecord(Json.with(json, "key", key));
    }

    /** The key. */
    public NewRecord key(byte[] key) {
        return new NewRecord(Json.with(json, "key_base64", base64(key)));
    }

    /** The partition; by default the broker chooses. */
    public NewRecord partition(int partition) {
        return new NewRecord(Json.with(json, "partition", partition));
    }

    /** Adds a header with this value in UTF-8. */
    public NewRecord header(String name, String value) {
        return new NewRecord(Json.with(json, "headers", name, value));
    }

    /** Adds a header. */
    public NewRecord header(String name, byte[] value) {
        return new NewRecord(Json.with(json, "headers_base64", name, base64(value)));
    }

    JsonObject json() {
        return json;
    }

    private static String base64(byte[] bytes) {
        return Base64.getEncoder().encodeToString(bytes);
    }
}
