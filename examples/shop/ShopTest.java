package shop;

import static java.time.Duration.ofDays;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMinutes;
import static java.time.Duration.ofSeconds;
import static java.time.temporal.ChronoUnit.DAYS;
import static org.awaitility.Awaitility.await;
import static org.junit.jupiter.api.Assertions.assertEquals;

import delayscheduler.junit.DelaySchedulerTest;
import delayscheduler.junit.TestScheduler;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.core.KafkaTemplate;

@SpringBootTest
@DelaySchedulerTest(config = "scheduler.yaml")
class ShopTest {
    @Autowired TestScheduler scheduler;
    @Autowired KafkaTemplate<String, String> kafka;
    @Autowired Shop shop;

    @Test
    void unpaidOrderIsClosedAfter30Minutes() {
        shop.place("order-1");

        assertEquals(0, scheduler.advance(ofMinutes(29)).sent("orders"));
        assertEquals("open", shop.status("order-1"));

        assertEquals(1, scheduler.advance(ofMinutes(2)).sent("orders"));
        await().until(() -> shop.status("order-1").equals("closed"));
    }

    @Test
    void paidOrderIsNeverClosed() {
        shop.place("order-2");
        shop.pay("order-2");

        assertEquals(0, scheduler.advance(ofDays(30)).sent("orders"));
        assertEquals(List.of(), scheduler.pending());
        assertEquals("paid", shop.status("order-2"));
    }

    @Test
    void failingPaymentIsRetriedAndDeadLettered() {
        kafka.send("payments", "payment-1", "1250");

        for (Duration step : List.of(ofSeconds(30), ofMinutes(5), ofHours(1))) {
            var retry = scheduler.awaitRetry(ofSeconds(30));
            assertEquals(retry.timestamp().plus(step), retry.due());
            scheduler.advance(step);
        }

        var letter = scheduler.awaitDeadLetter(ofSeconds(30));
        assertEquals("payment-1", letter.key());
        assertEquals("MAX_RETRY_EXCEEDED", letter.reason());
    }

    @Test
    void dailyReportRunsSevenTimesInAWeek() {
        scheduler.advanceTo(scheduler.now().truncatedTo(DAYS).plus(ofHours(36))); // noon, far from a run
        shop.startReports();
        assertEquals(7, scheduler.advance(ofDays(7)).sent("reports"));
        shop.stopReports();
    }
}
