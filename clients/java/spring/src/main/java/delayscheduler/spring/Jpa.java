package delayscheduler.spring;

import jakarta.transaction.Synchronization;
import org.hibernate.Transaction;
import org.springframework.orm.jpa.EntityManagerFactoryUtils;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;

/** Puts a transaction's writes behind the JPA flush, which takes the row locks. The application need not have JPA or Hibernate. */
final class Jpa {
    private static final boolean PRESENT = isPresent("org.springframework.orm.jpa.EntityManagerHolder");
    private static final boolean HIBERNATE = isPresent("org.hibernate.Transaction");

    private Jpa() { }

    /** Sends the writes now, or from within Hibernate's commit: only that checks and increments the versions of optimistic locks. */
    static void sendAfterFlush(Object resource, WritesAtCommit writes) {
        if (!(PRESENT && HIBERNATE && InHibernate.register(resource, writes))) {
            flush(resource, writes);
            writes.send();
        }
    }

    /** Flushes a transaction's resource if it is an entity manager that the commit would flush, and there are writes. */
    static void flush(Object resource, WritesAtCommit writes) {
        if (writes.isEmpty() || TransactionSynchronizationManager.isCurrentTransactionReadOnly()) {
            return;
        }
        if (PRESENT && resource instanceof EntityManagerHolder holder && holder.getEntityManager().isJoinedToTransaction()) {
            try {
                holder.getEntityManager().flush();
            } catch (RuntimeException e) {
                // The application expects Spring's exceptions, as from the commit's own flush.
                RuntimeException translated = EntityManagerFactoryUtils.convertJpaAccessExceptionIfPossible(e);
                throw translated == null ? e : translated;
            }
        }
    }

    private static boolean isPresent(String type) {
        return ClassUtils.isPresent(type, Jpa.class.getClassLoader());
    }

    /** Only this class may use Hibernate's and JTA's types. The verifier would load them with Jpa, even if they are never reached. */
    private record InHibernate(WritesAtCommit writes) implements Synchronization {
        static boolean register(Object resource, WritesAtCommit writes) {
            if (resource instanceof EntityManagerHolder holder
                    && holder.getEntityManager().getTransaction() instanceof Transaction transaction) {
                transaction.registerSynchronization(new InHibernate(writes));
                return true;
            }
            return false;
        }

        @Override
        public void beforeCompletion() {
            writes.send();
        }

        @Override
        public void afterCompletion(int status) { }
    }
}
