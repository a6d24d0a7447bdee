package delayscheduler.spring;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.common.TopicPartition;
import org.springframework.core.log.LogAccessor;
import org.springframework.kafka.listener.CommonErrorHandler;
import org.springframework.kafka.listener.MessageListenerContainer;

/**
 * Republishes failed records. It hands a record that Kafka has not acknowledged back to the container, which then commits
 * nothing from that record on, polls to stay in the group, and presents the record again. It does the same with a deferred record.
 */
record RepublishingErrorHandler(Classifier classifier, Republisher republisher) implements CommonErrorHandler {
    private static final LogAccessor LOG = new LogAccessor(RepublishingErrorHandler.class);

    @Override
    public boolean handleOne(Exception error, ConsumerRecord<?, ?> record, Consumer<?, ?> consumer, MessageListenerContainer container) {
        return unfinished(error, List.of(record)).isEmpty();
    }

    @Override
    public <K, V> ConsumerRecords<K, V> handleBatchAndReturnRemaining(
            Exception error, ConsumerRecords<?, ?> batch, Consumer<?, ?> consumer, MessageListenerContainer container, Runnable listener) {
        List<ConsumerRecord<?, ?>> records = new ArrayList<>();
        batch.forEach(records::add);
        return Polled.group(unfinished(error, records));
    }

    /** Returns the records from the first one that may not be committed. It does not throw: a batch would then be skipped. */
    private List<ConsumerRecord<?, ?>> unfinished(Exception error, List<ConsumerRecord<?, ?>> records) {
        int next = 0;
        try {
            Polled polled = Polled.current();
            if (!polled.takeListenerThrew()) {
                judge(error, records.stream().map(polled::get).toList());
            }
            long deadline = Republisher.deadline();
            while (next < records.size()) {
                Delivery delivery = polled.get(records.get(next));
                if (polled.isDeferred(delivery) || !republisher.finish(delivery, deadline)) {
                    break;
                }
                next++;
            }
        } catch (RuntimeException e) {
            LOG.error(e, "cannot handle a failed record; it is not committed");
        }
        return records.subList(next, records.size());
    }

    /** Handles an error from outside the listener: of an interceptor, a deserializer or a commit. */
    private void judge(Exception error, List<Delivery> deliveries) {
        deliveries.stream().filter(Delivery::isNew).forEach(delivery -> delivery.fail(classifier.classify(error)));
        if (deliveries.stream().noneMatch(Delivery::isFailed)) {
            LOG.error(error, "cannot commit handled records; they may be delivered again");
        }
    }

    /** The container calls this only after the first record's commit failed. It drops the others, so they are fetched again. */
    @Override
    public void handleRemaining(
            Exception error, List<ConsumerRecord<?, ?>> records, Consumer<?, ?> consumer, MessageListenerContainer container) {
        LOG.error(error, "cannot commit a handled record; it may be delivered again");
        Set<TopicPartition> unsought = new HashSet<>(consumer.assignment());
        for (ConsumerRecord<?, ?> record : records.subList(1, records.size())) {
            TopicPartition partition = new TopicPartition(record.topic(), record.partition());
            if (unsought.remove(partition)) {
                consumer.seek(partition, record.offset());
            }
        }
    }

    /** The container calls this only after the commit of a finished batch failed. */
    @Override
    public void handleBatch(
            Exception error, ConsumerRecords<?, ?> batch, Consumer<?, ?> consumer, MessageListenerContainer container, Runnable listener) {
        LOG.error(error, "cannot commit handled records; they may be delivered again");
    }

    @Override
    public void handleOtherException(Exception error, Consumer<?, ?> consumer, MessageListenerContainer container, boolean batch) {
        LOG.error(error, "cannot poll or commit; trying again");
    }
}
