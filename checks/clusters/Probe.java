// A producer and a consumer of Kafka's Java client, which measure what a scenario's own clients measure.
// Arguments: the file for the result, the seconds to produce for, and producer properties as KEY=VALUE.

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;

public class Probe {
    static final String TOPIC = "orders";
    static final int PARTITIONS = 3;
    static final long INTERVAL_MS = 50;
    static final Map<String, Object> CLUSTER = Map.of("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"));

    /** The longest time in which a partition had a record waiting and made no progress, after its first record. */
    static class Gaps {
        final long[] last = new long[PARTITIONS];
        volatile long longest;

        void progress(int partition, long sent) {
            long now = now();
            if (last[partition] != 0) {
                longest = Math.max(longest, now - Math.max(sent, last[partition]));
            }
            last[partition] = now;
        }
    }

    static long now() {
        return System.nanoTime() / 1_000_000;
    }

    public static void main(String[] arguments) throws Exception {
        var config = new HashMap<>(CLUSTER);
        for (var property : List.of(arguments).subList(2, arguments.length)) {
            config.put(property.split("=")[0], property.split("=")[1]);
        }
        Gaps writes = new Gaps(), reads = new Gaps();
        long end = now() + 1000 * Long.parseLong(arguments[1]);
        var reader = new Thread(() -> consume(reads, end));
        reader.start();
        Set<Long> acknowledged = ConcurrentHashMap.newKeySet();
        try (var producer = new KafkaProducer<>(config, new LongSerializer(), new LongSerializer())) {
            for (int number = 0; now() < end; number++) {
                long sent = now();
                producer.send(new ProducerRecord<>(TOPIC, number % PARTITIONS, null, sent), (metadata, error) -> {
                    if (error == null) {
                        acknowledged.add(sent);
                        writes.progress(metadata.partition(), sent);
                    }
                });
                Thread.sleep(INTERVAL_MS);
            }
        }
        reader.join();
        acknowledged.removeAll(readAll());
        Files.writeString(Path.of(arguments[0]), acknowledged.size() + " " + writes.longest + " " + reads.longest);
    }

    static void consume(Gaps reads, long end) {
        var config = new HashMap<>(CLUSTER);
        config.putAll(Map.of("group.id", "billing", "auto.offset.reset", "earliest"));
        try (var consumer = new KafkaConsumer<>(config, new LongDeserializer(), new LongDeserializer())) {
            consumer.subscribe(List.of(TOPIC));
            while (now() < end) {
                consumer.poll(Duration.ofSeconds(1)).forEach(one -> reads.progress(one.partition(), one.value()));
            }
        }
    }

    static Set<Long> readAll() {
        try (var consumer = new KafkaConsumer<>(CLUSTER, new LongDeserializer(), new LongDeserializer())) {
            var all = consumer.partitionsFor(TOPIC).stream().map(one -> new TopicPartition(TOPIC, one.partition()));
            var ends = consumer.endOffsets(all.toList());
            consumer.assign(ends.keySet());
            consumer.seekToBeginning(ends.keySet());
            Set<Long> values = new HashSet<>();
            while (ends.keySet().stream().anyMatch(one -> consumer.position(one) < ends.get(one))) {
                consumer.poll(Duration.ofSeconds(1)).forEach(one -> values.add(one.value()));
            }
            return values;
        }
    }
}
