package delayscheduler;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.ByteArrayOutputStream;
import java.io.File;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.time.ZonedDateTime;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;
import java.util.logging.Logger;
import java.util.logging.SimpleFormatter;
import java.util.logging.StreamHandler;
import java.util.stream.Stream;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.internals.BuiltInPartitioner;
import org.apache.kafka.common.header.Headers;
import org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.kafka.common.record.TimestampType;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;

/** Runs the header vectors that the Go and Python clients also pass. */
class VectorsTest {
    private static final ByteArraySerializer BYTES = new ByteArraySerializer();

    private final JsonNode vectors;

    VectorsTest() throws IOException {
        vectors = new ObjectMapper().readTree(new File("../../vectors.json"));
    }

    @Test
    void everySectionIsTested() {
        List<String> sections = new ArrayList<>();
        vectors.fieldNames().forEachRemaining(sections::add);
        assertEquals(Set.of("about", "now_ms", "reserved", "send", "bad_send", "cancel", "bad_cancel", "new_event", "subscription",
                "bad_subscription", "handled", "failure", "pointer", "partition", "schedule", "bad_schedule", "cron_warning",
                "delivery_id", "original_timestamp", "snooze", "snoozes", "schedule_time"), Set.copyOf(sections));
    }

    @Test
    void reserved() {
        assertEquals(Set.copyOf(texts(vectors.at("/reserved/dropped"))), EventHeaders.DROPPED);
        assertEquals(Set.copyOf(texts(vectors.at("/reserved/dropped_prefixes"))), Set.copyOf(EventHeaders.DROPPED_PREFIXES));
        assertEquals(Set.copyOf(texts(vectors.at("/reserved/refused"))), EventHeaders.REFUSED);
    }

    @TestFactory
    Stream<DynamicTest> sends() {
        return each("send", v -> check(v.get("want"), v.get("call"), send(v.get("call"))));
    }

    @TestFactory
    Stream<DynamicTest> badSends() {
        return refused("bad_send", v -> send(v.get("call")));
    }

    @TestFactory
    Stream<DynamicTest> cancels() {
        return each("cancel", v -> check(v.get("want"), v.get("call"), cancel(v.get("call"))));
    }

    @TestFactory
    Stream<DynamicTest> badCancels() {
        return refused("bad_cancel", v -> cancel(v.get("call")));
    }

    @TestFactory
    Stream<DynamicTest> newEvents() {
        return each("new_event", v -> assertEquals(headers(v.get("want")), EventHeaders.forNewEvent(headers(v.get("headers")))));
    }

    @TestFactory
    Stream<DynamicTest> subscriptions() {
        return each("subscription", v -> {
            Subscription subscription = new Subscription(texts(v.get("topics")), text(v.get("group")));
            assertEquals(texts(v.get("reads")), subscription.reads());
            assertEquals(texts(v.get("writes")), subscription.writes());
        });
    }

    @TestFactory
    Stream<DynamicTest> badSubscriptions() {
        return refused("bad_subscription", v -> new Subscription(texts(v.get("topics")), text(v.get("group"))));
    }

    @Test
    void namedFailureTopics() {
        Subscription named = new Subscription(List.of("a", "b"), "billing", "{topic}.retries", "dead");
        assertEquals(List.of("a.retries", "dead", "b.retries"), named.writes());
        var record = new ConsumerRecord<byte[], byte[]>("b-billing-redelivery", 0, 0, null, null);
        Failure failure = Failure.of(new IllegalStateException());
        assertEquals("b.retries", named.retry(record, failure).topic());
        assertEquals("dead", named.pointer(record, failure, Subscription.NON_RETRYABLE).topic());
        for (String retry : List.of("", "{topic}", "{topic}-billing-redelivery", "{group}-retry", "dead")) {
            assertThrows(IllegalArgumentException.class, () -> new Subscription(List.of("a"), "billing", retry, "dead"), retry);
        }
    }

    @TestFactory
    Stream<DynamicTest> handled() {
        return each("handled", v ->
                assertEquals(v.get("handled").asBoolean(), subscription(v).reads().contains(text(v.at("/record/topic")))));
    }

    @TestFactory
    Stream<DynamicTest> failures() {
        return each("failure", v -> {
            String reason = text(v.get("reason"));
            check(v.get("want"), v.get("record"), reason == null
                    ? subscription(v).retry(consumed(v), failure(v)) : subscription(v).deadLetter(consumed(v), failure(v), reason));
        });
    }

    @TestFactory
    Stream<DynamicTest> snoozeRecords() {
        return each("snooze", v -> check(v.get("want"), v.get("record"),
                subscription(v).snooze(consumed(v), Duration.of(v.get("wait_us").asLong(), ChronoUnit.MICROS))));
    }

    @TestFactory
    Stream<DynamicTest> snoozes() {
        return each("snoozes", v -> assertEquals(v.get("want").asInt(), EventHeaders.snoozes(consumed(v))));
    }

    @Test
    void snoozesOfAnotherRecordDoNotCount() {
        assertEquals(0, snoozesOf("invoices", "retry-attempt"), "a new event");
        assertEquals(0, snoozesOf("payments", "dlq-reason"), "a dead letter that was copied back");
        assertEquals(9, snoozesOf("payments", "retry-attempt"), "a return to the business topic");
        assertEquals(9, snoozesOf("invoices-billing-redelivery", "retry-attempt"), "a return with target-topic");
    }

    private static int snoozesOf(String topic, String marker) {
        var record = new ConsumerRecord<>(topic, 0, 0, "k", "v");
        EventHeaders.add(record.headers(), "original-topic", "payments");
        EventHeaders.add(record.headers(), "retry-snoozes", 9);
        EventHeaders.add(record.headers(), marker, 0);
        return EventHeaders.snoozes(record);
    }

    @TestFactory
    Stream<DynamicTest> scheduleTimes() {
        return each("schedule_time", v -> assertEquals(v.get("want").isNull() ? null : Instant.ofEpochMilli(v.get("want").asLong()),
                EventHeaders.scheduleTime(consumed(v).headers()).orElse(null)));
    }

    @TestFactory
    Stream<DynamicTest> pointers() {
        return each("pointer", v ->
                check(v.get("want"), v.get("want"), subscription(v).pointer(consumed(v), failure(v), text(v.get("reason")))));
    }

    @TestFactory
    Stream<DynamicTest> partitions() {
        return each("partition", v -> assertEquals(v.get("partition").asInt(),
                BuiltInPartitioner.partitionForKey(bytes(v.get("key")), v.get("partitions").asInt())));
    }

    @TestFactory
    Stream<DynamicTest> schedules() {
        return each("schedule", v -> check(v.get("want"), v.get("want"), schedule(v.get("call"))));
    }

    /** The factory methods cannot express a schedule with several of an expression, an interval, days and months, or with none. */
    @TestFactory
    Stream<DynamicTest> badSchedules() {
        return all("bad_schedule").filter(v -> Stream.of("cron", "every_ms", "days", "months").filter(v.get("call")::has).count() == 1)
                .map(v -> test(v, bad -> assertThrows(IllegalArgumentException.class, () -> schedule(bad.get("call")))));
    }

    @Test
    void monthsThatSchedulerWouldRefuse() {
        ZonedDateTime start = ZonedDateTime.parse("2027-01-30T09:00+01:00[Europe/Berlin]");
        assertThrows(IllegalArgumentException.class, () -> Schedule.everyMonths("billing", "sub-1", null, 292 * 12, start));
        assertThrows(IllegalArgumentException.class, () -> Schedule.everyMonths("billing", "sub-1", null, 1, start.withFixedOffsetZone()));
    }

    @TestFactory
    Stream<DynamicTest> cronWarnings() {
        return each("cron_warning", v -> {
            ByteArrayOutputStream logged = new ByteArrayOutputStream();
            StreamHandler handler = new StreamHandler(logged, new SimpleFormatter());
            Logger logger = Logger.getLogger(Schedule.class.getName());
            logger.addHandler(handler);
            Schedule.cron("reports", "daily", null, text(v.get("cron")));
            logger.removeHandler(handler);
            handler.flush();
            String warning = logged.toString(UTF_8);
            assertTrue(v.get("says").isNull() ? warning.isEmpty() : warning.contains(text(v.get("says"))), warning);
        });
    }

    @TestFactory
    Stream<DynamicTest> originalTimestamps() {
        return each("original_timestamp", v -> assertEquals(v.get("want").asLong(), EventHeaders.originalTimestamp(consumed(v))));
    }

    @TestFactory
    Stream<DynamicTest> deliveryIds() {
        return each("delivery_id", v -> {
            ConsumerRecord<byte[], byte[]> record = consumed(v);
            assertEquals(text(v.get("id")), EventHeaders.deliveryId(record).orElse(null));
            String key = record.key() == null ? null : new String(record.key(), UTF_8);
            ConsumerRecord<String, byte[]> decoded = new ConsumerRecord<>(record.topic(), 0, 0, key, null);
            record.headers().forEach(decoded.headers()::add);
            assertEquals(EventHeaders.deliveryId(record), EventHeaders.deliveryId(decoded));
        });
    }

    private static ProducerRecord<byte[], byte[]> send(JsonNode call) {
        String topic = text(call.get("topic"));
        byte[] key = bytes(call.get("key"));
        byte[] value = bytes(call.get("value"));
        Delayed<byte[], byte[]> delayed = call.has("after_us")
                ? Delayed.after(topic, key, value, Duration.of(call.get("after_us").asLong(), ChronoUnit.MICROS))
                : Delayed.at(topic, key, value, Instant.EPOCH.plus(call.get("at_us").asLong(), ChronoUnit.MICROS));
        delayed = call.has("source") ? delayed.via(text(call.get("source"))) : delayed;
        delayed = call.has("name") ? delayed.named(text(call.get("name"))) : delayed;
        delayed = call.has("expires_at_ms") ? delayed.expiresAt(Instant.ofEpochMilli(call.get("expires_at_ms").asLong())) : delayed;
        return delayed.headers(headers(call.path("headers"))).causedBy(headers(call.path("cause"))).toRecord(BYTES, BYTES);
    }

    private static ProducerRecord<byte[], byte[]> cancel(JsonNode call) {
        Delayed<byte[], byte[]> cancel = Delayed.cancel(text(call.get("topic")), bytes(call.get("key")), text(call.get("name")));
        return (call.has("source") ? cancel.via(text(call.get("source"))) : cancel).toRecord(BYTES, BYTES);
    }

    private static ProducerRecord<byte[], byte[]> schedule(JsonNode call) {
        String topic = text(call.get("topic"));
        String name = text(call.get("name"));
        if (call.has("delete")) {
            return Schedule.delete(topic, name);
        }
        if (call.has("days") || call.has("months")) {
            ZonedDateTime start = call.has("start_ms") && call.has("zone")
                    ? Instant.ofEpochMilli(call.get("start_ms").asLong()).atZone(ZoneId.of(text(call.get("zone")))) : null;
            return withOptions(call.has("days")
                    ? Schedule.everyDays(topic, name, bytes(call.get("value")), call.get("days").asInt(), start)
                    : Schedule.everyMonths(topic, name, bytes(call.get("value")), call.get("months").asInt(), start), call);
        }
        Schedule<byte[]> s = call.has("cron")
                ? Schedule.cron(topic, name, bytes(call.get("value")), text(call.get("cron")))
                : Schedule.every(topic, name, bytes(call.get("value")), Duration.ofMillis(call.get("every_ms").asLong()));
        s = call.has("zone") ? s.zone(ZoneId.of(text(call.get("zone")))) : s;
        s = call.has("start_ms") ? s.start(Instant.ofEpochMilli(call.get("start_ms").asLong())) : s;
        return withOptions(s, call);
    }

    private static ProducerRecord<byte[], byte[]> withOptions(Schedule<byte[]> schedule, JsonNode call) {
        Schedule<byte[]> s = schedule;
        s = call.has("end_ms") ? s.end(Instant.ofEpochMilli(call.get("end_ms").asLong())) : s;
        s = call.has("missed") ? s.missed(Schedule.Missed.valueOf(text(call.get("missed")).toUpperCase(Locale.ROOT))) : s;
        s = call.has("jitter_ms") ? s.jitter(Duration.ofMillis(call.get("jitter_ms").asLong())) : s;
        s = call.has("paused") ? s.paused() : s;
        return s.headers(headers(call.path("headers"))).toRecord(BYTES);
    }

    private static ConsumerRecord<byte[], byte[]> consumed(JsonNode vector) {
        JsonNode r = vector.get("record");
        return new ConsumerRecord<>(text(r.get("topic")), r.get("partition").asInt(), r.get("offset").asLong(),
                r.path("timestamp").asLong(), TimestampType.CREATE_TIME, -1, -1, bytes(r.get("key")), bytes(r.get("value")),
                headers(r.get("headers")), Optional.empty());
    }

    private Failure failure(JsonNode vector) {
        return new Failure(text(vector.at("/error/class")), text(vector.at("/error/message")), text(vector.at("/error/stack")),
                Instant.ofEpochMilli(vectors.get("now_ms").asLong()))
                .withRetryAfter(Duration.ofNanos(1000 * vector.at("/error/retry_after_us").asLong()));
    }

    private static Subscription subscription(JsonNode vector) {
        return new Subscription(List.of(text(vector.get("topic"))), text(vector.get("group")));
    }

    private static void check(JsonNode want, JsonNode payload, ProducerRecord<byte[], byte[]> got) {
        assertEquals(text(want.get("topic")), got.topic());
        assertEquals(headers(want.get("headers")), got.headers());
        assertArrayEquals(bytes(payload.get("key")), got.key());
        assertArrayEquals(bytes(payload.get("value")), got.value());
    }

    private Stream<JsonNode> all(String section) {
        List<JsonNode> all = new ArrayList<>();
        vectors.get(section).forEach(all::add);
        assertFalse(all.isEmpty(), section);
        return all.stream();
    }

    private Stream<DynamicTest> each(String section, Consumer<JsonNode> body) {
        return all(section).map(vector -> test(vector, body));
    }

    private Stream<DynamicTest> refused(String section, Consumer<JsonNode> body) {
        return each(section, vector -> assertThrows(IllegalArgumentException.class, () -> body.accept(vector), vector.toString()));
    }

    private static DynamicTest test(JsonNode vector, Consumer<JsonNode> body) {
        return DynamicTest.dynamicTest(vector.path("about").asText(vector.toString()), () -> body.accept(vector));
    }

    private static Headers headers(JsonNode pairs) {
        Headers headers = new RecordHeaders();
        pairs.forEach(pair -> headers.add(text(pair.get(0)), bytes(pair.get(1))));
        return headers;
    }

    private static List<String> texts(JsonNode array) {
        List<String> texts = new ArrayList<>();
        array.forEach(node -> texts.add(text(node)));
        return texts;
    }

    private static String text(JsonNode node) {
        byte[] bytes = bytes(node);
        return bytes == null ? null : new String(bytes, UTF_8);
    }

    private static byte[] bytes(JsonNode node) {
        if (node == null || node.isNull()) {
            return null;
        }
        if (node.has("hex")) {
            return HexFormat.of().parseHex(node.get("hex").asText());
        }
        if (node.has("repeat")) {
            return (node.get("repeat").asText().repeat(node.get("times").asInt()) + node.path("then").asText()).getBytes(UTF_8);
        }
        return node.asText().getBytes(UTF_8);
    }
}
