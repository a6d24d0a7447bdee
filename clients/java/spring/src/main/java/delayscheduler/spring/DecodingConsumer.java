package delayscheduler.spring;

import delayscheduler.Subscription;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.nio.ByteBuffer;
import java.time.Clock;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.common.header.Headers;
import org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.kafka.common.serialization.Deserializer;
import org.apache.kafka.common.utils.Utils;
import org.springframework.kafka.support.serializer.DeserializationException;

/**
 * A consumer that reads bytes, keeps them in {@link Polled}, and returns deserialized copies. So neither a deserializer nor a
 * listener can change what is republished. It is a proxy because the Consumer interface differs between versions of Kafka.
 */
final class DecodingConsumer implements InvocationHandler {
    private final Consumer<Object, Object> raw;
    private final Subscription subscription;
    private final Deserializer<Object> keys;
    private final Deserializer<Object> values;
    private final PollBudget budget;
    private final Clock clock;
    private final OffsetGuard guard;

    private DecodingConsumer(Consumer<Object, Object> raw, Subscription subscription,
            Deserializer<Object> keys, Deserializer<Object> values, PollBudget budget, Clock clock) {
        this.raw = raw;
        this.subscription = subscription;
        this.keys = keys;
        this.values = values;
        this.budget = budget;
        this.clock = clock;
        this.guard = new OffsetGuard(raw, subscription);
    }

    @SuppressWarnings("unchecked")
    static Consumer<Object, Object> wrap(Consumer<Object, Object> raw, Subscription subscription,
            Deserializer<Object> keys, Deserializer<Object> values, PollBudget budget, Clock clock) {
        return (Consumer<Object, Object>) Proxy.newProxyInstance(Consumer.class.getClassLoader(), new Class<?>[] {Consumer.class},
                new DecodingConsumer(raw, subscription, keys, values, budget, clock));
    }

    @Override
    @SuppressWarnings("unchecked")
    public Object invoke(Object proxy, Method method, Object[] args) throws Throwable {
        String name = method.getName();
        if ("equals".equals(name)) {
            return proxy == args[0];
        }
        if ("subscribe".equals(name) && args[args.length - 1] instanceof ConsumerRebalanceListener listener) {
            args[args.length - 1] = new RedeliveryStart(raw, subscription, listener);
        }
        if ("poll".equals(name) && Polled.current().rereading() != null) {
            return Polled.group(Polled.current().rereading().stream().map(this::decode).toList());
        }
        if ("poll".equals(name) && Polled.current().takeRepeatIsDue()) {
            args[0] = Duration.ZERO;
        }
        if (!guard.allows(name, args)) {
            return null;
        }
        try {
            Object result = method.invoke(raw, args);
            return "poll".equals(name) ? decode((ConsumerRecords<byte[], byte[]>) result) : result;
        } catch (InvocationTargetException e) {
            throw e.getCause();
        } finally {
            if ("close".equals(name)) {
                Polled.release();
                Utils.closeQuietly(keys, "key deserializer");
                Utils.closeQuietly(values, "value deserializer");
            }
        }
    }

    private ConsumerRecords<?, ?> decode(ConsumerRecords<byte[], byte[]> records) {
        Polled polled = Polled.current();
        polled.restart(raw, budget);
        // The container polls while it is paused on a record that is waiting or not yet republished, and that record must be kept.
        if (records.isEmpty()) {
            return records;
        }
        polled.clear();
        List<ConsumerRecord<?, ?>> decoded = new ArrayList<>(records.count());
        for (ConsumerRecord<byte[], byte[]> record : records) {
            Delivery delivery = new Delivery(record, subscription.isRedelivery(record.topic()), clock);
            polled.add(delivery);
            decoded.add(decode(delivery));
        }
        return Polled.group(decoded);
    }

    private ConsumerRecord<Object, Object> decode(Delivery delivery) {
        ConsumerRecord<byte[], byte[]> record = delivery.original();
        // A deserializer may choose its schema by the topic, and knows nothing of the redelivery topic.
        String topic = subscription.businessTopic(record.topic());
        Headers headers = new RecordHeaders();
        record.headers().forEach(header -> headers.add(header.key(), header.value() == null ? null : header.value().clone()));
        Throwable error;
        try {
            Object key = record.key() == null ? null : keys.deserialize(topic, headers, ByteBuffer.wrap(record.key().clone()));
            Object value = record.value() == null ? null : values.deserialize(topic, headers, ByteBuffer.wrap(record.value().clone()));
            ConsumerRecord<Object, Object> decoded = copy(record, key, value, headers);
            error = Classifier.recordedError(decoded, key == null, value == null);
            if (error == null) {
                return decoded;
            }
        } catch (Exception | StackOverflowError e) { // Deeply nested input overflows the stack.
            error = e;
        }
        delivery.fail(Classifier.undecodable(error));
        // The container passes a record with such a value straight to the error handler, without calling an interceptor.
        Object value = new DeserializationException("cannot deserialize the record", null, false, error);
        return copy(record, null, value, new RecordHeaders());
    }

    private static ConsumerRecord<Object, Object> copy(ConsumerRecord<?, ?> record, Object key, Object value, Headers headers) {
        return new ConsumerRecord<>(record.topic(), record.partition(), record.offset(), record.timestamp(), record.timestampType(),
                record.serializedKeySize(), record.serializedValueSize(), key, value, headers, record.leaderEpoch());
    }
}
