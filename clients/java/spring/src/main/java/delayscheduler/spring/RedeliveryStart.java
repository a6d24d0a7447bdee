package delayscheduler.spring;

import delayscheduler.Subscription;
import java.time.Duration;
import java.util.Collection;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.errors.WakeupException;

/**
 * Starts a redelivery partition at its beginning if it has no commit, or if the committed offset has been deleted.
 * Kafka's default, the end, would skip the retries in it.
 */
record RedeliveryStart(Consumer<?, ?> consumer, Subscription subscription, ConsumerRebalanceListener next)
        implements ConsumerRebalanceListener {
    private static final Duration LEADER_WAIT = Duration.ofSeconds(10);

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        Set<TopicPartition> redelivery = new HashSet<>(partitions);
        redelivery.removeIf(partition -> !subscription.isRedelivery(partition.topic()));
        boolean woken = false;
        while (!redelivery.isEmpty()) {
            try {
                var commits = consumer.committed(redelivery);
                var starts = starts(redelivery);
                redelivery.removeIf(partition ->
                        commits.get(partition) != null && commits.get(partition).offset() >= starts.getOrDefault(partition, 0L));
                break;
            } catch (WakeupException e) {
                woken = true;
            } catch (TimeoutException e) {
                if (woken) { // The container may be stopping. If it is not, a repeat is better than a loss.
                    break;
                }
            }
        }
        if (!redelivery.isEmpty()) { // An empty set would mean every partition.
            consumer.seekToBeginning(redelivery);
        }
        next.onPartitionsAssigned(partitions);
        if (woken) {
            consumer.wakeup();
        }
    }

    /** Returns the first offsets, or none if a leader does not answer: one offline partition must not block the others. */
    private Map<TopicPartition, Long> starts(Set<TopicPartition> partitions) {
        try {
            return consumer.beginningOffsets(partitions, LEADER_WAIT);
        } catch (TimeoutException e) {
            return Map.of();
        }
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        next.onPartitionsRevoked(partitions);
    }

    @Override
    public void onPartitionsLost(Collection<TopicPartition> partitions) {
        next.onPartitionsLost(partitions);
    }
}
