package delayscheduler;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import java.util.ArrayList;
import java.util.EnumMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.header.Headers;
import org.apache.kafka.common.header.internals.RecordHeader;
import org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.kafka.common.serialization.Serializer;

/**
 * A recurring record. Each run has the schedule's name as its key, and the schedule's value.
 * It is immutable: each method returns a changed copy. An invalid argument throws IllegalArgumentException.
 *
 * @param <V> the type of the value
 */
public final class Schedule<V> {
    /** Says which of the runs that were missed during downtime are sent afterwards. */
    public enum Missed { LATEST, ALL, NONE }

    /** The schedule-* headers, in the order in which they are written. */
    private enum Option { CRON, EVERY, ZONE, START, END, MISSED, JITTER, PAUSED }

    private static final System.Logger LOG = System.getLogger(Schedule.class.getName());
    private static final Duration SHORTEST_INTERVAL = Duration.ofSeconds(1);
    /** The scheduler takes no interval of over about 292 years. */
    private static final int MAX_MONTHS = 292 * 12 - 1;
    private static final int MAX_DAYS = 106_751;

    private final String topic;
    private final String name;
    private final V value;
    private final Map<Option, Object> options;
    private final List<Header> own;

    private Schedule(String topic, String name, V value, Map<Option, Object> options, List<Header> own) {
        this.topic = topic;
        this.name = name;
        this.value = value;
        this.options = options;
        this.own = own;
    }

    /**
     * Runs by a cron expression: five fields, six with leading seconds, or a name such as "@daily".
     * It logs a warning if the expression seems to be in another dialect, such as Quartz's or EventBridge's.
     */
    public static <V> Schedule<V> cron(String topic, String name, V value, String expression) {
        String text = Objects.requireNonNull(expression, "expression").strip();
        int fields = text.split("\\s+").length;
        Checks.require(text.startsWith("@") || fields == 5 || fields == 6,
                "the cron expression \"" + text + "\" is not valid: use five fields, six with leading seconds, or a name such as @daily");
        CronWarnings.of(text)
                .ifPresent(why -> LOG.log(Level.WARNING, "the schedule " + name + ": cron expression \"" + text + "\" " + why));
        return of(topic, name, value).with(Option.CRON, text);
    }

    /** Runs at an interval of elapsed time, a second or more, counted from the start or else from the epoch. */
    public static <V> Schedule<V> every(String topic, String name, V value, Duration interval) {
        long millis = Checks.millis("interval", interval);
        Checks.require(interval.compareTo(SHORTEST_INTERVAL) >= 0, "the interval " + interval + " is too short: use a second or more");
        return of(topic, name, value).with(Option.EVERY, millis + "ms");
    }

    /**
     * Runs at the start, and then every so many calendar days at its local time, also after the clocks have changed. A week is 7 days.
     * The start's zone must have a name, such as Europe/Berlin, or be UTC.
     */
    public static <V> Schedule<V> everyDays(String topic, String name, V value, int days, ZonedDateTime start) {
        Checks.require(days >= 1 && days <= MAX_DAYS, "the interval of " + days + " days is not valid: use 1 to " + MAX_DAYS);
        return of(topic, name, value).byCalendar(days + (days == 1 ? " calendar day" : " calendar days"), start);
    }

    /**
     * Runs at the start, and then every so many months on its day and at its local time. A year is 12 months. A day that a month lacks
     * becomes that month's last. The start's zone must have a name, such as Europe/Berlin, or be UTC.
     */
    public static <V> Schedule<V> everyMonths(String topic, String name, V value, int months, ZonedDateTime start) {
        Checks.require(months >= 1 && months <= MAX_MONTHS, "the interval of " + months + " months is not valid: use 1 to " + MAX_MONTHS);
        return of(topic, name, value).byCalendar(months + "mo", start);
    }

    /** Returns the record that deletes a schedule. */
    public static ProducerRecord<byte[], byte[]> delete(String topic, String name) {
        return of(topic, name, null).record(null, new RecordHeaders());
    }

    /** Sets the time zone of the cron expression, the days or the months. The default is UTC. */
    public Schedule<V> zone(ZoneId zone) {
        if (ZoneId.getAvailableZoneIds().contains(zone.getId())) {
            return with(Option.ZONE, zone.getId());
        }
        Checks.require(ZoneOffset.UTC.equals(zone.normalized()), "the zone " + zone + " is an offset: use a name such as Europe/Berlin");
        return with(Option.ZONE, "UTC");
    }

    /**
     * Allows no run before this time. A new schedule gets its first run once, even if that is up to 60 s old, or up to a day with an
     * interval of a day or more.
     */
    public Schedule<V> start(Instant time) {
        return with(Option.START, Checks.millis("start", time));
    }

    /** Allows no run after this time. With an end before the start, the schedule has no runs. */
    public Schedule<V> end(Instant time) {
        return with(Option.END, Checks.millis("end", time));
    }

    /**
     * Chooses the runs that are sent after downtime. The default is all for an interval of a day or more that has a start, and otherwise
     * the latest.
     */
    public Schedule<V> missed(Missed missed) {
        return with(Option.MISSED, missed.name().toLowerCase(Locale.ROOT));
    }

    /** Makes each run later by up to this much. */
    public Schedule<V> jitter(Duration jitter) {
        return with(Option.JITTER, Checks.millis("jitter", jitter) + "ms");
    }

    /** Stops the runs, and none counts as missed. To resume, write the schedule without this. That ends no operator's pause. */
    public Schedule<V> paused() {
        return with(Option.PAUSED, true);
    }

    /** Adds a header to every run. */
    public Schedule<V> header(String name, String text) {
        return headers(List.of(new RecordHeader(name, text == null ? null : text.getBytes(UTF_8))));
    }

    /** Adds headers to every run. Those of an earlier delivery or failure are left out. */
    public Schedule<V> headers(Iterable<Header> headers) {
        List<Header> all = new ArrayList<>(own);
        all.addAll(EventHeaders.own(headers));
        return new Schedule<>(topic, name, value, options, all);
    }

    /** Returns the record that creates or changes the schedule. The serializer is given the target topic. */
    public ProducerRecord<byte[], byte[]> toRecord(Serializer<? super V> values) {
        Headers headers = new RecordHeaders(own);
        byte[] bytes = value == null ? null : values.serialize(topic, headers, value);
        EventHeaders.add(headers, "target-topic", topic);
        options.forEach((option, text) -> EventHeaders.add(headers, "schedule-" + option.name().toLowerCase(Locale.ROOT), text));
        return record(bytes == null ? new byte[0] : bytes, headers); // A null value would delete the schedule.
    }

    private ProducerRecord<byte[], byte[]> record(byte[] bytes, Headers headers) {
        return new ProducerRecord<>(Checks.topic(topic + "-schedule"), null, name.getBytes(UTF_8), bytes, headers);
    }

    private static <V> Schedule<V> of(String topic, String name, V value) {
        return new Schedule<>(Checks.topic(topic), Checks.delayName(name), value, new EnumMap<>(Option.class), List.of());
    }

    private Schedule<V> byCalendar(String interval, ZonedDateTime start) {
        Checks.require(start != null, "the interval of " + interval + " has no start: give the time and zone of the first run");
        return with(Option.EVERY, interval).zone(start.getZone()).start(start.toInstant());
    }

    private Schedule<V> with(Option option, Object text) {
        Map<Option, Object> all = new EnumMap<>(options);
        all.put(option, text);
        return new Schedule<>(topic, name, value, all, own);
    }
}
