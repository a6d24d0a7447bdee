package compare;

import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.observation.DefaultMeterObservationHandler;
import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import io.micrometer.observation.ObservationRegistry;
import java.lang.reflect.Type;
import java.util.Collection;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.aopalliance.intercept.MethodInterceptor;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.common.TopicPartition;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.config.ContainerCustomizer;
import org.springframework.kafka.core.ConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.listener.BatchInterceptor;
import org.springframework.kafka.listener.BatchListenerFailedException;
import org.springframework.kafka.listener.ConcurrentMessageListenerContainer;
import org.springframework.kafka.listener.ConsumerAwareRebalanceListener;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.ContainerProperties.AckMode;
import org.springframework.kafka.listener.KafkaListenerErrorHandler;
import org.springframework.kafka.listener.RecordInterceptor;
import org.springframework.kafka.listener.adapter.DefaultBatchToRecordAdapter;
import org.springframework.kafka.listener.adapter.RecordFilterStrategy;
import org.springframework.kafka.support.converter.BatchMessagingMessageConverter;
import org.springframework.kafka.support.converter.ConversionException;
import org.springframework.kafka.support.converter.MessagingMessageConverter;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.interceptor.DefaultTransactionAttribute;
import org.springframework.transaction.interceptor.NameMatchTransactionAttributeSource;
import org.springframework.transaction.interceptor.TransactionInterceptor;

/** An existing service's use of the container's extension points. Nothing here knows of the starter. */
@SpringBootApplication(proxyBeanMethods = false)
@EnableTransactionManagement(proxyTargetClass = true)
public class Service {
    static final int SURCHARGE = 100;
    /** What an interceptor has set up for the call in progress. */
    static final ThreadLocal<Object> SCOPE = new ThreadLocal<>();
    static final Set<String> SEEN = ConcurrentHashMap.newKeySet();

    public static void main(String[] args) {
        SpringApplication.run(Service.class, args);
    }

    static boolean seen(ConsumerRecord<?, ?> record) {
        return !SEEN.add(record.topic() + "/" + record.offset());
    }

    static void surcharge(ConsumerRecord<?, ?> record) {
        ((Payment) record.value()).cents += SURCHARGE;
    }

    @Bean
    Ledger transactionManager() {
        return new Ledger();
    }

    @Bean
    RecordFilterStrategy<Object, Object> notSecond() {
        return record -> ((Payment) record.value()).id.equals("second");
    }

    @Bean
    RecordFilterStrategy<Object, Object> notSeen() {
        return Service::seen;
    }

    @Bean
    KafkaListenerErrorHandler forgiveBlip() {
        return (message, error) -> {
            if (((Payment) message.getPayload()).id.equals("blip")) {
                return null;
            }
            throw error;
        };
    }

    @Bean
    ContainerCustomizer<Object, Object, ConcurrentMessageListenerContainer<Object, Object>> customizer(
            TransactionManager transactions, ObservationRegistry observations) {
        return container -> {
            ContainerProperties properties = container.getContainerProperties();
            switch (container.getListenerId()) {
                case "ack-record" -> properties.setAckMode(AckMode.RECORD);
                case "ack-time" -> {
                    properties.setAckMode(AckMode.TIME);
                    properties.setAckTime(1);
                    properties.setSyncCommits(false);
                }
                case "headers" -> properties.setDeliveryAttemptHeader(true);
                case "interceptor" -> container.setRecordInterceptor(new Scoping());
                case "interceptor-seen" -> container.setRecordInterceptor((record, consumer) -> seen(record) ? null : record);
                case "batch-interceptor" -> container.setBatchInterceptor(new BatchScoping());
                case "advice" -> properties.setAdviceChain((MethodInterceptor) call -> {
                    if (call.getMethod().getName().equals("onMessage")) {
                        surcharge((ConsumerRecord<?, ?>) call.getArguments()[0]);
                    }
                    return call.proceed();
                });
                case "tx-advice" -> {
                    var attributes = new NameMatchTransactionAttributeSource();
                    attributes.addTransactionalMethod("onMessage", new DefaultTransactionAttribute());
                    properties.setAdviceChain(new TransactionInterceptor(transactions, attributes));
                }
                case "rewind" -> properties.setConsumerRebalanceListener(new ConsumerAwareRebalanceListener() {
                    @Override
                    public void onPartitionsAssigned(Consumer<?, ?> consumer, Collection<TopicPartition> partitions) {
                        consumer.seekToBeginning(partitions);
                    }
                });
                case "observed", "observed-filter", "undecodable" -> {
                    properties.setObservationEnabled(true);
                    properties.setObservationRegistry(observations);
                }
                default -> { }
            }
        };
    }

    /** It replaces the record, and checks that every call is paired with its end. */
    static class Scoping implements RecordInterceptor<Object, Object> {
        @Override
        public ConsumerRecord<Object, Object> intercept(ConsumerRecord<Object, Object> record, Consumer<Object, Object> consumer) {
            open("interceptor", record);
            Payment payment = (Payment) record.value();
            return new ConsumerRecord<>(record.topic(), record.partition(), record.offset(), record.key(),
                    new Payment(payment.id + ":" + (payment.cents + SURCHARGE)));
        }

        @Override
        public void afterRecord(ConsumerRecord<Object, Object> record, Consumer<Object, Object> consumer) {
            close(record);
        }
    }

    static class BatchScoping implements BatchInterceptor<Object, Object> {
        @Override
        public ConsumerRecords<Object, Object> intercept(ConsumerRecords<Object, Object> records, Consumer<Object, Object> consumer) {
            open("batch-interceptor", records);
            records.forEach(Service::surcharge);
            return records;
        }

        @Override
        public void success(ConsumerRecords<Object, Object> records, Consumer<Object, Object> consumer) {
            close(records);
        }

        @Override
        public void failure(ConsumerRecords<Object, Object> records, Exception error, Consumer<Object, Object> consumer) {
            close(records);
        }
    }

    static void open(String setup, Object scope) {
        if (SCOPE.get() != null) {
            System.out.println("> " + setup + " an earlier call was not ended");
        }
        SCOPE.set(scope);
    }

    static void close(Object scope) {
        if (SCOPE.get() == scope) {
            SCOPE.remove();
        }
    }

    @Bean
    ConcurrentKafkaListenerContainerFactory<Object, Object> converting(ConsumerFactory<Object, Object> consumers) {
        var converter = new MessagingMessageConverter() {
            @Override
            protected Object extractAndConvertValue(ConsumerRecord<?, ?> record, Type type) {
                try {
                    return new Payment((String) record.value());
                } catch (RuntimeException e) {
                    throw new ConversionException("no payment", e);
                }
            }
        };
        var factory = new ConcurrentKafkaListenerContainerFactory<Object, Object>();
        factory.setConsumerFactory(consumers);
        factory.setRecordMessageConverter(converter);
        factory.setBatchMessageConverter(new BatchMessagingMessageConverter(converter));
        return factory;
    }

    @Bean
    ConcurrentKafkaListenerContainerFactory<Object, Object> oneByOne(ConsumerFactory<Object, Object> consumers) {
        var factory = new ConcurrentKafkaListenerContainerFactory<Object, Object>();
        factory.setConsumerFactory(consumers);
        factory.setBatchToRecordAdapter(new DefaultBatchToRecordAdapter<>((record, error) -> {
            throw new BatchListenerFailedException("failed", error, record);
        }));
        return factory;
    }

    @Bean
    @SuppressWarnings("unchecked")
    ConcurrentKafkaListenerContainerFactory<Object, Object> postProcessed(ConsumerFactory<Object, Object> shared) {
        var consumers = new DefaultKafkaConsumerFactory<Object, Object>(shared.getConfigurationProperties());
        consumers.addPostProcessor(consumer -> {
            ProxyFactory proxy = new ProxyFactory(Consumer.class, (MethodInterceptor) call -> {
                Object result = call.proceed();
                if (result instanceof ConsumerRecords<?, ?> records) {
                    records.forEach(Service::surcharge);
                }
                return result;
            });
            proxy.setTarget(consumer);
            return (Consumer<Object, Object>) proxy.getProxy();
        });
        var factory = new ConcurrentKafkaListenerContainerFactory<Object, Object>();
        factory.setConsumerFactory(consumers);
        return factory;
    }

    @Bean
    MeterRegistry meters() {
        return new SimpleMeterRegistry();
    }

    @Bean
    ObservationRegistry observations(MeterRegistry meters) {
        ObservationRegistry registry = ObservationRegistry.create();
        registry.observationConfig().observationHandler(new DefaultMeterObservationHandler(meters));
        return registry;
    }

    /** Prints "# NAME VALUE" for the meters, once the containers have stopped. */
    @Bean
    DisposableBean report(MeterRegistry meters) {
        return () -> {
            Map<String, Long> sums = new HashMap<>();
            for (var timer : meters.find("spring.kafka.listener").tagKeys("error").timers()) {
                String outcome = timer.getId().getTag("error").equals("none") ? " succeeded" : " failed";
                sums.merge(timer.getId().getTag("spring.kafka.listener.id") + outcome, timer.count(), Long::sum);
            }
            for (var timer : meters.find("spring.kafka.listener.active").longTaskTimers()) {
                sums.merge("active", (long) timer.activeTasks(), Long::sum);
            }
            for (var counter : meters.find("delay.scheduler.listener.retries").counters()) {
                sums.put(counter.getId().getTag("topic") + " retries", (long) counter.count());
            }
            for (var counter : meters.find("delay.scheduler.listener.dead.letters").counters()) {
                sums.put(counter.getId().getTag("topic") + " " + counter.getId().getTag("reason"), (long) counter.count());
            }
            sums.forEach((name, sum) -> System.out.println("# " + name + " " + sum));
        };
    }
}
