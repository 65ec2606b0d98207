import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.util.Arrays;
import java.util.Map;
import java.util.stream.Collectors;
import org.apache.kafka.tools.TimedProducerPerformance;

/**
 * Runs the loads that use Kafka's Java client, all in one JVM, so that the client warms up only once.
 *
 * <p>Each line of stdin is a load and its arguments, separated by tabs. The response is one line of JSON on stdout: the figures, or
 * {@code null} if the load failed.
 */
public class Clients {
    public static void main(String[] unused) throws IOException {
        PrintStream responses = System.out;
        System.setOut(System.err);
        BufferedReader requests = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = requests.readLine()) != null; ) {
            String[] words = line.split("\t");
            try {
                responses.println(json(run(words[0], Arrays.copyOfRange(words, 1, words.length))));
            } catch (Exception error) {
                error.printStackTrace();
                responses.println("null");
            }
        }
        System.exit(0);
    }

    private static Map<String, Double> run(String load, String[] arguments) throws Exception {
        return switch (load) {
            case "perf-test" -> TimedProducerPerformance.run(arguments);
            case "end-to-end" -> EndToEnd.run(arguments);
            case "transactions" -> Transactions.run(arguments);
            default -> throw new IllegalArgumentException("unknown load: " + load);
        };
    }

    private static String json(Map<String, Double> figures) {
        return figures.entrySet().stream().map(each -> '"' + each.getKey() + "\": " + each.getValue()).collect(Collectors.joining(", ", "{", "}"));
    }
}
