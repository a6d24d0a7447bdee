package delayscheduler.spring;

import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.springframework.transaction.interceptor.TransactionAspectSupport;
import org.springframework.transaction.support.TransactionTemplate;

/**
 * The transactions that have ended in one call of a batch listener. Spring does not say which exception caused a rollback, so the stack
 * of each rollback is kept, to be compared with the exception's.
 */
final class EndedTransactions {
    /** Rollbacks in a loop share a call site, so only recursion reaches this. */
    private static final int MAX_CALL_SITES = 64;

    /** Each stack begins at the frame that ran the transaction. */
    private final Set<List<StackTraceElement>> rollbacks = new HashSet<>();
    private boolean untracedRollback;
    private boolean committedLast;

    /** Records a transaction that is ending on this thread. */
    void add(boolean committed) {
        committedLast = committed;
        if (committed && rollbacks.isEmpty()) {
            return;
        }
        List<StackTraceElement> stack = framesInCall(new Throwable());
        if (!committed && (stack.isEmpty() || rollbacks.size() == MAX_CALL_SITES)) {
            untracedRollback = true;
            return;
        }
        List<StackTraceElement> site = stack.stream().dropWhile(frame -> !runsTransaction(frame)).toList();
        if (site.isEmpty()) {
            return;
        }
        if (!committed) {
            rollbacks.add(site);
        } else if (isAfterThrowing(stack.get(stack.size() - site.size() - 1))) {
            // This exception falls under noRollbackFor, so others caused the earlier rollbacks here, as in a retry after a deadlock.
            rollbacks.removeIf(rollback -> callers(rollback).equals(callers(site)));
        }
    }

    /** Says whether the last transaction committed, and none that the error has left rolled back. In doubt, it says no. */
    boolean committedDespite(Throwable error) {
        if (!committedLast || untracedRollback) {
            return false;
        }
        List<StackTraceElement> thrown = framesInCall(error);
        return rollbacks.stream().noneMatch(rollback -> thrown.isEmpty() || passesThrough(thrown, rollback));
    }

    private static boolean passesThrough(List<StackTraceElement> thrown, List<StackTraceElement> rollback) {
        if (thrown.size() < rollback.size()) {
            return false;
        }
        List<StackTraceElement> site = thrown.subList(thrown.size() - rollback.size(), thrown.size());
        // On the same line, this transaction was still running the application's code, which called a manager to roll back another.
        boolean ended = !site.get(0).equals(rollback.get(0));
        return ended && runsTransaction(site.get(0)) && callers(site).equals(callers(rollback));
    }

    /** Returns the frames within the call, innermost first. There are none if the trace is missing, truncated or another thread's. */
    private static List<StackTraceElement> framesInCall(Throwable error) {
        StackTraceElement[] trace = error.getStackTrace();
        List<StackTraceElement> frames = Arrays.stream(trace).takeWhile(frame -> !isIn(frame, BatchAttempts.class)).toList();
        return frames.size() == trace.length ? List.of() : frames;
    }

    private static List<StackTraceElement> callers(List<StackTraceElement> stack) {
        return stack.subList(1, stack.size());
    }

    private static boolean runsTransaction(StackTraceElement frame) {
        return isIn(frame, TransactionTemplate.class) && "execute".equals(frame.getMethodName())
                || isIn(frame, TransactionAspectSupport.class) && "invokeWithinTransaction".equals(frame.getMethodName());
    }

    private static boolean isAfterThrowing(StackTraceElement frame) {
        return isIn(frame, TransactionAspectSupport.class) && "completeTransactionAfterThrowing".equals(frame.getMethodName());
    }

    private static boolean isIn(StackTraceElement frame, Class<?> type) {
        return type.getName().equals(frame.getClassName());
    }
}
