package delayscheduler.spring;

import io.micrometer.observation.Observation;
import io.micrometer.observation.ObservationRegistry;
import java.util.ArrayList;
import java.util.List;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.kafka.listener.DelegatingMessageListener;
import org.springframework.kafka.listener.adapter.AbstractFilteringMessageListener;
import org.springframework.kafka.listener.adapter.MessagingMessageListenerAdapter;
import org.springframework.kafka.listener.adapter.RecordFilterStrategy;

/** The adapters between a container and the application's method, outermost first. Spring has no getters for the fields used here. */
record ListenerChain(List<Object> adapters) {
    static ListenerChain of(Object listener) {
        List<Object> adapters = new ArrayList<>();
        Object next = listener;
        while (next != null) {
            Object target = AopProxyUtils.getSingletonTarget(next);
            if (target == null) {
                adapters.add(next);
                target = next instanceof DelegatingMessageListener<?> delegating ? delegating.getDelegate() : null;
            }
            next = target;
        }
        return new ListenerChain(adapters);
    }

    /** Returns the adapter that calls the method, or null if the application has hidden it in a listener of its own. */
    MessagingMessageListenerAdapter<?, ?> methodAdapter() {
        return adapters.get(adapters.size() - 1) instanceof MessagingMessageListenerAdapter<?, ?> adapter ? adapter : null;
    }

    /** Puts an {@link AttemptFilter} around each filter, whether the factory, the annotation or a customizer has set it. */
    @SuppressWarnings("unchecked")
    void wrapFilters(Outcomes outcomes) {
        for (Object adapter : adapters) {
            if (adapter instanceof AbstractFilteringMessageListener) {
                DirectFieldAccessor fields = new DirectFieldAccessor(adapter);
                var filter = (RecordFilterStrategy<Object, Object>) fields.getPropertyValue("recordFilterStrategy");
                if (!(filter instanceof AttemptFilter)) {
                    fields.setPropertyValue("recordFilterStrategy", new AttemptFilter(filter, outcomes));
                }
            }
        }
    }

    /** Ends the current observation if the container leaves that to the method's adapter, which this record has not reached. */
    void endObservation(Exception error) {
        if (methodAdapter() == null) {
            return;
        }
        var registry = (ObservationRegistry) new DirectFieldAccessor(methodAdapter()).getPropertyValue("observationRegistry");
        Observation observation = registry.isNoop() ? null : registry.getCurrentObservation();
        if (observation != null) {
            observation.error(error).stop();
        }
    }
}
