package delayscheduler.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Duration;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.junit.jupiter.api.Test;
import org.springframework.kafka.listener.BatchListenerFailedException;
import org.springframework.kafka.listener.BatchMessageListener;
import org.springframework.kafka.listener.ContainerProperties.AckMode;
import org.springframework.kafka.listener.MessageListener;
import org.springframework.kafka.listener.RecordInterceptor;
import org.springframework.kafka.listener.adapter.FilteringBatchMessageListenerAdapter;
import org.springframework.kafka.listener.adapter.FilteringMessageListenerAdapter;

/** No extension point gets a record committed that is neither handled nor republished. The mock consumer checks each commit. */
class CommitsTest extends OnMockClients {
    private static final long BAD = 7;

    private final Set<Long> seen = new HashSet<>();
    private final MessageListener<Object, Object> failing = this::handle;

    private void handle(ConsumerRecord<Object, Object> record) {
        if (record.offset() == BAD) {
            throw new IllegalStateException("no answer");
        }
        handled.add(record.offset());
    }

    private void assertOnlyBadIsRetried() {
        assertEquals(List.of(BAD), written("payments-retry"));
        assertEquals(RECORDS - 1, handled.size());
    }

    @Test
    void interceptorSkipsSeenPositionsWhileWriteFails() throws Exception {
        rejectedWrites = 1;
        customizer = container -> container.setRecordInterceptor((record, consumer) -> seen.add(record.offset()) ? record : null);
        run(failing);
        assertOnlyBadIsRetried();
    }

    @Test
    void filterSkipsSeenPositions() throws Exception {
        run(new FilteringMessageListenerAdapter<>(failing, record -> !seen.add(record.offset())));
        assertOnlyBadIsRetried();
    }

    @Test
    void batchInterceptorSkipsSeenPositionsAfterPoll() throws Exception {
        customizer = container -> container.setBatchInterceptor((records, consumer) ->
                Polled.group(Polled.list(records).stream().filter(record -> seen.add(record.offset())).toList()));
        runBatches((records, acknowledgment, consumer) -> {
            seconds += records.isEmpty() ? 0 : 20;
            records.stream().findAny().ifPresent(record -> {
                throw new IllegalArgumentException("one of them is stolen");
            });
        });
        assertEquals(offsets(0, RECORDS), written("payments-retry"), "none is known to be the bad one");
    }

    @Test
    void filterOfHandledRecordsStillPreventsDuplicates() throws Exception {
        BatchMessageListener<Object, Object> listener = records -> records.forEach(this::handle);
        run(new FilteringBatchMessageListenerAdapter<>(listener, record -> handled.contains(record.offset())));
        assertEquals(RECORDS - 1, handled.size());
    }

    @Test
    void indexInReorderedBatchIsNotTrusted() throws Exception {
        runBatches((records, acknowledgment, consumer) -> {
            Collections.reverse(records);
            for (int i = 0; i < records.size(); i++) {
                if (records.get(i).offset() == BAD) {
                    throw new BatchListenerFailedException("no answer", i);
                }
                handled.add(records.get(i).offset());
            }
        });
        assertEquals(List.of(BAD), written("payments-retry"));
    }

    /** A rebalance listener that commits runs within a poll, as this hook does. */
    @Test
    void ownCommitsDoNotPassWaitingRecord() throws Exception {
        rejectedWrites = 1;
        customizer = container -> container.setRecordInterceptor(new RecordInterceptor<>() {
            @Override
            public ConsumerRecord<Object, Object> intercept(ConsumerRecord<Object, Object> record, Consumer<Object, Object> consumer) {
                return record;
            }

            @Override
            public void clearThreadState(Consumer<?, ?> consumer) {
                consumer.commitSync();
                consumer.commitSync(Map.of(new TopicPartition("payments", 0), new OffsetAndMetadata(RECORDS)), Duration.ZERO);
            }
        });
        run(failing);
        assertOnlyBadIsRetried();
    }

    @Test
    void failedCommitOfOneRecordIsNoFailureOfIt() throws Exception {
        commitErrors.addAll(List.of(new TimeoutException(), new CommitFailedException()));
        customizer = container -> container.getContainerProperties().setAckMode(AckMode.RECORD);
        run(failing);
        assertOnlyBadIsRetried();
    }

    @Test
    void failedCommitBeforeRepeatSkipsNoRecord() throws Exception {
        commitErrors.add(new CommitFailedException());
        run(failing);
        assertOnlyBadIsRetried();
    }
}
