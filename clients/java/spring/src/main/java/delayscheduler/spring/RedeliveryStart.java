package delayscheduler.spring;

import delayscheduler.Subscription;
import java.util.Collection;
import java.util.HashSet;
import java.util.Set;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.errors.WakeupException;

/** Starts a redelivery partition without a commit at its beginning. Kafka's default, the end, would skip the retries in it. */
record RedeliveryStart(Consumer<?, ?> consumer, Subscription subscription, ConsumerRebalanceListener next)
        implements ConsumerRebalanceListener {
    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        Set<TopicPartition> redelivery = new HashSet<>(partitions);
        redelivery.removeIf(partition -> subscription.businessTopic(partition.topic()).equals(partition.topic()));
        boolean woken = false;
        while (!redelivery.isEmpty()) {
            try {
                var commits = consumer.committed(redelivery);
                redelivery.removeIf(partition -> commits.get(partition) != null);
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

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        next.onPartitionsRevoked(partitions);
    }

    @Override
    public void onPartitionsLost(Collection<TopicPartition> partitions) {
        next.onPartitionsLost(partitions);
    }
}
