package delayscheduler.spring;

import java.util.List;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.kafka.listener.BatchInterceptor;
import org.springframework.kafka.listener.ConcurrentMessageListenerContainer;

/**
 * Turns a batch that the application's interceptor skips into an empty one. The container would commit a skipped batch without
 * calling {@link RetryingBatchListener}, and so lose its undecodable records, which the interceptor cannot judge.
 */
record NeverSkippingInterceptor(BatchInterceptor<Object, Object> next) implements BatchInterceptor<Object, Object> {
    /** Wraps the container's batch interceptor, if it has one. Spring's getter is not public in every version. */
    @SuppressWarnings("unchecked")
    static void install(ConcurrentMessageListenerContainer<Object, Object> container) {
        Object own = new DirectFieldAccessor(container).getPropertyValue("batchInterceptor");
        if (own != null) {
            container.setBatchInterceptor(new NeverSkippingInterceptor((BatchInterceptor<Object, Object>) own));
        }
    }

    @Override
    public ConsumerRecords<Object, Object> intercept(ConsumerRecords<Object, Object> records, Consumer<Object, Object> consumer) {
        ConsumerRecords<Object, Object> kept = next.intercept(records, consumer);
        return kept == null ? Polled.group(List.of()) : kept;
    }

    @Override
    public void success(ConsumerRecords<Object, Object> records, Consumer<Object, Object> consumer) {
        next.success(records, consumer);
    }

    @Override
    public void failure(ConsumerRecords<Object, Object> records, Exception error, Consumer<Object, Object> consumer) {
        next.failure(records, error, consumer);
    }

    @Override
    public void setupThreadState(Consumer<?, ?> consumer) {
        next.setupThreadState(consumer);
    }

    @Override
    public void clearThreadState(Consumer<?, ?> consumer) {
        next.clearThreadState(consumer);
    }
}
