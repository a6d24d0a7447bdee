package delayscheduler.junit;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/** Turns the settings of a test into a running binary or container. */
final class Launch {
    private Launch() { }

    /** The settings take precedence over the environment, and within each an image over a binary. */
    static Server start(DelaySchedulerTest settings, Map<String, String> environment, String token) {
        String image = settings.image();
        String binary = settings.binary();
        if (image.isEmpty() && binary.isEmpty()) {
            image = environment.getOrDefault("DELAY_SCHEDULER_IMAGE", "");
            binary = environment.getOrDefault("DELAY_SCHEDULER_BINARY", "");
        }
        List<String> arguments = arguments(settings, token);
        if (!image.isEmpty()) {
            requireTestcontainers(image);
            return ContainerServer.start(image, settings.config(), arguments, token);
        }
        if (!settings.config().isEmpty()) {
            arguments.addAll(List.of("-c", Path.of(settings.config()).toAbsolutePath().toString()));
        }
        return BinaryServer.start(binary.isEmpty() ? "scheduler" : binary, arguments, Path.of(System.getProperty("java.io.tmpdir")));
    }

    private static List<String> arguments(DelaySchedulerTest settings, String token) {
        List<String> arguments = new ArrayList<>(List.of("dev", "--test-clock", "-o", "json"));
        for (String topic : settings.topics()) {
            arguments.addAll(List.of("--topic", topic));
        }
        if (settings.retrySteps().length > 0) {
            arguments.addAll(List.of("--retry-steps", String.join(",", settings.retrySteps())));
        }
        for (String setting : settings.set()) {
            arguments.addAll(List.of("--set", setting));
        }
        arguments.addAll(List.of("--set", "http.token=" + token));
        return arguments;
    }

    private static void requireTestcontainers(String image) {
        try {
            Class.forName("org.testcontainers.containers.GenericContainer", false, Launch.class.getClassLoader());
        } catch (ClassNotFoundException e) {
            throw new IllegalStateException("cannot run the scheduler image \"" + image + "\" without Testcontainers: "
                    + "add the test dependency org.testcontainers:testcontainers, or use the binary", e);
        }
    }
}
