package plain;

import static org.junit.jupiter.api.Assertions.assertEquals;

import delayscheduler.junit.DelaySchedulerTest;
import delayscheduler.junit.TestScheduler;
import java.time.Duration;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;

@DelaySchedulerTest(config = "testdata/ladder.yaml")
class LadderTest {
    @Test
    void awaitsRetryInTheLadderOfTheFile(TestScheduler scheduler) {
        Map<String, Object> settings = Map.of("bootstrap.servers", scheduler.bootstrapServers());
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            var failure = new ProducerRecord<>("payments.retry.1h", "payment-1", "1999");
            failure.headers().add("retry-count", new byte[] {'1'});
            producer.send(failure);
        }

        var retry = scheduler.awaitRetry(Duration.ofSeconds(30));
        assertEquals(retry.timestamp().plus(Duration.ofHours(1)), retry.due());
        assertEquals(Map.of("payments", 1), scheduler.advance(Duration.ofHours(1)).sent());
    }
}
