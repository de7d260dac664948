package sordini;

import com.google.gson.JsonObject;
import java.io.IOException;
import java.net.URI;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.charset.StandardCharsets;
import java.time.Duration;

/** A resource of the control API. */
record Api(String url) {
    private static final HttpClient HTTP = HttpClient.newBuilder()
            .version(HttpClient.Version.HTTP_1_1)
            .proxy(HttpClient.Builder.NO_PROXY)
            .connectTimeout(Duration.ofSeconds(30))
            .build();
    /** Detects a hung server. It is added to the time that a request asks the server to wait. */
    private static final Duration TIMEOUT = Duration.ofMinutes(2);

    /** The resource below this one; each segment is escaped. */
    Api at(String... segments) {
        var path = new StringBuilder(url);
        for (var segment : segments) path.append('/').append(escape(segment));
        return new Api(path.toString());
    }

    Api query(String name, String value) {
        return new Api(url + (url.contains("?") ? '&' : '?') + name + '=' + escape(value));
    }

    /** The resource in a response's {@code url}. The server does not know of mapped ports. */
    Api follow(JsonObject response) {
        var path = URI.create(Json.text(response, "url")).getRawPath();
        return new Api(URI.create(url).resolve(path).toString());
    }

    String text() {
        return send("GET", null, Duration.ZERO);
    }

    JsonObject get() {
        return Json.parse(text());
    }

    /** A long poll. */
    JsonObject await(Duration wait) {
        return Json.parse(query("wait", Json.duration(wait)).send("GET", null, wait));
    }

    JsonObject post(JsonObject body) {
        return Json.parse(send("POST", body, Duration.ZERO));
    }

    /** Deletes the resource, unless it is gone already. */
    void delete() {
        try {
            send("DELETE", null, Duration.ZERO);
        } catch (SordiniException error) {
            if (!error.isNotFound()) throw error;
        }
    }

    private String send(String method, JsonObject body, Duration wait) {
        var content =
                body == null ? BodyPublishers.noBody() : BodyPublishers.ofString(body.toString());
        var request = HttpRequest.newBuilder(URI.create(url))
                .method(method, content)
                .header("Content-Type", "application/json")
                .timeout(TIMEOUT.plus(wait));
        Environment.get("SORDINI_TEST_TOKEN")
                .ifPresent(token -> request.header("Authorization", "Bearer " + token));
        try {
            var response = HTTP.send(request.build(), BodyHandlers.ofString());
            if (response.statusCode() < 300) return response.body();
            var why = method + " " + url + ": " + reason(response.statusCode(), response.body());
            throw new SordiniException(why, response.statusCode());
        } catch (IOException error) {
            throw new SordiniException("no response from sordini test at " + url, error);
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
            throw new SordiniException("interrupted during " + method + " " + url, error);
        }
    }

    private static String reason(int status, String body) {
        var error = body.startsWith("{") ? Json.text(Json.parse(body), "error") : null;
        return error != null ? error : ("status " + status + " " + body).strip();
    }

    private static String escape(String text) {
        return URLEncoder.encode(text, StandardCharsets.UTF_8).replace("+", "%20");
    }
}
