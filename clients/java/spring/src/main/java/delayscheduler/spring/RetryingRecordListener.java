package delayscheduler.spring;

import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.kafka.listener.AcknowledgingConsumerAwareMessageListener;
import org.springframework.kafka.listener.MessageListener;
import org.springframework.kafka.support.Acknowledgment;

/** Calls a record listener, and throws if the record must be republished. */
final class RetryingRecordListener extends RetryingListener implements AcknowledgingConsumerAwareMessageListener<Object, Object> {
    private final MessageListener<Object, Object> delegate;

    RetryingRecordListener(MessageListener<Object, Object> delegate, Classifier classifier, QuickRetry.Policy policy) {
        super(delegate, classifier, policy);
        this.delegate = delegate;
    }

    @Override
    public void onMessage(ConsumerRecord<Object, Object> record, Acknowledgment acknowledgment, Consumer<?, ?> consumer) {
        Delivery delivery = Polled.current().get(record);
        if (delivery.isNew()) { // A record comes again while it cannot be republished.
            attempt(delivery, null, () -> delegate.onMessage(record, acknowledgment, consumer));
        }
        if (delivery.isFailed()) {
            throw report(delivery);
        }
    }
}
