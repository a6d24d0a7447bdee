package delayscheduler.junit;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.grack.nanojson.JsonObject;
import com.grack.nanojson.JsonParser;
import com.grack.nanojson.JsonParserException;
import com.grack.nanojson.JsonWriter;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.util.ArrayList;
import java.util.List;

/** Calls the scheduler's HTTP API. A refusal throws IllegalStateException with the scheduler's message. */
final class Api {
    /** Only a hang takes this long. */
    private static final Duration TIMEOUT = Duration.ofMinutes(5);
    private static final int PAGE_SIZE = 1000;

    private final HttpClient client = HttpClient.newBuilder()
            .version(HttpClient.Version.HTTP_1_1).proxy(HttpClient.Builder.NO_PROXY).build();
    private final URI base;
    private final String token;

    Api(URI base, String token) {
        this.base = base;
        this.token = token;
    }

    JsonObject get(String path) {
        return call(request(path).build());
    }

    JsonObject send(String method, String path, JsonObject body) {
        return call(request(path).header("Content-Type", "application/json")
                .method(method, BodyPublishers.ofString(JsonWriter.string(body))).build());
    }

    /** Returns the items in a field of a listing, from all of its pages. */
    List<JsonObject> list(String path, String field) {
        String first = path + "?most=" + PAGE_SIZE;
        JsonObject page = get(first);
        List<JsonObject> items = new ArrayList<>(objects(page, field));
        while (page.has("next")) {
            page = get(first + "&after=" + URLEncoder.encode(page.getString("next"), UTF_8));
            items.addAll(objects(page, field));
        }
        return items;
    }

    static List<JsonObject> objects(JsonObject parent, String field) {
        return parent.getArray(field).stream().map(JsonObject.class::cast).toList();
    }

    /** Returns null if the field is absent. */
    static Instant time(JsonObject parent, String field) {
        return parent.has(field) ? OffsetDateTime.parse(parent.getString(field)).toInstant() : null;
    }

    private HttpRequest.Builder request(String path) {
        return HttpRequest.newBuilder(base.resolve(path)).header("Authorization", "Bearer " + token).timeout(TIMEOUT);
    }

    private JsonObject call(HttpRequest request) {
        String operation = request.method() + " " + request.uri();
        HttpResponse<String> response;
        try {
            response = client.send(request, HttpResponse.BodyHandlers.ofString());
        } catch (IOException e) {
            throw new UncheckedIOException(operation + " got no answer: check that the scheduler has not been stopped", e);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException(operation + " was interrupted", e);
        }
        JsonObject answer;
        try {
            answer = response.body().isEmpty() ? new JsonObject() : JsonParser.object().from(response.body());
        } catch (JsonParserException e) {
            throw new IllegalStateException(operation + " returned " + response.statusCode() + " without JSON: " + response.body(), e);
        }
        if (response.statusCode() / 100 != 2) {
            throw new IllegalStateException(operation + " returned " + response.statusCode() + ": " + answer.getString("message"));
        }
        return answer;
    }
}
