package recoverer;

import static java.nio.charset.StandardCharsets.UTF_8;

import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.header.internals.RecordHeaders;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.DeadLetterPublishingRecoverer;
import org.springframework.kafka.listener.DeadLetterPublishingRecoverer.SingleRecordHeader;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.kafka.support.KafkaUtils;
import org.springframework.util.backoff.FixedBackOff;

/** Surrounds the recipe of docs/guides/dialects.md. It prints "> GROUP PAYMENT" for each call, and every call fails. */
@SpringBootApplication
public class Billing {
    static class Gateway {
        void charge(String payment) {
            System.out.println("> " + KafkaUtils.getConsumerGroupId() + " " + payment);
            throw new IllegalStateException("no answer");
        }
    }

    private final Gateway gateway = new Gateway();

    public static void main(String[] args) {
        SpringApplication.run(Billing.class, args);
    }

    // RECIPE
}
