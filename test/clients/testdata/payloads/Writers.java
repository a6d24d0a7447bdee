import io.apicurio.registry.resolver.ParsedSchemaImpl;
import io.apicurio.registry.resolver.SchemaLookupResult;
import io.apicurio.registry.resolver.SchemaResolver;
import io.apicurio.registry.serde.avro.AvroKafkaSerializer;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.lang.reflect.Proxy;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.avro.NameValidator;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericData;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.io.EncoderFactory;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.kafka.connect.data.Decimal;

/** Prints records of Java's Avro, Connect's decimals and Apicurio's serializer as JSON lines. */
public final class Writers {
    private static final ObjectMapper JSON = new ObjectMapper();

    private Writers() {
    }

    public static void main(String[] args) throws IOException {
        write("my-db.public", "'type':'string'", "a", "\"a\"");
        write("a", "'type':'string','default':null", "a", "\"a\"");
        write("a", "'type':['null','int'],'default':'null'", null, "null");
        decimal("'logicalType':'decimal','precision':64,'scale':127,", 127, "12.5");
        decimal("'logicalType':'decimal','precision':64,'scale':-2,", -2, "-1200");
        decimal("'logicalType':'decimal','precision':64,'scale':2,", 2, "-12.5");
        decimal("", 2, "12.5");

        apicurio("header", Map.of());
        apicurio("header", Map.of("apicurio.registry.use-id", "contentId"));
        apicurio("8-byte", Map.of("apicurio.registry.headers.enabled", "false"));
        apicurio("", Map.of("apicurio.registry.headers.enabled", "false", "apicurio.registry.as-confluent", "true"));
    }

    /** Parses a schema with the settings of Confluent's deserializer. */
    private static GenericRecord record(String namespace, String attributes, Object value, int n) {
        String text = "{'type':'record','name':'Value','namespace':'%s','fields':[{'name':'f',%s},{'name':'n','type':'int'}]}";
        Schema.Parser parser = new Schema.Parser(NameValidator.NO_VALIDATION).setValidateDefaults(false);
        GenericRecord record = new GenericData.Record(parser.parse(text.formatted(namespace, attributes).replace('\'', '"')));
        record.put("f", value);
        record.put("n", n);
        return record;
    }

    private static byte[] encode(GenericRecord record) throws IOException {
        ByteArrayOutputStream out = new ByteArrayOutputStream();
        new GenericDatumWriter<>(record.getSchema()).write(record, EncoderFactory.get().directBinaryEncoder(out, null));
        return out.toByteArray();
    }

    private static void write(String namespace, String attributes, Object value, String json) throws IOException {
        GenericRecord record = record(namespace, attributes, value, 1);
        byte[] edited = encode(record(namespace, attributes, value, 2));
        System.out.println(JSON.writeValueAsString(Map.of("Schema", record.getSchema().toString(), "Value", encode(record), "Edited", edited, "Field", json)));
    }

    private static void decimal(String attributes, int scale, String number) throws IOException {
        BigDecimal value = new BigDecimal(number).setScale(scale);
        String type = "'type':{'type':'bytes',%s'connect.name':'%s','connect.parameters':{'scale':'%d'}}".formatted(attributes, Decimal.LOGICAL_NAME, scale);
        write("a", type, ByteBuffer.wrap(Decimal.fromLogical(Decimal.schema(scale), value)), '"' + value.toPlainString() + '"');
    }

    @SuppressWarnings("unchecked")
    private static void apicurio(String framing, Map<String, String> settings) throws IOException {
        GenericRecord record = record("a", "'type':['null','int']", null, 1);
        SchemaLookupResult<Schema> found = SchemaLookupResult.<Schema>builder().globalId(1).contentId(1)
                .parsedSchema(new ParsedSchemaImpl<Schema>().setParsedSchema(record.getSchema())).build();
        Object resolver = Proxy.newProxyInstance(Writers.class.getClassLoader(), new Class<?>[] {SchemaResolver.class},
                (proxy, method, arguments) -> method.getName().equals("resolveSchema") ? found : null);
        AvroKafkaSerializer<GenericRecord> serializer = new AvroKafkaSerializer<>((SchemaResolver<Schema, GenericRecord>) resolver);
        serializer.configure(settings, false);
        RecordHeaders written = new RecordHeaders();
        byte[] value = serializer.serialize("orders", written, record);
        List<Map<String, byte[]>> headers = new ArrayList<>();
        for (Header header : written) {
            headers.add(Map.of("Key", header.key().getBytes(), "Value", header.value()));
        }
        System.out.println(JSON.writeValueAsString(
                Map.of("Schema", record.getSchema().toString(), "Value", value, "Headers", headers, "Apicurio", true, "Framing", framing)));
    }
}
