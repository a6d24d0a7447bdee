package delayscheduler.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;

import com.grack.nanojson.JsonObject;
import java.time.Instant;
import java.util.Map;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Test;

class ServerTimeTest {
    private static final long OFFSET = 60_000;

    private long local = 1_000_000;
    private final ServerTime time = new ServerTime(() -> Instant.ofEpochMilli(local));

    @Test
    void sameMachineIsFollowedExactly() {
        time.follow(() -> answer(0));
        assertEquals(local + OFFSET, time.millis());
        local += 5;
        assertEquals(local + OFFSET, time.millis());
    }

    @Test
    void anotherMachineIsFollowedWithinTheRoundTrip() {
        for (long skew : new long[] {5000, -5000}) {
            time.follow(() -> answer(skew));
            assertEquals(local + OFFSET + skew, time.millis(), 10);
        }
    }

    @Test
    void readingDuringAStepGetsTheNewTime() throws Exception {
        FutureTask<Long> reading = new FutureTask<>(time::millis);
        Thread listener = new Thread(reading);
        time.follow(() -> {
            listener.start();
            while (listener.getState() == Thread.State.RUNNABLE) {
                Thread.yield();
            }
            return answer(0);
        });
        assertEquals(local + OFFSET, reading.get());
    }

    /** Answers in the middle of a request that takes 20 ms. */
    private JsonObject answer(long skew) {
        Instant now = Instant.ofEpochMilli(local + 10 + skew + OFFSET);
        local += 20;
        return new JsonObject(Map.of("now", now.toString(), "offset_ms", OFFSET));
    }
}
