package delayscheduler.spring;

import org.apache.kafka.clients.consumer.ConsumerRecord;

/** A polled record's original bytes and its state: new, failed, or done. Only a record that is done may be committed. */
final class Delivery {
    private final ConsumerRecord<byte[], byte[]> original;
    private FailedWrite write;
    private Verdict verdict;
    private boolean done;
    private boolean isolated;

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

    /** Records that its batch failed as a whole. It is then tried alone, also after a poll, so a slow batch is not repeated. */
    void isolate() {
        isolated = true;
    }

    boolean isIsolated() {
        return isolated;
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
