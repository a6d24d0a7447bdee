package delayscheduler.spring;

import java.lang.reflect.Constructor;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.header.Header;
import org.springframework.beans.BeanUtils;
import org.springframework.kafka.support.KafkaHeaders;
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
    /** The container adds these to a record each time that it presents the record. */
    private static final List<String> CONTAINER_HEADERS = List.of(KafkaHeaders.DELIVERY_ATTEMPT, KafkaHeaders.LISTENER_INFO);

    private final Map<Position, Delivery> deliveries = new HashMap<>();
    private final QuickRetry quickRetry = new QuickRetry(System.nanoTime());
    private Consumer<?, ?> raw;
    private PollBudget budget;
    private List<Delivery> rereading;
    private RecordCall recordCall;
    private BatchCall batchCall;
    private boolean repeatIsDue;

    static Polled current() {
        if (CURRENT.get() == null) {
            CURRENT.set(new Polled());
        }
        return CURRENT.get();
    }

    static void release() {
        CURRENT.remove();
    }

    /** Returns the headers of the record that this thread's listener is handling, if it is handling only one. */
    static Iterable<Header> cause() {
        Polled polled = CURRENT.get();
        if (polled != null && polled.recordCall != null) {
            return polled.recordCall.delivery().original().headers();
        }
        if (polled != null && polled.batchCall != null && polled.batchCall.deliveries().size() == 1) {
            return polled.batchCall.deliveries().get(0).original().headers();
        }
        return List.of();
    }

    /** Returns the batch call in progress on this thread, which need not be a consumer's, or null. */
    static BatchCall batchCallOfThread() {
        Polled polled = CURRENT.get();
        return polled == null ? null : polled.batchCall;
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

    static List<ConsumerRecord<Object, Object>> list(Iterable<ConsumerRecord<Object, Object>> records) {
        List<ConsumerRecord<Object, Object>> list = new ArrayList<>();
        records.forEach(list::add);
        return list;
    }

    /** Keeps a record from growing while the container presents it again and again. */
    static void removeContainerHeaders(ConsumerRecord<?, ?> record) {
        CONTAINER_HEADERS.forEach(record.headers()::remove);
    }

    void clear() {
        deliveries.clear();
    }

    void restart(Consumer<?, ?> raw, PollBudget budget) {
        this.raw = raw;
        this.budget = budget;
        budget.restart();
    }

    /** Returns the consumer below the starter's guards. */
    Consumer<?, ?> raw() {
        return raw;
    }

    PollBudget budget() {
        return budget;
    }

    QuickRetry quickRetry() {
        return quickRetry;
    }

    void add(Delivery delivery) {
        deliveries.put(new Position(delivery.original()), delivery);
    }

    /** Returns the delivery at a record's position, or null if the application made the position up. */
    Delivery find(ConsumerRecord<?, ?> record) {
        return deliveries.get(new Position(record));
    }

    Delivery get(ConsumerRecord<?, ?> record) {
        Delivery delivery = find(record);
        if (delivery == null) {
            throw new IllegalStateException("the record " + record.topic() + "/" + record.partition() + "/" + record.offset()
                    + " was not polled: a consumer post-processor must keep a record's topic, partition and offset");
        }
        return delivery;
    }

    Collection<Delivery> deliveries() {
        return deliveries.values();
    }

    /**
     * Begins a call for each of the container's records, and returns the records for it. One that the application has had before
     * is decoded again, by a poll that passes the consumer's post-processors. It is missing if that fails or they drop it.
     */
    List<ConsumerRecord<Object, Object>> beginCall(List<ConsumerRecord<Object, Object>> records, Consumer<Object, Object> consumer) {
        List<Delivery> used = records.stream().map(this::get).filter(delivery -> delivery.calls() > 0).toList();
        records.forEach(record -> get(record).beginCall());
        if (used.isEmpty()) {
            return records;
        }
        Map<Delivery, ConsumerRecord<Object, Object>> fresh = new HashMap<>();
        rereading = used;
        try {
            consumer.poll(Duration.ZERO).forEach(record -> fresh.put(get(record), record));
        } finally {
            rereading = null;
        }
        List<ConsumerRecord<Object, Object>> given = new ArrayList<>();
        for (ConsumerRecord<Object, Object> record : records) {
            Delivery delivery = get(record);
            if (delivery.calls() == 1) {
                given.add(record);
            } else if (delivery.isOpen() && fresh.containsKey(delivery)) {
                given.add(withContainerHeaders(fresh.get(delivery), record));
            }
        }
        return given;
    }

    private static ConsumerRecord<Object, Object> withContainerHeaders(ConsumerRecord<Object, Object> fresh, ConsumerRecord<?, ?> old) {
        for (String name : CONTAINER_HEADERS) {
            Header header = old.headers().lastHeader(name);
            if (header != null) {
                fresh.headers().add(header);
            }
        }
        return fresh;
    }

    /** Returns the records that the poll in progress must decode again instead of fetching, or null. */
    List<Delivery> rereading() {
        return rereading;
    }

    /** Tells the next poll not to wait, because the container repeats a call after it. */
    void expectRepeat() {
        repeatIsDue = true;
    }

    boolean takeRepeatIsDue() {
        boolean due = repeatIsDue;
        repeatIsDue = false;
        return due;
    }

    /** Returns the record listener's call in progress, or null. */
    RecordCall recordCall() {
        return recordCall;
    }

    void recordCall(RecordCall call) {
        recordCall = call;
    }

    /** Returns the batch listener's call in progress, or null. */
    BatchCall batchCall() {
        return batchCall;
    }

    void batchCall(BatchCall call) {
        batchCall = call;
    }
}
