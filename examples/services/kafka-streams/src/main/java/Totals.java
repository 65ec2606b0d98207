// Sums the amounts in `orders` per customer, and writes the running totals to `totals`.

import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.UncheckedIOException;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;

public class Totals {
    private static final boolean MISTAKE = "1".equals(System.getenv("MISTAKE"));
    private static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] args) throws InterruptedException {
        var builder = new StreamsBuilder();
        builder.stream("orders", Consumed.with(Serdes.String(), Serdes.String()))
                .mapValues(Totals::amount)
                .groupByKey(Grouped.with(Serdes.String(), Serdes.Long()))
                .reduce(Long::sum, Materialized.as("total-per-customer"))
                .toStream()
                .mapValues(total -> total.toString())
                .to("totals", Produced.with(Serdes.String(), Serdes.String()));

        var streams = new KafkaStreams(builder.build(), configuration());
        var failed = new CountDownLatch(1);
        streams.setStateListener((state, previous) -> {
            if (state == KafkaStreams.State.ERROR) {
                failed.countDown();
            }
        });
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();

        // A fatal error stops the client but not the JVM, which must exit to be restarted.
        failed.await();
        System.exit(1);
    }

    private static Properties configuration() {
        var properties = new Properties();
        properties.put(StreamsConfig.APPLICATION_ID_CONFIG, "totals");
        properties.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, System.getenv("KAFKA_BOOTSTRAP_SERVERS"));
        properties.put(StreamsConfig.STATE_DIR_CONFIG, System.getenv("STATE_DIR"));
        // With "streams", the broker assigns the tasks and creates the internal topics.
        properties.put(StreamsConfig.GROUP_PROTOCOL_CONFIG, System.getenv().getOrDefault("GROUP_PROTOCOL", "classic"));
        // Mistake: the default, at_least_once, writes the changelog before it commits the offsets. After a crash in
        // between, the restored totals already include the orders that are read again, so those count twice.
        if (!MISTAKE) {
            properties.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        }
        return properties;
    }

    private static long amount(String order) {
        try {
            return JSON.readTree(order).required("amount").asLong();
        } catch (JsonProcessingException error) {
            throw new UncheckedIOException(error);
        }
    }
}
