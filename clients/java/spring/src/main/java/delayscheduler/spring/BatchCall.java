package delayscheduler.spring;

import delayscheduler.Failure;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.header.Header;
import org.springframework.kafka.listener.BatchListenerFailedException;
import org.springframework.kafka.support.KafkaUtils;

/** One call of a batch listener: the records that were chosen for it, and those that interceptors and filters let through. */
final class BatchCall {
    /** A list that the listener can change, and its elements before the call. */
    private record Watched(List<?> live, Object[] before) {
        /** Compares by identity, because the values of different records may be equal. */
        boolean changed() {
            Object[] now = live.toArray();
            return now.length != before.length || IntStream.range(0, now.length).anyMatch(i -> now[i] != before[i]);
        }
    }

    private final List<ConsumerRecord<Object, Object>> chosen;
    private final List<Delivery> deliveries;
    private final SeenTransactions transactions = new SeenTransactions();
    private final List<Watched> watched = new ArrayList<>();
    private List<ConsumerRecord<Object, Object>> given;
    private List<Header> errorHeaders;

    BatchCall(List<ConsumerRecord<Object, Object>> chosen) {
        this.chosen = chosen;
        this.deliveries = chosen.stream().map(Polled.current()::get).toList();
    }

    List<ConsumerRecord<Object, Object>> chosen() {
        return chosen;
    }

    List<Delivery> deliveries() {
        return deliveries;
    }

    /** Records the list that is passed on towards the listener. Null means that it is not yet known. */
    void pass(List<ConsumerRecord<Object, Object>> records) {
        given = records == null ? null : new ArrayList<>(records);
        errorHeaders = records == null ? null : given.stream().map(BatchCall::errorHeader).toList();
        watched.clear();
        if (records != null) {
            watch(records);
        }
    }

    /** Records a list that the listener gets. */
    void watch(List<?> list) {
        watched.add(new Watched(list, list.toArray()));
    }

    /** Returns the records that the listener got, in its order, or null if that is not known. */
    List<Delivery> given() {
        if (given == null) {
            return null;
        }
        List<Delivery> found = given.stream().map(Polled.current()::find).toList();
        return found.contains(null) ? null : found;
    }

    /** Fails the records that a batch converter could not convert. It gives the listener null for them, and only leaves a header. */
    void failUnconverted() {
        for (int i = 0; given != null && i < given.size(); i++) {
            ConsumerRecord<Object, Object> record = given.get(i);
            Throwable error = Classifier.recordedError(record, false, errorHeader(record) != errorHeaders.get(i));
            Delivery delivery = Polled.current().find(record);
            if (error != null && delivery != null) {
                delivery.fail(Classifier.undecodable(error));
            }
        }
    }

    /** Returns the place in {@link #given} of the record that an error names, or -1. It says nothing if the listener changed a list. */
    int failedIndex(BatchListenerFailedException error) {
        if (error == null || given() == null || watched.stream().anyMatch(Watched::changed)) {
            return -1;
        }
        int index = error.getRecord() == null ? error.getIndex() : given.indexOf(error.getRecord());
        return index < given.size() ? index : -1;
    }

    static BatchListenerFailedException naming(Throwable error) {
        for (Throwable cause : Failure.causes(error)) {
            if (cause instanceof BatchListenerFailedException named) {
                return named;
            }
        }
        return null;
    }

    SeenTransactions transactions() {
        return transactions;
    }

    private static Header errorHeader(ConsumerRecord<?, ?> record) {
        return record.headers().lastHeader(KafkaUtils.VALUE_DESERIALIZER_EXCEPTION_HEADER);
    }
}
