package compare;

import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.common.serialization.Deserializer;

/** A mutable payload, written as "id:cents". */
public class Payment {
    private static final int FEE = 50;
    /** "blip" succeeds at the attempt in place, and "flaky" only after a scheduled retry. */
    private static final Map<String, Integer> FAILURES = Map.of("blip", 1, "flaky", 3);
    private static final Map<String, Integer> CALLS = new ConcurrentHashMap<>();

    final String id;
    int cents;

    public static class Reader implements Deserializer<Payment> {
        @Override
        public Payment deserialize(String topic, byte[] data) {
            return new Payment(new String(data, StandardCharsets.UTF_8));
        }
    }

    Payment(String text) {
        id = text.split(":")[0];
        cents = Integer.parseInt(text.split(":")[1]);
    }

    /** Adds the fee to the payload, and then fails or books "SETUP ID CENTS". */
    void charge(String setup) {
        Ledger.book(setup + " " + withFee(setup));
    }

    String withFee(String setup) {
        cents += FEE;
        if (id.equals("refused")) {
            throw new IllegalArgumentException("the card 4111 is stolen");
        }
        if (CALLS.merge(setup + id, 1, Integer::sum) <= FAILURES.getOrDefault(id, 0)) {
            throw new IllegalStateException("no answer for the card 4111");
        }
        return id + " " + cents;
    }
}
