package delayscheduler.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import delayscheduler.Subscription;
import java.time.Clock;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneOffset;
import java.util.List;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.producer.MockProducer;
import org.apache.kafka.clients.producer.Partitioner;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.junit.jupiter.api.Test;
import org.springframework.context.support.GenericApplicationContext;

class ClockTest {
    private static final Clock FIXED = Clock.fixed(Instant.parse("2100-01-01T00:00:00Z"), ZoneOffset.UTC);

    private final ConsumerRecord<byte[], byte[]> record = new ConsumerRecord<>("payments", 0, 0, null, null);

    @Test
    void onlyTheNamedBeanReplacesTheSystemClock() {
        assertEquals(Clock.systemUTC(), clockWithBean("clock"));
        assertEquals(FIXED, clockWithBean("delaySchedulerClock"));
    }

    @Test
    void deadlineIsComparedWithTheClock() {
        record.headers().add("delay-deadline", Long.toString(FIXED.millis() + 1000).getBytes(UTF_8));
        Delivery delivery = new Delivery(record, false, FIXED);
        assertFalse(delivery.expiresWithin(Duration.ofMillis(1000)));
        assertTrue(delivery.expiresWithin(Duration.ofMillis(1001)));
    }

    @Test
    void failureTimeIsReadFromTheClock() {
        Delivery delivery = new Delivery(record, false, FIXED);
        delivery.fail(new Verdict(new IllegalStateException(), null));
        var producer = new MockProducer<>(true, (Partitioner) null, new ByteArraySerializer(), new ByteArraySerializer());
        delivery.write().send(new Subscription(List.of("payments"), "billing"), producer);
        byte[] time = producer.history().get(0).headers().lastHeader("first-failure-time").value();
        assertEquals(Long.toString(FIXED.millis()), new String(time, UTF_8));
    }

    private static Clock clockWithBean(String name) {
        try (var context = new GenericApplicationContext()) {
            context.registerBean(name, Clock.class, () -> FIXED);
            context.refresh();
            return RetryRegistry.clock(context);
        }
    }
}
