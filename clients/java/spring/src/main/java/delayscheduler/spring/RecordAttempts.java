package delayscheduler.spring;

import java.util.List;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.kafka.listener.ListenerExecutionFailedException;
import org.springframework.kafka.listener.RecordInterceptor;

/**
 * Follows the calls of a record listener, as the container's outermost interceptor. The container makes every attempt, so each
 * passes the application's interceptor, filter, advice and observation as it would under Spring's own error handler.
 *
 * @param next the application's interceptor
 * @param endObservation ends the observation of a record that did not reach the listener
 */
record RecordAttempts(RecordInterceptor<Object, Object> next, Outcomes outcomes, java.util.function.Consumer<Exception> endObservation)
        implements RecordInterceptor<Object, Object> {
    @Override
    public ConsumerRecord<Object, Object> intercept(ConsumerRecord<Object, Object> record, Consumer<Object, Object> consumer) {
        Polled polled = Polled.current();
        Delivery delivery = polled.get(record);
        if (delivery.isFailed()) { // It comes again while it cannot be republished.
            Polled.removeContainerHeaders(record);
            throw new UnfinishedRecordsException();
        }
        ConsumerRecord<Object, Object> kept = null;
        for (ConsumerRecord<Object, Object> given : polled.beginCall(List.of(record), consumer)) {
            polled.recordCall(new RecordCall(delivery, given, false));
            kept = next.intercept(given, consumer);
            polled.recordCall(new RecordCall(delivery, given, kept != null));
        }
        if (kept == null && delivery.isOpen()) {
            outcomes.skipped(delivery);
        }
        if (delivery.isFailed()) {
            throw new UnfinishedRecordsException();
        }
        return kept;
    }

    @Override
    public void success(ConsumerRecord<Object, Object> record, Consumer<Object, Object> consumer) {
        RecordCall call = Polled.current().recordCall();
        if (call == null) {
            return;
        }
        if (call.delivery().isOpen()) {
            outcomes.succeeded(call.delivery());
        }
        next.success(call.given(), consumer);
    }

    @Override
    public void failure(ConsumerRecord<Object, Object> record, Exception error, Consumer<Object, Object> consumer) {
        RecordCall call = Polled.current().recordCall();
        if (call == null || !call.intercepted()) {
            endObservation.accept(error);
        }
        if (call != null) {
            next.failure(call.given(), error, consumer);
        } else if (!(error instanceof UnfinishedRecordsException)) {
            next.failure(record, error, consumer);
        }
    }

    /** Applies an error that the container has passed to its error handler. Returns false if it is not the record's own. */
    boolean settle(Delivery delivery, Exception error) {
        if (!delivery.isOpen()) {
            return delivery.isFailed();
        }
        // The container wraps every error of the listener. A bare one is from the commit that follows a success.
        RecordCall call = Polled.current().recordCall();
        if (call != null && call.intercepted() && !(error instanceof ListenerExecutionFailedException)) {
            outcomes.succeeded(delivery);
            return false;
        }
        outcomes.failed(delivery, error);
        return true;
    }

    @Override
    public void afterRecord(ConsumerRecord<Object, Object> record, Consumer<Object, Object> consumer) {
        RecordCall call = Polled.current().recordCall();
        Polled.current().recordCall(null);
        next.afterRecord(call == null ? record : call.given(), consumer);
    }

    @Override
    public void setupThreadState(Consumer<?, ?> consumer) {
        next.setupThreadState(consumer);
    }

    @Override
    public void clearThreadState(Consumer<?, ?> consumer) {
        next.clearThreadState(consumer);
    }
}
