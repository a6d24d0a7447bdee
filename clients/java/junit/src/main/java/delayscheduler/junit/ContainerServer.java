package delayscheduler.junit;

import com.grack.nanojson.JsonObject;
import java.io.IOException;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.wait.strategy.Wait;
import org.testcontainers.images.builder.Transferable;
import org.testcontainers.utility.DockerImageName;

/** Runs the scheduler's image. It is the only class that needs Testcontainers, and uses only what 1.21 and 2.0 have in common. */
final class ContainerServer implements Server {
    private static final int KAFKA_PORT = 9092;
    private static final int HTTP_PORT = 8080;
    private static final String CONFIG_PATH = "/scheduler.yaml";

    private final GenericContainer<?> container;

    private ContainerServer(GenericContainer<?> container) {
        this.container = container;
    }

    /** config is the path of a configuration file, or empty. If the start fails, no container is left behind. */
    static Server start(String image, String config, List<String> arguments, String token) {
        List<String> command = new ArrayList<>(arguments);
        command.addAll(List.of("--listen", "0.0.0.0:" + KAFKA_PORT, "--http", "0.0.0.0:" + HTTP_PORT));
        StringBuffer log = new StringBuffer(); // Another thread appends to it.
        GenericContainer<?> container = new GenericContainer<>(DockerImageName.parse(image));
        if (!config.isEmpty()) {
            // Unlike a mount, a copy works with a remote Docker, and the image's user can read it.
            container.withCopyToContainer(Transferable.of(read(Path.of(config).toAbsolutePath())), CONFIG_PATH);
            command.addAll(List.of("-c", CONFIG_PATH));
        }
        container.setCommand(command.toArray(String[]::new));
        container.addExposedPorts(KAFKA_PORT, HTTP_PORT);
        container.withLogConsumer(frame -> log.append(frame.getUtf8String()));
        container.setWaitStrategy(Wait.forLogMessage("\\{.*\"brokers\":.*\"http\":.*", 1).withStartupTimeout(START_TIMEOUT));
        ContainerServer server = new ContainerServer(container);
        try {
            container.start();
            // The mapped port is known only now.
            new Api(server.http(), token).send("PUT", "/v1/dev/advertise", new JsonObject(Map.of("address", server.brokers())));
            return server;
        } catch (RuntimeException e) {
            server.close();
            throw new IllegalStateException("cannot start the scheduler image \"" + image + "\": check that Docker runs and has "
                    + "the image, which \"make image\" builds. " + Server.tail(log.toString()), e);
        }
    }

    private static byte[] read(Path config) {
        try {
            return Files.readAllBytes(config);
        } catch (IOException e) {
            throw new IllegalStateException("cannot read the configuration " + config + ": set config to your scheduler.yaml", e);
        }
    }

    @Override
    public String brokers() {
        return container.getHost() + ":" + container.getMappedPort(KAFKA_PORT);
    }

    @Override
    public URI http() {
        return URI.create("http://" + container.getHost() + ":" + container.getMappedPort(HTTP_PORT));
    }

    @Override
    public void close() {
        container.stop();
    }
}
