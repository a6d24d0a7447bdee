package example;

import delayscheduler.EventHeaders;
import delayscheduler.spring.DelayTemplate;
import delayscheduler.spring.ScheduledRetry;
import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.TimeoutException;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;

/** Sends a few delayed payments and charges them. The key of a payment selects its outcome. */
@SpringBootApplication
public class Billing {
    static class CardDeclinedException extends RuntimeException {
        private static final long serialVersionUID = 1L;

        CardDeclinedException(String message) {
            super(message);
        }
    }

    public static void main(String[] args) {
        SpringApplication.run(Billing.class, args);
    }

    @ScheduledRetry(permanent = CardDeclinedException.class)
    @KafkaListener(topics = "payments")
    void charge(ConsumerRecord<String, String> payment) throws TimeoutException {
        String id = String.valueOf(payment.key());
        int retries = EventHeaders.attempt(payment.headers());
        if (id.startsWith("refused")) {
            throw new CardDeclinedException("the card was stolen");
        }
        if (id.startsWith("down") || id.startsWith("flaky") && retries == 0) {
            throw new TimeoutException("no answer");
        }
        System.out.println("charged " + id + ": " + payment.value() + " cents, retries: " + retries);
    }

    @Bean
    ApplicationRunner pay(DelayTemplate delays) {
        return args -> {
            delays.sendAfter("payments", "fine-1", "1250", Duration.ofSeconds(2));
            delays.sendAt("payments", "flaky-1", "1250", Instant.now().plusSeconds(2));
            delays.sendAfter("payments", "refused-1", "1250", Duration.ofSeconds(2));

            delays.replace("payments", "moved-1", "charge-moved-1", "100", Duration.ofHours(1));
            delays.replace("payments", "moved-1", "charge-moved-1", "200", Duration.ofSeconds(2));

            delays.replace("payments", "cancelled-1", "charge-cancelled-1", "1250", Duration.ofHours(1));
            delays.cancel("payments", "cancelled-1", "charge-cancelled-1");
        };
    }
}
