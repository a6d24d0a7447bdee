package delayscheduler.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.support.StaticListableBeanFactory;
import org.springframework.kafka.listener.BatchListenerFailedException;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.interceptor.MatchAlwaysTransactionAttributeSource;
import org.springframework.transaction.interceptor.NoRollbackRuleAttribute;
import org.springframework.transaction.interceptor.RollbackRuleAttribute;
import org.springframework.transaction.interceptor.RuleBasedTransactionAttribute;
import org.springframework.transaction.interceptor.TransactionInterceptor;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.TransactionTemplate;

/** A batch listener gets the records before the failed one again if their work is rolled back. Only committed work counts as handled. */
class TransactionsTest extends OnMockClients {
    private static final long BAD = 7;
    private static final RollbackRuleAttribute KEEP_WORK = new NoRollbackRuleAttribute(BatchListenerFailedException.class);

    private final Database database = new Database();

    @BeforeEach
    void watchDatabase() {
        Transactions.watch(new StaticListableBeanFactory(Map.of("database", database)));
    }

    @Test
    void enclosingTransactionRollsBack() throws Exception {
        enclose();
        runBatches((records, acknowledgment, consumer) -> charge(records));
        assertOthersAreChargedOnce();
    }

    @Test
    void enclosingTransactionCommitsDespiteError() throws Exception {
        enclose(KEEP_WORK);
        runBatches((records, acknowledgment, consumer) -> charge(records));
        assertOthersAreChargedOnce();
    }

    @Test
    void ownTransactionRollsBack() throws Exception {
        runBatches((records, acknowledgment, consumer) -> inTransaction(() -> charge(records)));
        assertOthersAreChargedOnce();
    }

    @Test
    void commitBeforeRollbackDoesNotHideIt() throws Exception {
        runBatches((records, acknowledgment, consumer) -> {
            audit();
            inTransaction(() -> charge(records));
        });
        assertOthersAreChargedOnce();
    }

    @Test
    void commitAfterRollbackDoesNotHideIt() throws Exception {
        runBatches((records, acknowledgment, consumer) -> {
            try {
                inTransaction(() -> charge(records));
            } finally {
                audit();
            }
        });
        assertOthersAreChargedOnce();
    }

    @Test
    void enclosingCommitDoesNotHideInnerRollback() throws Exception {
        enclose(KEEP_WORK);
        runBatches((records, acknowledgment, consumer) -> inTransaction(() -> charge(records)));
        assertOthersAreChargedOnce();
    }

    /** Puts the whole listener in a transaction. */
    private void enclose(RollbackRuleAttribute... rules) {
        var attributes = new MatchAlwaysTransactionAttributeSource();
        attributes.setTransactionAttribute(new RuleBasedTransactionAttribute(TransactionDefinition.PROPAGATION_REQUIRED, List.of(rules)));
        var advice = new TransactionInterceptor((TransactionManager) database, attributes);
        customizer = container -> container.getContainerProperties().setAdviceChain(advice);
    }

    private void inTransaction(Runnable work) {
        new TransactionTemplate(database).executeWithoutResult(status -> work.run());
    }

    /** Commits a transaction that charges no record. */
    private void audit() {
        inTransaction(() -> { });
    }

    private void charge(List<ConsumerRecord<Object, Object>> records) {
        for (ConsumerRecord<Object, Object> record : records) {
            if (record.offset() == BAD) {
                throw new BatchListenerFailedException("no answer", record);
            }
            database.open.element().add(record.offset());
        }
    }

    private void assertOthersAreChargedOnce() {
        assertEquals(List.of(BAD), written("payments-retry"));
        assertEquals(offsets(0, RECORDS).stream().filter(offset -> offset != BAD).toList(), handled);
    }

    /** Each transaction is independent of those around it, as under REQUIRES_NEW. */
    @SuppressWarnings("serial")
    private final class Database extends AbstractPlatformTransactionManager {
        /** The offsets that each open transaction has charged, innermost first. */
        private final Deque<List<Long>> open = new ArrayDeque<>();

        @Override
        protected Object doGetTransaction() {
            return new Object();
        }

        @Override
        protected void doBegin(Object transaction, TransactionDefinition definition) {
            open.push(new ArrayList<>());
        }

        @Override
        protected void doCommit(DefaultTransactionStatus status) {
            handled.addAll(open.pop());
        }

        @Override
        protected void doRollback(DefaultTransactionStatus status) {
            open.pop();
        }
    }
}
