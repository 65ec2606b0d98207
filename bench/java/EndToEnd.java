import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Latency from producer to consumer at a fixed rate, with linger.ms=0, on an empty topic with one partition.
 *
 * <p>Each record carries the time at which it was due, and its latency counts from then. A stall therefore delays every record that was due
 * during it (no coordinated omission).
 */
public class EndToEnd {
    private static final Duration STALL_MAX = Duration.ofSeconds(60);

    /** Arguments: bootstrap servers, topic, record size, records per second, seconds of ramp-up, seconds to measure. */
    public static Map<String, Double> run(String[] arguments) throws Exception {
        String bootstrap = arguments[0];
        var partition = new TopicPartition(arguments[1], 0);
        byte[] value = new byte[Integer.parseInt(arguments[2])];
        double rate = Double.parseDouble(arguments[3]);
        int ignored = (int) (rate * Double.parseDouble(arguments[4]));
        int count = ignored + Math.max(1, (int) (rate * Double.parseDouble(arguments[5])));
        new Random().nextBytes(value);

        Map<String, Object> producing = Map.of("bootstrap.servers", bootstrap, "acks", "all", "linger.ms", 0);
        Map<String, Object> consuming = Map.of("bootstrap.servers", bootstrap);
        try (var producer = new KafkaProducer<>(producing, new ByteArraySerializer(), new ByteArraySerializer());
                var consumer = new KafkaConsumer<>(consuming, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            // One record makes the whole trip first, so that the schedule starts with all connections open.
            consumer.assign(List.of(partition));
            consumer.seek(partition, 0);
            producer.send(new ProducerRecord<>(partition.topic(), value)).get();
            receive(consumer, 1);

            var sending = new FutureTask<Void>(() -> send(producer, partition.topic(), value, rate, count), null);
            new Thread(sending).start();
            long[] latencies = Arrays.copyOfRange(receive(consumer, count), ignored, count);
            sending.get();
            Arrays.sort(latencies);
            return Map.of("p50", latencies[latencies.length / 2] / 1e6, "p99", latencies[(int) (latencies.length * 0.99)] / 1e6);
        }
    }

    private static void send(KafkaProducer<byte[], byte[]> producer, String topic, byte[] value, double rate, int count) {
        long began = System.nanoTime();
        for (int number = 0; number < count; number++) {
            long due = began + (long) (number * 1e9 / rate);
            for (long early; (early = due - System.nanoTime()) > 0; ) {
                LockSupport.parkNanos(early);
            }
            // `send` copies the value before it returns.
            ByteBuffer.wrap(value).putLong(due);
            producer.send(new ProducerRecord<>(topic, 0, null, value));
        }
    }

    /** The latency of each record, in nanoseconds. */
    private static long[] receive(KafkaConsumer<byte[], byte[]> consumer, int count) throws TimeoutException {
        long[] latencies = new long[count];
        for (int received = 0; received < count; ) {
            var records = consumer.poll(STALL_MAX);
            long now = System.nanoTime();
            if (records.isEmpty()) {
                throw new TimeoutException("the consumer received only " + received + " of " + count + " records");
            }
            for (var record : records) {
                latencies[received++] = now - ByteBuffer.wrap(record.value()).getLong();
            }
        }
        return latencies;
    }
}
