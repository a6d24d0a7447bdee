package delayscheduler;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.header.Headers;
import org.apache.kafka.common.header.internals.RecordHeader;
import org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.kafka.common.serialization.Serializer;

/**
 * A record to deliver later, or the cancel of one. It is immutable: each method returns a changed copy.
 * An invalid argument throws IllegalArgumentException.
 *
 * @param <K> the type of the key
 * @param <V> the type of the value
 */
public final class Delayed<K, V> {
    private static final String CANCEL = "delay-cancel";

    private final String topic;
    private final K key;
    private final V value;
    private final String request;
    private final String argument;
    private String source;
    private String name;
    private Long expires;
    private List<Header> own = List.of();
    private List<Header> trace = List.of();

    private Delayed(String topic, K key, V value, String request, String argument) {
        this.topic = Checks.topic(topic);
        this.key = key;
        this.value = value;
        this.request = request;
        this.argument = argument;
    }

    /** Delivers a record to the topic once the delay has passed. The key and the value may be null. */
    public static <K, V> Delayed<K, V> after(String topic, K key, V value, Duration delay) {
        return new Delayed<>(topic, key, value, "delay-ms", Long.toString(Checks.millis("delay", delay)));
    }

    /** Delivers a record to the topic at a time. A past time means now. */
    public static <K, V> Delayed<K, V> at(String topic, K key, V value, Instant time) {
        return new Delayed<>(topic, key, value, "deliver-at", Long.toString(Checks.millis("due time", time)));
    }

    /** Cancels the topic's pending record with this key and name. */
    public static <K, V> Delayed<K, V> cancel(String topic, K key, String name) {
        Checks.require(key != null, "the cancel has no key: give it the key of the pending record");
        return new Delayed<>(topic, key, null, CANCEL, Checks.delayName(name));
    }

    /** Names the record, so that it can be cancelled. It replaces the pending record with the same key and name. */
    public Delayed<K, V> named(String name) {
        Checks.require(!isCancel(), "a cancel already has a name: remove named()");
        Checks.require(key != null, "a named record has no key: give it one, so that its cancel reaches the same partition");
        Delayed<K, V> copy = copy();
        copy.name = Checks.delayName(name);
        return copy;
    }

    /** Dead-letters the record if it is not delivered by this time. */
    public Delayed<K, V> expiresAt(Instant time) {
        Checks.require(!isCancel(), "a cancel cannot expire: remove expiresAt()");
        Delayed<K, V> copy = copy();
        copy.expires = Checks.millis("expiry", time);
        return copy;
    }

    /** Writes to this source instead of the topic's name plus "-delay". */
    public Delayed<K, V> via(String source) {
        Delayed<K, V> copy = copy();
        copy.source = Checks.topic(source);
        return copy;
    }

    /** Adds a header of the application. */
    public Delayed<K, V> header(String name, String text) {
        return headers(List.of(new RecordHeader(name, text == null ? null : text.getBytes(UTF_8))));
    }

    /** Adds headers of the application. Those of an earlier delivery or failure are left out. */
    public Delayed<K, V> headers(Iterable<Header> headers) {
        Delayed<K, V> copy = copy();
        copy.own = new ArrayList<>(own);
        copy.own.addAll(EventHeaders.own(headers));
        return copy;
    }

    /** Continues the trace of a consumed record, unless this one already has a traceparent. Nothing else is copied. */
    public Delayed<K, V> causedBy(Iterable<Header> consumed) {
        Header parent = EventHeaders.last(consumed, "traceparent");
        if (parent == null || !trace.isEmpty()) {
            return this;
        }
        Header state = EventHeaders.last(consumed, "tracestate");
        Delayed<K, V> copy = copy();
        copy.trace = state == null ? List.of(parent) : List.of(parent, state);
        return copy;
    }

    /**
     * Returns the record for the source. The serializers are given the target topic, so that a schema registry uses the
     * subject that the target's consumers know.
     */
    public ProducerRecord<byte[], byte[]> toRecord(Serializer<? super K> keys, Serializer<? super V> values) {
        String to = source == null ? Checks.topic(topic + "-delay") : source;
        Headers headers = new RecordHeaders(own);
        byte[] keyBytes = key == null ? null : keys.serialize(topic, headers, key);
        byte[] valueBytes = value == null ? null : values.serialize(topic, headers, value);
        Checks.require(keyBytes != null || name == null && !isCancel(), "the key was serialized as null, but a name needs a key");
        if (EventHeaders.last(own, "traceparent") == null) {
            trace.forEach(headers::add);
        }
        EventHeaders.add(headers, "target-topic", isCancel() ? null : topic);
        EventHeaders.add(headers, request, argument);
        EventHeaders.add(headers, "delay-name", name);
        EventHeaders.add(headers, "delay-expires-at", expires);
        return new ProducerRecord<>(to, null, keyBytes, valueBytes, headers);
    }

    private boolean isCancel() {
        return CANCEL.equals(request);
    }

    private Delayed<K, V> copy() {
        Delayed<K, V> copy = new Delayed<>(topic, key, value, request, argument);
        copy.source = source;
        copy.name = name;
        copy.expires = expires;
        copy.own = own;
        copy.trace = trace;
        return copy;
    }
}
