package delayscheduler.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import delayscheduler.Subscription;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.stream.LongStream;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.MockConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.OffsetResetStrategy;
import org.apache.kafka.clients.producer.MockProducer;
import org.apache.kafka.clients.producer.Partitioner;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.junit.jupiter.api.Test;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.listener.AcknowledgingConsumerAwareMessageListener;
import org.springframework.kafka.listener.BatchAcknowledgingConsumerAwareMessageListener;
import org.springframework.kafka.listener.BatchListenerFailedException;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.KafkaMessageListenerContainer;
import org.springframework.kafka.support.TopicPartitionOffset;

/** Runs Spring's container on mock clients. Only the listeners advance the clock. */
class PollBudgetTest {
    private static final int RECORDS = 50;
    private static final int INTERVAL_SECONDS = 30;
    private static final TopicPartition PARTITION = new TopicPartition("payments", 0);
    private static final Classifier CLASSIFIER = new Classifier(List.of(IllegalArgumentException.class));
    private static final QuickRetry.Policy POLICY = new QuickRetry.Policy(2, Duration.ZERO);

    private final MockProducer<byte[], byte[]> producer =
            new MockProducer<>(true, (Partitioner) null, new ByteArraySerializer(), new ByteArraySerializer());
    private final CompletableFuture<Void> committed = new CompletableFuture<>();
    private final List<Long> handled = new ArrayList<>();
    private long seconds;

    @Test
    void batchOutage() throws Exception {
        runBatches((records, acknowledgment, consumer) -> {
            seconds++;
            throw new IllegalStateException("no answer");
        });
        assertEquals(offsets(0, RECORDS), written("payments-retry"));
    }

    @Test
    void indexedBatchOutage() throws Exception {
        runBatches((records, acknowledgment, consumer) -> {
            seconds++;
            throw new BatchListenerFailedException("no answer", 0);
        });
        assertEquals(offsets(0, RECORDS), written("payments-retry"));
    }

    @Test
    void slowBatchFailsOnlyItsBadRecord() throws Exception {
        runBatches((records, acknowledgment, consumer) -> {
            seconds += 20; // Each call uses up the budget.
            if (records.get(records.size() - 1).offset() == RECORDS - 1) {
                throw new IllegalArgumentException("stolen");
            }
            records.forEach(record -> handled.add(record.offset()));
        });
        assertEquals(offsets(0, RECORDS - 1), handled);
        assertEquals(offsets(RECORDS - 1, RECORDS), written("payments-dlq"));
        assertEquals(List.of(), written("payments-retry"));
        assertEquals(20 * (1 + RECORDS), seconds, "the failed batch is not repeated");
    }

    @Test
    void slowQuickRetriesEnd() throws Exception {
        List<Long> seen = new ArrayList<>();
        AcknowledgingConsumerAwareMessageListener<Object, Object> listener = (record, acknowledgment, consumer) -> {
            if (!seen.contains(record.offset())) {
                seen.add(record.offset());
                throw new IllegalStateException("busy");
            }
            seconds++;
            handled.add(record.offset());
        };
        run(new RetryingRecordListener(listener, CLASSIFIER, POLICY));
        assertEquals(offsets(0, 6), handled);
        assertEquals(offsets(6, RECORDS), written("payments-retry"));
    }

    @Test
    void defaultBudgetIsAMinute() {
        PollBudget budget = new PollBudget(Map.of(), () -> 0);
        assertTrue(budget.allowsCallAfter(Duration.ofSeconds(59)));
        assertFalse(budget.allowsCallAfter(Duration.ofSeconds(60)));
    }

    private static List<Long> offsets(int from, int to) {
        return LongStream.range(from, to).boxed().toList();
    }

    private List<Long> written(String topic) {
        return producer.history().stream().filter(record -> record.topic().equals(topic))
                .map(record -> Long.valueOf(new String(record.value(), StandardCharsets.UTF_8))).toList();
    }

    private void runBatches(BatchAcknowledgingConsumerAwareMessageListener<Object, Object> listener) throws Exception {
        run(new RetryingBatchListener(listener, CLASSIFIER, POLICY));
    }

    /** Runs the listener until every record is committed. */
    private void run(RetryingListener listener) throws Exception {
        Subscription subscription = new Subscription(List.of("payments"), "billing");
        var budget = new PollBudget(Map.of("max.poll.interval.ms", INTERVAL_SECONDS * 1000), () -> TimeUnit.SECONDS.toNanos(seconds));
        var factory = new DefaultKafkaConsumerFactory<Object, Object>(Map.of()) {
            @Override
            public Consumer<Object, Object> createConsumer(String group, String prefix, String suffix, Properties overrides) {
                return DecodingConsumer.wrap(new CheckingConsumer(), subscription, (topic, key) -> key, (topic, value) -> value, budget);
            }
        };
        Republisher republisher = new Republisher(subscription, Map::of);
        new DirectFieldAccessor(republisher).setPropertyValue("producer", producer);
        var properties = new ContainerProperties(new TopicPartitionOffset("payments", 0));
        properties.setGroupId("billing");
        properties.setMessageListener(listener);
        var container = new KafkaMessageListenerContainer<>(factory, properties);
        container.setCommonErrorHandler(new RepublishingErrorHandler(CLASSIFIER, republisher));
        container.start();
        try {
            committed.get(2, TimeUnit.MINUTES); // Only a hang takes this long.
        } finally {
            container.stop();
        }
    }

    /** Returns all records in its first poll. It fails the test if a commit or poll is late, or a commit skips a record. */
    private final class CheckingConsumer extends MockConsumer<Object, Object> {
        private long polled;

        @SuppressWarnings("deprecation") // Kafka 3 has no other constructor.
        CheckingConsumer() {
            super(OffsetResetStrategy.EARLIEST);
            updateBeginningOffsets(Map.of(PARTITION, 0L));
            schedulePollTask(() -> offsets(0, RECORDS).forEach(offset ->
                    addRecord(new ConsumerRecord<>("payments", 0, offset, null, offset.toString().getBytes(StandardCharsets.UTF_8)))));
        }

        @Override
        public ConsumerRecords<Object, Object> poll(Duration timeout) {
            checkInterval();
            polled = seconds;
            return super.poll(timeout);
        }

        @Override
        public void commitSync(Map<TopicPartition, OffsetAndMetadata> offsets, Duration timeout) {
            checkInterval();
            long offset = offsets.get(PARTITION).offset();
            if (offset > handled.size() + producer.history().size()) {
                committed.completeExceptionally(new AssertionError("the commit of " + offset + " skips a record"));
            } else if (offset == RECORDS) {
                committed.complete(null);
            }
        }

        private void checkInterval() {
            if (seconds - polled > INTERVAL_SECONDS) {
                committed.completeExceptionally(new AssertionError("no poll for " + (seconds - polled) + " s"));
            }
        }
    }
}
