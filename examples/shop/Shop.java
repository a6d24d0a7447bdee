package shop;

import delayscheduler.Schedule;
import delayscheduler.spring.DelayTemplate;
import delayscheduler.spring.ScheduledRetry;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.kafka.annotation.KafkaListener;

@SpringBootApplication
class Shop {
    private final Map<String, String> orders = new ConcurrentHashMap<>();
    private final DelayTemplate delays;

    Shop(DelayTemplate delays) {
        this.delays = delays;
    }

    void place(String id) {
        orders.put(id, "open");
        delays.replace("orders", id, "close", id, Duration.ofMinutes(30));
    }

    void pay(String id) {
        orders.put(id, "paid");
        delays.cancel("orders", id, "close");
    }

    String status(String id) {
        return orders.get(id);
    }

    @KafkaListener(topics = "orders", groupId = "shop")
    void close(String id) {
        orders.replace(id, "open", "closed");
    }

    @ScheduledRetry(quickAttempts = 1)
    @KafkaListener(topics = "payments", groupId = "billing")
    void charge(String cents) {
        throw new IllegalStateException("the gateway is down");
    }

    void startReports() {
        delays.schedule(Schedule.cron("reports", "daily", "sales", "0 9 * * *"));
    }

    void stopReports() {
        delays.deleteSchedule("reports", "daily");
    }
}
