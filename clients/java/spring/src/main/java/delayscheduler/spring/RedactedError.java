package delayscheduler.spring;

import delayscheduler.Failure;
import java.util.List;

/** An error's classes and stack frames for the log, without its messages, which may quote the payload. */
final class RedactedError extends Throwable {
    private static final long serialVersionUID = 1L;

    private RedactedError(Throwable error, Throwable cause) {
        super(error.getClass().getName(), cause);
        setStackTrace(error.getStackTrace());
    }

    static Throwable of(Throwable error) {
        List<Throwable> causes = Failure.causes(error);
        Throwable redacted = null;
        for (int i = causes.size() - 1; i >= 0; i--) {
            redacted = new RedactedError(causes.get(i), redacted);
        }
        return redacted;
    }

    @Override
    public String toString() {
        return getMessage();
    }
}
