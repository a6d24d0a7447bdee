package delayscheduler.spring;

import delayscheduler.Subscription;
import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.consumer.ConsumerInterceptor;
import org.springframework.aop.support.AopUtils;
import org.springframework.core.KotlinDetector;
import org.springframework.core.ReactiveAdapterRegistry;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.env.Environment;
import org.springframework.kafka.annotation.RetryableTopic;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.config.KafkaListenerContainerFactory;
import org.springframework.kafka.config.MethodKafkaListenerEndpoint;
import org.springframework.kafka.config.MultiMethodKafkaListenerEndpoint;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.ContainerProperties.AckMode;
import org.springframework.kafka.listener.MessageListenerContainer;
import org.springframework.kafka.support.Acknowledgment;
import org.springframework.scheduling.annotation.Async;
import org.springframework.util.StringUtils;

/** Refuses, at startup, the setups in which a failed record could be committed without being republished, or its retry be misread. */
final class SetupChecks {
    /** Says what is wrong with a setup, and how to fix it. */
    static final class Refusal extends IllegalStateException {
        private static final long serialVersionUID = 1L;

        Refusal(String problem) {
            super(problem);
        }
    }

    private SetupChecks() { }

    static void refuseIf(boolean unsafe, String problem) {
        if (unsafe) {
            throw new Refusal(problem);
        }
    }

    /** Refuses the annotation on a single method of a class-level listener, where it would have no effect. */
    static void handlers(MethodKafkaListenerEndpoint<?, ?> endpoint, boolean annotated) {
        refuseIf(!annotated && endpoint instanceof MultiMethodKafkaListenerEndpoint<?, ?> multi && multi.getMethods() != null
                && multi.getMethods().stream().anyMatch(method -> AnnotatedElementUtils.hasAnnotation(method, ScheduledRetry.class)),
                "it is on a @KafkaHandler: move it to the class, beside @KafkaListener");
    }

    static void listener(MethodKafkaListenerEndpoint<?, ?> endpoint, KafkaListenerContainerFactory<?> factory, ScheduledRetry retry) {
        refuseIf(retry.quickAttempts() < 1, "quickAttempts is " + retry.quickAttempts() + ": use 1 or more");
        refuseIf(retry.quickPauseMs() < 0, "quickPauseMs is " + retry.quickPauseMs() + ": use 0 or more");
        refuseIf(endpoint.getTopics().isEmpty(),
                "a topicPattern or topicPartitions has no redelivery topic: list the names in @KafkaListener(topics)");
        Class<?> type = AopUtils.getTargetClass(endpoint.getBean());
        methods(endpoint).forEach(method -> method(method, type));
        refuseIf(endpoint.getTopics().size() > 1 && TopicParameters.of(methods(endpoint)).mayMislead(retry),
                "the listener has several topics, and " + TopicParameters.CHOICES);
        if (!(factory instanceof ConcurrentKafkaListenerContainerFactory<?, ?> concurrent)) {
            throw new Refusal("the container factory is a " + factory.getClass().getName()
                    + ": use a ConcurrentKafkaListenerContainerFactory, and exclude the topics from any RetryTopicConfiguration");
        }
        Object consumers = concurrent.getConsumerFactory();
        refuseIf(consumers == null || AopUtils.getTargetClass(consumers) != DefaultKafkaConsumerFactory.class,
                "the original bytes cannot be read through a custom consumer factory: use a DefaultKafkaConsumerFactory");
    }

    /** Returns the listener's method, or the handlers of a class-level listener. */
    static List<Method> methods(MethodKafkaListenerEndpoint<?, ?> endpoint) {
        Class<?> type = AopUtils.getTargetClass(endpoint.getBean());
        List<Method> methods = endpoint instanceof MultiMethodKafkaListenerEndpoint<?, ?> multi
                ? multi.getMethods() : List.of(endpoint.getMethod());
        return methods.stream().map(method -> AopUtils.getMostSpecificMethod(method, type)).toList();
    }

    private static void method(Method method, Class<?> type) {
        refuseIf(AnnotatedElementUtils.hasAnnotation(method, RetryableTopic.class)
                || AnnotatedElementUtils.hasAnnotation(type, RetryableTopic.class),
                "@RetryableTopic would retry the same records: remove it");
        Class<?> result = method.getReturnType();
        refuseIf(Future.class.isAssignableFrom(result) || CompletionStage.class.isAssignableFrom(result)
                || ReactiveAdapterRegistry.getSharedInstance().getAdapter(result) != null || KotlinDetector.isSuspendingFunction(method)
                || AnnotatedElementUtils.hasAnnotation(method, Async.class) || AnnotatedElementUtils.hasAnnotation(type, Async.class),
                "an asynchronous listener returns before its record can fail: wait for the result in the listener, without @Async");
        refuseIf(Arrays.asList(method.getParameterTypes()).contains(Acknowledgment.class),
                "an Acknowledgment could commit a record before it is republished: remove the parameter, and return or throw instead");
    }

    static String group(MethodKafkaListenerEndpoint<?, ?> endpoint, ConcurrentKafkaListenerContainerFactory<?, ?> factory) {
        Object[] candidates = {endpoint.getGroupId(), factory.getContainerProperties().getGroupId(),
            factory.getConsumerFactory().getConfigurationProperties().get(ConsumerConfig.GROUP_ID_CONFIG)};
        for (Object candidate : candidates) {
            if (candidate instanceof String group && StringUtils.hasText(group)) {
                return group;
            }
        }
        throw new Refusal("the listener has no group: set @KafkaListener(groupId) or spring.kafka.consumer.group-id");
    }

    static Subscription subscription(
            MethodKafkaListenerEndpoint<?, ?> endpoint, String group, ScheduledRetry retry, Environment properties) {
        try {
            return new Subscription(endpoint.getTopics(), group, properties.resolveRequiredPlaceholders(retry.retryTopic()),
                    properties.resolveRequiredPlaceholders(retry.deadLetterTopic()));
        } catch (IllegalArgumentException e) {
            throw new Refusal(e.getMessage());
        }
    }

    /** Refuses failure topics that a {@code @RetryableTopic} listener in this application reads as its own. */
    static void failureTopics(Subscription subscription, MessageListenerContainer other) {
        String[] topics = other.getContainerProperties().getTopics();
        if (other.getMainListenerId() == null || topics == null) {
            return;
        }
        for (String topic : topics) {
            refuseIf(subscription.writes().contains(topic), "@RetryableTopic in the group " + other.getGroupId() + " also uses " + topic
                    + ", so each would get the other's failures: set retryTopic or deadLetterTopic to another name");
        }
    }

    @SuppressWarnings({"deprecation", "removal"}) // The older transaction manager property still takes effect.
    static void container(MessageListenerContainer container, String group, Map<String, Object> settings) {
        ContainerProperties properties = container.getContainerProperties();
        refuseIf(!group.equals(container.getGroupId()),
                "a customizer changes the group to " + container.getGroupId() + ": set it in @KafkaListener(groupId) instead");
        refuseIf("true".equalsIgnoreCase(String.valueOf(settings.get(ConsumerConfig.ENABLE_AUTO_COMMIT_CONFIG)).strip()),
                "enable.auto.commit would commit a record before it is republished: remove it, or set it to false");
        AckMode mode = properties.getAckMode();
        refuseIf(mode == AckMode.MANUAL || mode == AckMode.MANUAL_IMMEDIATE || properties.isAsyncAcks(),
                "manual or asynchronous acks could commit a record before it is republished: "
                + "use the ack-mode BATCH or RECORD, without async-acks");
        refuseIf(properties.getKafkaAwareTransactionManager() != null || properties.getTransactionManager() != null,
                "a rollback of the container's transaction would bypass the retry topic: "
                + "use a containerFactory without a transaction manager, and @Transactional on the method");
        refuseIf(properties.isSubBatchPerPartition(), "subBatchPerPartition would skip a record that cannot be republished: turn it off");
        Clients.requireUntypedInterceptors(settings, ConsumerInterceptor.class, "use a RecordInterceptor instead");
    }
}
