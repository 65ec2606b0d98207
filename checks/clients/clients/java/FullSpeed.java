import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Usage: BOOTSTRAP TOPIC PARTITIONS TRANSACTIONS. Clients without pauses; a fatal error ends the program. See full_speed.py. */
public class FullSpeed {
    static final int PRODUCERS = 8;
    static final Duration POLL = Duration.ofMillis(100);
    static String bootstrap, topic;
    static int partitions;

    public static void main(String[] arguments) throws Exception {
        bootstrap = arguments[0];
        topic = arguments[1];
        partitions = Integer.parseInt(arguments[2]);
        int each = Integer.parseInt(arguments[3]) / PRODUCERS;
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        commitBeforeRecords();
        var read = Map.of("classic", new AtomicLong(), "consumer", new AtomicLong(), "share", new AtomicLong());
        for (int member = 0; member < 2; member++) {
            read.forEach((group, count) -> new Thread(group.equals("share") ? () -> share(count) : () -> consume(group, count)).start());
        }
        var done = new CountDownLatch(PRODUCERS);
        for (int number = 0; number < PRODUCERS; number++) {
            var producer = producer("writer-" + number);
            new Thread(() -> {
                for (int transaction = 0; transaction < each; transaction++) {
                    write(producer);
                    producer.commitTransaction();
                }
                done.countDown();
            }).start();
        }
        done.await();
        long records = (each * (long) PRODUCERS + 2) * partitions;
        while (read.values().stream().anyMatch(count -> count.get() < records)) Thread.sleep(100);
        System.out.println(each * PRODUCERS + " transactions committed; records read: " + read);
        Runtime.getRuntime().halt(0);
    }

    /** Forces the producer's race: its sender has seen no batch, and waits for the lock while a whole transaction is queued. */
    static void commitBeforeRecords() throws Exception {
        var producer = producer("overtaken");
        write(producer);
        producer.commitTransaction();
        var manager = (org.apache.kafka.clients.producer.internals.TransactionManager) field(producer, "transactionManager");
        var sender = (org.apache.kafka.clients.producer.internals.Sender) field(producer, "sender");
        var thread = (Thread) field(producer, "ioThread");
        org.apache.kafka.clients.producer.internals.TransactionalRequestResult commit = null;
        while (commit == null) {
            sender.wakeup();
            synchronized (manager) {
                if (thread.getState() == Thread.State.BLOCKED && thread.getStackTrace()[0].getMethodName().equals("nextRequest")) {
                    write(producer);
                    commit = manager.beginCommit();
                }
            }
        }
        // Waits for the commit that has begun.
        producer.commitTransaction();
    }

    static Object field(Object owner, String name) throws ReflectiveOperationException {
        var field = owner.getClass().getDeclaredField(name);
        field.setAccessible(true);
        return field.get(owner);
    }

    static Map<String, Object> config(String... pairs) {
        var config = new HashMap<String, Object>(Map.of("bootstrap.servers", bootstrap));
        for (int at = 0; at < pairs.length; at += 2) config.put(pairs[at], pairs[at + 1]);
        return config;
    }

    static KafkaProducer<String, String> producer(String id) {
        var producer = new KafkaProducer<>(config("transactional.id", id, "linger.ms", "0"), new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        return producer;
    }

    static void write(KafkaProducer<String, String> producer) {
        producer.beginTransaction();
        for (int partition = 0; partition < partitions; partition++) producer.send(new ProducerRecord<>(topic, partition, "key", "value"));
    }

    static void consume(String protocol, AtomicLong count) {
        var config = config("group.id", protocol, "group.protocol", protocol, "isolation.level", "read_committed",
                "auto.offset.reset", "earliest", "enable.auto.commit", "false");
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic));
        while (true) {
            count.addAndGet(consumer.poll(POLL).count());
            try {
                consumer.commitSync();
            } catch (RebalanceInProgressException retriable) {
                // The next poll completes the rebalance.
            } catch (CommitFailedException error) {
                // A heartbeat can raise the epoch while a commit is in flight. Kafka refuses that commit too, before KIP-1251.
                if (!error.getMessage().contains("stale member epoch")) throw error;
            }
        }
    }

    static void share(AtomicLong count) {
        var consumer = new KafkaShareConsumer<>(config("group.id", "share"), new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic));
        while (true) count.addAndGet(consumer.poll(POLL).count());
    }
}
