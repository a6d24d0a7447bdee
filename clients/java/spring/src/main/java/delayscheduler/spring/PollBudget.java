package delayscheduler.spring;

import java.time.Duration;
import java.util.Map;
import java.util.function.LongSupplier;
import org.apache.kafka.clients.consumer.ConsumerConfig;

/** The time after a poll in which the starter may begin extra listener calls. A consumer that polls too late cannot commit. */
final class PollBudget {
    /** A fifth of max.poll.interval.ms. The rest is for the last call, the first calls of other records, and the writes. */
    private static final int SHARE = 5;

    private final LongSupplier nanoTime;
    private final long limit;
    private long started;

    PollBudget(Map<String, Object> settings, LongSupplier nanoTime) {
        String name = ConsumerConfig.MAX_POLL_INTERVAL_MS_CONFIG;
        Object interval = settings.getOrDefault(name, ConsumerConfig.configDef().defaultValues().get(name));
        this.limit = Duration.ofMillis(Long.parseLong(interval.toString().strip())).toNanos() / SHARE;
        this.nanoTime = nanoTime;
    }

    void restart() {
        started = nanoTime.getAsLong();
    }

    boolean allowsCallAfter(Duration pause) {
        return pause.toNanos() < limit - (nanoTime.getAsLong() - started);
    }
}
