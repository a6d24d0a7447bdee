package probe;

import delayscheduler.EventHeaders;
import delayscheduler.Schedule;
import delayscheduler.spring.DelayTemplate;
import delayscheduler.spring.ScheduledRetry;
import java.io.IOException;
import java.net.ConnectException;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import org.apache.avro.Schema;
import org.apache.avro.SchemaBuilder;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.io.DecoderFactory;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.errors.SerializationException;
import org.apache.kafka.common.header.Headers;
import org.apache.kafka.common.serialization.Deserializer;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.listener.BatchInterceptor;
import org.springframework.kafka.listener.BatchListenerFailedException;
import org.springframework.kafka.listener.RecordInterceptor;

/** Listeners whose records' text selects the outcome. Each prints "> LISTENER TEXT ATTEMPT" for a record that succeeds. */
@SpringBootApplication
@ScheduledRetry(permanent = IllegalArgumentException.class, quickPauseMs = 1)
public class Probe {
    static final String AVRO = "value.deserializer=probe.Probe$Avro";
    static final Set<String> SEEN = ConcurrentHashMap.newKeySet();

    /** Reads Avro, and damages the bytes and the headers that it is given. */
    public static class Avro implements Deserializer<GenericRecord> {
        static final Schema SCHEMA = SchemaBuilder.record("Payment").fields().requiredString("id").endRecord();

        @Override
        public GenericRecord deserialize(String topic, Headers headers, byte[] data) {
            headers.remove("tenant");
            GenericRecord payment = deserialize(topic, data);
            Arrays.fill(data, (byte) 0);
            if (payment.get("id").toString().equals("registry") && EventHeaders.attempt(headers) == 0) {
                throw new SerializationException("no schema", new ConnectException("refused"));
            }
            return payment;
        }

        @Override
        public GenericRecord deserialize(String topic, byte[] data) {
            if (topic.endsWith("-redelivery")) {
                throw new SerializationException("no subject for " + topic);
            }
            try {
                return new GenericDatumReader<GenericRecord>(SCHEMA).read(null, DecoderFactory.get().binaryDecoder(data, null));
            } catch (IOException e) {
                throw new SerializationException(e);
            }
        }
    }

    @Autowired
    DelayTemplate delays;
    @Value("${p}")
    String prefix;
    @Value("${hang:false}")
    boolean hang;

    public static void main(String[] args) {
        SpringApplication.run(Probe.class, args);
    }

    /** It would skip an undecodable record, if it were given one. */
    @Bean
    static RecordInterceptor<Object, Object> skipRecords() {
        return (record, consumer) -> record.value() instanceof Exception ? null : record;
    }

    @Bean
    static BatchInterceptor<Object, Object> skipBatches() {
        return (records, consumer) -> records.partitions().stream().anyMatch(p -> p.topic().endsWith("-skipped")) ? null : records;
    }

    static void handle(String listener, ConsumerRecord<?, ?> record) {
        String text = record.value() instanceof GenericRecord payment ? payment.get("id").toString() : String.valueOf(record.value());
        int attempt = EventHeaders.attempt(record.headers());
        record.headers().add("added", new byte[1]);
        if (text.equals("refused") || text.equals("null")) {
            throw new IllegalArgumentException("stolen");
        }
        if (text.equals("down") || text.startsWith("flaky") && attempt == 0 || text.equals("blip") && SEEN.add(listener)) {
            throw new IllegalStateException("no answer");
        }
        System.out.println("> " + listener + " " + text + " " + attempt);
    }

    @KafkaListener(topics = "${p}-one", groupId = "${p}-one", properties = AVRO)
    void one(ConsumerRecord<String, GenericRecord> record) {
        handle("one", record);
    }

    /** It names the record that failed, and its deserializer hides errors in a header. */
    @KafkaListener(topics = "${p}-indexed", groupId = "${p}-indexed", batch = "true", properties = {
        "value.deserializer=org.springframework.kafka.support.serializer.ErrorHandlingDeserializer",
        "spring.deserializer.value.delegate.class=probe.Probe$Avro"})
    void indexed(List<ConsumerRecord<String, GenericRecord>> records) {
        for (int i = 0; i < records.size(); i++) {
            try {
                handle("indexed", records.get(i));
            } catch (RuntimeException e) {
                throw new BatchListenerFailedException("failed", e, i);
            }
        }
    }

    @KafkaListener(topics = "${p}-batch", groupId = "${p}-batch", batch = "true", properties = AVRO)
    void batch(List<ConsumerRecord<String, GenericRecord>> records) {
        records.forEach(record -> handle("batch", record));
    }

    @KafkaListener(topics = "${p}-stuck", groupId = "${p}-stuck")
    void stuck(ConsumerRecord<String, String> record) {
        handle("stuck", record);
    }

    @KafkaListener(topics = "${p}-stuckbatch", groupId = "${p}-stuckbatch", batch = "true")
    void stuckBatch(List<ConsumerRecord<String, String>> records) {
        records.forEach(record -> handle("stuckbatch", record));
    }

    @KafkaListener(topics = "${p}-skipped", groupId = "${p}-skipped", batch = "true", properties = AVRO)
    void skipped(List<ConsumerRecord<String, GenericRecord>> records) {
        records.forEach(record -> handle("skipped", record));
    }

    @KafkaListener(topics = "${p}-large", groupId = "${p}-large")
    void large(String text) {
        throw new IllegalStateException("no answer");
    }

    @KafkaListener(topics = "${p}-expired", groupId = "${p}-expired", properties = "auto.offset.reset=latest")
    void expired(ConsumerRecord<String, String> record) {
        handle("expired", record);
    }

    @KafkaListener(topics = "${p}-late", groupId = "${p}-late", properties = "auto.offset.reset=latest")
    void late(String text) {
        delays.sendAfter(prefix + "-next", "key", text, Duration.ofMillis(1));
        Schedule<String> daily = Schedule.cron(prefix + "-next", "daily", text, "@daily");
        delays.schedule(daily);
        delays.pause(daily);
        delays.deleteSchedule(prefix + "-next", "daily");
    }

    @KafkaListener(topics = "${p}-kill", groupId = "${p}-billing")
    void billing(ConsumerRecord<String, String> record) throws InterruptedException {
        if (hang && record.value().equals("hang")) {
            System.out.println("hanging");
            new CountDownLatch(1).await();
        }
        handle("billing", record);
    }

    @KafkaListener(topics = "${p}-kill", groupId = "${p}-receipts")
    void receipts(ConsumerRecord<String, String> record) {
        System.out.println("> receipts " + record.value() + " " + EventHeaders.attempt(record.headers()));
    }
}
