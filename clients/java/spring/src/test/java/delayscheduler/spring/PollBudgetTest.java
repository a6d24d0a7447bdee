package delayscheduler.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.springframework.kafka.listener.AcknowledgingConsumerAwareMessageListener;
import org.springframework.kafka.listener.BatchListenerFailedException;

/** Slow failures must not make the consumer poll too late. */
class PollBudgetTest extends OnMockClients {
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
    void slowQuickRetriesPollInBetween() throws Exception {
        List<Long> seen = new ArrayList<>();
        AcknowledgingConsumerAwareMessageListener<Object, Object> listener = (record, acknowledgment, consumer) -> {
            if (!seen.contains(record.offset())) {
                seen.add(record.offset());
                throw new IllegalStateException("busy");
            }
            seconds++;
            handled.add(record.offset());
        };
        run(listener);
        assertEquals(offsets(0, RECORDS), handled);
        assertEquals(List.of(), written("payments-retry"));
    }

    @Test
    void defaultBudgetIsAMinute() {
        PollBudget budget = new PollBudget(Map.of(), () -> 0);
        assertTrue(budget.allowsCallAfter(Duration.ofSeconds(59)));
        assertFalse(budget.allowsCallAfter(Duration.ofSeconds(60)));
    }
}
