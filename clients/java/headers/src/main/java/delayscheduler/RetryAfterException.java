package delayscheduler;

import java.time.Duration;

/**
 * Says when to retry a record, as a provider's Retry-After header does. It also applies as the cause of another exception.
 * The record gets no attempt in place first. The retry counts as one attempt, and a permanent error stays permanent.
 */
public class RetryAfterException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    private final Duration retryAfter;

    /** A delay that is null, zero or negative leaves the time to the retry policy. */
    public RetryAfterException(String message, Duration retryAfter) {
        this(message, retryAfter, null);
    }

    /** Also keeps the provider's error. */
    public RetryAfterException(String message, Duration retryAfter, Throwable cause) {
        super(message, cause);
        this.retryAfter = Checks.retryDelay(retryAfter);
    }

    /** Returns the delay that an error or the nearest of its causes asks for, or zero. */
    public static Duration delayOf(Throwable error) {
        for (Throwable cause : Failure.causes(error)) {
            if (cause instanceof RetryAfterException asking) {
                return asking.retryAfter;
            }
        }
        return Duration.ZERO;
    }
}
