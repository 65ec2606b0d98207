import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

/**
 * The clients of bench/queues.py. One process serves all runs, so that it is equally warm for both systems.
 * Reads "fill BOOTSTRAP" or "work BOOTSTRAP WORKERS MODE RECORDS SECONDS" from each line, and prints a number.
 */
public class ShareWorkers {
    static final String TOPIC = "jobs";
    static final int PARTITIONS = 4, RECORD_BYTES = 100;
    static final long RECORDS = 10_000_000;

    public static void main(String[] arguments) {
        try (var lines = new Scanner(System.in)) {
            while (lines.hasNext()) {
                var isFill = lines.next().equals("fill");
                Map<String, Object> cluster = Map.of("bootstrap.servers", lines.next());
                System.out.println(isFill ? fill(cluster) : work(cluster, lines.nextInt(), lines.next(), lines.nextInt(), lines.nextInt()));
            }
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    static double fill(Map<String, Object> cluster) throws Exception {
        var written = new AtomicLong();
        try (var admin = Admin.create(cluster); var producer = new KafkaProducer<>(cluster, new ByteArraySerializer(), new ByteArraySerializer())) {
            admin.createTopics(List.of(new NewTopic(TOPIC, Optional.of(PARTITIONS), Optional.empty()))).all().get();
            var value = new byte[RECORD_BYTES];
            for (long n = 0; n < RECORDS; n++) {
                var sent = producer.send(new ProducerRecord<>(TOPIC, (int) (n % PARTITIONS), null, value), (place, error) -> written.addAndGet(error == null ? 1 : 0));
                // Until each partition has its leader.
                if (n < PARTITIONS) sent.get();
            }
        }
        if (written.get() != RECORDS) throw new IllegalStateException("only " + written + " records were written");
        return RECORDS;
    }

    /** Records per second whose acceptance the broker has confirmed, in a new group. */
    static double work(Map<String, Object> cluster, int workers, String mode, int records, int seconds) throws Exception {
        var group = UUID.randomUUID().toString();
        startAtEarliest(cluster, group);
        var settings = new HashMap<>(cluster);
        settings.putAll(Map.of("group.id", group, "share.acquire.mode", mode, "max.poll.records", records));
        var confirmed = new AtomicLong();
        var isOver = new AtomicBoolean();
        var joined = new CountDownLatch(workers);
        var threads = Executors.newFixedThreadPool(workers);
        var running = new ArrayList<Future<?>>();
        for (int n = 0; n < workers; n++) {
            running.add(threads.submit(() -> {
                try (var consumer = new KafkaShareConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
                    consumer.subscribe(List.of(TOPIC));
                    consumer.setAcknowledgementCommitCallback((offsets, error) -> {
                        if (error == null) offsets.values().forEach(some -> confirmed.addAndGet(some.size()));
                    });
                    while (consumer.poll(Duration.ofSeconds(5)).isEmpty()) {}
                    joined.countDown();
                    // A worker that stopped polling could hold records that it has prefetched, and block the others.
                    while (!joined.await(50, TimeUnit.MILLISECONDS)) consumer.poll(Duration.ofMillis(500));
                    while (!isOver.get()) consumer.poll(Duration.ofMillis(500));
                }
                return null;
            }));
        }
        if (!joined.await(120, TimeUnit.SECONDS)) throw new TimeoutException(joined.getCount() + " workers got no records");
        Thread.sleep(1000);
        long began = System.nanoTime(), before = confirmed.get();
        while (System.nanoTime() - began < seconds * 1e9 && confirmed.get() < 0.8 * RECORDS) Thread.sleep(20);
        double rate = (confirmed.get() - before) * 1e9 / (System.nanoTime() - began);
        isOver.set(true);
        for (var worker : running) worker.get();
        threads.shutdown();
        return rate;
    }

    static void startAtEarliest(Map<String, Object> cluster, String group) throws Exception {
        var resource = new ConfigResource(ConfigResource.Type.GROUP, group);
        var entry = new ConfigEntry("share.auto.offset.reset", "earliest");
        try (var admin = Admin.create(cluster)) {
            admin.incrementalAlterConfigs(Map.of(resource, List.of(new AlterConfigOp(entry, AlterConfigOp.OpType.SET)))).all().get();
        }
    }
}
