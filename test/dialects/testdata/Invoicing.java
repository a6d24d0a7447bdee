import java.util.*;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.errors.LogAndContinueProcessingExceptionHandler;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.processor.api.*;

/** Fails an order twice, makes three invoices from its second retry, and fails those too. */
public class Invoicing {
    public static void main(String[] args) {
        var builder = new StreamsBuilder();
        builder.<String, String>stream("orders-retry")
                .filter((key, value) -> value.startsWith("payment"))
                .processValues(Retry::new)
                .to("orders");

        var billed = builder.<String, String>stream("orders").processValues(Bill::new);
        billed.mapValues(order -> "invoice-repartitioned").repartition(Repartitioned.as("billed")).foreach(Invoicing::fail);
        billed.mapValues(order -> "invoice-in-another-input").to("invoices");
        builder.<String, String>stream("invoices").foreach(Invoicing::fail);
        billed.mapValues(order -> "invoice-cleaned")
                .processValues(NewEvent::new)
                .repartition(Repartitioned.as("cleaned"))
                .foreach(Invoicing::fail);

        new KafkaStreams(builder.build(), new StreamsConfig(Map.of(
                "bootstrap.servers", args[0],
                "application.id", "orders-app",
                "state.dir", "state",
                "default.key.serde", Serdes.StringSerde.class,
                "default.value.serde", Serdes.StringSerde.class,
                "processing.exception.handler", LogAndContinueProcessingExceptionHandler.class,
                "errors.dead.letter.queue.topic.name", "orders-retry"))).start();
    }

    static void fail(String key, String value) {
        var e = new IllegalStateException("no answer to " + value);
        e.setStackTrace(Arrays.copyOf(e.getStackTrace(), 1)); // keeps the golden file small
        throw e;
    }

    static int attempt(FixedKeyRecord<?, ?> record) {
        Header header = record.headers().lastHeader("retry-attempt");
        return header == null ? 0 : Integer.parseInt(new String(header.value()));
    }

    /** Stands in for the scheduler, which keeps the failure headers and counts the attempt. */
    static class Retry extends ContextualFixedKeyProcessor<String, String, String> {
        public void process(FixedKeyRecord<String, String> record) {
            var next = String.valueOf(attempt(record) + 1);
            record.headers().remove("retry-attempt").add("retry-attempt", next.getBytes());
            context().forward(record);
        }
    }

    static class Bill extends ContextualFixedKeyProcessor<String, String, String> {
        public void process(FixedKeyRecord<String, String> record) {
            if (attempt(record) < 2) {
                fail(record.key(), record.value());
            }
            context().forward(record);
        }
    }
}

// As in docs/guides/dialects.md.
class NewEvent<K, V> extends ContextualFixedKeyProcessor<K, V, V> {
    public void process(FixedKeyRecord<K, V> record) {
        var event = record.withHeaders(record.headers()); // a copy
        for (var header : record.headers()) {
            if (header.key().matches("(__streams\\.errors\\.|original-|retry-|replay-|replayed-|delay-).*")) {
                event.headers().remove(header.key());
            }
        }
        context().forward(event);
    }
}
