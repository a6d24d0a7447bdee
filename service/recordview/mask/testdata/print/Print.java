import java.net.URI;
import java.net.http.HttpRequest;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;

/** Prints a map, an object and an HTTP request, each with a secret, as Java does. A blank line ends each text. */
public class Print {
    record Card(String number, String holder) {}

    record Payment(Object card, String total) {}

    public static void main(String[] args) {
        var request = HttpRequest.newBuilder(URI.create("http://localhost/")).header("Authorization", "Bearer SECRET1").header("Via", "kept").build();
        for (Object value : List.of(
                new TreeMap<>(Map.of("Authorization", "Bearer SECRET1", "Via", "kept")),
                new TreeMap<>(Map.of("Authorization", "Basic SECRET1==", "Via", "kept")),
                new TreeMap<>(Map.of("Authorization", "AWS4-HMAC-SHA256 Credential=SECRET1, SignedHeaders=host;date, Signature=SECRET2")) + " kept",
                new TreeMap<>(Map.of("card", "4242 4242 4242 4242", "total", "kept")),
                new TreeMap<>(Map.of("card", "SECRET1, SECRET2 O'SECRET3", "total", "kept")),
                new Payment(new Card("SECRET1", "SECRET2"), "kept"),
                new Payment(Optional.of(List.of("SECRET1", "SECRET2")), "kept"),
                request.headers(),
                request.headers().map())) {
            System.out.println(value + "\n");
        }
    }
}
