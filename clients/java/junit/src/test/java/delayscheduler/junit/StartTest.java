package delayscheduler.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledOnOs;
import org.junit.jupiter.api.condition.OS;
import org.junit.jupiter.api.io.TempDir;

/** Covers starts that fail. test/clients has the tests that need the scheduler. */
@DisabledOnOs(OS.WINDOWS)
class StartTest {
    @DelaySchedulerTest
    static class Defaults { }

    @DelaySchedulerTest(binary = "/missing/from-settings")
    static class OwnBinary { }

    @TempDir
    Path parent;

    @Test
    void missingBinaryNamesTheFix() {
        String message = failure("/missing/scheduler");
        assertTrue(message.contains("\"/missing/scheduler\"") && message.contains("DELAY_SCHEDULER_BINARY"), message);
    }

    @Test
    void failedStartShowsTheEndOfTheLog() {
        String message = failure("sh", "-c", "echo first >&2; seq 30 >&2; echo unknown flag >&2; exit 2");
        assertTrue(message.contains("ended before it was ready") && message.endsWith("30\nunknown flag"), message);
        assertFalse(message.contains("first"), message);
    }

    @Test
    void anotherProgramIsStopped() {
        String message = failure("sh", "-c", "echo hello; exec cat");
        assertTrue(message.contains("printed \"hello\""), message);
        assertEquals(List.of(), ProcessHandle.current().children().toList());
    }

    @Test
    void settingsTakePrecedenceOverTheEnvironment() {
        Map<String, String> environment = Map.of("DELAY_SCHEDULER_BINARY", "/missing/from-environment");
        Map.of(Defaults.class, "from-environment", OwnBinary.class, "from-settings").forEach((type, binary) -> {
            DelaySchedulerTest settings = type.getAnnotation(DelaySchedulerTest.class);
            String message = assertThrows(IllegalStateException.class, () -> Launch.start(settings, environment, "token")).getMessage();
            assertTrue(message.contains(binary), message);
        });
    }

    /** Returns the message of a start that must fail and leave no file. */
    private String failure(String binary, String... arguments) {
        Exception error = assertThrows(IllegalStateException.class, () -> BinaryServer.start(binary, List.of(arguments), parent));
        assertEquals(List.of(), List.of(parent.toFile().list()));
        return error.getMessage();
    }
}
