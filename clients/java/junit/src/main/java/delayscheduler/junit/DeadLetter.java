package delayscheduler.junit;

import com.grack.nanojson.JsonObject;
import java.time.Instant;

/**
 * A record in a dead-letter topic.
 *
 * @param position where it is, as topic/partition/offset
 * @param key its key as the scheduler's commands print it, or null
 * @param reason its dlq-reason, such as "MAX_RETRY_EXCEEDED"
 * @param errorClass the class of the last error, or null
 * @param message the message of the last error, or null
 * @param attempts the number of failed attempts, or -1 if that is unknown
 * @param time when it was dead-lettered
 */
public record DeadLetter(String position, String key, String reason, String errorClass, String message, int attempts, Instant time) {
    /** Returns the dead-letter topic. */
    public String topic() {
        return position.substring(0, position.indexOf('/'));
    }

    static DeadLetter of(JsonObject json) {
        String key = json.isNull("key") ? null : json.getString("key_text");
        return new DeadLetter(json.getString("position"), key, json.getString("reason"), json.getString("class"),
                json.getString("message"), json.getInt("attempts"), Api.time(json, "died"));
    }
}
