import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.internals.AppInfoParser;

/** A pipeline that works in transactions, with Kafka's Java client. What it is asked and what it says is written down in ../../transactions.py. */
public class Pipeline {
  private final KafkaProducer<String, String> producer;
  private final KafkaConsumer<String, String> consumer;
  private final String target;
  private boolean isNew = true;

  private Pipeline(String[] arguments) {
    target = arguments[2];
    Map<String, Object> settings = new HashMap<>();
    settings.put("bootstrap.servers", arguments[0]);
    settings.put("transactional.id", arguments[1]);
    settings.put("transaction.timeout.ms", arguments[3]);
    producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    if (arguments.length == 4) {
      consumer = null;
      return;
    }
    Map<String, Object> reading = new HashMap<>();
    reading.put("bootstrap.servers", arguments[0]);
    reading.put("group.id", arguments[4]);
    reading.put("enable.auto.commit", false);
    reading.put("auto.offset.reset", "earliest");
    reading.put("isolation.level", "read_committed");
    consumer = new KafkaConsumer<>(reading, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of(arguments[5]));
  }

  private void send(List<String> values) throws ExecutionException, InterruptedException {
    List<Future<?>> sent = new ArrayList<>();
    for (String value : values) {
      sent.add(producer.send(new ProducerRecord<>(target, Integer.parseInt(value) % 2, null, value)));
    }
    for (Future<?> each : sent) {
      each.get();
    }
  }

  private void copy(int count) throws ExecutionException, InterruptedException {
    List<ConsumerRecord<String, String>> read = new ArrayList<>();
    while (read.size() < count) {
      consumer.poll(Duration.ofMillis(200)).forEach(read::add);
    }
    // The consumer may be further than the transaction is.
    read = read.subList(0, count);
    send(read.stream().map(ConsumerRecord::value).toList());
    ConsumerRecord<String, String> last = read.get(count - 1);
    TopicPartition place = new TopicPartition(last.topic(), last.partition());
    consumer.seek(place, last.offset() + 1);
    producer.sendOffsetsToTransaction(Map.of(place, new OffsetAndMetadata(last.offset() + 1)), consumer.groupMetadata());
  }

  private void step(List<String> words) throws ExecutionException, InterruptedException {
    switch (words.get(0)) {
      case "begin" -> {
        if (isNew) {
          producer.initTransactions();
          isNew = false;
        }
        producer.beginTransaction();
      }
      case "send" -> send(words.subList(1, words.size()));
      case "copy" -> copy(Integer.parseInt(words.get(1)));
      case "commit" -> producer.commitTransaction();
      case "abort" -> producer.abortTransaction();
      default -> throw new IllegalArgumentException(words.get(0));
    }
  }

  private static void say(String what, String text) {
    System.out.println("{\"" + what + "\": \"" + text.replaceAll("[\"\\\\\\s]+", " ") + "\"}");
  }

  public static void main(String[] arguments) throws IOException, InterruptedException {
    say("version", AppInfoParser.getVersion());
    Pipeline pipeline = new Pipeline(arguments);
    BufferedReader asked = new BufferedReader(new InputStreamReader(System.in));
    for (String line = asked.readLine(); line != null; line = asked.readLine()) {
      try {
        List<String> words = Arrays.asList(line.split(" "));
        pipeline.step(words);
        say("done", words.get(0));
      } catch (KafkaException | ExecutionException e) {
        say("error", e.toString());
      }
    }
    if (pipeline.consumer != null) {
      pipeline.consumer.close();
    }
    System.exit(0);
  }
}
