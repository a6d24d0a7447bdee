package replicas;

import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NESTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;

import delayscheduler.Delayed;
import delayscheduler.Schedule;
import delayscheduler.spring.DelayTemplate;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.LockModeType;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.SplittableRandom;
import org.springframework.context.ApplicationContext;
import org.springframework.dao.OptimisticLockingFailureException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;
import replicas.Replica.AfterCommit;
import replicas.Replica.BeforeCommit;
import replicas.Replica.Guard;
import replicas.Replica.Item;

/** One random transaction. It changes a row, and makes the same change to the row's timer and schedule. */
final class Step {
    /** Consecutive steps share a row, so they run at once. There are few, so that a wrong write is often the row's last. */
    private static final int STEPS_PER_ROW = 3;

    /** How the row is locked. OPTIMISTIC and NO_BEAN take the lock only in the flush. */
    private enum Access { PESSIMISTIC, OPTIMISTIC, JDBC, NO_BEAN }

    /** Where the change is made. */
    private enum Place { BODY, SEND_ASYNC, BEFORE_COMMIT, BEFORE_COMMIT_EVENT, ENTITY_LISTENER, NEW_AFTER_COMMIT, AROUND_SAVEPOINT }

    private enum End { COMMIT, THROW, ROLLBACK_ONLY, CALLBACK_THROWS, FLUSH_FAILS, STALE_LOCK, WRITE_FAILS }

    private final ApplicationContext context;
    private final DelayTemplate delays;
    private final JdbcTemplate sql;
    private final EntityManager entities;
    private final PlatformTransactionManager manager;
    private final String topic;
    private final SplittableRandom random;
    private final int number;
    private final int row;
    private final Instant due;
    private final Access access;
    private final Place place;
    private final End end;

    Step(ApplicationContext context, long seed, int number, Instant due) {
        this.context = context;
        this.number = number;
        this.due = due;
        row = number / STEPS_PER_ROW;
        random = new SplittableRandom(seed << 32 | number);
        delays = context.getBean(DelayTemplate.class);
        sql = context.getBean(JdbcTemplate.class);
        topic = context.getEnvironment().getProperty("topic");
        EntityManagerFactory factory = context.getBean(EntityManagerFactory.class);
        entities = SharedEntityManagerCreator.createSharedEntityManager(factory);
        access = any(List.of(Access.values()));
        end = random.nextInt(5) < 3 ? End.COMMIT : any(List.of(End.values()).stream().filter(this::allows).toList());
        place = any(List.of(Place.values()).stream().filter(this::allows).toList());
        manager = access == Access.NO_BEAN ? new JpaTransactionManager(factory)
                : context.getBean(access == Access.JDBC ? "jdbc" : "jpa", PlatformTransactionManager.class);
    }

    private boolean allows(End candidate) {
        return switch (candidate) {
            case CALLBACK_THROWS -> access != Access.NO_BEAN;
            case STALE_LOCK -> access == Access.PESSIMISTIC || access == Access.OPTIMISTIC;
            case FLUSH_FAILS -> access != Access.JDBC;
            default -> true;
        };
    }

    private boolean allows(Place candidate) {
        return switch (candidate) {
            case BODY -> true;
            // sendAsync goes at once, so it needs the lock, and no rollback undoes it.
            case SEND_ASYNC -> end == End.COMMIT && (access == Access.PESSIMISTIC || access == Access.JDBC);
            case BEFORE_COMMIT, BEFORE_COMMIT_EVENT -> access != Access.NO_BEAN;
            case ENTITY_LISTENER -> access == Access.PESSIMISTIC || access == Access.OPTIMISTIC;
            case NEW_AFTER_COMMIT -> end == End.COMMIT;
            case AROUND_SAVEPOINT -> access == Access.JDBC;
        };
    }

    /** Prints the step and its outcome. Only a conflict between the replicas may differ from the plan. */
    void run() {
        String outcome = "committed";
        try {
            transaction(PROPAGATION_REQUIRED, this::body);
        } catch (RuntimeException e) {
            outcome = end != End.COMMIT ? "failed" : e instanceof OptimisticLockingFailureException ? "conflict" : e.toString();
        }
        if (random.nextInt(16) == 0) {
            setTimerReadOnly();
        }
        System.out.printf("> row-%d step-%d %s %s %s %s%n", row, number, access, place, end, outcome);
    }

    private void body() {
        if (end == End.WRITE_FAILS) {
            // It is too large for the producer. As the first write, it leaves no other in force.
            delays.replace(topic, "large", "close", "x".repeat(2 << 20), due);
        }
        switch (place) {
            case BEFORE_COMMIT -> beforeCommit(this::change);
            case BEFORE_COMMIT_EVENT -> context.publishEvent(new BeforeCommit(this::change));
            case NEW_AFTER_COMMIT -> context.publishEvent(new AfterCommit(() -> transaction(PROPAGATION_REQUIRES_NEW, this::change)));
            case AROUND_SAVEPOINT -> {
                change();
                failInner(PROPAGATION_NESTED, this::change);
            }
            default -> change();
        }
        if (random.nextInt(4) == 0) {
            receipt();
        }
        switch (end) {
            case THROW -> refuse();
            case ROLLBACK_ONLY -> failInner(PROPAGATION_REQUIRED, () -> { });
            case CALLBACK_THROWS -> beforeCommit(Step::refuse);
            case FLUSH_FAILS -> entities.find(Item.class, row).step = -1;
            case STALE_LOCK -> {
                entities.find(Guard.class, number, LockModeType.OPTIMISTIC_FORCE_INCREMENT);
                transaction(PROPAGATION_REQUIRES_NEW, () -> sql.update("UPDATE guard SET version = version + 1 WHERE id = ?", number));
            }
            default -> { }
        }
    }

    private void change() {
        String timer = random.nextInt(3) == 0 ? null : "timer-" + row + "-" + number + "-" + random.nextInt(1000);
        String run = random.nextInt(3) == 0 ? null : "run-" + row + "-" + number + "-" + random.nextInt(1000);
        List<Runnable> writes = writes(timer, run);
        if (access == Access.JDBC) {
            sql.update("UPDATE item SET timer = ?, schedule = ?, version = version + 1 WHERE id = ?", timer, run, row);
        } else {
            Item item = entities.find(Item.class, row, access == Access.PESSIMISTIC ? LockModeType.PESSIMISTIC_WRITE : LockModeType.NONE);
            item.timer = timer;
            item.schedule = run;
            item.step = end == End.FLUSH_FAILS ? -1 : number + 1;
            if (place == Place.ENTITY_LISTENER) {
                item.onUpdate = () -> writes.forEach(Runnable::run);
                return;
            }
        }
        writes.forEach(Runnable::run);
    }

    /** Returns the calls that lead to this timer and run, often after calls that they must override. */
    private List<Runnable> writes(String timer, String run) {
        String key = "row-" + row;
        Delayed<String, String> cancel = Delayed.cancel(topic, key, "close");
        Schedule<String> schedule = Schedule.every(topic, key, run == null ? "paused" : run, Duration.ofDays(1)).start(due);
        List<Runnable> writes = new ArrayList<>();
        if (random.nextBoolean()) {
            writes.add(() -> delays.replace(topic, key, "close", "overridden", due));
            writes.add(() -> delays.send(cancel));
            writes.add(() -> delays.deleteSchedule(topic, key));
        }
        Delayed<String, String> last = timer == null ? cancel : Delayed.at(topic, key, timer, due).named("close");
        writes.add(place == Place.SEND_ASYNC ? () -> delays.sendAsync(last) : () -> delays.send(last));
        Runnable stop = random.nextBoolean() ? () -> delays.pause(schedule) : () -> delays.deleteSchedule(topic, key);
        writes.add(run == null ? stop : () -> delays.schedule(schedule));
        return writes;
    }

    /** Adds a row that no other step changes, and sets its timer from afterCommit. */
    private void receipt() {
        String timer = "receipt-" + number;
        sql.update("INSERT INTO item (id, timer) VALUES (?, ?)", -1 - number, timer);
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                if (!delays.replace(topic, timer, "close", timer, due).hasOffset()) {
                    throw new IllegalStateException("a call in afterCommit did not go at once");
                }
            }
        });
    }

    /** A read-only transaction must write its timer, and must not flush its change. */
    private void setTimerReadOnly() {
        String timer = "read-only-" + number;
        int id = Integer.MIN_VALUE + number;
        sql.update("INSERT INTO item (id, timer) VALUES (?, ?)", id, timer);
        var readOnly = new TransactionTemplate(manager);
        readOnly.setReadOnly(true);
        readOnly.executeWithoutResult(status -> {
            entities.find(Item.class, id).timer = "flushed";
            delays.replace(topic, timer, "close", timer, due);
        });
    }

    private void transaction(int propagation, Runnable work) {
        new TransactionTemplate(manager, new DefaultTransactionDefinition(propagation)).executeWithoutResult(status -> work.run());
    }

    private void failInner(int propagation, Runnable work) {
        try {
            transaction(propagation, () -> {
                work.run();
                refuse();
            });
        } catch (UnsupportedOperationException expected) {
            // The outer transaction goes on.
        }
    }

    private static void beforeCommit(Runnable work) {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void beforeCommit(boolean readOnly) {
                work.run();
            }
        });
    }

    private static void refuse() {
        throw new UnsupportedOperationException("the step is refused");
    }

    private <T> T any(List<T> choices) {
        return choices.get(random.nextInt(choices.size()));
    }
}
