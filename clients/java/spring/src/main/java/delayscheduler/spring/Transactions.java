package delayscheduler.spring;

import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.kafka.listener.BatchListenerFailedException;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.transaction.interceptor.TransactionInterceptor;

/** Tells whether a batch's failure has undone the records before the one that failed. */
final class Transactions implements TransactionExecutionListener {
    private static final Transactions LISTENER = new Transactions();
    private static final String SPRING_TX = "org.springframework.transaction.";

    private Transactions() { }

    /** Listens to the application's transaction managers. */
    static void watch(BeanFactory beans) {
        for (ConfigurableTransactionManager manager : beans.getBeanProvider(ConfigurableTransactionManager.class)) {
            List<TransactionExecutionListener> listeners = new ArrayList<>(manager.getTransactionExecutionListeners());
            if (!listeners.contains(LISTENER)) {
                listeners.add(LISTENER);
                manager.setTransactionExecutionListeners(listeners); // Other threads may be reading the old list.
            }
        }
    }

    /** Says whether an annotation or an advice puts the whole listener in a transaction. */
    static boolean enclose(List<Method> methods, Class<?> type, ContainerProperties properties) {
        var attributes = new AnnotationTransactionAttributeSource(false);
        return methods.stream().anyMatch(method -> attributes.getTransactionAttribute(method, type) != null)
                || Arrays.stream(properties.getAdviceChain()).anyMatch(TransactionInterceptor.class::isInstance);
    }

    /**
     * The stack trace reveals a transaction that the listener began itself. A transaction that the error has left counts as rolled
     * back unless it was seen to commit, as under noRollbackFor: a repeat is better than a loss.
     */
    static boolean rolledBack(BatchCall call, BatchListenerFailedException error, boolean enclosed) {
        boolean thrownInside = Arrays.stream(error.getStackTrace()).anyMatch(frame -> frame.getClassName().startsWith(SPRING_TX));
        return (enclosed || thrownInside) && !call.transactions().committedDespite(error);
    }

    @Override
    public void afterCommit(TransactionExecution transaction, Throwable failure) {
        ended(failure == null);
    }

    @Override
    public void afterRollback(TransactionExecution transaction, Throwable failure) {
        ended(false);
    }

    private static void ended(boolean committed) {
        BatchCall call = Polled.batchCallOfThread();
        if (call != null) {
            call.transactions().add(committed);
        }
    }
}
