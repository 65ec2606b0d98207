package org.apache.kafka.tools;

import java.util.Arrays;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.CancellationException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;

/** kafka-producer-perf-test, stopped after a time instead of a number of records. It is in Kafka's package to read the tool's own counter. */
public class TimedProducerPerformance extends ProducerPerformance {
    private volatile boolean isOver;
    private volatile KafkaProducer<byte[], byte[]> producer;

    /** Arguments: seconds of ramp-up, seconds to measure, then the options of kafka-producer-perf-test. */
    public static Map<String, Double> run(String[] arguments) throws Exception {
        var tool = new TimedProducerPerformance();
        var sending = new FutureTask<Void>(() -> tool.sendUntilOver(Arrays.copyOfRange(arguments, 2, arguments.length)));
        new Thread(sending).start();
        while (tool.acknowledged() == 0 && !sending.isDone()) {
            Thread.sleep(5);
        }
        Thread.sleep((long) (1000 * Double.parseDouble(arguments[0])));
        long before = tool.acknowledged();
        long began = System.nanoTime();
        Thread.sleep((long) (1000 * Double.parseDouble(arguments[1])));
        double rate = (tool.acknowledged() - before) / ((System.nanoTime() - began) / 1e9);
        tool.isOver = true;
        sending.get();
        return Map.of("records_per_second", rate, "records", (double) tool.acknowledged());
    }

    private Void sendUntilOver(String[] options) throws Exception {
        try {
            start(options);
        } catch (CancellationException over) {
            producer.close();
        }
        return null;
    }

    private long acknowledged() {
        return stats == null ? 0 : stats.totalCount();
    }

    @Override
    KafkaProducer<byte[], byte[]> createKafkaProducer(Properties properties) {
        producer = new KafkaProducer<>(properties) {
            @Override
            public Future<RecordMetadata> send(ProducerRecord<byte[], byte[]> record, Callback callback) {
                if (isOver) {
                    throw new CancellationException();
                }
                return super.send(record, callback);
            }
        };
        return producer;
    }
}
