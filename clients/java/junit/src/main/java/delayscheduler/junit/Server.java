package delayscheduler.junit;

import java.net.URI;
import java.time.Duration;
import java.util.List;

/** A running "scheduler dev" that is ready. */
interface Server extends AutoCloseable {
    /** Only a hang takes this long. */
    Duration START_TIMEOUT = Duration.ofMinutes(1);
    /** How many lines of the log an error shows. */
    int LOG_LINES = 20;

    String brokers();

    URI http();

    /** Stops it and deletes its data. It may be called again. */
    @Override
    void close();

    /** Returns the end of a log, for an error's message. */
    static String tail(String log) {
        List<String> lines = log.lines().toList();
        if (lines.isEmpty()) {
            return "Its log is empty";
        }
        return "Its log ends with:\n" + String.join("\n", lines.subList(Math.max(0, lines.size() - LOG_LINES), lines.size()));
    }
}
