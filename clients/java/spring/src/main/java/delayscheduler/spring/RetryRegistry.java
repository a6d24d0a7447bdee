package delayscheduler.spring;

import delayscheduler.Subscription;
import java.lang.reflect.Method;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import org.springframework.aop.support.AopUtils;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.context.EnvironmentAware;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.env.Environment;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.config.KafkaListenerContainerFactory;
import org.springframework.kafka.config.KafkaListenerEndpoint;
import org.springframework.kafka.config.KafkaListenerEndpointRegistry;
import org.springframework.kafka.config.MethodKafkaListenerEndpoint;
import org.springframework.kafka.core.ConsumerFactory;
import org.springframework.kafka.listener.BatchMessageListener;
import org.springframework.kafka.listener.ConcurrentMessageListenerContainer;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.MessageListener;
import org.springframework.kafka.listener.MessageListenerContainer;

/** Assembles the container of each listener that has {@link ScheduledRetry}. Other listeners are left to Spring. */
final class RetryRegistry extends KafkaListenerEndpointRegistry implements EnvironmentAware {
    private final List<Republisher> republishers = new CopyOnWriteArrayList<>();
    private Map<String, String> producerSettings = Map.of();

    @Override
    public void setEnvironment(Environment environment) {
        producerSettings = Binder.get(environment)
                .bind("delay-scheduler.republish", Bindable.mapOf(String.class, String.class)).orElse(Map.of());
    }

    @Override
    protected MessageListenerContainer createListenerContainer(KafkaListenerEndpoint endpoint, KafkaListenerContainerFactory<?> factory) {
        if (!(endpoint instanceof MethodKafkaListenerEndpoint<?, ?> listener)) {
            return super.createListenerContainer(endpoint, factory);
        }
        Class<?> type = AopUtils.getTargetClass(listener.getBean());
        Method method = listener.getMethod() == null ? null : AopUtils.getMostSpecificMethod(listener.getMethod(), type);
        ScheduledRetry retry = method == null ? null : AnnotatedElementUtils.findMergedAnnotation(method, ScheduledRetry.class);
        if (retry == null) {
            retry = AnnotatedElementUtils.findMergedAnnotation(type, ScheduledRetry.class);
        }
        try {
            SetupChecks.handlers(listener, retry != null);
            return retry == null ? super.createListenerContainer(endpoint, factory) : assemble(listener, factory, retry);
        } catch (SetupChecks.Refusal e) {
            String name = type.getName() + (method == null ? "" : "." + method.getName());
            throw new IllegalStateException("@ScheduledRetry on " + name + ": " + e.getMessage(), e);
        }
    }

    @SuppressWarnings("unchecked") // The container passes keys and values on without looking at their types.
    private MessageListenerContainer assemble(
            MethodKafkaListenerEndpoint<?, ?> endpoint, KafkaListenerContainerFactory<?> anyFactory, ScheduledRetry retry) {
        SetupChecks.listener(endpoint, anyFactory, retry);
        var factory = (ConcurrentKafkaListenerContainerFactory<Object, Object>) anyFactory;
        ConsumerFactory<Object, Object> original = factory.getConsumerFactory();
        String group = SetupChecks.group(endpoint, factory);
        Subscription subscription = SetupChecks.subscription(endpoint, group);
        endpoint.setTopics(subscription.reads().toArray(String[]::new));

        // A container takes its consumer factory only at construction. The registry's lock keeps other listeners out meanwhile.
        DecodingConsumerFactory consumers = new DecodingConsumerFactory(original, subscription);
        ConcurrentMessageListenerContainer<Object, Object> container;
        factory.setConsumerFactory(consumers);
        try {
            container = (ConcurrentMessageListenerContainer<Object, Object>) super.createListenerContainer(endpoint, factory);
        } finally {
            factory.setConsumerFactory(original);
        }
        ContainerProperties properties = container.getContainerProperties();
        SetupChecks.container(container, group, consumers.settings(properties.getKafkaConsumerProperties()));
        properties.setFixTxOffsets(false); // It commits the consumer's position, which can be past a record that is not yet republished.

        Republisher republisher = new Republisher(subscription, () ->
                Clients.republisherSettings(consumers.settings(properties.getKafkaConsumerProperties()), producerSettings));
        republishers.add(republisher);
        Classifier classifier = new Classifier(List.of(retry.permanent()));
        QuickRetry.Policy quick = new QuickRetry.Policy(retry.quickAttempts(), Duration.ofMillis(retry.quickPauseMs()));
        Object listener = properties.getMessageListener();
        container.setupMessageListener(listener instanceof BatchMessageListener
                ? new RetryingBatchListener((BatchMessageListener<Object, Object>) listener, classifier, quick)
                : new RetryingRecordListener((MessageListener<Object, Object>) listener, classifier, quick));
        NeverSkippingInterceptor.install(container);
        container.setCommonErrorHandler(new RepublishingErrorHandler(classifier, republisher));
        return container;
    }

    @Override
    public void destroy() {
        super.destroy();
        republishers.forEach(Republisher::close);
    }
}
