package delayscheduler.spring;

import delayscheduler.Failure;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import org.springframework.transaction.TransactionExecution;

/**
 * The transactions of one call of a batch listener, counted by the stack that began them. Spring does not say whose work a rollback
 * undoes, so the records before the failed one are in doubt unless each has had a transaction of its own at that call site.
 */
final class SeenTransactions {
    /** The transactions of one call site. */
    private static final class Tally {
        private int commits;
        private int commitsAtLastRollback = -1;

        boolean rolledBack() {
            return commitsAtLastRollback >= 0;
        }

        /** Says whether this many commits came before the failed record's transaction, which commits too under noRollbackFor. */
        boolean follows(int records) {
            return records == (rolledBack() ? commitsAtLastRollback : commits - 1);
        }
    }

    /** Transactions in a loop share a call site, so only recursion reaches this. */
    private static final int MAX_CALL_SITES = 256;

    private final Map<List<StackTraceElement>, Tally> tallies = new HashMap<>();
    private final Map<TransactionExecution, Tally> open = new IdentityHashMap<>();
    private boolean untracedRollback;

    /** Records a transaction that this thread is beginning. */
    void begin(TransactionExecution transaction) {
        List<List<StackTraceElement>> sites = callSites(new Throwable());
        if (sites.isEmpty()) {
            return;
        }
        List<StackTraceElement> site = sites.get(sites.size() - 1);
        if (tallies.size() < MAX_CALL_SITES || tallies.containsKey(site)) {
            open.put(transaction, tallies.computeIfAbsent(site, first -> new Tally()));
        }
    }

    void end(TransactionExecution transaction, boolean committed) {
        Tally tally = open.remove(transaction);
        if (tally == null) {
            untracedRollback |= !committed;
        } else if (committed) {
            tally.commits++;
        } else {
            tally.commitsAtLastRollback = tally.commits;
        }
    }

    /**
     * Says whether the work of the earlier records may be undone. In doubt, it says yes: a repeat is better than a loss.
     *
     * @param earlier how many records came before the one that the error names
     * @param enclosed whether a transaction encloses the whole listener
     */
    boolean mayHaveUndone(int earlier, Throwable error, boolean enclosed) {
        List<List<StackTraceElement>> aroundNaming = callSites(BatchCall.naming(error));
        List<List<StackTraceElement>> forEachRecord = tallies.keySet().stream()
                .filter(site -> tallies.get(site).follows(earlier) && !aroundNaming.contains(site)).toList();
        boolean sharedRollback = tallies.keySet().stream()
                .anyMatch(site -> tallies.get(site).rolledBack() && !forEachRecord.contains(site));
        if (sharedRollback || untracedRollback || !open.isEmpty()) {
            return true;
        }
        List<List<List<StackTraceElement>>> left = Failure.causes(error).stream().map(SeenTransactions::callSites).toList();
        if (left.stream().allMatch(List::isEmpty)) {
            return enclosed; // The error has no trace of that transaction.
        }
        // A manager that is no bean shows only in a trace. What ran inside the failed record's own transaction concerns no other.
        return left.stream().flatMap(sites -> sites.stream().takeWhile(site -> !forEachRecord.contains(site)))
                .anyMatch(site -> !tallies.containsKey(site));
    }

    /** Returns the stack of each call into Spring's transaction code that was running when the error was created, outermost first. */
    private static List<List<StackTraceElement>> callSites(Throwable error) {
        List<StackTraceElement> frames = Arrays.stream(error.getStackTrace()).filter(frame -> !isInJdk(frame)).toList();
        List<List<StackTraceElement>> sites = new ArrayList<>();
        for (int i = frames.size() - 1; i >= 0; i--) {
            List<StackTraceElement> callers = frames.subList(i + 1, frames.size());
            if (isInSpringTx(frames.get(i)) && (callers.isEmpty() || !isInSpringTx(callers.get(0)))) {
                sites.add(callers);
            }
        }
        return sites;
    }

    private static boolean isInSpringTx(StackTraceElement frame) {
        return frame.getClassName().startsWith(Transactions.SPRING_TX);
    }

    /** The frames of a reflective call change once the JVM has made it often enough. */
    private static boolean isInJdk(StackTraceElement frame) {
        return frame.getClassName().startsWith("java.") || frame.getClassName().startsWith("jdk.");
    }
}
