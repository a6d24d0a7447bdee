import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Instant;
import java.time.ZoneId;
import java.time.ZonedDateTime;
import java.util.Date;
import java.util.StringJoiner;
import java.util.TimeZone;
import java.util.concurrent.Callable;
import java.util.function.UnaryOperator;

/**
 * Reads lines of a cron expression, a zone and epoch milliseconds, separated by tabs. For each it prints Spring's next
 * times, a tab and Quartz's. A library that refuses the expression has none.
 */
public class NextTimes {
    public static void main(String[] args) throws Exception {
        int count = Integer.parseInt(args[0]);
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] parts = line.split("\t");
            ZoneId zone = ZoneId.of(parts[1]);
            Instant after = Instant.ofEpochMilli(Long.parseLong(parts[2]));
            System.out.println(times(() -> spring(parts[0], zone), after, count) + "\t" + times(() -> quartz(parts[0], zone), after, count));
        }
    }

    static UnaryOperator<Instant> spring(String text, ZoneId zone) {
        var cron = org.springframework.scheduling.support.CronExpression.parse(text);
        return after -> {
            ZonedDateTime next = cron.next(after.atZone(zone));
            return next == null ? null : next.toInstant();
        };
    }

    static UnaryOperator<Instant> quartz(String text, ZoneId zone) throws Exception {
        var cron = new org.quartz.CronExpression(text);
        cron.setTimeZone(TimeZone.getTimeZone(zone));
        return after -> {
            Date next = cron.getNextValidTimeAfter(Date.from(after));
            return next == null ? null : next.toInstant();
        };
    }

    static String times(Callable<UnaryOperator<Instant>> parse, Instant after, int count) {
        StringJoiner all = new StringJoiner(" ");
        try {
            UnaryOperator<Instant> next = parse.call();
            Instant at = next.apply(after);
            for (int i = 0; i < count && at != null; i++) {
                all.add(Long.toString(at.toEpochMilli()));
                at = next.apply(at);
            }
        } catch (Exception refused) {
            return "";
        }
        return all.toString();
    }
}
