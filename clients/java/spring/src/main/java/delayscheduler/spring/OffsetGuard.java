package delayscheduler.spring;

import delayscheduler.Subscription;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.OffsetCommitCallback;
import org.apache.kafka.common.TopicPartition;
import org.springframework.core.log.LogAccessor;

/** Keeps the application's own commits and seeks, which were written for its business topics, from losing or repeating retries. */
final class OffsetGuard {
    private static final LogAccessor LOG = new LogAccessor(OffsetGuard.class);

    private final Consumer<?, ?> raw;
    private final Subscription subscription;
    /** The redelivery partitions whose start, end or offset at a time the application has asked for since the last poll. */
    private final Set<TopicPartition> lookedUp = new HashSet<>();
    private boolean logged;

    OffsetGuard(Consumer<?, ?> raw, Subscription subscription) {
        this.raw = raw;
        this.subscription = subscription;
    }

    /** Sees each call of the consumer. It may change the arguments, and returns false if the call must not be made. */
    @SuppressWarnings("unchecked")
    boolean allows(String method, Object[] args) {
        switch (method) {
            case "poll" -> lookedUp.clear();
            case "beginningOffsets", "endOffsets" -> lookedUp.addAll(redeliveries((Collection<TopicPartition>) args[0]));
            case "offsetsForTimes" -> lookedUp.addAll(redeliveries(((Map<TopicPartition, ?>) args[0]).keySet()));
            case "seekToBeginning", "seekToEnd" -> {
                return allowsSeekToEdge(args);
            }
            case "seek" -> {
                return allowsSeek((TopicPartition) args[0]);
            }
            case "commitSync", "commitAsync" -> {
                return allowsCommit(args);
            }
            default -> { }
        }
        return true;
    }

    @SuppressWarnings("unchecked")
    private boolean allowsSeekToEdge(Object[] args) {
        var asked = (Collection<TopicPartition>) args[0];
        List<TopicPartition> partitions = new ArrayList<>(asked.isEmpty() ? raw.assignment() : asked); // None means all.
        lookedUp.addAll(redeliveries(partitions));
        partitions.removeIf(partition -> !allowsSeek(partition));
        args[0] = partitions;
        return !partitions.isEmpty();
    }

    /** An offset that was not looked up is the application's own record of its progress in that partition, and applies. */
    private boolean allowsSeek(TopicPartition partition) {
        if (!lookedUp.contains(partition)) {
            return true;
        }
        if (!logged) {
            LOG.warn("ignoring seeks to the beginning, the end or a time in " + partition.topic() + ": they would skip or repeat retries");
            logged = true;
        }
        return false;
    }

    /** Leaves out what would pass a record that awaits an attempt or a write. The container commits it once that record is done. */
    @SuppressWarnings("unchecked")
    private boolean allowsCommit(Object[] args) {
        List<Delivery> unfinished = Polled.current().deliveries().stream().filter(d -> d.isWaiting() || d.isFailed()).toList();
        if (unfinished.isEmpty()) {
            return true;
        }
        Object first = args == null ? null : args[0];
        if (first instanceof Map<?, ?> asked) {
            Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>((Map<TopicPartition, OffsetAndMetadata>) asked);
            for (Delivery delivery : unfinished) {
                ConsumerRecord<?, ?> record = delivery.original();
                offsets.computeIfPresent(new TopicPartition(record.topic(), record.partition()),
                        (partition, commit) -> commit.offset() > record.offset() ? null : commit);
            }
            args[0] = offsets;
            return true;
        }
        // Without offsets, the call would commit the whole poll.
        if (first instanceof OffsetCommitCallback callback) {
            raw.commitAsync(Map.of(), callback);
        }
        return false;
    }

    private List<TopicPartition> redeliveries(Collection<TopicPartition> partitions) {
        return partitions.stream().filter(partition -> subscription.isRedelivery(partition.topic())).toList();
    }
}
