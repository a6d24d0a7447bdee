package delayscheduler.spring;

/** The error of a retry that a filter or an interceptor kept from the listener. */
final class SkippedRetryException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    SkippedRetryException() {
        super("a filter or an interceptor skipped this retry. If it skips duplicates, it must remember a record only after the listener "
                + "has succeeded", null, false, false);
    }
}
