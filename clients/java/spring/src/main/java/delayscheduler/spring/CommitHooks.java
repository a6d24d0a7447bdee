package delayscheduler.spring;

import java.util.Collection;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.ResourceHolderSupport;
import org.springframework.transaction.support.ResourceTransactionManager;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionSynchronizationUtils;

/**
 * Sends a transaction's {@link WritesAtCommit} at the last moment at which it can still roll back. A commit runs, in this order:
 * the beforeCommit callbacks, the manager's listeners, the JPA flush and version checks, Hibernate's callbacks, and the COMMIT.
 */
final class CommitHooks implements BeanPostProcessor {
    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        if (bean instanceof ConfigurableTransactionManager manager) {
            Transactions.listen(manager, new Listener(manager));
        }
        return bean;
    }

    /** Returns the writes of this thread's transaction, or null if a write must go at once. */
    static WritesAtCommit current() {
        boolean active = TransactionSynchronizationManager.isSynchronizationActive()
                && TransactionSynchronizationManager.isActualTransactionActive();
        if (!active) {
            return null;
        }
        WritesAtCommit writes = WritesAtCommit.registered();
        if (writes == null && !inCallback()) {
            writes = new WritesAtCommit();
            TransactionSynchronizationManager.registerSynchronization(writes);
            TransactionSynchronizationManager.registerSynchronization(new WithoutListener(writes));
        }
        return writes == null || writes.isSent() ? null : writes;
    }

    /** Spring calls no beforeCommit that a callback registers, and reports a transaction as active in afterCommit. Only the stack tells. */
    private static boolean inCallback() {
        return StackWalker.getInstance().walk(frames -> frames.map(StackWalker.StackFrame::getClassName)
                        .filter(type -> type.startsWith(Transactions.SPRING_TX) && !type.startsWith(Transactions.SPRING_TX + "event."))
                        .findFirst())
                .filter(TransactionSynchronizationUtils.class.getName()::equals).isPresent();
    }

    /** The hook for a manager that is a bean. */
    private record Listener(ConfigurableTransactionManager manager) implements TransactionExecutionListener {
        /** Registers in every transaction, because the first write may come from a callback or from the flush. */
        @Override
        public void afterBegin(TransactionExecution transaction, Throwable failure) {
            if (failure != null || !ownsCallbacks(transaction)) {
                return;
            }
            WritesAtCommit writes = new WritesAtCommit();
            TransactionSynchronizationManager.registerSynchronization(writes);
            if (!(manager instanceof ResourceTransactionManager)) {
                TransactionSynchronizationManager.registerSynchronization(new FlushAll(writes));
            }
        }

        /** JpaTransactionManager also calls this for a transaction that is marked for a rollback. */
        @Override
        public void beforeCommit(TransactionExecution transaction) {
            WritesAtCommit writes = ownsCallbacks(transaction) ? WritesAtCommit.registered() : null;
            if (writes == null || ((DefaultTransactionStatus) transaction).isGlobalRollbackOnly()) {
                return;
            }
            Object resource = manager instanceof ResourceTransactionManager own
                    ? TransactionSynchronizationManager.getResource(own.getResourceFactory()) : null;
            Jpa.sendAfterFlush(resource, writes);
        }

        /** It is false for a savepoint, a reactive transaction and, by default, a Kafka transaction. */
        private static boolean ownsCallbacks(TransactionExecution transaction) {
            return transaction instanceof DefaultTransactionStatus status && status.isNewSynchronization();
        }
    }

    /** The hook for a manager that is no bean. Callbacks that were registered after it run after the writes. */
    private record WithoutListener(WritesAtCommit writes) implements TransactionSynchronization {
        @Override
        public void beforeCommit(boolean readOnly) {
            Collection<Object> resources = TransactionSynchronizationManager.getResourceMap().values();
            if (resources.stream().noneMatch(resource -> resource instanceof ResourceHolderSupport holder && holder.isRollbackOnly())) {
                new FlushAll(writes).beforeCommit(readOnly);
                writes.send();
            }
        }
    }

    /** Flushes for a manager whose entity managers are not known. JTA has closed them by the time of the listener. */
    private record FlushAll(WritesAtCommit writes) implements TransactionSynchronization {
        @Override
        public void beforeCommit(boolean readOnly) {
            TransactionSynchronizationManager.getResourceMap().values().forEach(resource -> Jpa.flush(resource, writes));
        }
    }
}
