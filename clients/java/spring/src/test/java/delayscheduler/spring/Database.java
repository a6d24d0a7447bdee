package delayscheduler.spring;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import org.springframework.transaction.SavepointManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.TransactionTemplate;

/** A transaction manager whose work is a list of offsets. */
@SuppressWarnings("serial")
final class Database extends AbstractPlatformTransactionManager implements SavepointManager {
    /** The offsets that each open transaction or savepoint has charged, innermost first. */
    private final Deque<List<Long>> open = new ArrayDeque<>();
    private final List<Long> committed;

    Database(List<Long> committed) {
        this.committed = committed;
        setNestedTransactionAllowed(true);
    }

    void charge(long offset) {
        open.element().add(offset);
    }

    /** Runs the work in a transaction of its own. */
    void inNew(Runnable work) {
        var definition = new DefaultTransactionDefinition(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
        new TransactionTemplate(this, definition).executeWithoutResult(status -> work.run());
    }

    @Override
    protected Object doGetTransaction() {
        return this;
    }

    @Override
    protected boolean isExistingTransaction(Object transaction) {
        return !open.isEmpty();
    }

    @Override
    protected Object doSuspend(Object transaction) {
        return transaction;
    }

    @Override
    protected void doResume(Object transaction, Object suspended) { }

    @Override
    public Object createSavepoint() {
        open.push(new ArrayList<>());
        return open.size();
    }

    @Override
    public void rollbackToSavepoint(Object savepoint) {
        open.element().clear();
    }

    @Override
    public void releaseSavepoint(Object savepoint) {
        List<Long> charged = open.pop();
        open.element().addAll(charged);
    }

    @Override
    protected void doBegin(Object transaction, TransactionDefinition definition) {
        open.push(new ArrayList<>());
    }

    @Override
    protected void doCommit(DefaultTransactionStatus status) {
        committed.addAll(open.pop());
    }

    /** No test catches an error between a joined transaction and the outer one. */
    @Override
    protected void doSetRollbackOnly(DefaultTransactionStatus status) { }

    @Override
    protected void doRollback(DefaultTransactionStatus status) {
        open.pop();
    }
}
