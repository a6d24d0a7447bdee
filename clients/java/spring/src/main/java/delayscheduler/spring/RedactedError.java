package delayscheduler.spring;

import delayscheduler.Failure;
import java.util.List;
import org.springframework.core.log.LogAccessor;

/** An error's classes and stack frames for the log, without its messages, which may quote the payload. */
final class RedactedError extends Throwable {
    private static final long serialVersionUID = 1L;

    private RedactedError(Throwable error, Throwable cause) {
        super(error.getClass().getName(), cause);
        setStackTrace(error.getStackTrace());
    }

    /** Returns the error itself if the log is at the level DEBUG. */
    static Throwable forLog(Throwable error, LogAccessor log) {
        if (log.isDebugEnabled()) {
            return error;
        }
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
