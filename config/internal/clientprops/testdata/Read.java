import java.io.ByteArrayInputStream;
import java.nio.charset.StandardCharsets;
import java.util.HexFormat;
import java.util.Map;
import java.util.Properties;
import java.util.Scanner;
import java.util.stream.Collectors;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.security.JaasContext;

/** Reads lines of "file HEX" or "jaas HEX" as a Kafka client would, and prints the entries of each. */
public class Read {
  public static void main(String[] args) {
    Scanner in = new Scanner(System.in);
    while (in.hasNextLine()) {
      String[] words = in.nextLine().split(" ", -1);
      try {
        System.out.println(
            read(words[0], HexFormat.of().parseHex(words[1])).entrySet().stream()
                .map(e -> hex(e.getKey()) + "=" + hex(e.getValue()))
                .sorted()
                .collect(Collectors.joining(" ")));
      } catch (Exception e) {
        System.out.println("error");
      }
    }
  }

  private static Map<?, ?> read(String kind, byte[] text) throws Exception {
    if (kind.equals("jaas")) {
      Password jaas = new Password(new String(text, StandardCharsets.UTF_8));
      return JaasContext.loadClientContext(Map.of("sasl.jaas.config", jaas))
          .configurationEntries()
          .get(0)
          .getOptions();
    }
    Properties properties = new Properties();
    properties.load(new ByteArrayInputStream(text));
    properties.remove("");
    return properties;
  }

  private static String hex(Object text) {
    return HexFormat.of().formatHex(text.toString().getBytes(StandardCharsets.UTF_8));
  }
}
