package shop;

import delayscheduler.spring.DelayTemplate;
import delayscheduler.spring.ScheduledRetry;
import java.time.Duration;
import org.springframework.aot.AotDetector;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.kafka.annotation.KafkaListener;

/** A service for spring_aot_test.go. It sends a delayed record, and then fails the record that it has read. */
@SpringBootApplication
public class Shop {
    private final DelayTemplate delays;

    Shop(DelayTemplate delays) {
        this.delays = delays;
    }

    public static void main(String[] args) {
        SpringApplication.run(Shop.class, args);
    }

    @ScheduledRetry(quickAttempts = 1)
    @KafkaListener(topics = "${topic}", groupId = "${topic}")
    void charge(String topic) {
        delays.sendAfter(topic, "key", "generated: " + AotDetector.useGeneratedArtifacts(), Duration.ofHours(1));
        throw new IllegalStateException("no answer");
    }
}
