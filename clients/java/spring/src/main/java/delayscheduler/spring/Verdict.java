package delayscheduler.spring;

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
}
