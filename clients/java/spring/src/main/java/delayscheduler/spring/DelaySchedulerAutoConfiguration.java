package delayscheduler.spring;

import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnSingleCandidate;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Lazy;
import org.springframework.kafka.config.KafkaListenerConfigUtils;
import org.springframework.kafka.config.KafkaListenerEndpointRegistry;
import org.springframework.kafka.core.ProducerFactory;

/** Enables {@link ScheduledRetry} and provides the {@link DelayTemplate} and {@link BusinessTopics}. */
@AutoConfiguration(afterName = {
    "org.springframework.boot.autoconfigure.kafka.KafkaAutoConfiguration",
    "org.springframework.boot.kafka.autoconfigure.KafkaAutoConfiguration"})
public class DelaySchedulerAutoConfiguration {
    /** Replaces Spring's registry, which is the only place that sees every listener together with its container factory. */
    @Bean
    static BeanFactoryPostProcessor delaySchedulerRegistry() {
        return beans -> {
            String name = KafkaListenerConfigUtils.KAFKA_LISTENER_ENDPOINT_REGISTRY_BEAN_NAME;
            if (!beans.containsBeanDefinition(name)) {
                return;
            }
            BeanDefinition registry = beans.getBeanDefinition(name);
            if (RetryRegistry.class.getName().equals(registry.getBeanClassName())) {
                return; // AOT processing has replaced it at build time.
            }
            if (!KafkaListenerEndpointRegistry.class.getName().equals(registry.getBeanClassName())) {
                throw new IllegalStateException("@ScheduledRetry would have no effect, because the application defines the bean "
                        + name + ": remove that bean");
            }
            registry.setBeanClassName(RetryRegistry.class.getName());
        };
    }

    @Bean
    static BeanPostProcessor delaySchedulerCommitHooks() {
        return new CommitHooks();
    }

    @Bean
    static BusinessTopics delaySchedulerBusinessTopics() {
        return new BusinessTopics();
    }

    /** It is lazy, so that an application that sends nothing needs no working serializers. */
    @Bean
    @Lazy
    @ConditionalOnMissingBean
    @ConditionalOnSingleCandidate(ProducerFactory.class)
    DelayTemplate delayTemplate(ProducerFactory<?, ?> producers) {
        return new DelayTemplate(producers);
    }
}
