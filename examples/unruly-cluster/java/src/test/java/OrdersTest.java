import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.Map;
import java.util.stream.Collectors;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** A producer whose response is lost. The exit code of `trial serve` is the verdict. */
@Timeout(value = 120, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class OrdersTest {
    private Process trial;
    private JsonNode cluster;

    @BeforeEach
    void startCluster() throws Exception {
        trial = new ProcessBuilder(System.getenv("TRIAL"), "serve", "--listen", "127.0.0.1:0", "--control", "127.0.0.1:0", "--ready-json", "--audit")
                .redirectError(ProcessBuilder.Redirect.INHERIT)
                .start();
        cluster = new ObjectMapper().readTree(trial.inputReader().readLine());
    }

    @AfterEach
    void killCluster() {
        trial.destroyForcibly();
    }

    @Test
    void aRetryWithoutIdempotenceWritesTheOrderTwice() throws Exception {
        String report = placeOrder(Map.of("bootstrap.servers", cluster.get("bootstrap").asText(), "enable.idempotence", false));
        assertEquals(1, trial.waitFor(), report);
        assertTrue(report.contains("retry-duplicate"), report);
    }

    @Test
    void anOrderIsWrittenOnce() throws Exception {
        String report = placeOrder(Map.of("bootstrap.servers", cluster.get("bootstrap").asText(), "enable.idempotence", true));
        assertEquals(0, trial.waitFor(), report);
    }

    /** Sends one order during the fault, stops the cluster and returns its report. */
    private String placeOrder(Map<String, Object> config) throws Exception {
        post("/fault", "{\"fault\": \"drop the response to the next Produce\"}");
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>("orders", "order 1")).get();
        }
        post("/stop", "");
        return trial.inputReader().lines().collect(Collectors.joining("\n"));
    }

    private void post(String path, String body) throws Exception {
        var request = HttpRequest.newBuilder(URI.create("http://" + cluster.get("control").asText() + path)).POST(BodyPublishers.ofString(body));
        var response = HttpClient.newHttpClient().send(request.build(), BodyHandlers.ofString());
        assertEquals(200, response.statusCode(), response.body());
    }
}
