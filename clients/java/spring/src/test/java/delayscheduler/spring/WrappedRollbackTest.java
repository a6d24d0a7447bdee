package delayscheduler.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.factory.support.StaticListableBeanFactory;
import org.springframework.kafka.listener.BatchListenerFailedException;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.interceptor.TransactionInterceptor;

/** The listener catches a service's error, and names the bad record outside the service's transaction. */
class WrappedRollbackTest extends OnMockClients {
    /** Past the 15 calls after which the JVM changes the stack frames of a reflective call. */
    private static final long BAD = 27;

    private final Database database = new Database(handled);
    private final Database noBean = new Database(handled);
    private final Service service = annotatedService();

    @BeforeEach
    void watchDatabase() {
        Transactions.watch(new StaticListableBeanFactory(Map.of("database", database)));
    }

    @Test
    void serviceRollsBackBatch() throws Exception {
        runNaming(records -> service.run(() -> charge(database, records)));
        assertOthersAreChargedOnce();
    }

    @Test
    void serviceRollsBackBatchAndListenerDropsCause() throws Exception {
        runBatches((records, acknowledgment, consumer) -> {
            try {
                service.run(() -> charge(database, records));
            } catch (Refused e) {
                throw new BatchListenerFailedException("no answer", e.record);
            }
        });
        assertOthersAreChargedOnce();
    }

    @Test
    void managerThatIsNoBeanRollsBackBatch() throws Exception {
        runNaming(records -> noBean.inNew(() -> charge(noBean, records)));
        assertOthersAreChargedOnce();
    }

    @Test
    void otherCommitDoesNotHideManagerThatIsNoBean() throws Exception {
        runBatches((records, acknowledgment, consumer) -> {
            service.run(() -> { });
            noBean.inNew(() -> naming(() -> charge(noBean, records)));
        });
        assertOthersAreChargedOnce();
    }

    @Test
    void enclosingCommitDoesNotHideManagerThatIsNoBean() throws Exception {
        runNaming(records -> service.keepingWork(() -> noBean.inNew(() -> charge(noBean, records))));
        assertOthersAreChargedOnce();
    }

    @Test
    void commitsAtAnotherCallSiteDoNotHideRollback() throws Exception {
        runNaming(records -> {
            records.stream().takeWhile(record -> record.offset() != BAD).forEach(record -> service.run(() -> { }));
            service.run(() -> charge(database, records));
        });
        assertOthersAreChargedOnce();
    }

    @Test
    void chunkRollsBack() throws Exception {
        runNaming(records -> {
            for (int i = 0; i < records.size(); i += 10) {
                var chunk = records.subList(i, Math.min(i + 10, records.size()));
                service.run(() -> charge(database, chunk));
            }
        });
        assertEquals(Stream.concat(offsets(0, 20).stream(), others().stream()).toList(), handled);
    }

    @Test
    void transactionForEachRecordRepeatsNothing() throws Exception {
        Facade facade = (Facade) new ProxyFactory(new Facade()).getProxy();
        runNaming(records -> records.forEach(record -> facade.call(() -> service.run(() -> charge(database, List.of(record))))));
        assertOthersAreChargedOnce();
    }

    /** As when a service calls a repository. */
    @Test
    void joinedTransactionForEachRecordRepeatsNothing() throws Exception {
        runNaming(records -> records.forEach(record -> service.run(() -> service.run(() -> charge(database, List.of(record))))));
        assertOthersAreChargedOnce();
    }

    @Test
    void joinedTransactionForEachRecordThatCommitsRepeatsNothing() throws Exception {
        runNaming(records -> records.forEach(
                record -> service.keepingWork(() -> service.keepingWork(() -> charge(database, List.of(record))))));
        assertOthersAreChargedOnce();
    }

    @Test
    void errorNamedInsideTransactionForEachRecordRepeatsEarlierRecords() throws Exception {
        runBatches((records, acknowledgment, consumer) ->
                records.forEach(record -> service.run(() -> naming(() -> charge(database, List.of(record))))));
        assertEquals(Stream.concat(offsets(0, (int) BAD).stream(), others().stream()).toList(), handled);
    }

    @Test
    void withoutTransactionEarlierRecordsStayDone() throws Exception {
        runNaming(records -> records.forEach(record -> handled.add(accept(record))));
        assertOthersAreChargedOnce();
    }

    private void runNaming(Consumer<List<ConsumerRecord<Object, Object>>> work) throws Exception {
        runBatches((records, acknowledgment, consumer) -> naming(() -> work.accept(records)));
    }

    private static void naming(Runnable work) {
        try {
            work.run();
        } catch (Refused e) {
            throw new BatchListenerFailedException("no answer", e, e.record);
        }
    }

    private static void charge(Database database, List<ConsumerRecord<Object, Object>> records) {
        records.forEach(record -> database.charge(accept(record)));
    }

    private static long accept(ConsumerRecord<Object, Object> record) {
        if (record.offset() == BAD) {
            throw new Refused(record);
        }
        return record.offset();
    }

    private static List<Long> others() {
        return offsets(0, RECORDS).stream().filter(offset -> offset != BAD).toList();
    }

    private void assertOthersAreChargedOnce() {
        assertEquals(List.of(BAD), written("payments-retry"));
        assertEquals(others(), handled);
    }

    private Service annotatedService() {
        var proxy = new ProxyFactory(new Service());
        proxy.addAdvice(new TransactionInterceptor((TransactionManager) database, new AnnotationTransactionAttributeSource()));
        return (Service) proxy.getProxy();
    }

    @SuppressWarnings("serial")
    private static final class Refused extends RuntimeException {
        private final ConsumerRecord<Object, Object> record;

        Refused(ConsumerRecord<Object, Object> record) {
            this.record = record;
        }
    }

    static class Facade {
        public void call(Runnable work) {
            work.run();
        }
    }

    static class Service {
        @Transactional
        public void run(Runnable work) {
            work.run();
        }

        @Transactional(noRollbackFor = Refused.class)
        public void keepingWork(Runnable work) {
            work.run();
        }
    }
}
