package delayscheduler.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.factory.support.StaticListableBeanFactory;
import org.springframework.kafka.listener.BatchListenerFailedException;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.interceptor.MatchAlwaysTransactionAttributeSource;
import org.springframework.transaction.interceptor.NoRollbackRuleAttribute;
import org.springframework.transaction.interceptor.RollbackRuleAttribute;
import org.springframework.transaction.interceptor.RuleBasedTransactionAttribute;
import org.springframework.transaction.interceptor.TransactionInterceptor;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** A batch listener gets the records before the failed one again if their work is rolled back. Only committed work counts as handled. */
class TransactionsTest extends OnMockClients {
    private static final long BAD = 7;
    private static final RollbackRuleAttribute KEEP_WORK = new NoRollbackRuleAttribute(BatchListenerFailedException.class);
    private static final TransactionDefinition REQUIRES_NEW =
            new DefaultTransactionDefinition(TransactionDefinition.PROPAGATION_REQUIRES_NEW);

    private final Database database = new Database(handled);
    private final Service service = annotatedService();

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

    @Test
    void commitAfterAnnotatedRollbackDoesNotHideIt() throws Exception {
        runBatches((records, acknowledgment, consumer) -> {
            try {
                service.inNew(() -> charge(records));
            } finally {
                service.inNew(() -> { });
            }
        });
        assertOthersAreChargedOnce();
    }

    @Test
    void commitFromSameCallSiteDoesNotHideRollback() throws Exception {
        runBatches((records, acknowledgment, consumer) -> {
            List<RuntimeException> errors = new ArrayList<>();
            for (Runnable step : List.<Runnable>of(() -> charge(records), () -> { })) {
                try {
                    service.inNew(step);
                } catch (BatchListenerFailedException e) {
                    errors.add(e);
                }
            }
            if (!errors.isEmpty()) {
                throw errors.get(0);
            }
        });
        assertOthersAreChargedOnce();
    }

    @Test
    void anyRollbackCountsIfErrorHasNoStackTrace() throws Exception {
        enclose(KEEP_WORK);
        runBatches((records, acknowledgment, consumer) -> {
            try {
                inTransaction(() -> charge(records));
            } catch (BatchListenerFailedException e) {
                e.setStackTrace(new StackTraceElement[0]);
                throw e;
            }
        });
        assertOthersAreChargedOnce();
    }

    @Test
    void rollbackCountsBeyondCallSiteLimit() throws Exception {
        enclose(KEEP_WORK);
        runBatches((records, acknowledgment, consumer) -> {
            commitAtDepths(300);
            inTransaction(() -> charge(records));
        });
        assertOthersAreChargedOnce();
    }

    @Test
    void wrappedRollbackOfNewTransactionRepeatsNothing() throws Exception {
        chargeEachIn(service::inNew);
    }

    @Test
    void wrappedRollbackOfNestedTransactionRepeatsNothing() throws Exception {
        chargeEachIn(service::inNested);
    }

    @Test
    void wrappedRollbackOfTemplateRepeatsNothing() throws Exception {
        chargeEachIn(this::inTransaction);
    }

    @Test
    void wrappedRollbackByManagerRepeatsNothing() throws Exception {
        chargeEachIn(work -> {
            var status = database.getTransaction(REQUIRES_NEW);
            try {
                work.run();
            } catch (IllegalStateException e) {
                database.rollback(status);
                throw e;
            }
            database.commit(status);
        });
    }

    @Test
    void unrelatedRollbackRepeatsEarlierRecords() throws Exception {
        runBatches((records, acknowledgment, consumer) -> {
            for (int i = 0; i < 100; i++) {
                rollBackUnrelated();
            }
            service.keepingWork(() -> charge(records));
        });
        assertEarlierAreChargedTwice();
    }

    @Test
    void rollbackInCompletionCallbackRepeatsEarlierRecords() throws Exception {
        enclose(KEEP_WORK);
        runBatches((records, acknowledgment, consumer) -> {
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void afterCompletion(int status) {
                    rollBackUnrelated();
                }
            });
            charge(records);
        });
        assertEarlierAreChargedTwice();
    }

    @Test
    void retriedTransactionRepeatsEarlierRecords() throws Exception {
        runBatches((records, acknowledgment, consumer) -> {
            for (Runnable attempt : List.<Runnable>of(TransactionsTest::refuse, () -> charge(records))) {
                try {
                    service.keepingWork(attempt);
                } catch (IllegalStateException e) {
                    continue; // As after a deadlock.
                }
            }
        });
        assertEarlierAreChargedTwice();
    }

    /** Charges each record in an inner transaction. Another exception rolls back that of the bad record, and the outer one commits. */
    private void chargeEachIn(Consumer<Runnable> transaction) throws Exception {
        enclose(KEEP_WORK);
        runBatches((records, acknowledgment, consumer) -> {
            for (ConsumerRecord<Object, Object> record : records) {
                try {
                    transaction.accept(record.offset() == BAD ? TransactionsTest::refuse : () -> charge(List.of(record)));
                } catch (IllegalStateException e) {
                    throw new BatchListenerFailedException("no answer", e, record);
                }
            }
        });
        assertOthersAreChargedOnce();
    }

    private static void refuse() {
        throw new IllegalStateException("refused");
    }

    private void rollBackUnrelated() {
        assertThrows(IllegalStateException.class, () -> inTransaction(TransactionsTest::refuse));
    }

    /** Each depth is another call site. */
    private void commitAtDepths(int depths) {
        if (depths > 0) {
            audit();
            commitAtDepths(depths - 1);
        }
    }

    private Service annotatedService() {
        var proxy = new ProxyFactory(new Service());
        proxy.addAdvice(new TransactionInterceptor((TransactionManager) database, new AnnotationTransactionAttributeSource()));
        return (Service) proxy.getProxy();
    }

    /** Puts the whole listener in a transaction. */
    private void enclose(RollbackRuleAttribute... rules) {
        var attributes = new MatchAlwaysTransactionAttributeSource();
        attributes.setTransactionAttribute(new RuleBasedTransactionAttribute(TransactionDefinition.PROPAGATION_REQUIRED, List.of(rules)));
        var advice = new TransactionInterceptor((TransactionManager) database, attributes);
        customizer = container -> container.getContainerProperties().setAdviceChain(advice);
    }

    private void inTransaction(Runnable work) {
        database.inNew(work);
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
            database.charge(record.offset());
        }
    }

    private void assertOthersAreChargedOnce() {
        assertEquals(List.of(BAD), written("payments-retry"));
        assertEquals(offsets(0, RECORDS).stream().filter(offset -> offset != BAD).toList(), handled);
    }

    private void assertEarlierAreChargedTwice() {
        assertEquals(List.of(BAD), written("payments-retry"));
        List<Long> expected = new ArrayList<>(offsets(0, (int) BAD));
        offsets(0, RECORDS).stream().filter(offset -> offset != BAD).forEach(expected::add);
        assertEquals(expected, handled);
    }

    static class Service {
        @Transactional(propagation = Propagation.REQUIRES_NEW)
        public void inNew(Runnable work) {
            work.run();
        }

        @Transactional(propagation = Propagation.NESTED)
        public void inNested(Runnable work) {
            work.run();
        }

        @Transactional(noRollbackFor = BatchListenerFailedException.class)
        public void keepingWork(Runnable work) {
            work.run();
        }
    }
}
