package delayscheduler.spring;

import org.apache.kafka.clients.consumer.ConsumerRecord;

/** A polled record's original bytes and its state: new, failed, or done. Only a record that is done may be committed. */
final class Delivery {
    private final ConsumerRecord<byte[], byte[]> original;
    private FailedWrite write;
    private Verdict verdict;
    private boolean done;

    Delivery(ConsumerRecord<byte[], byte[]> original) {
        this.original = original;
    }

    ConsumerRecord<byte[], byte[]> original() {
        return original;
    }

    boolean isNew() {
        return !done && verdict == null;
    }

    boolean isFailed() {
        return !done && verdict != null;
    }

    /** Records that the listener succeeded, or that Kafka acknowledged the retry or dead letter. */
    void finish() {
        done = true;
    }

    void fail(Verdict verdict) {
        this.verdict = verdict;
        done = false;
        write = new FailedWrite(original, verdict);
    }

    Verdict verdict() {
        return verdict;
    }

    FailedWrite write() {
        return write;
    }
}
