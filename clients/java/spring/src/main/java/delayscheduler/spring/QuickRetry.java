package delayscheduler.spring;

import java.time.Duration;

/** Limits one consumer's retries in place, so that an outage neither blocks its partitions nor gets it removed from the group. */
final class QuickRetry {
    /** A listener's settings. The attempts include the first call. */
    record Policy(int attempts, Duration pause) { }

    /** After this many records in a row have failed all their attempts, further records get only one. */
    private static final int MAX_FAILURES = 3;
    /** Pauses may take a fifth of the elapsed time, in bursts of two seconds. */
    private static final int SHARE = 5;
    private static final long BURST = Duration.ofSeconds(2).toNanos();

    private int failures;
    private long credit = Long.MAX_VALUE / 2;
    private long credited;

    QuickRetry(long now) {
        credited = now;
    }

    void succeeded() {
        failures = 0;
    }

    /** Says whether a record that has failed this many calls gets another, and if so charges the pause. The time is in nanoseconds. */
    boolean allows(Policy policy, int calls, long now) {
        if (calls >= policy.attempts()) {
            failures += calls > 1 ? 1 : 0;
            return false;
        }
        long pause = policy.pause().toNanos();
        credit = Math.min(credit + (now - credited) / SHARE, Math.max(BURST, pause));
        credited = now;
        if (failures >= MAX_FAILURES || credit < pause) {
            return false;
        }
        credit -= pause;
        return true;
    }
}
