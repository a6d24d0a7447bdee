import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Materialized;

/** Counts delayed records with Kafka Streams, and prints what the admin client sees. Arguments: the broker and a directory. */
class Counts {
    public static void main(String[] args) throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", args[0]);
        try (var admin = Admin.create(config)) {
            var sales = new NewTopic("sales", 1, (short) 1).configs(Map.of("retention.ms", "-1"));
            System.out.println("created: " + admin.createTopics(List.of(sales)).config("sales").get().get("retention.ms").source());
            admin.createPartitions(Map.of("sales", NewPartitions.increaseTo(2))).all().get(); // not the broker's default

            System.out.println("first: " + count(config, args[1] + "/first"));
            System.out.println("restored: " + count(config, args[1] + "/second"));

            var partitions = new TreeMap<String, Integer>();
            admin.describeTopics(List.of("counts-totals-changelog", "counts-totals-repartition")).allTopicNames().get()
                    .forEach((name, topic) -> partitions.put(name, topic.partitions().size()));
            System.out.println("partitions: " + partitions);
            var changelog = new ConfigResource(ConfigResource.Type.TOPIC, "counts-totals-changelog");
            System.out.println("policy: " + admin.describeConfigs(List.of(changelog)).all().get().get(changelog).get("cleanup.policy").value());
            System.out.println("nodes: " + admin.describeCluster().nodes().get().size());
            System.out.println("groups: " + admin.describeConsumerGroups(List.of("counts")).all().get().keySet());
        }
    }

    /** Sends one sale through the scheduler, and returns the total. The state directory is new, so an earlier total comes from Kafka. */
    static long count(Map<String, Object> config, String state) throws Exception {
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            var sale = new ProducerRecord<>("orders-delay", "order", "tea");
            sale.headers().add("target-topic", "sales".getBytes()).add("delay-ms", "1".getBytes());
            producer.send(sale).get();
        }
        var total = new CompletableFuture<Long>();
        var builder = new StreamsBuilder();
        builder.<String, String>stream("sales").groupBy((order, product) -> product).count(Materialized.as("totals"))
                .toStream().foreach((product, count) -> total.complete(count));
        var properties = new Properties();
        properties.putAll(config);
        properties.putAll(Map.of("application.id", "counts", "state.dir", state, "processing.guarantee", "exactly_once_v2",
                "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class,
                "group.instance.id", "one")); // The second start need not wait for the first one's session to end.
        var streams = new KafkaStreams(builder.build(), properties);
        streams.setUncaughtExceptionHandler(error -> {
            total.completeExceptionally(error);
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });
        streams.start();
        try {
            return total.get(1, TimeUnit.MINUTES);
        } finally {
            streams.close(Duration.ofMinutes(1));
        }
    }
}
