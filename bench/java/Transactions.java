import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** The load of transactions.py with Kafka's Java client: transactions per second of all producers together. */
public class Transactions {
    private static final int PARTITIONS = 2;

    private final AtomicInteger started = new AtomicInteger();
    private final AtomicLong committed = new AtomicLong();
    private volatile boolean isOver;

    /** Arguments: bootstrap servers, topic, producers, records per transaction, record size, seconds of ramp-up, seconds to measure. */
    public static Map<String, Double> run(String[] arguments) throws Exception {
        int producers = Integer.parseInt(arguments[2]);
        int records = Integer.parseInt(arguments[3]);
        byte[] value = new byte[Integer.parseInt(arguments[4])];

        var load = new Transactions();
        List<FutureTask<Void>> tasks = new ArrayList<>();
        for (int number = 0; number < producers; number++) {
            int first = PARTITIONS * number;
            var task = new FutureTask<Void>(() -> load.commitUntilOver(arguments[0], arguments[1], first, records, value), null);
            new Thread(task).start();
            tasks.add(task);
        }
        while (load.started.get() < producers && tasks.stream().noneMatch(FutureTask::isDone)) {
            Thread.sleep(5);
        }
        Thread.sleep((long) (1000 * Double.parseDouble(arguments[5])));
        long before = load.committed.get();
        long began = System.nanoTime();
        Thread.sleep((long) (1000 * Double.parseDouble(arguments[6])));
        double rate = (load.committed.get() - before) / ((System.nanoTime() - began) / 1e9);
        // An open transaction would block the consumers of the next load.
        load.isOver = true;
        for (var task : tasks) {
            task.get();
        }
        return Map.of("transactions_per_second", rate);
    }

    private void commitUntilOver(String bootstrap, String topic, int first, int records, byte[] value) {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "transactional.id", "java-" + first, "linger.ms", 0);
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.initTransactions();
            started.incrementAndGet();
            while (!isOver) {
                producer.beginTransaction();
                for (int record = 0; record < records; record++) {
                    producer.send(new ProducerRecord<>(topic, first + record % PARTITIONS, null, value));
                }
                producer.commitTransaction();
                committed.incrementAndGet();
            }
        }
    }
}
