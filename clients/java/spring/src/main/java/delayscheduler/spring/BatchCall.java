package delayscheduler.spring;

import delayscheduler.Failure;
import java.util.ArrayList;
import java.util.List;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.header.Header;
import org.springframework.kafka.listener.BatchListenerFailedException;
import org.springframework.kafka.support.KafkaUtils;

/** One call of a batch listener: the records that were chosen for it, and those that interceptors and filters let through. */
final class BatchCall {
    private final List<ConsumerRecord<Object, Object>> chosen;
    private final List<Delivery> deliveries;
    private final SeenTransactions transactions = new SeenTransactions();
    private List<ConsumerRecord<Object, Object>> live;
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
        live = records;
        given = records == null ? null : new ArrayList<>(records);
        errorHeaders = records == null ? null : given.stream().map(BatchCall::errorHeader).toList();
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

    /** Returns the place in {@link #given} of the record that an error names, or -1. It says nothing if the listener changed its list. */
    int failedIndex(BatchListenerFailedException error) {
        if (error == null || given() == null || !given.equals(live)) {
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
