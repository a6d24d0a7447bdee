package delayscheduler.spring;

/** The error of a record that was in a failed batch, and that a filter or an interceptor then kept from being tried again. */
final class UnconfirmedRecordException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    UnconfirmedRecordException(Throwable batchError) {
        super("its batch failed, and a filter or an interceptor skipped the next attempt in place", batchError, false, false);
    }
}
