package delayscheduler.spring;

import delayscheduler.EventHeaders;
import java.time.Instant;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.TopicPartition;
import org.springframework.kafka.listener.ConsumerSeekAware;
import org.springframework.kafka.listener.ListenerExecutionFailedException;

/** What record and batch listeners share: the attempts at one record, and the seek callbacks of the application's listener. */
abstract class RetryingListener implements ConsumerSeekAware {
    private final ConsumerSeekAware seeks;
    private final Classifier classifier;
    private final QuickRetry.Policy policy;

    RetryingListener(Object delegate, Classifier classifier, QuickRetry.Policy policy) {
        this.seeks = delegate instanceof ConsumerSeekAware aware ? aware : new ConsumerSeekAware() { };
        this.classifier = classifier;
        this.policy = policy;
    }

    /** Calls the listener for one record until the record is done or failed. An earlier call's error may be given. */
    final void attempt(Delivery delivery, RuntimeException earlier, Runnable call) {
        Polled polled = Polled.current();
        RuntimeException error = earlier == null ? run(delivery, call) : earlier;
        for (int calls = 1; error != null; calls++) {
            Verdict verdict = classifier.classify(error);
            if (!verdict.isTemporary() || expiresInPause(delivery) || !polled.budget().allowsCallAfter(policy.pause())
                    || !polled.quickRetry().allows(policy, calls, System.nanoTime()) || !pause()) {
                delivery.fail(verdict);
                return;
            }
            error = run(delivery, call);
        }
        polled.quickRetry().succeeded();
        delivery.finish();
    }

    /** Returns the error that sends the container to the error handler, and that its metrics and interceptors see. */
    static RuntimeException report(Delivery failed) {
        Polled.current().listenerThrows();
        return new ListenerExecutionFailedException("the listener failed", failed.verdict().error());
    }

    private static RuntimeException run(Delivery delivery, Runnable call) {
        Polled.current().handling(delivery.original().headers());
        try {
            call.run();
            return null;
        } catch (RuntimeException e) {
            return e;
        } finally {
            Polled.current().handling(List.of());
        }
    }

    private boolean expiresInPause(Delivery delivery) {
        return EventHeaders.deadline(delivery.original().headers()).filter(Instant.now().plus(policy.pause())::isAfter).isPresent();
    }

    private boolean pause() {
        try {
            Thread.sleep(policy.pause().toMillis());
            return true;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            return false;
        }
    }

    @Override
    public void registerSeekCallback(ConsumerSeekCallback callback) {
        seeks.registerSeekCallback(callback);
    }

    @Override
    public void onPartitionsAssigned(Map<TopicPartition, Long> assignments, ConsumerSeekCallback callback) {
        seeks.onPartitionsAssigned(assignments, callback);
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        seeks.onPartitionsRevoked(partitions);
    }

    @Override
    public void onIdleContainer(Map<TopicPartition, Long> assignments, ConsumerSeekCallback callback) {
        seeks.onIdleContainer(assignments, callback);
    }

    @Override
    public void onFirstPoll() {
        seeks.onFirstPoll();
    }

    @Override
    public void unregisterSeekCallback() {
        seeks.unregisterSeekCallback();
    }
}
