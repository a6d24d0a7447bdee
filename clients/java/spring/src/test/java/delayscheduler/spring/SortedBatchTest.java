package delayscheduler.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import java.util.Comparator;
import java.util.List;
import java.util.function.Function;
import org.junit.jupiter.api.Test;
import org.springframework.kafka.listener.BatchListenerFailedException;
import org.springframework.kafka.listener.adapter.BatchMessagingMessageListenerAdapter;
import org.springframework.kafka.listener.adapter.HandlerAdapter;
import org.springframework.messaging.Message;
import org.springframework.messaging.handler.annotation.support.DefaultMessageHandlerMethodFactory;

/** A listener method gets its values or messages in another list than the container's. The mock consumer checks each commit. */
class SortedBatchTest extends OnMockClients {
    private static final long BAD = 7;

    private Comparator<Long> order = Comparator.reverseOrder();

    void values(List<byte[]> values) {
        handle(values, value -> value);
    }

    void messages(List<Message<byte[]>> messages) {
        handle(messages, Message::getPayload);
    }

    private <T> void handle(List<T> batch, Function<T, byte[]> value) {
        Function<T, Long> offset = value.andThen(bytes -> Long.valueOf(new String(bytes, StandardCharsets.UTF_8)));
        batch.sort(Comparator.comparing(offset, order));
        for (int i = 0; i < batch.size(); i++) {
            if (offset.apply(batch.get(i)) == BAD) {
                throw new BatchListenerFailedException("no answer", i);
            }
            handled.add(offset.apply(batch.get(i)));
        }
    }

    private void runMethod(String name) throws Exception {
        Method method = SortedBatchTest.class.getDeclaredMethod(name, List.class);
        var factory = new DefaultMessageHandlerMethodFactory();
        factory.afterPropertiesSet();
        var adapter = new BatchMessagingMessageListenerAdapter<Object, Object>(this, method);
        adapter.setHandlerMethod(new HandlerAdapter(factory.createInvocableHandlerMethod(this, method)));
        run(adapter);
        assertEquals(List.of(BAD), written("payments-retry"));
    }

    @Test
    void indexInSortedValuesIsNotTrusted() throws Exception {
        runMethod("values");
    }

    @Test
    void indexInSortedMessagesIsNotTrusted() throws Exception {
        runMethod("messages");
    }

    @Test
    void sortThatMovesNothingRepeatsNothing() throws Exception {
        order = Comparator.naturalOrder();
        runMethod("values");
        assertEquals(RECORDS - 1, handled.size());
    }
}
