package delayscheduler.junit;

import com.grack.nanojson.JsonObject;
import java.time.Instant;
import java.time.InstantSource;
import java.util.function.Supplier;

/** Follows the scheduler's clock without a request for each reading. */
final class ServerTime implements InstantSource {
    private final InstantSource local;
    /** How far the test clock is ahead of its machine's, in milliseconds. Guarded by this. */
    private long offset;
    /** How far that machine's clock is ahead of this one's, as a container's may be. Guarded by this. */
    private long skew;

    ServerTime(InstantSource local) {
        this.local = local;
    }

    /** Waits for a step in progress, because a listener may get a record before the step that sent it returns. */
    @Override
    public synchronized Instant instant() {
        return Instant.ofEpochMilli(local.millis() + skew + offset);
    }

    /** Makes a request that answers with the scheduler's time, and adopts that time. */
    synchronized JsonObject follow(Supplier<JsonObject> request) {
        long sent = local.millis();
        JsonObject answer = request.get();
        long received = local.millis();
        offset = answer.getLong("offset_ms");
        // The scheduler read its machine's clock during the request. The skew changes only as far as that proves it wrong.
        long machine = Api.time(answer, "now").toEpochMilli() - offset;
        skew = Math.max(machine - received, Math.min(skew, machine - sent));
        return answer;
    }
}
