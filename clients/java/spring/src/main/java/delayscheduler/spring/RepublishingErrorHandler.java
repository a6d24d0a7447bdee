package delayscheduler.spring;

import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.common.TopicPartition;
import org.springframework.core.log.LogAccessor;
import org.springframework.kafka.listener.CommonErrorHandler;
import org.springframework.kafka.listener.ListenerExecutionFailedException;
import org.springframework.kafka.listener.MessageListenerContainer;
import org.springframework.kafka.support.KafkaUtils;
import org.springframework.kafka.support.TopicPartitionOffset;

/**
 * Republishes failed records. It hands back a record that gets another attempt, or that Kafka has not acknowledged. The container
 * then commits nothing from that record on, polls to stay in the group, and presents the record again.
 */
record RepublishingErrorHandler(RecordAttempts records, BatchAttempts batches, Republisher republisher) implements CommonErrorHandler {
    private static final LogAccessor LOG = new LogAccessor(RepublishingErrorHandler.class);
    private static final String AFTER_SUCCESS = "cannot commit handled records; they may be delivered again";

    @Override
    public boolean handleOne(Exception error, ConsumerRecord<?, ?> record, Consumer<?, ?> consumer, MessageListenerContainer container) {
        Polled polled = Polled.current();
        Delivery delivery = polled.find(record);
        if (delivery == null) {
            LOG.error(error, "the record " + KafkaUtils.format(record) + " failed, but is not of the last poll and is not republished");
            return error instanceof ListenerExecutionFailedException; // The listener returned a future, and the record is committed.
        }
        if (!records.settle(delivery, error)) {
            LOG.error(error, "the listener has returned for the record " + delivery + ", but its commit or its future failed");
        }
        if (delivery.isWaiting()) {
            polled.expectRepeat();
        }
        return republisher.finish(delivery, Republisher.deadline());
    }

    /** Returns the records from the first one that may not be committed. It does not throw: the batch would then be skipped. */
    @Override
    @SuppressWarnings("unchecked")
    public <K, V> ConsumerRecords<K, V> handleBatchAndReturnRemaining(
            Exception error, ConsumerRecords<?, ?> batch, Consumer<?, ?> consumer, MessageListenerContainer container, Runnable listener) {
        List<ConsumerRecord<Object, Object>> all = Polled.list((ConsumerRecords<Object, Object>) batch);
        Polled polled = Polled.current();
        int next = 0;
        try {
            boolean called = polled.batchCall() != null;
            if (!batches.settle(error)) {
                LOG.error(error, AFTER_SUCCESS);
            }
            batches.resume(all, listener, called);
            long deadline = Republisher.deadline();
            while (next < all.size() && republisher.finish(polled.get(all.get(next)), deadline)) {
                next++;
            }
        } catch (RuntimeException e) {
            LOG.error(e, "cannot handle a failed record; it is not committed");
        }
        return Polled.group(all.subList(next, all.size()));
    }

    /** The container calls this only after a commit failed. It drops these records, so those that are not done are fetched again. */
    @Override
    public void handleRemaining(
            Exception error, List<ConsumerRecord<?, ?>> rest, Consumer<?, ?> consumer, MessageListenerContainer container) {
        LOG.error(error, AFTER_SUCCESS);
        Polled polled = Polled.current();
        RecordCall call = polled.recordCall();
        if (call != null) {
            records.settle(call.delivery(), error);
        }
        Set<TopicPartition> unsought = new HashSet<>(consumer.assignment());
        for (ConsumerRecord<?, ?> record : rest) {
            TopicPartition partition = new TopicPartition(record.topic(), record.partition());
            if (!polled.get(record).isDone() && unsought.remove(partition)) {
                polled.raw().seek(partition, record.offset());
            }
        }
    }

    /** The container calls this only after a commit failed: its own after a finished batch, or that of an interceptor. */
    @Override
    public void handleBatch(
            Exception error, ConsumerRecords<?, ?> batch, Consumer<?, ?> consumer, MessageListenerContainer container, Runnable listener) {
        LOG.error(error, AFTER_SUCCESS);
        batches.settle(error);
    }

    @Override
    public void handleOtherException(Exception error, Consumer<?, ?> consumer, MessageListenerContainer container, boolean batch) {
        LOG.error(error, "cannot poll or commit; trying again");
    }

    @Override
    public boolean deliveryAttemptHeader() {
        return true;
    }

    @Override
    public int deliveryAttempt(TopicPartitionOffset position) {
        Delivery delivery = Polled.current().find(
                new ConsumerRecord<>(position.getTopic(), position.getPartition(), position.getOffset(), null, null));
        return delivery == null ? 1 : delivery.calls() + 1;
    }
}
