package sordini;

import com.google.gson.JsonObject;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.Set;
import java.util.TreeSet;

/** A record of a topic. A key, value or header that is absent or null is returned as null. */
public final class StoredRecord {
    private final JsonObject json;

    StoredRecord(JsonObject json) {
        this.json = json;
    }

    /** Its partition. */
    public int partition() {
        return json.get("partition").getAsInt();
    }

    /** Its offset. */
    public long offset() {
        return json.get("offset").getAsLong();
    }

    /** Its timestamp, in milliseconds since 1970. */
    public long timestamp() {
        return json.get("timestamp").getAsLong();
    }

    /** The key, decoded as UTF-8. */
    public String key() {
        return decode(keyBytes());
    }

    /** The key. */
    public byte[] keyBytes() {
        return bytes(Json.text(json, "key"), Json.text(json, "key_base64"));
    }

    /** The value, decoded as UTF-8. */
    public String value() {
        return decode(valueBytes());
    }

    /** The value. */
    public byte[] valueBytes() {
        return bytes(Json.text(json, "value"), Json.text(json, "value_base64"));
    }

    /** The names of its headers. */
    public Set<String> headerNames() {
        var names = new TreeSet<>(nested("headers").keySet());
        names.addAll(nested("headers_base64").keySet());
        return names;
    }

    /** A header's value, decoded as UTF-8. */
    public String header(String name) {
        return decode(headerBytes(name));
    }

    /** A header's value. */
    public byte[] headerBytes(String name) {
        return bytes(Json.text(nested("headers"), name), Json.text(nested("headers_base64"), name));
    }

    @Override
    public String toString() {
        return json.toString();
    }

    private JsonObject nested(String name) {
        return json.get(name) instanceof JsonObject object ? object : new JsonObject();
    }

    private static byte[] bytes(String text, String base64) {
        if (base64 != null) return Base64.getDecoder().decode(base64);
        return text == null ? null : text.getBytes(StandardCharsets.UTF_8);
    }

    private static String decode(byte[] bytes) {
        return bytes == null ? null : new String(bytes, StandardCharsets.UTF_8);
    }
}
