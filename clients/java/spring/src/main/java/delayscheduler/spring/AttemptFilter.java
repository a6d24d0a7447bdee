package delayscheduler.spring;

import java.util.List;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.kafka.listener.adapter.RecordFilterStrategy;

/** Asks the application's filter at each attempt, but keeps it from turning a failed record into a finished one. */
record AttemptFilter(RecordFilterStrategy<Object, Object> next, Outcomes outcomes) implements RecordFilterStrategy<Object, Object> {
    @Override
    public boolean filter(ConsumerRecord<Object, Object> record) {
        boolean discard = next.filter(record);
        RecordCall call = Polled.current().recordCall();
        if (call == null) {
            return discard;
        }
        if (!discard || call.delivery().isAdmitted()) {
            call.delivery().admit();
            return false;
        }
        outcomes.discarded(call.delivery());
        if (call.delivery().isFailed()) {
            throw new UnfinishedRecordsException();
        }
        return true;
    }

    @Override
    public List<ConsumerRecord<Object, Object>> filterBatch(List<ConsumerRecord<Object, Object>> records) {
        BatchCall call = Polled.current().batchCall();
        if (call == null) {
            return next.filterBatch(records);
        }
        call.pass(null); // If the filter throws, the listener has handled no record.
        List<ConsumerRecord<Object, Object>> kept = next.filterBatch(records);
        call.pass(kept);
        return kept;
    }

    @Override
    public boolean ignoreEmptyBatch() {
        return next.ignoreEmptyBatch();
    }
}
