package delayscheduler.junit;

import com.grack.nanojson.JsonObject;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/**
 * The result of advancing the clock.
 *
 * @param now the new time
 * @param sent the number of records that the step sent, by topic, including dead-letter topics
 * @param blocked what is due and could not be sent
 */
public record Step(Instant now, Map<String, Integer> sent, List<Blocked> blocked) {
    /**
     * Something that is due and could not be sent.
     *
     * @param subject what it is, such as a target topic
     * @param reason why, such as "paused"
     */
    public record Blocked(String subject, String reason) { }

    /** Returns the number of records that the step sent to a topic. */
    public int sent(String topic) {
        return sent.getOrDefault(topic, 0);
    }

    static Step of(JsonObject json) {
        Map<String, Integer> sent = Api.objects(json, "sent").stream()
                .collect(Collectors.toUnmodifiableMap(each -> each.getString("topic"), each -> each.getInt("count")));
        List<Blocked> blocked = Api.objects(json, "blocked").stream()
                .map(each -> new Blocked(each.getString("subject"), each.getString("reason"))).toList();
        return new Step(Api.time(json, "now"), sent, blocked);
    }
}
