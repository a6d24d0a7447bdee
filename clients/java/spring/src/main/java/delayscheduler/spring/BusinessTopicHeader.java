package delayscheduler.spring;

import delayscheduler.Subscription;
import java.util.List;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.kafka.listener.adapter.BatchMessagingMessageListenerAdapter;
import org.springframework.kafka.listener.adapter.MessagingMessageListenerAdapter;

/** Shows a listener's message converters the business topic, which they put in RECEIVED_TOPIC. They run after every filter. */
record BusinessTopicHeader(Subscription subscription) implements MethodInterceptor {
    /** Spring has no public getters for the converters. They are proxied because their interfaces differ between versions. */
    void install(MessagingMessageListenerAdapter<?, ?> adapter) {
        advise(adapter, "messageConverter");
        if (adapter instanceof BatchMessagingMessageListenerAdapter) {
            advise(adapter, "batchMessageConverter");
        }
    }

    private void advise(Object adapter, String field) {
        DirectFieldAccessor fields = new DirectFieldAccessor(adapter);
        ProxyFactory proxy = new ProxyFactory(fields.getPropertyValue(field));
        proxy.addAdvice(this);
        fields.setPropertyValue(field, proxy.getProxy());
    }

    @Override
    public Object invoke(MethodInvocation invocation) throws Throwable {
        if ("toMessage".equals(invocation.getMethod().getName())) {
            Object[] args = invocation.getArguments();
            args[0] = args[0] instanceof List<?> batch ? batch.stream().map(this::renamed).toList() : renamed(args[0]);
        }
        return invocation.proceed();
    }

    /** The copy shares the headers, in which a batch converter reports its errors. */
    private Object renamed(Object argument) {
        if (!(argument instanceof ConsumerRecord<?, ?> r) || !subscription.isRedelivery(r.topic())) {
            return argument;
        }
        return new ConsumerRecord<>(subscription.businessTopic(r.topic()), r.partition(), r.offset(), r.timestamp(), r.timestampType(),
                r.serializedKeySize(), r.serializedValueSize(), r.key(), r.value(), r.headers(), r.leaderEpoch());
    }
}
