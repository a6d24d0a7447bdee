package delayscheduler.spring;

import delayscheduler.Subscription;
import java.time.Clock;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.Deserializer;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.kafka.core.ConsumerFactory;
import org.springframework.kafka.core.ConsumerPostProcessor;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;

/** Creates {@link DecodingConsumer}s with the settings, deserializers, listeners and post-processors of the application's factory. */
final class DecodingConsumerFactory implements ConsumerFactory<Object, Object> {
    private final ConsumerFactory<Object, Object> original;
    private final Subscription subscription;
    private final Clock clock;
    private volatile Runnable check = () -> { };

    DecodingConsumerFactory(ConsumerFactory<Object, Object> original, Subscription subscription, Clock clock) {
        this.original = original;
        this.subscription = subscription;
        this.clock = clock;
    }

    /** Sets a check that runs whenever the container starts a consumer. */
    void beforeEachConsumer(Runnable check) {
        this.check = check;
    }

    /** Returns the factory's settings with a listener's overrides. */
    Map<String, Object> settings(Properties overrides) {
        Map<String, Object> settings = new HashMap<>(original.getConfigurationProperties());
        if (overrides != null) {
            overrides.stringPropertyNames().forEach(name -> settings.put(name, overrides.getProperty(name)));
            overrides.forEach((name, value) -> settings.put(name.toString(), value));
        }
        return settings;
    }

    @Override
    public Consumer<Object, Object> createConsumer(String group, String clientIdPrefix, String clientIdSuffix, Properties overrides) {
        check.run();
        Map<String, Object> settings = settings(overrides);
        settings.put(ConsumerConfig.GROUP_ID_CONFIG, group);
        // Replays and exactly-once retries are written in transactions, which may abort.
        settings.put(ConsumerConfig.ISOLATION_LEVEL_CONFIG, "read_committed");
        settings.put(ConsumerConfig.ENABLE_AUTO_COMMIT_CONFIG, false);
        Deserializer<Object> keys = deserializer(original.getKeyDeserializer(), settings, true);
        Deserializer<Object> values = deserializer(original.getValueDeserializer(), settings, false);

        var raw = new DefaultKafkaConsumerFactory<Object, Object>(settings, bytes(), bytes());
        raw.setBeanName((String) field("beanName")); // It is a tag of the consumer's metrics.
        original.getListeners().forEach(raw::addListener);
        Consumer<Object, Object> consumer = DecodingConsumer.wrap(raw.createConsumer(group, clientIdPrefix, clientIdSuffix),
                subscription, keys, values, new PollBudget(settings, System::nanoTime), clock);
        for (ConsumerPostProcessor<Object, Object> processor : original.getPostProcessors()) {
            consumer = processor.apply(consumer);
        }
        return consumer;
    }

    @SuppressWarnings("unchecked")
    private static Deserializer<Object> bytes() {
        return (Deserializer<Object>) (Deserializer<?>) new ByteArrayDeserializer();
    }

    @SuppressWarnings("unchecked")
    private Deserializer<Object> deserializer(Deserializer<Object> given, Map<String, Object> settings, boolean isKey) {
        String name = isKey ? ConsumerConfig.KEY_DESERIALIZER_CLASS_CONFIG : ConsumerConfig.VALUE_DESERIALIZER_CLASS_CONFIG;
        Deserializer<Object> deserializer = given != null ? given : Clients.instantiate(settings, name, Deserializer.class);
        if (given == null || Boolean.TRUE.equals(field("configureDeserializers"))) {
            deserializer.configure(settings, isKey);
        }
        return deserializer;
    }

    /** Reads a property of the application's factory for which Spring has a setter, but no getter. */
    private Object field(String name) {
        Object target = AopProxyUtils.getSingletonTarget(original);
        return new DirectFieldAccessor(target == null ? original : target).getPropertyValue(name);
    }

    @Override
    public boolean isAutoCommit() {
        return false;
    }

    @Override
    public Map<String, Object> getConfigurationProperties() {
        return original.getConfigurationProperties();
    }
}
