package rebalance;

import delayscheduler.spring.ScheduledRetry;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.KafkaListenerEndpointRegistry;
import org.springframework.kafka.listener.BatchListenerFailedException;
import org.springframework.kafka.listener.ConcurrentMessageListenerContainer;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;

/** Listeners that fail often while a consumer of their group leaves and joins. Each prints "> LISTENER NUMBER" for a success. */
@SpringBootApplication
@EnableScheduling
@ScheduledRetry(quickPauseMs = 1)
public class Churn {
    static final String COOPERATIVE = "partition.assignment.strategy=org.apache.kafka.clients.consumer.CooperativeStickyAssignor";
    static final Map<String, Integer> CALLS = new ConcurrentHashMap<>();

    @Autowired
    KafkaListenerEndpointRegistry containers;

    public static void main(String[] args) {
        SpringApplication.run(Churn.class, args);
    }

    /** Every third record fails once, and every twentieth three times. */
    static void handle(String listener, int number) throws InterruptedException {
        Thread.sleep(10); // The records must last through several rebalances.
        int failures = number % 20 == 0 ? 3 : number % 3 == 0 ? 1 : 0;
        if (CALLS.merge(listener + number, 1, Integer::sum) <= failures) {
            throw new IllegalStateException("no answer");
        }
        System.out.println("> " + listener + " " + number);
    }

    @Scheduled(initialDelay = 1000, fixedDelay = 1500)
    void rebalance() {
        for (var container : containers.getListenerContainers()) {
            var consumer = ((ConcurrentMessageListenerContainer<?, ?>) container).getContainers().get(0);
            if (consumer.isRunning()) {
                consumer.stop();
            } else {
                consumer.start();
            }
        }
    }

    @KafkaListener(topics = "${p}-eager", groupId = "${p}-eager", concurrency = "2")
    void eager(String number) throws InterruptedException {
        handle("eager", Integer.parseInt(number));
    }

    @KafkaListener(topics = "${p}-cooperative", groupId = "${p}-cooperative", concurrency = "2", properties = COOPERATIVE)
    void cooperative(String number) throws InterruptedException {
        handle("cooperative", Integer.parseInt(number));
    }

    @KafkaListener(topics = "${p}-batch", groupId = "${p}-batch", concurrency = "2", properties = COOPERATIVE, batch = "true")
    void batch(List<String> numbers) throws InterruptedException {
        for (int i = 0; i < numbers.size(); i++) {
            try {
                handle("batch", Integer.parseInt(numbers.get(i)));
            } catch (IllegalStateException e) {
                throw new BatchListenerFailedException("failed", e, i);
            }
        }
    }
}
