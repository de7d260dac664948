import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.regex.Pattern;

/** A broker of `sordini test`, gone when it is closed. A copy of this file is all a test needs. */
public final class SordiniBroker implements AutoCloseable {
    private static final HttpClient HTTP = HttpClient.newHttpClient();

    private final String url;
    /** What clients take as `bootstrap.servers`. */
    public final String bootstrap;

    /** A broker with these topics, each as `NAME[:PARTITIONS]`. */
    public SordiniBroker(String... topics) {
        this(0, Map.of(), topics);
    }

    /** The same, with the seed for faults that have a `chance`, and with Kafka's broker keys. */
    public SordiniBroker(long seed, Map<String, ?> config, String... topics) {
        var api = System.getenv().getOrDefault("SORDINI_TEST_API", "http://127.0.0.1:9080");
        var names = new StringJoiner(",", "[", "]");
        for (var topic : topics) names.add(quote(topic));
        var keys = new StringJoiner(",", "{", "}");
        config.forEach((key, value) -> keys.add(quote(key) + ":" + quote(value.toString())));
        var spec = "{\"topics\":" + names + ",\"seed\":" + seed + ",\"config\":" + keys;
        var made = topLevel(ask("POST", api + "/v1/brokers", spec + ",\"ttl\":\"10m\"}"));
        url = text(made, "url");
        bootstrap = text(made, "bootstrap");
    }

    /** Orders a fault, in JSON as the manual has it, also with 'single' quotes; returns its address. */
    public String fault(String order) {
        return text(ask("POST", url + "/faults", order.replace('\'', '"')), "url");
    }

    /** How often a fault hit; waits so long, as `10s`, for the first time. */
    public int hits(String fault, String wait) {
        var answer = ask("GET", fault + "?wait=" + wait, "");
        var hits = Pattern.compile("\"hits\":(\\d+)").matcher(answer);
        return hits.find() ? Integer.parseInt(hits.group(1)) : 0;
    }

    /** Removes a fault, given the address that {@link #fault} returned. */
    public void end(String fault) {
        ask("DELETE", fault, "");
    }

    /** The request log, one JSON object per element. */
    public List<String> log() {
        return List.of(ask("GET", url + "/log", "").lines().toArray(String[]::new));
    }

    /** Makes something happen at once, in the same way; returns what happened. */
    public String act(String action) {
        return ask("POST", url + "/actions", action.replace('\'', '"'));
    }

    /** The broker is as it was in the beginning. */
    public void reset() {
        ask("POST", url + "/reset", "");
    }

    @Override
    public void close() {
        ask("DELETE", url, "");
    }

    private static String quote(String text) {
        var quoted = new StringBuilder("\"");
        for (char c : text.toCharArray()) {
            var isPlain = c >= ' ' && c != '"' && c != '\\';
            quoted.append(isPlain ? String.valueOf(c) : String.format("\\u%04x", (int) c));
        }
        return quoted.append('"').toString();
    }

    /** Drops the objects within an object: each node has a `bootstrap` of its own. */
    private static String topLevel(String json) {
        var flatter = json.replaceAll("(?<!^)\\{[^{}]*}", "");
        return flatter.equals(json) ? json : topLevel(flatter);
    }

    private static String text(String json, String name) {
        var found = Pattern.compile("\"" + name + "\":\"([^\"]*)\"").matcher(json);
        if (!found.find()) throw new IllegalStateException("expected " + name + " in " + json);
        return found.group(1);
    }

    private static String ask(String method, String url, String body) {
        var order = body.isEmpty() ? BodyPublishers.noBody() : BodyPublishers.ofString(body);
        var request = HttpRequest.newBuilder(URI.create(url))
                .method(method, order)
                .header("Content-Type", "application/json");
        var token = System.getenv("SORDINI_TEST_TOKEN");
        if (token != null) request.header("Authorization", "Bearer " + token);
        try {
            var answer = HTTP.send(request.build(), BodyHandlers.ofString());
            if (answer.statusCode() >= 300) throw new IllegalArgumentException(answer.body());
            return answer.body();
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException(error);
        }
    }
}
