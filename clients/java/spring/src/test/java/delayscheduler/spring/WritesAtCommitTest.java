package delayscheduler.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import delayscheduler.Delayed;
import delayscheduler.Schedule;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Function;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.PartitionInfo;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.kafka.KafkaException;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.support.SendResult;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Named timers and schedules are written just before their transaction commits. test/clients has the cases that need JPA. */
@Timeout(120) // Only a hang takes this long.
class WritesAtCommitTest {
    private static final String CANCEL = "cancel orders-delay order-7 close";
    private static final String TIMER = "send orders-delay order-7 close";
    private static final String DELETE = "cancel reports-schedule daily";
    private static final String PUT = "send reports-schedule daily";
    private static final String COMMIT = "commit";
    private static final Schedule<String> DAILY = Schedule.cron("reports", "daily", "sales", "@daily");
    private static final Duration DELAY = Duration.ofMinutes(30);

    private final DefaultKafkaProducerFactory<String, String> producers =
            new DefaultKafkaProducerFactory<>(Map.of(), new StringSerializer(), new StringSerializer());
    private final DelayTemplate delays = new DelayTemplate(producers);
    private final List<Long> committed = new ArrayList<>();
    private final Database database = new Database(committed);
    private final List<String> sent = new CopyOnWriteArrayList<>();
    private String missingTopic;
    private Function<String, CompletableFuture<Void>> broker = record -> CompletableFuture.completedFuture(null);

    @BeforeEach
    void setUp() {
        new CommitHooks().postProcessAfterInitialization(database, "database");
        replaceProducer(delays);
    }

    private DelayTemplate templateFor(Object brokers) {
        return replaceProducer(new DelayTemplate(
                new DefaultKafkaProducerFactory<>(Map.of("bootstrap.servers", brokers), new StringSerializer(), new StringSerializer())));
    }

    private DelayTemplate replaceProducer(DelayTemplate owner) {
        var template = new KafkaTemplate<byte[], byte[]>(new DefaultKafkaProducerFactory<>(Map.of())) {
            @Override
            public List<PartitionInfo> partitionsFor(String topic) {
                if (topic.equals(missingTopic)) {
                    throw new TimeoutException("not present in metadata", new UnknownTopicOrPartitionException());
                }
                return List.of();
            }

            @Override
            public CompletableFuture<SendResult<byte[], byte[]>> send(ProducerRecord<byte[], byte[]> record) {
                sent.add(describe(record));
                var metadata = new RecordMetadata(new TopicPartition(record.topic(), 0), 0, 0, 0, 0, 0);
                return broker.apply(describe(record)).thenApply(acknowledged -> new SendResult<>(record, metadata));
            }
        };
        new DirectFieldAccessor(owner).setPropertyValue("template", template);
        return owner;
    }

    @Test
    void rollbackSendsNothing() {
        rollBack(TransactionDefinition.PROPAGATION_REQUIRED, () -> {
            cancel();
            delays.send(Delayed.cancel("orders", "order-8", "close").via("shared-delay"));
            replace();
            delays.pause(DAILY);
            delays.deleteSchedule("reports", "daily");
        });
        database.inNew(() -> { });
        assertEquals(List.of(), sent);
    }

    @Test
    void missingScheduleTopicGetsAdvice() {
        String advice = "the topic reports-schedule does not exist: create it with scheduler topics create, after you add reports-schedule"
                + " to schedules.topics in the scheduler's configuration (scheduler config init --schedules writes a file that has it)";
        var missing = new TimeoutException("not present in metadata", new UnknownTopicOrPartitionException());
        Runnable put = () -> delays.schedule(DAILY);
        Runnable delete = () -> delays.deleteSchedule("reports", "daily");
        List<Function<String, CompletableFuture<Void>>> refusals = List.of(record -> CompletableFuture.failedFuture(missing), record -> {
            throw new KafkaException("Send failed", missing);
        });
        for (var refusal : refusals) {
            broker = refusal;
            assertEquals(advice, assertThrows(KafkaException.class, put::run).getMessage());
            assertEquals(advice, assertThrows(KafkaException.class, delete::run).getMessage());
        }
        broker = record -> CompletableFuture.failedFuture(new TimeoutException("no broker"));
        assertTrue(assertThrows(KafkaException.class, put::run).getMessage().contains("may or may not be written"));

        sent.clear();
        missingTopic = "reports-schedule";
        assertEquals(advice, assertThrows(KafkaException.class, () -> database.inNew(() -> {
            cancel();
            put.run();
        })).getMessage());
        assertEquals(List.of(), sent);
    }

    @Test
    void commitSendsAllInOrderAndThenWaits() throws InterruptedException {
        commitDuring(null, List.of(CANCEL, TIMER, DELETE, PUT), () -> {
            assertFalse(cancel().hasOffset());
            replace();
            delays.deleteSchedule("reports", "daily");
            delays.schedule(DAILY);
        });
        assertEquals(List.of(CANCEL, TIMER, DELETE, PUT, COMMIT), sent);
    }

    @Test
    void secondTemplateWaitsForFirst() throws InterruptedException {
        commitDuring(null, List.of(CANCEL), () -> {
            cancel();
            templateFor("a.invalid:9092").replace("orders", "order-7", "close", "", DELAY);
        });
        assertEquals(List.of(CANCEL, TIMER, COMMIT), sent);
    }

    @Test
    void otherCallsGoAtOnce() {
        assertTrue(cancel().hasOffset());
        run(TransactionDefinition.PROPAGATION_SUPPORTS, () -> assertTrue(cancel().hasOffset()));
        rollBack(TransactionDefinition.PROPAGATION_REQUIRED, () -> {
            assertTrue(delays.sendAfter("orders", "order-7", "", DELAY).hasOffset());
            assertTrue(delays.sendAsync(Delayed.cancel("orders", "order-7", "close")).join().hasOffset());
        });
        assertEquals(List.of(CANCEL, CANCEL, "send orders-delay order-7", CANCEL), sent);
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void callAfterCommitGoesAtOnceAndThrows(boolean bean) {
        useManagerAsBean(bean);
        broker = record -> timeOut();
        assertThrows(KafkaException.class, () -> database.inNew(() -> afterCommit(this::cancel)));
        assertEquals(List.of(CANCEL), sent);
    }

    @Test
    void writesFollowEveryCallback() {
        Runnable work = () -> {
            cancel();
            beforeCommit(() -> {
                sent.add("callback");
                replace();
            });
        };
        database.inNew(work);
        assertEquals(List.of("callback", CANCEL, TIMER), sent);

        sent.clear();
        assertThrows(IllegalStateException.class, () -> database.inNew(() -> {
            work.run();
            beforeCommit(WritesAtCommitTest::refuse);
        }));
        assertEquals(List.of("callback"), sent);
    }

    @Test
    void managerThatIsNoBeanWritesBeforeCommit() throws InterruptedException {
        useManagerAsBean(false);
        rollBack(TransactionDefinition.PROPAGATION_REQUIRED, this::replace);
        commitDuring(null, List.of(CANCEL), this::cancel);
        commitDuring(null, List.of(CANCEL, COMMIT, TIMER), () -> beforeCommit(this::replace));
        assertEquals(List.of(CANCEL, COMMIT, TIMER, COMMIT), sent);
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void transactionsInCallbackDecideForThemselves(boolean bean) {
        useManagerAsBean(bean);
        database.inNew(() -> afterCommit(() -> {
            rollBack(TransactionDefinition.PROPAGATION_REQUIRES_NEW, this::cancel);
            run(TransactionDefinition.PROPAGATION_REQUIRED, () -> delays.deleteSchedule("reports", "daily"));
        }));
        assertEquals(List.of(DELETE), sent);
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void innerRollbackDropsOnlyItsOwn(boolean bean) {
        useManagerAsBean(bean);
        for (int inner : List.of(TransactionDefinition.PROPAGATION_NESTED, TransactionDefinition.PROPAGATION_REQUIRES_NEW)) {
            sent.clear();
            database.inNew(() -> {
                rollBack(inner, this::cancel);
                delays.deleteSchedule("reports", "daily");
                rollBack(inner, this::cancel);
            });
            assertEquals(List.of(DELETE), sent);
        }
    }

    @Test
    void onlyOwnTransactionCommitsItsWrites() {
        rollBack(TransactionDefinition.PROPAGATION_REQUIRED, () -> {
            run(TransactionDefinition.PROPAGATION_NESTED, this::cancel);
            database.inNew(this::replace);
        });
        assertEquals(List.of(TIMER), sent);
    }

    @Test
    void sendAsyncDropsOnlyEarlierWritesOfItsTimer() {
        DelayTemplate first = templateFor("a.invalid:9092, b.invalid:9092");
        database.inNew(() -> {
            first.cancel("orders", "order-7", "close");
            first.cancel("orders", "order-8", "close");
            first.cancel("orders", "order-7", "remind");
            first.cancel("invoices", "order-7", "close");
            cancel(); // in another cluster
            replaceAsync(templateFor(List.of("b.invalid:9092", "a.invalid:9092")));
            first.replace("orders", "order-7", "close", "", DELAY);
        });
        assertEquals(List.of(TIMER, "cancel orders-delay order-8 close", "cancel orders-delay order-7 remind",
                "cancel invoices-delay order-7 close", CANCEL, TIMER), sent);
    }

    @Test
    void sendAsyncOfAnotherOrRolledBackTransactionDropsNothing() {
        database.inNew(() -> {
            cancel();
            database.inNew(() -> replaceAsync(delays));
            rollBack(TransactionDefinition.PROPAGATION_NESTED, () -> replaceAsync(delays));
        });
        assertEquals(List.of(TIMER, TIMER, CANCEL), sent);
    }

    @Test
    void commitAwaitsOutcomeOfSendAsync() throws InterruptedException {
        Runnable work = () -> {
            cancel();
            replaceAsync(delays).cancel(false);
        };
        commitDuring(null, List.of(TIMER), work);
        assertEquals(List.of(TIMER, COMMIT), sent);

        sent.clear();
        commitDuring(new TimeoutException(), List.of(TIMER), work);
        assertEquals(List.of(TIMER, CANCEL, COMMIT), sent);
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void failedWriteRollsBack(boolean bean) {
        useManagerAsBean(bean);
        broker = record -> record.equals(CANCEL) ? timeOut() : CompletableFuture.completedFuture(null);
        assertThrows(KafkaException.class, () -> database.inNew(() -> {
            database.charge(7);
            cancel();
            delays.schedule(DAILY);
        }));
        assertEquals(List.of(), committed);
        assertEquals(List.of(CANCEL, PUT), sent);
    }

    @Test
    void refusedWriteStopsLaterOnes() {
        broker = record -> {
            throw new KafkaException("Send failed", new TimeoutException());
        };
        assertThrows(KafkaException.class, () -> database.inNew(() -> {
            cancel();
            delays.schedule(DAILY);
        }));
        assertEquals(List.of(CANCEL), sent);
    }

    @Test
    void kafkaTransactionRefusesOnlyCallsInsideIt() {
        try {
            database.inNew(() -> {
                cancel();
                TransactionSynchronizationManager.bindResource(producers, "a transaction");
                assertThrows(IllegalStateException.class, () -> delays.deleteSchedule("reports", "daily"));
            });
        } finally {
            TransactionSynchronizationManager.unbindResource(producers);
        }
        assertEquals(List.of(CANCEL), sent);
    }

    private RecordMetadata cancel() {
        return delays.cancel("orders", "order-7", "close");
    }

    private RecordMetadata replace() {
        return delays.replace("orders", "order-7", "close", "", DELAY);
    }

    private static CompletableFuture<?> replaceAsync(DelayTemplate template) {
        return template.sendAsync(Delayed.after("orders", "order-7", "", DELAY).named("close"));
    }

    private void useManagerAsBean(boolean bean) {
        if (!bean) {
            database.setTransactionExecutionListeners(List.of());
        }
    }

    /** Commits while Kafka does not answer, checks what is sent by then, and lets those writes succeed or fail. */
    private void commitDuring(Throwable failure, List<String> sentBeforeAnswer, Runnable work) throws InterruptedException {
        CompletableFuture<Void> answer = new CompletableFuture<>();
        broker = record -> answer.isDone() ? CompletableFuture.completedFuture(null) : answer;
        Thread committer = new Thread(() -> database.inNew(() -> {
            afterCommit(() -> sent.add(COMMIT));
            work.run();
        }));
        committer.start();
        while (committer.isAlive() && committer.getState() != Thread.State.WAITING) {
            committer.join(1);
        }
        assertEquals(sentBeforeAnswer, sent);
        if (failure == null) {
            answer.complete(null);
        } else {
            answer.completeExceptionally(failure);
        }
        committer.join();
    }

    private void run(int propagation, Runnable work) {
        new TransactionTemplate(database, new DefaultTransactionDefinition(propagation)).executeWithoutResult(status -> work.run());
    }

    private void rollBack(int propagation, Runnable work) {
        assertThrows(IllegalStateException.class, () -> run(propagation, () -> {
            work.run();
            refuse();
        }));
    }

    private static void refuse() {
        throw new IllegalStateException("duplicate key");
    }

    private static CompletableFuture<Void> timeOut() {
        return CompletableFuture.failedFuture(new TimeoutException());
    }

    private static void beforeCommit(Runnable work) {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void beforeCommit(boolean readOnly) {
                work.run();
            }
        });
    }

    private static void afterCommit(Runnable work) {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                work.run();
            }
        });
    }

    private static String describe(ProducerRecord<byte[], byte[]> record) {
        boolean cancels = record.value() == null;
        Header name = record.headers().lastHeader(cancels ? "delay-cancel" : "delay-name");
        return (cancels ? "cancel " : "send ") + record.topic() + " " + new String(record.key(), UTF_8)
                + (name == null ? "" : " " + new String(name.value(), UTF_8));
    }
}
