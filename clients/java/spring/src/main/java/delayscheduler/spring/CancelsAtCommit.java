package delayscheduler.spring;

import delayscheduler.spring.WaitingCancels.Cancel;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import org.springframework.kafka.KafkaException;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionSynchronizationUtils;

/** Sends the cancels and schedule deletions of one transaction once it has committed. The transaction's thread owns it. */
final class CancelsAtCommit implements TransactionSynchronization {
    private final List<Cancel> cancels = new ArrayList<>();
    /** How many cancels there were at each savepoint. */
    private final Map<Object, Integer> savepoints = new HashMap<>();
    private KafkaException failure;

    private CancelsAtCommit() { }

    /** Returns that of this thread's transaction, or null if there is none that can still roll back. */
    static CancelsAtCommit current() {
        boolean active = TransactionSynchronizationManager.isSynchronizationActive()
                && TransactionSynchronizationManager.isActualTransactionActive();
        if (!active || inAfterCommit()) {
            return null;
        }
        for (TransactionSynchronization registered : TransactionSynchronizationManager.getSynchronizations()) {
            if (registered instanceof CancelsAtCommit own) {
                return own;
            }
        }
        CancelsAtCommit own = new CancelsAtCommit();
        TransactionSynchronizationManager.registerSynchronization(own);
        return own;
    }

    /** Spring reports a transaction as active during its afterCommit callbacks. Only the stack tells them from the work before. */
    private static boolean inAfterCommit() {
        return StackWalker.getInstance()
                .walk(frames -> frames.filter(frame -> frame.getClassName().startsWith(Transactions.SPRING_TX)).findFirst())
                .filter(frame -> TransactionSynchronizationUtils.class.getName().equals(frame.getClassName()))
                .filter(frame -> "invokeAfterCommit".equals(frame.getMethodName()))
                .isPresent();
    }

    void add(Cancel cancel) {
        cancels.add(cancel);
    }

    @Override
    public void savepoint(Object savepoint) {
        savepoints.put(savepoint, cancels.size());
    }

    /** An unknown savepoint is older than the first cancel. */
    @Override
    public void savepointRollback(Object savepoint) {
        removeFrom(savepoints.getOrDefault(savepoint, 0));
    }

    /** An exception ends the afterCommit callbacks, so a failure is thrown only behind those of the application. */
    @Override
    public void beforeCompletion() {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                throwFailure();
            }
        });
    }

    @Override
    public void afterCommit() {
        try {
            await(send());
        } catch (KafkaException e) {
            failure = e;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            failure = new KafkaException("the transaction has committed, but its thread was interrupted before its cancels and schedule "
                    + "deletions were acknowledged: send them again", e);
        } finally {
            removeFrom(0);
        }
    }

    /** Spring leaves out afterCommit if an earlier callback throws, or if this was registered by one. It only logs an error from here. */
    @Override
    public void afterCompletion(int status) {
        if (status == STATUS_COMMITTED) {
            afterCommit();
            throwFailure();
        } else {
            removeFrom(0);
        }
    }

    private void throwFailure() {
        KafkaException unreported = failure;
        failure = null;
        if (unreported != null) {
            throw unreported;
        }
    }

    private Map<Cancel, CompletableFuture<?>> send() throws InterruptedException {
        Map<Cancel, CompletableFuture<?>> sent = new LinkedHashMap<>();
        Map<String, CompletableFuture<?>> failedTopics = new HashMap<>(); // Each further send would block for max.block.ms.
        for (Cancel cancel : cancels) {
            CompletableFuture<?> result = failedTopics.get(cancel.topic());
            try {
                result = result == null ? cancel.send() : result;
            } catch (RuntimeException e) {
                result = CompletableFuture.failedFuture(e);
                failedTopics.put(cancel.topic(), result);
            }
            sent.put(cancel, result);
        }
        return sent;
    }

    private static void await(Map<Cancel, CompletableFuture<?>> sent) throws InterruptedException {
        Map<String, Throwable> failures = new LinkedHashMap<>();
        for (var entry : sent.entrySet()) {
            try {
                entry.getValue().get();
            } catch (ExecutionException e) {
                failures.putIfAbsent(entry.getKey().topic(), e.getCause());
            }
        }
        if (!failures.isEmpty()) {
            throw new KafkaException("the transaction has committed, but its cancels or schedule deletions in " + failures.keySet()
                    + " were not acknowledged, and may or may not be written: send them again", failures.values().iterator().next());
        }
    }

    private void removeFrom(int index) {
        while (cancels.size() > index) {
            cancels.remove(cancels.size() - 1).remove();
        }
    }
}
