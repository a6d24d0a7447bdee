package delayscheduler.spring;

/** Sends the container to the error handler, because it would otherwise commit records that are not done. It is no new failure. */
final class UnfinishedRecordsException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    UnfinishedRecordsException() {
        super("records must be republished or tried again", null, false, false);
    }
}
