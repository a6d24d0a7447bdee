package compare;

import delayscheduler.Schedule;
import delayscheduler.spring.DelayTemplate;
import delayscheduler.spring.ScheduledRetry;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.listener.adapter.RecordFilterStrategy;
import org.springframework.transaction.support.TransactionTemplate;

/** Cancels timers in transactions, and has listeners whose filter remembers an id too early. It shares the package of its Ledger. */
@SpringBootApplication
@ScheduledRetry(quickPauseMs = 1)
public class Orders {
    public static void main(String[] args) {
        SpringApplication.run(Orders.class, args);
    }

    /** Each order's name says how its transaction ends. */
    @Bean
    ApplicationRunner pay(DelayTemplate delays, @Value("${p}-orders") String topic) {
        return args -> {
            for (String order : List.of("committed", "rolled-back", "renewed")) {
                Schedule<String> schedule = Schedule.cron(topic, order, order, "@daily");
                delays.replace(topic, order, "close-" + order, order, Duration.ofSeconds(1));
                delays.schedule(schedule);
                new TransactionTemplate(new Ledger()).executeWithoutResult(status -> {
                    delays.cancel(topic, order, "close-" + order);
                    delays.deleteSchedule(topic, order);
                    if (order.equals("rolled-back")) {
                        status.setRollbackOnly();
                    } else if (order.equals("renewed")) {
                        delays.replace(topic, order, "close-" + order, "renewed again", Duration.ofSeconds(1));
                        delays.schedule(schedule);
                    }
                });
            }
            delays.sendAfter(topic, "last", "last", Duration.ofSeconds(2));
            System.out.println("all orders are written");
        };
    }

    @Bean
    static RecordFilterStrategy<Object, Object> newIds() {
        Set<Object> seen = ConcurrentHashMap.newKeySet();
        return record -> !seen.add(record.key());
    }

    @KafkaListener(topics = "${p}-one", groupId = "${p}-one", filter = "newIds")
    void one(String payment) {
        throw new IllegalStateException("no answer");
    }

    @KafkaListener(topics = "${p}-batch", groupId = "${p}-batch", filter = "newIds", batch = "true")
    void batch(List<String> payments) {
        payments.forEach(this::one);
    }
}
