import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Copies `orders` to `invoices` with Apache Kafka's Java client. An exception ends the process without a commit. */
public class Pipeline {
    static final boolean EXACTLY_ONCE = System.getenv("GUARANTEE").equals("exactly-once");
    static final KafkaConsumer<String, String> consumer = consumer();
    static final KafkaProducer<String, String> producer = producer();

    public static void main(String[] arguments) throws Exception {
        if (EXACTLY_ONCE) producer.initTransactions();
        consumer.subscribe(List.of("orders"));
        while (true) {
            // Auto-commit covers only the records of earlier polls.
            var orders = consumer.poll(Duration.ofSeconds(1));
            if (orders.isEmpty()) continue;
            if (EXACTLY_ONCE) transact(orders);
            else for (var sent : send(orders)) sent.get();
        }
    }

    static List<Future<?>> send(ConsumerRecords<String, String> orders) {
        var sent = new ArrayList<Future<?>>();
        for (var order : orders) sent.add(producer.send(new ProducerRecord<>("invoices", order.key(), order.value())));
        return sent;
    }

    static void transact(ConsumerRecords<String, String> orders) {
        try {
            producer.beginTransaction();
            send(orders);
            producer.sendOffsetsToTransaction(orders.nextOffsets(), consumer.groupMetadata());
            producer.commitTransaction();
        } catch (CommitFailedException rebalanced) {
            producer.abortTransaction();
            for (var partition : orders.partitions()) consumer.seek(partition, orders.records(partition).get(0).offset());
        }
    }

    static KafkaConsumer<String, String> consumer() {
        var config = new HashMap<String, Object>(Map.of(
            "bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"),
            "group.id", "billing",
            "group.protocol", System.getenv("GROUP_PROTOCOL"),
            "auto.offset.reset", "earliest",
            "isolation.level", "read_committed",
            "enable.auto.commit", !EXACTLY_ONCE));
        if (config.get("group.protocol").equals("classic")) config.putAll(Map.of("session.timeout.ms", 6000, "heartbeat.interval.ms", 2000));
        return new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    }

    static KafkaProducer<String, String> producer() {
        var config = new HashMap<String, Object>(Map.of("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS")));
        if (EXACTLY_ONCE) config.put("transactional.id", "billing-" + System.getenv("TRIAL_COPY"));
        return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    }
}
