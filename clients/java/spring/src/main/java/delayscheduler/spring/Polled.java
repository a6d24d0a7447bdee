package delayscheduler.spring;

import java.lang.reflect.Constructor;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.header.Header;
import org.springframework.beans.BeanUtils;
import org.springframework.util.ClassUtils;

/** The records of a consumer's last poll. The consumer's thread owns them, and runs the listener and the error handler. */
final class Polled {
    private record Position(String topic, int partition, long offset) {
        Position(ConsumerRecord<?, ?> record) {
            this(record.topic(), record.partition(), record.offset());
        }
    }

    private static final ThreadLocal<Polled> CURRENT = new ThreadLocal<>();
    /** Kafka 4 has this constructor, and deprecates the one of Kafka 3. */
    private static final Constructor<?> WITH_OFFSETS = ClassUtils.getConstructorIfAvailable(ConsumerRecords.class, Map.class, Map.class);

    private final Map<Position, Delivery> deliveries = new HashMap<>();
    private final QuickRetry quickRetry = new QuickRetry(System.nanoTime());
    private Iterable<Header> handling = List.of();
    private List<Delivery> deferred = List.of();
    private PollBudget budget;
    private boolean listenerThrew;

    static Polled current() {
        if (CURRENT.get() == null) {
            CURRENT.set(new Polled());
        }
        return CURRENT.get();
    }

    static void release() {
        CURRENT.remove();
    }

    /** Returns the headers of the record that this thread's listener is handling, if any. */
    static Iterable<Header> cause() {
        Polled polled = CURRENT.get();
        return polled == null ? List.of() : polled.handling;
    }

    /** Groups records by partition, in their order. */
    @SuppressWarnings("unchecked")
    static <K, V> ConsumerRecords<K, V> group(List<? extends ConsumerRecord<?, ?>> records) {
        Map<TopicPartition, List<ConsumerRecord<?, ?>>> grouped = new LinkedHashMap<>();
        records.forEach(r -> grouped.computeIfAbsent(new TopicPartition(r.topic(), r.partition()), p -> new ArrayList<>()).add(r));
        return (ConsumerRecords<K, V>) (WITH_OFFSETS != null
                ? BeanUtils.instantiateClass(WITH_OFFSETS, grouped, Map.of())
                : BeanUtils.instantiateClass(ClassUtils.getConstructorIfAvailable(ConsumerRecords.class, Map.class), grouped));
    }

    void clear() {
        deliveries.clear();
        deferred = List.of();
    }

    void restart(PollBudget budget) {
        this.budget = budget;
        budget.restart();
    }

    PollBudget budget() {
        return budget;
    }

    /** Sets the records that wait for the next poll. Other new records were dropped by an interceptor, and may be committed. */
    void defer(List<? extends ConsumerRecord<?, ?>> records) {
        deferred = records.stream().map(this::get).toList();
    }

    boolean isDeferred(Delivery delivery) {
        return delivery.isNew() && deferred.contains(delivery);
    }

    Delivery add(ConsumerRecord<byte[], byte[]> record) {
        Delivery delivery = new Delivery(record);
        deliveries.put(new Position(record), delivery);
        return delivery;
    }

    Delivery get(ConsumerRecord<?, ?> record) {
        Delivery delivery = deliveries.get(new Position(record));
        if (delivery == null) {
            throw new IllegalStateException("the record " + record.topic() + "/" + record.partition() + "/" + record.offset()
                    + " was not polled: an interceptor must keep a record's topic, partition and offset");
        }
        return delivery;
    }

    /** Returns a failed record that is not yet republished, or null. */
    Delivery anyFailed() {
        return deliveries.values().stream().filter(Delivery::isFailed).findAny().orElse(null);
    }

    QuickRetry quickRetry() {
        return quickRetry;
    }

    void handling(Iterable<Header> headers) {
        handling = headers;
    }

    /** Tells the error handler that the next error comes from the listener, which has judged each of its records. */
    void listenerThrows() {
        listenerThrew = true;
    }

    boolean takeListenerThrew() {
        boolean threw = listenerThrew;
        listenerThrew = false;
        return threw;
    }
}
