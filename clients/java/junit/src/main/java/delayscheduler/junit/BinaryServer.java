package delayscheduler.junit;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.grack.nanojson.JsonObject;
import com.grack.nanojson.JsonParser;
import com.grack.nanojson.JsonParserException;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.Stream;

/** Runs the scheduler as a child process, on free ports and in a temporary directory. */
final class BinaryServer implements Server {
    private final String binary;
    private final Path directory;
    private final Path log;
    private Process process;
    private String brokers;
    private URI http;

    private BinaryServer(String binary, Path directory) {
        this.binary = binary;
        this.directory = directory;
        this.log = directory.resolve("scheduler.log");
    }

    /** Starts it in a new directory under parent. If that fails, nothing is left behind. */
    static BinaryServer start(String binary, List<String> arguments, Path parent) {
        BinaryServer server;
        try {
            server = new BinaryServer(binary, Files.createTempDirectory(parent, "delay-scheduler-"));
        } catch (IOException e) {
            throw new UncheckedIOException("cannot create the scheduler's directory in " + parent + ": set java.io.tmpdir", e);
        }
        try {
            server.launch(arguments);
            server.readAddresses();
            return server;
        } catch (RuntimeException e) {
            server.close();
            throw e;
        }
    }

    private void launch(List<String> arguments) {
        List<String> command = new ArrayList<>();
        command.add(binary);
        command.addAll(arguments);
        // Its standard input is a pipe from this JVM, so it also ends if the JVM is killed.
        command.addAll(List.of("--stop-with-stdin", "--data", directory.resolve("data").toString(),
                "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"));
        try {
            process = new ProcessBuilder(command).redirectError(log.toFile()).start();
        } catch (IOException e) {
            throw new IllegalStateException("cannot run the scheduler binary \"" + binary + "\": install it in PATH, "
                    + "or set DELAY_SCHEDULER_BINARY to its path or DELAY_SCHEDULER_IMAGE to its image", e);
        }
    }

    private void readAddresses() {
        String line = firstLine();
        if (line == null) {
            throw failure("ended before it was ready", null);
        }
        try {
            JsonObject ready = JsonParser.object().from(line);
            brokers = ready.getString("brokers");
            http = URI.create(ready.getString("http", ""));
        } catch (JsonParserException e) {
            throw failure("printed \"" + line + "\" instead of its addresses: check that it is the Delay Scheduler", e);
        }
    }

    /** Reads in another thread, because a read from a pipe has no timeout. That thread ends with the process. */
    private String firstLine() {
        FutureTask<String> line = new FutureTask<>(process.inputReader(UTF_8)::readLine);
        Thread reader = new Thread(line, "delay-scheduler-start");
        reader.setDaemon(true);
        reader.start();
        try {
            return line.get(START_TIMEOUT.toSeconds(), TimeUnit.SECONDS);
        } catch (ExecutionException | TimeoutException e) {
            throw failure("was not ready within " + START_TIMEOUT.toSeconds() + " s", e);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException("interrupted while the scheduler was starting", e);
        }
    }

    private IllegalStateException failure(String what, Exception cause) {
        String tail;
        try {
            tail = Server.tail(new String(Files.readAllBytes(log), UTF_8));
        } catch (IOException e) {
            tail = "Its log cannot be read: " + e;
        }
        return new IllegalStateException("the scheduler \"" + binary + "\" " + what + ". " + tail, cause);
    }

    @Override
    public String brokers() {
        return brokers;
    }

    @Override
    public URI http() {
        return http;
    }

    @Override
    public synchronized void close() {
        if (process != null) {
            process.destroyForcibly().onExit().join();
        }
        if (!Files.exists(directory)) {
            return;
        }
        try (Stream<Path> files = Files.walk(directory)) {
            for (Path file : files.sorted(Comparator.reverseOrder()).toList()) {
                Files.delete(file);
            }
        } catch (IOException e) {
            throw new UncheckedIOException("cannot delete the scheduler's directory " + directory, e);
        }
    }
}
