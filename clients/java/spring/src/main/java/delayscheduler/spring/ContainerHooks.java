package delayscheduler.spring;

import java.util.Arrays;
import java.util.stream.Stream;
import org.aopalliance.aop.Advice;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.kafka.listener.AbstractMessageListenerContainer;
import org.springframework.kafka.listener.BatchInterceptor;
import org.springframework.kafka.listener.BatchMessageListener;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.RecordInterceptor;

/**
 * Puts the starter's interceptors and error handler on a container. The application's listener stays the container's own.
 *
 * @param transactional whether a transaction encloses the whole listener
 */
record ContainerHooks(
        AbstractMessageListenerContainer<Object, Object> container, Outcomes outcomes, Republisher republisher, boolean transactional) {
    private static final String RECORD_INTERCEPTOR = "recordInterceptor";
    private static final String BATCH_INTERCEPTOR = "batchInterceptor";

    /** It may be repeated, to take in what the application has set on the container since. */
    void install() {
        ContainerProperties properties = container.getContainerProperties();
        ListenerChain chain = ListenerChain.of(properties.getMessageListener());
        chain.wrapFilters(outcomes);
        if (isBatch() && chain.methodAdapter() != null) {
            ListArguments.install(chain.methodAdapter());
        }
        RecordAttempts records = new RecordAttempts(ownRecordInterceptor(), outcomes, chain::endObservation);
        BatchAttempts batches = new BatchAttempts(ownBatchInterceptor(), outcomes, transactional);
        container.setRecordInterceptor(records);
        container.setBatchInterceptor(batches);
        container.setCommonErrorHandler(new RepublishingErrorHandler(records, batches, republisher));
        if (isBatch() && !isAdvised()) {
            properties.setAdviceChain(Stream.concat(Stream.of(batches), Arrays.stream(properties.getAdviceChain())).toArray(Advice[]::new));
        }
    }

    /** Refuses to start a consumer on which the application has replaced a hook. */
    void verify() {
        boolean intercepted = isBatch() ? field(BATCH_INTERCEPTOR) instanceof BatchAttempts && isAdvised()
                : field(RECORD_INTERCEPTOR) instanceof RecordAttempts;
        SetupChecks.refuseIf(!intercepted || !(container.getCommonErrorHandler() instanceof RepublishingErrorHandler),
                "the interceptor, advice or error handler of the @ScheduledRetry container " + container.getListenerId()
                + " was replaced after startup: set it on the container factory, or in a ContainerCustomizer");
    }

    private boolean isBatch() {
        return container.getContainerProperties().getMessageListener() instanceof BatchMessageListener;
    }

    private boolean isAdvised() {
        return Arrays.stream(container.getContainerProperties().getAdviceChain()).anyMatch(BatchAttempts.class::isInstance);
    }

    @SuppressWarnings("unchecked")
    private RecordInterceptor<Object, Object> ownRecordInterceptor() {
        var own = (RecordInterceptor<Object, Object>) field(RECORD_INTERCEPTOR);
        if (own == null) {
            return (record, consumer) -> record;
        }
        return own instanceof RecordAttempts installed ? installed.next() : own;
    }

    @SuppressWarnings("unchecked")
    private BatchInterceptor<Object, Object> ownBatchInterceptor() {
        var own = (BatchInterceptor<Object, Object>) field(BATCH_INTERCEPTOR);
        if (own == null) {
            return (records, consumer) -> records;
        }
        return own instanceof BatchAttempts installed ? installed.next() : own;
    }

    /** Spring's getters of the interceptors are not public in every version. */
    private Object field(String name) {
        return new DirectFieldAccessor(container).getPropertyValue(name);
    }
}
