package contexts;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import delayscheduler.junit.DelaySchedulerTest;
import delayscheduler.junit.TestScheduler;
import delayscheduler.spring.DelayTemplate;
import delayscheduler.spring.ScheduledRetry;
import java.io.UncheckedIOException;
import java.time.Clock;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.TestContextManager;
import org.springframework.test.context.junit.jupiter.SpringJUnitConfig;

/** The classes in this file run in the order of their names. */
class Contexts {
    static final ZoneId BERLIN = ZoneId.of("Europe/Berlin");
    static TestScheduler first;

    @Configuration
    static class Empty { }

    @Configuration
    static class Broken {
        static TestScheduler scheduler;

        Broken(TestScheduler started) {
            scheduler = started;
            throw new IllegalStateException("broken on purpose");
        }
    }

    @Configuration
    @EnableAutoConfiguration
    static class OwnClock {
        final CompletableFuture<Instant> handled = new CompletableFuture<>();

        @Bean
        Clock businessClock() {
            return Clock.system(BERLIN);
        }

        @ScheduledRetry(permanent = IllegalStateException.class)
        @KafkaListener(topics = "payments", groupId = "billing")
        void charge(String value) {
            handled.complete(businessClock().instant());
            throw new IllegalStateException("declined");
        }
    }
}

@SpringJUnitConfig(Contexts.Empty.class)
@DelaySchedulerTest
class AFirstTest {
    @Test
    void getsTheSchedulersClock(TestScheduler scheduler, @Autowired TestScheduler bean, @Autowired Clock clock) {
        assertSame(bean, scheduler);
        Instant now = scheduler.advance(Duration.ofDays(30)).now();
        assertTrue(clock.millis() >= now.toEpochMilli());
        Contexts.first = scheduler;
    }
}

@SpringJUnitConfig(Contexts.Empty.class)
@DelaySchedulerTest(retrySteps = "1m")
class BOtherSettingsTest {
    @Test
    void getsAnotherScheduler(TestScheduler scheduler) {
        assertNotEquals(Contexts.first.bootstrapServers(), scheduler.bootstrapServers());
        assertTrue(scheduler.now().isBefore(Contexts.first.now().minus(Duration.ofDays(29))));
    }
}

@SpringJUnitConfig(Contexts.Empty.class)
@DelaySchedulerTest
@DirtiesContext
class CSameSettingsTest {
    @Nested
    class Inner {
        @Test
        void sharesTheRunningScheduler(TestScheduler scheduler) {
            assertSame(Contexts.first, scheduler);
            scheduler.advance(Duration.ofMinutes(1));
        }
    }
}

@SpringJUnitConfig(Contexts.Empty.class)
@DelaySchedulerTest
class DAfterDirtyContextTest {
    @Test
    void getsANewScheduler(TestScheduler scheduler) {
        assertNotSame(Contexts.first, scheduler);
        assertThrows(UncheckedIOException.class, Contexts.first::pending);
    }
}

class EBrokenContextTest {
    @SpringJUnitConfig(Contexts.Broken.class)
    @DelaySchedulerTest
    static class Subject { }

    @SpringJUnitConfig(Contexts.Empty.class)
    @DelaySchedulerTest(image = "delay-scheduler:missing")
    static class WithImage { }

    @Test
    void imageWithoutTestcontainersNamesTheDependency() {
        assertThrows(ClassNotFoundException.class, () -> Class.forName("org.testcontainers.Testcontainers"));
        var context = new TestContextManager(WithImage.class).getTestContext();
        String message = assertThrows(IllegalStateException.class, context::getApplicationContext).getCause().getMessage();
        assertTrue(message.contains("org.testcontainers:testcontainers"), message);
    }

    @Test
    void stopsItsScheduler() {
        assertThrows(IllegalStateException.class, new TestContextManager(Subject.class).getTestContext()::getApplicationContext);
        assertThrows(UncheckedIOException.class, Contexts.Broken.scheduler::pending);
    }
}

@SpringBootTest(classes = Contexts.OwnClock.class, properties = "spring.kafka.consumer.bootstrap-servers=")
@DelaySchedulerTest
class FOwnClockTest {
    @Autowired TestScheduler scheduler;
    @Autowired Contexts.OwnClock application;
    @Autowired Clock clock;
    @Value("${spring.kafka.consumer.bootstrap-servers}") String consumerAddress;

    @Test
    void listenerAndStarterSeeTheMovedTime(@Autowired DelayTemplate delays) throws Exception {
        assertEquals(scheduler.bootstrapServers(), consumerAddress);
        assertEquals(Contexts.BERLIN, clock.getZone());
        Instant due = clock.instant().plus(Duration.ofDays(30));
        delays.sendAt("payments", "payment-1", "1250", due);
        assertEquals(1, scheduler.advanceTo(due).sent("payments"));

        assertTrue(application.handled.get(1, TimeUnit.MINUTES).compareTo(due) >= 0);
        var letter = scheduler.awaitDeadLetter(Duration.ofMinutes(1));
        assertTrue(letter.time().compareTo(due) >= 0, letter.toString());
        assertEquals("payments-dlq", letter.topic());
        assertEquals("java.lang.IllegalStateException", letter.errorClass());
        assertEquals("declined", letter.message());
        assertEquals(1, letter.attempts());
        assertThrows(AssertionError.class, () -> scheduler.awaitDeadLetter(Duration.ZERO));
    }
}
