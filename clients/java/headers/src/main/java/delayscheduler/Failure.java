package delayscheduler;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Clock;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;

/**
 * Describes a failed attempt at a record. Long texts are cut to the limits of their headers.
 *
 * @param type the error's class
 * @param message the error's message
 * @param stack the stack trace
 * @param time when the attempt failed
 * @param retryAfter the delay of the retry, or zero for that of the retry policy
 */
public record Failure(String type, String message, String stack, Instant time, Duration retryAfter) {
    private static final int MAX_TYPE = 256;
    private static final int MAX_MESSAGE = 1024;
    private static final int MAX_STACK = 8192;
    private static final int MAX_DETAIL = 512;
    private static final int MIN_DETAIL = 128;
    private static final int BRIEF_MESSAGE = 256;
    private static final int MAX_CAUSES = 32;
    /** A whole stack trace of a framework would use up the header before the root cause. */
    private static final int MAX_FRAMES = 12;

    /** Takes null texts as empty, and a null or negative delay as zero. */
    public Failure {
        type = cut(Objects.toString(type, ""), MAX_TYPE);
        message = cut(Objects.toString(message, ""), MAX_MESSAGE);
        stack = cut(Objects.toString(stack, ""), MAX_STACK);
        Objects.requireNonNull(time, "time");
        retryAfter = Checks.retryDelay(retryAfter);
    }

    /** Leaves the time of the retry to the retry policy. */
    public Failure(String type, String message, String stack, Instant time) {
        this(type, message, stack, time, Duration.ZERO);
    }

    /** Describes an error that has just happened. A {@link RetryAfterException} in it sets the delay. */
    public static Failure of(Throwable error) {
        return of(error, Clock.systemUTC());
    }

    /** Describes an error that has just happened by this clock, which must agree with the scheduler's. */
    public static Failure of(Throwable error, Clock clock) {
        StringBuilder stack = new StringBuilder();
        for (Throwable cause : causes(error)) {
            stack.append(cause == error ? "" : "Caused by: ").append(cut(cause.toString(), MAX_MESSAGE)).append('\n');
            StackTraceElement[] frames = cause.getStackTrace();
            for (int i = 0; i < Math.min(frames.length, MAX_FRAMES); i++) {
                stack.append("\tat ").append(frames[i]).append('\n');
            }
            if (frames.length > MAX_FRAMES) {
                stack.append("\t... ").append(frames.length - MAX_FRAMES).append(" more\n");
            }
        }
        return new Failure(error.getClass().getName(), error.getMessage(), stack.toString(), clock.instant(),
                RetryAfterException.delayOf(error));
    }

    /** Returns this failure with a delay for its retry. Zero or less leaves the time to the retry policy. */
    public Failure withRetryAfter(Duration delay) {
        return new Failure(type, message, stack, time, delay);
    }

    /** Returns an error and its causes, outermost first. The list ends even if the causes form a cycle. */
    public static List<Throwable> causes(Throwable error) {
        List<Throwable> causes = new ArrayList<>();
        for (Throwable cause = error; cause != null && !causes.contains(cause) && causes.size() < MAX_CAUSES; cause = cause.getCause()) {
            causes.add(cause);
        }
        return causes;
    }

    /** Returns this failure with a short message and no stack trace, for a record that was too large with them. */
    public Failure brief() {
        return new Failure(type, cut(message, BRIEF_MESSAGE), "", time, retryAfter);
    }

    /** Returns the class and the message as one line, for dlq-detail. */
    String detail() {
        return oneLine(type.isEmpty() || message.isEmpty() ? type + message : type + ": " + message, MAX_DETAIL);
    }

    /** Returns the detail, cut to leave room for an ASCII suffix, and that suffix. */
    String detail(String suffix) {
        return oneLine(detail(), Math.max(MAX_DETAIL - suffix.length(), MIN_DETAIL)) + suffix;
    }

    private static String oneLine(String text, int limit) {
        String line = text.getBytes(UTF_8).length > limit ? cut(text, limit - 3) + "..." : text;
        return line.replace('\uFFFD', '?').replaceAll("[\\p{C}\\p{Z}]", " ");
    }

    /** Cuts text to a number of bytes, between characters. */
    private static String cut(String text, int limit) {
        byte[] bytes = text.getBytes(UTF_8);
        if (bytes.length <= limit) {
            return text;
        }
        int end = limit;
        while ((bytes[end] & 0xC0) == 0x80) {
            end--;
        }
        return new String(bytes, 0, end, UTF_8);
    }
}
