import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.CooperativeStickyAssignor;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.BatchListenerFailedException;
import org.springframework.kafka.listener.BatchMessageListener;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.kafka.listener.KafkaMessageListenerContainer;
import org.springframework.util.backoff.FixedBackOff;

/** Bills orders in batches. A payment fails now and then, and the error handler retries the batch from that order. */
class Billing {
  public static void main(String[] arguments) {
    var servers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
    var producers = new DefaultKafkaProducerFactory<>(Map.of("bootstrap.servers", servers), new StringSerializer(), new StringSerializer());
    var template = new KafkaTemplate<>(producers);
    Map<String, Object> settings = Map.of(
        "bootstrap.servers", servers,
        "group.id", "billing",
        "auto.offset.reset", "earliest",
        "partition.assignment.strategy", CooperativeStickyAssignor.class.getName());
    var consumers = new DefaultKafkaConsumerFactory<>(settings, new StringDeserializer(), new StringDeserializer());

    var properties = new ContainerProperties("orders");
    properties.setMessageListener((BatchMessageListener<String, String>) orders -> bill(orders, template));
    var container = new KafkaMessageListenerContainer<>(consumers, properties);
    container.setCommonErrorHandler(new DefaultErrorHandler(new FixedBackOff(300, FixedBackOff.UNLIMITED_ATTEMPTS)));
    Runtime.getRuntime().addShutdownHook(new Thread(container::stop));
    container.start();
  }

  static void bill(List<ConsumerRecord<String, String>> orders, KafkaTemplate<String, String> template) {
    for (var order : orders) {
      if (ThreadLocalRandom.current().nextInt(20) == 0) {
        throw new BatchListenerFailedException("the payment failed", order);
      }
      template.send("invoices", order.key(), order.value()).join();
    }
  }
}
