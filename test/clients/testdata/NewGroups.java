import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;

/** Runs the streams group counts, and the share group billing, which rejects each payment once. Arguments: the broker and a directory. */
class NewGroups {
    public static void main(String[] args) {
        var topology = new StreamsBuilder();
        topology.stream("payments-counts-redelivery", Consumed.with(Serdes.String(), Serdes.String())).foreach((key, value) -> {});
        var config = new Properties();
        config.putAll(Map.of("bootstrap.servers", args[0], "state.dir", args[1], "application.id", "counts",
                "group.protocol", "streams", "commit.interval.ms", "100"));
        new KafkaStreams(topology.build(), config).start();

        try (var consumer = new KafkaShareConsumer<>(
                Map.of("bootstrap.servers", args[0], "group.id", "billing", "share.acknowledgement.mode", "explicit"),
                new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("payments", "payments-billing-redelivery"));
            while (true) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    boolean fails = record.topic().equals("payments") && record.headers().lastHeader("retry-attempt") == null;
                    System.out.println((fails ? "rejected " : "accepted ") + record.value());
                    consumer.acknowledge(record, fails ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT);
                }
                consumer.commitSync();
            }
        }
    }
}
