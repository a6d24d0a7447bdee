package delayscheduler;

import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.regex.MatchResult;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Finds the cron expressions of other dialects that the scheduler reads differently or dead-letters. */
final class CronWarnings {
    private static final int DAY = 3;
    private static final int MONTH = 4;
    private static final int WEEKDAY = 5;
    private static final int FIELDS = 6;
    private static final int[] LAST_VALUES = {59, 59, 23, 31, 12, 7};
    private static final String STOPS = ", so the scheduler dead-letters it: ";

    private static final List<String> NAMES = List.of("SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT", "SUN");
    private static final Pattern WEEKDAY_NUMBER = Pattern.compile("(?<![#/0-9])[0-7]");
    private static final Pattern LAST_WEEKDAY = Pattern.compile("(?<!#)L");
    private static final Pattern STEP = Pattern.compile("(?:\\*|([0-9]{1,2}))(?:-([0-9]{1,2}))?/([0-9]{1,6})");

    private CronWarnings() { }

    /** Returns the rest of a sentence that begins with the expression. */
    static Optional<String> of(String expression) {
        List<String> given = List.of(expression.strip().split("\\s+"));
        if (given.size() < FIELDS - 1) {
            return Optional.empty();
        }
        List<String> fields = new ArrayList<>(given);
        if (fields.size() < FIELDS) {
            fields.add(0, "0");
        }
        return shifted(given).or(() -> refused(fields)).or(() -> weekdays(fields));
    }

    private static Optional<String> shifted(List<String> given) {
        String joined = String.join(" ", given).replaceAll(" ?, ?", ",");
        if (!joined.equals(String.join(" ", given))) {
            return Optional.of("has a space within a list, which starts a new field: write \"" + joined + "\"");
        }
        if (given.size() == FIELDS && ("?".equals(given.get(2)) || "?".equals(given.get(MONTH)))) {
            String five = String.join(" ", given.subList(0, MONTH)) + " " + named(given.get(MONTH), 1);
            return Optional.of("has EventBridge's fields, from the minute to the year, but here six fields begin with the second: "
                    + "write \"" + five.replace('?', '*') + "\"");
        }
        return Optional.empty();
    }

    private static Optional<String> refused(List<String> fields) {
        if (LAST_WEEKDAY.matcher(fields.get(WEEKDAY).toUpperCase(Locale.ROOT)).find()) {
            return Optional.of("has L after a weekday" + STOPS + "write a name and #L, such as FRI#L");
        }
        if (restricts(fields.get(DAY)) && restricts(fields.get(WEEKDAY))) {
            return Optional.of("restricts both the day and the weekday" + STOPS + "put * in one of the two fields");
        }
        for (int i = 0; i < FIELDS; i++) {
            Matcher step = STEP.matcher(fields.get(i));
            while (step.find()) {
                if (isTooLong(step, i)) {
                    return Optional.of("has a step that is too long in " + step.group() + STOPS + "write one value, or use an interval");
                }
            }
        }
        return Optional.empty();
    }

    private static boolean isTooLong(MatchResult step, int field) {
        int lowest = field == DAY || field == MONTH ? 1 : 0;
        int first = step.group(1) == null ? lowest : Integer.parseInt(step.group(1));
        int last = step.group(2) == null ? LAST_VALUES[field] : Integer.parseInt(step.group(2));
        return first <= last && Integer.parseInt(step.group(3)) > Math.max(last - first, 1);
    }

    private static Optional<String> weekdays(List<String> fields) {
        String weekday = fields.get(WEEKDAY);
        if (weekday.contains("/")) {
            return Optional.of("has a step in its weekdays, which cron dialects count differently: list the days by name");
        }
        String own = named(weekday, 0);
        if (!"?".equals(fields.get(DAY)) || own.equals(weekday) || weekday.contains("0")) {
            return Optional.empty();
        }
        return Optional.of("has weekday numbers, and Sunday is 0 here and in Spring, but 1 in Quartz and EventBridge: write "
                + own + " to keep its days, or " + named(weekday, 1) + " for Quartz's");
    }

    private static String named(String weekday, int sunday) {
        return WEEKDAY_NUMBER.matcher(weekday).replaceAll(n -> NAMES.get(Math.max(Integer.parseInt(n.group()) - sunday, 0)));
    }

    private static boolean restricts(String field) {
        return !"*".equals(field) && !"?".equals(field);
    }
}
