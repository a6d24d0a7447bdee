package compare;

import java.util.ArrayList;
import java.util.List;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionStatus;

/** The service's database. It prints "> ENTRY" for each entry that takes effect: at once, or when its transaction commits. */
class Ledger extends AbstractPlatformTransactionManager {
    private static final ThreadLocal<List<String>> UNCOMMITTED = new ThreadLocal<>();

    static void book(String entry) {
        if (UNCOMMITTED.get() == null) {
            System.out.println("> " + entry);
        } else {
            UNCOMMITTED.get().add(entry);
        }
    }

    @Override
    protected Object doGetTransaction() {
        return new Object();
    }

    @Override
    protected void doBegin(Object transaction, TransactionDefinition definition) {
        UNCOMMITTED.set(new ArrayList<>());
    }

    @Override
    protected void doCommit(DefaultTransactionStatus status) {
        List<String> entries = UNCOMMITTED.get();
        UNCOMMITTED.remove();
        entries.forEach(Ledger::book);
    }

    @Override
    protected void doRollback(DefaultTransactionStatus status) {
        UNCOMMITTED.remove();
    }
}
