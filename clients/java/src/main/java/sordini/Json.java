package sordini;

import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import com.google.gson.ToNumberPolicy;
import com.google.gson.reflect.TypeToken;
import java.time.Duration;
import java.util.Map;

/** Conversions between the control API's JSON and plain Java types. Gson stays out of the API. */
final class Json {
    private static final Gson GSON = new GsonBuilder()
            .serializeNulls()
            .setObjectToNumberStrategy(ToNumberPolicy.LONG_OR_DOUBLE)
            .create();
    private static final TypeToken<Map<String, Object>> MAP = new TypeToken<>() {};

    private Json() {}

    static JsonObject parse(String text) {
        return text.isBlank() ? new JsonObject() : JsonParser.parseString(text).getAsJsonObject();
    }

    static JsonObject object(String name, Object value) {
        return with(new JsonObject(), name, value);
    }

    /** A copy with one field set, so that builders can be shared between tests. */
    static JsonObject with(JsonObject object, String name, Object value) {
        if (value == null) throw new NullPointerException(name + " must not be null");
        var copy = object.deepCopy();
        copy.add(name, GSON.toJsonTree(value instanceof Duration time ? duration(time) : value));
        return copy;
    }

    /** A copy with one field set in the nested object {@code parent}. */
    static JsonObject with(JsonObject object, String parent, String name, Object value) {
        var nested = object.has(parent) ? object.getAsJsonObject(parent) : new JsonObject();
        return with(object, parent, with(nested, name, value));
    }

    /** A text field, or null if it is absent. */
    static String text(JsonObject object, String name) {
        var value = object.get(name);
        return value == null || value.isJsonNull() ? null : value.getAsString();
    }

    static Map<String, Object> toMap(JsonElement object) {
        return GSON.fromJson(object, MAP);
    }

    static String duration(Duration time) {
        if (time.isNegative()) throw new IllegalArgumentException("negative duration: " + time);
        return time.toMillis() + "ms";
    }
}
