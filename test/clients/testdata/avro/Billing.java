package avro;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import delayscheduler.Delayed;
import delayscheduler.EventHeaders;
import delayscheduler.spring.DelayTemplate;
import delayscheduler.spring.ScheduledRetry;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.Map;
import org.apache.avro.Schema;
import org.apache.avro.SchemaBuilder;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.generic.GenericRecordBuilder;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.EncoderFactory;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.errors.SerializationException;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.serialization.Deserializer;
import org.apache.kafka.common.serialization.Serializer;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;

/** The service of docs/guides/schema-registry.md. It sends itself two payments, and cannot charge the one with a misspelt currency. */
@SpringBootApplication
public class Billing {
    static final Schema PAYMENT = SchemaBuilder.record("Payment").fields()
            .requiredLong("cents").requiredString("currency").requiredString("card").optionalString("note").endRecord();

    /** Writes and reads Avro in a Schema Registry's framing: a zero byte, the schema's id, and the data. */
    public static class Avro implements Serializer<GenericRecord>, Deserializer<GenericRecord> {
        private static final ObjectMapper JSON = new ObjectMapper();
        private String registry;

        @Override
        public void configure(Map<String, ?> settings, boolean isKey) {
            registry = settings.get("schema.registry.url").toString();
        }

        @Override
        public byte[] serialize(String topic, GenericRecord record) {
            try {
                JsonNode added = call("/subjects/" + topic + "-value/versions", Map.of("schema", record.getSchema().toString()));
                var out = new ByteArrayOutputStream();
                out.write(ByteBuffer.allocate(5).putInt(1, added.get("id").asInt()).array());
                new GenericDatumWriter<>(record.getSchema()).write(record, EncoderFactory.get().directBinaryEncoder(out, null));
                return out.toByteArray();
            } catch (IOException e) {
                throw new SerializationException(e);
            }
        }

        @Override
        public GenericRecord deserialize(String topic, byte[] data) {
            try {
                String schema = call("/schemas/ids/" + ByteBuffer.wrap(data).getInt(1), null).get("schema").asText();
                return new GenericDatumReader<GenericRecord>(new Schema.Parser().parse(schema))
                        .read(null, DecoderFactory.get().binaryDecoder(data, 5, data.length - 5, null));
            } catch (IOException e) {
                throw new SerializationException(e);
            }
        }

        private JsonNode call(String path, Object body) throws IOException {
            var connection = (HttpURLConnection) URI.create(registry + path).toURL().openConnection(Proxy.NO_PROXY);
            if (body != null) {
                connection.setDoOutput(true);
                connection.setRequestProperty("Content-Type", "application/vnd.schemaregistry.v1+json");
                JSON.writeValue(connection.getOutputStream(), body);
            }
            return JSON.readTree(connection.getInputStream());
        }

        @Override
        public void close() { }
    }

    public static void main(String[] args) {
        SpringApplication.run(Billing.class, args);
    }

    @ScheduledRetry
    @KafkaListener(topics = "payments", groupId = "billing")
    void charge(ConsumerRecord<String, GenericRecord> record) {
        GenericRecord payment = record.value();
        if (!payment.get("currency").toString().equals("EUR")) {
            System.out.println("failed " + record.key() + " " + EventHeaders.attempt(record.headers()));
            throw new IllegalStateException("no rate for " + payment.get("currency"));
        }
        var inherited = Arrays.stream(EventHeaders.forNewEvent(record.headers()).toArray()).map(Header::key).toList();
        System.out.println("charged " + record.key() + " " + payment + " " + inherited);
    }

    @Bean
    ApplicationRunner pay(DelayTemplate delays) {
        return args -> Map.of("pay-1", "EUR", "pay-2", "EUO").forEach((key, currency) -> {
            GenericRecord payment = new GenericRecordBuilder(PAYMENT)
                    .set("cents", 9007199254740993L).set("currency", currency).set("card", "4242-4242").set("note", "rent").build();
            delays.send(Delayed.after("payments", key, payment, Duration.ofMillis(1)).header("tenant", "7"));
        });
    }
}
