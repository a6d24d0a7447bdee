package delayscheduler.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import delayscheduler.Failure;
import delayscheduler.RetryAfterException;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.springframework.kafka.listener.AcknowledgingConsumerAwareMessageListener;
import org.springframework.kafka.listener.BatchListenerFailedException;

class RetryAfterTest extends OnMockClients {
    private final RetryAfterException limited = new RetryAfterException("rate limited", Duration.ofMinutes(2));
    private final List<Long> failed = new ArrayList<>();

    @Test
    void recordListenerSaysWhenToRetry() throws Exception {
        List<RuntimeException> errors = List.of(limited, new IllegalStateException(limited),
                new RetryAfterException("absurd", ChronoUnit.FOREVER.getDuration()),
                new RetryAfterException("past", Duration.ofSeconds(Long.MIN_VALUE)),
                new IllegalArgumentException(limited),
                new RetryAfterException("permanent", Duration.ofMinutes(2), new IllegalArgumentException()));
        AcknowledgingConsumerAwareMessageListener<Object, Object> listener = (record, acknowledgment, consumer) -> {
            if (record.offset() < errors.size()) {
                failed.add(record.offset());
                throw errors.get((int) record.offset());
            }
            handled.add(record.offset());
        };
        run(listener);
        assertEquals(List.of(0L, 1L, 2L, 3L, 3L, 4L, 5L), failed);
        assertEquals(List.of("120000", "120000", "9223372036854775807", "none", "none", "none"), delays());
        assertEquals(offsets(4, 6), written("payments-dlq"));
    }

    @Test
    void wholeBatchIsDelayedAfterOneCall() throws Exception {
        runBatches((records, acknowledgment, consumer) -> {
            failed.add(records.get(0).offset());
            throw limited;
        });
        assertEquals(List.of(0L), failed);
        assertEquals(Collections.nCopies(RECORDS, "120000"), delays());
    }

    @Test
    void onlyNamedRecordIsDelayed() throws Exception {
        runBatches((records, acknowledgment, consumer) -> records.forEach(record -> {
            if (record.offset() == 7) {
                failed.add(record.offset());
                throw new BatchListenerFailedException("failed", limited, record);
            }
            handled.add(record.offset());
        }));
        assertEquals(List.of(7L), failed);
        assertEquals(List.of("120000"), delays());
    }

    @Test
    void oneRecordDoesNotUseUpRetriesOfItsBatch() throws Exception {
        retries = true;
        runBatches((records, acknowledgment, consumer) -> records.forEach(record -> {
            if (record.offset() == 7) {
                throw limited;
            }
            handled.add(record.offset());
        }));
        assertEquals(List.of(7L), written("payments-retry"));
        assertEquals(List.of("120000"), delays());
    }

    @Test
    void deserializerSaysWhenToRetry() {
        assertTrue(Classifier.undecodable(limited).isDelayed());
    }

    @Test
    void shortenedFailureKeepsDelay() {
        assertEquals(Duration.ofMinutes(2), Failure.of(limited).brief().retryAfter());
    }
}
