package delayscheduler.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.EOFException;
import java.io.IOException;
import java.net.ConnectException;
import java.time.Duration;
import java.util.List;
import org.apache.avro.io.DecoderFactory;
import org.apache.kafka.common.errors.SerializationException;
import org.junit.jupiter.api.Test;
import org.springframework.kafka.listener.ListenerExecutionFailedException;
import org.springframework.messaging.converter.MessageConversionException;

class FailuresTest {
    private static final QuickRetry.Policy POLICY = new QuickRetry.Policy(2, Duration.ofMillis(300));

    static class RegistryException extends Exception {
        private static final long serialVersionUID = 1L;
        private final int status;

        RegistryException(int status) {
            this.status = status;
        }

        public int getStatus() {
            return status;
        }
    }

    @Test
    void registryOutageIsRetried() {
        for (Throwable cause : List.of(new ConnectException(), new IOException("no bytes", new EOFException()),
                new RegistryException(503), new RegistryException(429), new RegistryException(401))) {
            assertNull(Classifier.undecodable(new SerializationException(cause)).reason(), cause.toString());
        }
    }

    @Test
    void malformedBytesAreDeadLettered() {
        byte[] overlong = {-1, -1, -1, -1, -1, -1};
        for (Throwable cause : List.of(new RegistryException(404), new NumberFormatException(),
                assertThrows(IOException.class, () -> new ObjectMapper().readTree("{")),
                assertThrows(IOException.class, () -> DecoderFactory.get().binaryDecoder(new byte[0], null).readInt()),
                assertThrows(IOException.class, () -> DecoderFactory.get().binaryDecoder(overlong, null).readInt()))) {
            assertEquals("DESERIALIZE_FAILED", Classifier.undecodable(new SerializationException(cause)).reason(), cause.toString());
        }
    }

    @Test
    void listenerErrors() {
        Classifier classifier = new Classifier(List.of(IllegalArgumentException.class));
        RuntimeException own = new IllegalStateException(new NumberFormatException());
        assertEquals(new Verdict(own, "NON_RETRYABLE"), classifier.classify(new ListenerExecutionFailedException("failed", own)));
        assertNull(classifier.classify(new NullPointerException()).reason());
        assertEquals("DESERIALIZE_FAILED", classifier.classify(new MessageConversionException("no number")).reason());
    }

    @Test
    void outageEndsQuickRetries() {
        QuickRetry quick = new QuickRetry(0);
        for (int i = 0; i < 3; i++) {
            assertTrue(quick.allows(POLICY, 1, 0));
            assertFalse(quick.allows(POLICY, 2, 0));
        }
        assertFalse(quick.allows(POLICY, 1, 0));
        quick.succeeded();
        assertTrue(quick.allows(POLICY, 1, 0));
    }

    @Test
    void pausesTakeAFifthOfTheTime() {
        QuickRetry quick = new QuickRetry(0);
        for (int i = 0; i < 6; i++) {
            assertTrue(quick.allows(POLICY, 1, 0));
        }
        assertFalse(quick.allows(POLICY, 1, Duration.ofMillis(499).toNanos()));
        assertTrue(quick.allows(POLICY, 1, Duration.ofMillis(500).toNanos()));
    }
}
