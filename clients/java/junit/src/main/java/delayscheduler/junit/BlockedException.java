package delayscheduler.junit;

/** The clock has moved, but something that is due could not be sent. */
public final class BlockedException extends IllegalStateException {
    private static final long serialVersionUID = 1L;

    private final transient Step step;

    BlockedException(Step step) {
        super("the clock is now " + step.now() + ", but not everything that is due was sent: " + step.blocked());
        this.step = step;
    }

    /** Returns what was sent and what is blocked. */
    public Step step() {
        return step;
    }
}
