import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.introspect.Annotated;
import com.fasterxml.jackson.databind.introspect.JacksonAnnotationIntrospector;
import com.fasterxml.jackson.dataformat.yaml.YAMLMapper;
import io.fabric8.kubernetes.api.model.HasMetadata;
import io.fabric8.kubernetes.client.utils.KubernetesResourceUtil;
import io.strimzi.api.kafka.model.topic.KafkaTopic;
import io.strimzi.api.kafka.model.user.KafkaUser;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/** Reads YAML into Strimzi's classes, and prints what they then hold as JSON. */
public class ReadResources {
    public static void main(String[] args) throws Exception {
        // Strimzi's classes collect unknown fields through an any-setter. Without it, such a field is an error.
        ObjectMapper strict = new ObjectMapper().setAnnotationIntrospector(new JacksonAnnotationIntrospector() {
            @Override
            public Boolean hasAnySetter(Annotated member) {
                return false;
            }
        });
        Map<String, Class<? extends HasMetadata>> kinds = Map.of("KafkaTopic", KafkaTopic.class, "KafkaUser", KafkaUser.class);
        List<HasMetadata> resources = new ArrayList<>();
        for (JsonNode node : new YAMLMapper().readerFor(JsonNode.class).<JsonNode>readValues(System.in).readAll()) {
            HasMetadata resource = strict.treeToValue(node, kinds.get(node.get("kind").asText()));
            if (!KubernetesResourceUtil.KUBERNETES_SUBDOMAIN_REGEX.matcher(resource.getMetadata().getName()).matches()) {
                throw new IllegalArgumentException("invalid name: " + node);
            }
            resources.add(resource);
        }
        new ObjectMapper().writeValue(System.out, resources);
    }
}
