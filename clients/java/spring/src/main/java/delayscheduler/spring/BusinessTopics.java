package delayscheduler.spring;

import delayscheduler.Subscription;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.consumer.ConsumerRecord;

/** Tells a listener which business topic a record belongs to, also if it is a retry. Inject it. It is thread-safe. */
public final class BusinessTopics {
    private final Map<String, String> byRedelivery = new ConcurrentHashMap<>();

    /** Returns the business topic for the redelivery topic of a {@link ScheduledRetry} listener, and any other topic unchanged. */
    public String of(String topic) {
        return byRedelivery.getOrDefault(topic, topic);
    }

    /** Returns the business topic of a record. */
    public String of(ConsumerRecord<?, ?> record) {
        return of(record.topic());
    }

    void add(Subscription subscription) {
        subscription.reads().stream().filter(subscription::isRedelivery)
                .forEach(topic -> byRedelivery.put(topic, subscription.businessTopic(topic)));
    }
}
