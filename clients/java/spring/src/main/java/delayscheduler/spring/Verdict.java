package delayscheduler.spring;

import delayscheduler.RetryAfterException;

/**
 * A classified failure.
 *
 * @param error the application's error, without Spring's wrappers
 * @param reason the dead-letter reason, or null if the record is retried
 */
record Verdict(Throwable error, String reason) {
    boolean isTemporary() {
        return reason == null;
    }

    /** Says whether the record is retried at a time that the application chose. */
    boolean isDelayed() {
        return isTemporary() && !RetryAfterException.delayOf(error).isZero();
    }

    boolean suitsQuickRetry() {
        return isTemporary() && !isDelayed();
    }
}
