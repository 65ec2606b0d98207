import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.utils.internals.AppInfoParser;
import org.apache.kafka.common.utils.Utils;

/** A member of a group, with Kafka's Java client. What it is asked and what it says is written down in ../../clients.py. */
public class Member implements ConsumerRebalanceListener {
  @Override
  public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
    say("assigned", numbers(partitions));
  }

  @Override
  public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
    say("revoked", numbers(partitions));
  }

  private static String numbers(Collection<TopicPartition> partitions) {
    return partitions.stream().map(TopicPartition::partition).toList().toString();
  }

  private static void say(String what, String json) {
    System.out.println("{\"" + what + "\": " + json + "}");
  }

  public static void main(String[] arguments) throws IOException {
    Map<String, Object> settings = new HashMap<>();
    if (System.getenv("JAVA_PROPERTIES") != null) {
      settings.putAll(Utils.propsToMap(Utils.loadProps(System.getenv("JAVA_PROPERTIES"))));
    }
    settings.put("bootstrap.servers", arguments[0]);
    settings.put("group.id", arguments[1]);
    settings.put("group.protocol", arguments[3]);
    settings.put("auto.offset.reset", "earliest");
    settings.put("enable.auto.commit", false);
    if (arguments[3].equals("classic")) {
      settings.put("session.timeout.ms", 30000);
      settings.put("heartbeat.interval.ms", 500);
    }
    if (arguments.length > 4) {
      settings.put("group.instance.id", arguments[4]);
    }
    say("version", '"' + AppInfoParser.getVersion() + '"');
    KafkaConsumer<String, String> consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    AtomicBoolean isOver = new AtomicBoolean();
    Thread member = Thread.currentThread();
    Runtime.getRuntime().addShutdownHook(new Thread(() -> {
      isOver.set(true);
      try {
        member.join();
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
      }
    }));
    consumer.subscribe(List.of(arguments[2]), new Member());
    while (!isOver.get()) {
      List<String> read = new ArrayList<>();
      consumer.poll(Duration.ofMillis(200)).forEach(record -> read.add('"' + record.value() + '"'));
      if (!read.isEmpty()) {
        say("read", read.toString());
        try {
          consumer.commitSync();
        } catch (KafkaException e) {
          System.err.println(e);
        }
      }
    }
    consumer.close();
  }
}
