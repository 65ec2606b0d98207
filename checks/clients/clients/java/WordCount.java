import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.KStream;

/** How often each word was there so far, by Kafka Streams with each line counted exactly once: from the topic `lines` to the topic `counts`. */
public class WordCount {
  public static void main(String[] arguments) {
    Properties settings = new Properties();
    settings.putAll(Map.of(
        "bootstrap.servers", arguments[0],
        "state.dir", arguments[1],
        "application.id", "word-count",
        "processing.guarantee", "exactly_once_v2",
        "default.key.serde", Serdes.StringSerde.class,
        "default.value.serde", Serdes.StringSerde.class,
        // Each count is written, not only the last one of a transaction.
        "statestore.cache.max.bytes", 0,
        "num.stream.threads", 2,
        "group.protocol", arguments[2]));
    // How long the partitions of a killed process have no owner. With the streams protocol the broker decides that.
    if (arguments[2].equals("classic")) {
      settings.putAll(Map.of("session.timeout.ms", 6000, "heartbeat.interval.ms", 500));
    }
    StreamsBuilder builder = new StreamsBuilder();
    KStream<String, String> lines = builder.stream("lines");
    lines.flatMapValues(line -> List.of(line.split(" ")))
        .groupBy((key, word) -> word)
        .count()
        .toStream()
        .mapValues(String::valueOf)
        .to("counts");
    new KafkaStreams(builder.build(), settings).start();
  }
}
