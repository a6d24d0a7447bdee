package replicas;

import jakarta.persistence.Entity;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.Id;
import jakarta.persistence.PreUpdate;
import jakarta.persistence.Version;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalEventListener;

/** One replica of a service whose table says which timers and schedules must fire. The replicas share a sequence of steps. */
@SpringBootApplication
public class Replica {
    private static final int THREADS = 2;

    /** A row that the replicas change. A null timer or schedule must not fire. */
    @Entity(name = "item")
    public static class Item {
        @Id int id;
        @Version int version;
        String timer;
        String schedule;
        int step;
        transient Runnable onUpdate = () -> { };

        @PreUpdate
        void update() {
            onUpdate.run();
        }
    }

    /** A row that is only locked. Hibernate checks and increments its version after the flush. */
    @Entity(name = "guard")
    public static class Guard {
        @Id int id;
        @Version int version;
    }

    record BeforeCommit(Runnable work) { }

    record AfterCommit(Runnable work) { }

    public static void main(String[] args) throws InterruptedException {
        ApplicationContext context = SpringApplication.run(Replica.class, args);
        JdbcTemplate sql = context.getBean(JdbcTemplate.class);
        System.out.println("the replica is ready");
        while (sql.queryForList("SELECT 1 FROM plan").isEmpty()) {
            Thread.sleep(50);
        }
        var threads = Executors.newFixedThreadPool(THREADS);
        List<CompletableFuture<Void>> workers =
                Stream.generate(() -> CompletableFuture.runAsync(() -> work(context, sql), threads)).limit(THREADS).toList();
        threads.shutdown();
        workers.forEach(CompletableFuture::join);
        System.out.println("the replica is done");
    }

    private static void work(ApplicationContext context, JdbcTemplate sql) {
        var plan = sql.queryForMap("SELECT * FROM plan");
        while (System.currentTimeMillis() < (long) plan.get("stop")) {
            int number = sql.queryForObject("SELECT nextval('steps')", Integer.class);
            if (number >= (int) plan.get("steps")) {
                return;
            }
            new Step(context, (long) plan.get("seed"), number, Instant.ofEpochMilli((long) plan.get("due"))).run();
        }
    }

    @Bean
    static JpaTransactionManager jpa(EntityManagerFactory factory) {
        return new JpaTransactionManager(factory);
    }

    @Bean
    static JdbcTransactionManager jdbc(DataSource source) {
        return new JdbcTransactionManager(source);
    }

    @TransactionalEventListener(phase = TransactionPhase.BEFORE_COMMIT)
    void on(BeforeCommit event) {
        event.work().run();
    }

    @TransactionalEventListener
    void on(AfterCommit event) {
        event.work().run();
    }
}
