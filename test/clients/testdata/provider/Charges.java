package provider;

import delayscheduler.RetryAfterException;
import delayscheduler.spring.ScheduledRetry;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.kafka.annotation.KafkaListener;

/** Posts each record to a provider, and passes its Retry-After on. */
@SpringBootApplication
public class Charges {
    final HttpClient client = HttpClient.newHttpClient();
    @Value("${provider}")
    URI provider;

    public static void main(String[] args) {
        SpringApplication.run(Charges.class, args);
    }

    @ScheduledRetry
    @KafkaListener(topics = "${topic}", groupId = "${group}")
    void charge(String payment) throws IOException, InterruptedException {
        HttpRequest request = HttpRequest.newBuilder(provider).POST(HttpRequest.BodyPublishers.ofString(payment)).build();
        HttpResponse<Void> response = client.send(request, HttpResponse.BodyHandlers.discarding());
        if (response.statusCode() == 429) {
            throw new RetryAfterException("rate limited", Duration.ofSeconds(response.headers().firstValueAsLong("Retry-After").orElse(0)));
        }
        if (response.statusCode() != 200) {
            throw new IOException("status " + response.statusCode());
        }
    }
}
