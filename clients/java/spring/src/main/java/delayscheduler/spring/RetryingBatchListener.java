package delayscheduler.spring;

import delayscheduler.Failure;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.header.Header;
import org.springframework.kafka.listener.BatchAcknowledgingConsumerAwareMessageListener;
import org.springframework.kafka.listener.BatchListenerFailedException;
import org.springframework.kafka.listener.BatchMessageListener;
import org.springframework.kafka.listener.ListenerExecutionFailedException;
import org.springframework.kafka.listener.adapter.FilteringBatchMessageListenerAdapter;
import org.springframework.kafka.support.Acknowledgment;
import org.springframework.kafka.support.KafkaUtils;

/** Calls a batch listener until each record is done or failed, or a poll is due. It throws unless all are done. */
final class RetryingBatchListener extends RetryingListener implements BatchAcknowledgingConsumerAwareMessageListener<Object, Object> {
    private final BatchMessageListener<Object, Object> delegate;

    RetryingBatchListener(BatchMessageListener<Object, Object> delegate, Classifier classifier, QuickRetry.Policy policy) {
        super(delegate, classifier, policy);
        this.delegate = delegate;
    }

    @Override
    public void onMessage(List<ConsumerRecord<Object, Object>> records, Acknowledgment acknowledgment, Consumer<?, ?> consumer) {
        Polled polled = Polled.current();
        // This leaves out undecodable records, and those that come again while an earlier one cannot be republished.
        List<ConsumerRecord<Object, Object>> fresh = records.stream().filter(record -> polled.get(record).isNew()).toList();
        List<Header> before = fresh.stream().map(RetryingBatchListener::errorHeader).toList();
        List<ConsumerRecord<Object, Object>> rest = fresh;
        while (!rest.isEmpty()) {
            rest = rest.subList(handle(rest, consumer), rest.size());
            if (!polled.budget().allowsCallAfter(Duration.ZERO)) { // Checked after the call, so that each poll makes progress.
                break;
            }
        }
        polled.defer(rest);
        // A batch converter gives the listener null for a record that it cannot convert, and only leaves a header.
        for (int i = 0; i < fresh.size(); i++) {
            ConsumerRecord<Object, Object> record = fresh.get(i);
            Throwable error = Classifier.recordedError(record, false, errorHeader(record) != before.get(i));
            if (error != null) {
                polled.get(record).fail(Classifier.undecodable(error));
            }
        }
        Delivery failed = polled.anyFailed();
        if (failed != null) {
            throw report(failed);
        }
        if (!rest.isEmpty()) { // The container would commit them if this returned.
            polled.listenerThrows();
            throw new ListenerExecutionFailedException(rest.size() + " records of a failed batch wait for the next poll");
        }
    }

    private static Header errorHeader(ConsumerRecord<?, ?> record) {
        return record.headers().lastHeader(KafkaUtils.VALUE_DESERIALIZER_EXCEPTION_HEADER);
    }

    /** Returns how many records at the start of the batch are now done or failed. If none is, all are now isolated. */
    private int handle(List<ConsumerRecord<Object, Object>> batch, Consumer<?, ?> consumer) {
        if (batch.size() == 1 || Polled.current().get(batch.get(0)).isIsolated()) {
            alone(batch.get(0), null, consumer);
            return 1;
        }
        List<ConsumerRecord<Object, Object>> given = new ArrayList<>(batch);
        try {
            call(given, consumer);
            finish(batch);
            return batch.size();
        } catch (RuntimeException e) {
            // The position of a failure says nothing about the other records if the batch was filtered or reordered.
            int index = given.equals(batch) && !(delegate instanceof FilteringBatchMessageListenerAdapter) ? failedIndex(e, batch) : -1;
            if (index < 0) {
                batch.forEach(record -> Polled.current().get(record).isolate());
                return 0;
            }
            finish(batch.subList(0, index));
            alone(batch.get(index), e, consumer);
            return index + 1;
        }
    }

    private void alone(ConsumerRecord<Object, Object> record, RuntimeException earlier, Consumer<?, ?> consumer) {
        attempt(Polled.current().get(record), earlier, () -> call(new ArrayList<>(List.of(record)), consumer));
    }

    private static void finish(List<ConsumerRecord<Object, Object>> records) {
        for (ConsumerRecord<Object, Object> record : records) {
            Polled.current().get(record).finish();
            Polled.current().quickRetry().succeeded();
        }
    }

    @SuppressWarnings("unchecked")
    private void call(List<ConsumerRecord<Object, Object>> records, Consumer<?, ?> consumer) {
        if (delegate.wantsPollResult()) {
            delegate.onMessage(Polled.<Object, Object>group(records), null, (Consumer<Object, Object>) consumer);
        } else {
            delegate.onMessage(records, null, consumer);
        }
    }

    /** Returns the index of the record that a BatchListenerFailedException names, or -1. */
    private static int failedIndex(Throwable error, List<ConsumerRecord<Object, Object>> batch) {
        for (Throwable cause : Failure.causes(error)) {
            if (cause instanceof BatchListenerFailedException failed) {
                int index = failed.getRecord() == null ? failed.getIndex() : batch.indexOf(failed.getRecord());
                return index < batch.size() ? index : -1;
            }
        }
        return -1;
    }
}
