// Charges each order in `orders` and writes its invoice to `invoices`. An order that fails goes through
// `orders-retry-1000` and `orders-retry-2000`, and after its third failure to `orders-dlt`.
package billing;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.kafka.annotation.BackOff;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.RetryableTopic;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.retrytopic.RetryTopicHeaders;
import org.springframework.messaging.handler.annotation.Header;
import tools.jackson.databind.json.JsonMapper;

@SpringBootApplication
public class Billing {
    private static final boolean MISTAKE = "1".equals(System.getenv("MISTAKE"));

    record Order(String id, long number) {}

    record Invoice(String order) {}

    private final KafkaTemplate<String, String> template;
    private final JsonMapper json;

    Billing(KafkaTemplate<String, String> template, JsonMapper json) {
        this.template = template;
        this.json = json;
    }

    public static void main(String[] args) {
        SpringApplication.run(Billing.class, args);
    }

    @RetryableTopic(attempts = "3", backOff = @BackOff(delay = 1000, multiplier = 2))
    @KafkaListener(topics = "orders", groupId = "billing")
    public void bill(String value, @Header(name = RetryTopicHeaders.DEFAULT_HEADER_ATTEMPTS, required = false) Integer attempt) {
        var order = json.readValue(value, Order.class);
        charge(order, attempt == null ? 1 : attempt);
        var sent = template.send("invoices", order.id(), json.writeValueAsString(new Invoice(order.id())));
        // Mistake: send() only buffers the invoice, and the container commits the offset once the listener returns.
        // Without join(), a delivery error or a crash loses the invoice.
        if (!MISTAKE) {
            sent.join();
        }
    }

    /** Stands in for a payment provider. Of 50 orders, it declines one once, one twice and one always. */
    private static void charge(Order order, int attempt) {
        boolean isDeclined = switch ((int) (order.number() % 50)) {
            case 10 -> attempt <= 1;
            case 20 -> attempt <= 2;
            case 30 -> true;
            default -> false;
        };
        if (isDeclined) {
            throw new IllegalStateException("the payment for " + order.id() + " was declined at attempt " + attempt);
        }
    }
}
