import java.io.OutputStream;
import java.io.PrintStream;
import java.util.Properties;
import java.util.Scanner;
import javax.security.auth.login.Configuration;
import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import kafka.tools.StorageTool;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Utils;

/**
 * Runs one node of Apache Kafka after the other, which saves starting a JVM for each. A line of input is a file and
 * its -D options. It prints "ready" or "refused", and "stopped" after an empty line.
 */
public class KafkaNodes {
    public static void main(String[] arguments) {
        Properties initial = System.getProperties();
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
            String[] words = input.nextLine().split(" +");
            KafkaRaftServer node = null;
            System.setProperties((Properties) initial.clone());
            for (int i = 1; i < words.length; i++) {
                String[] option = words[i].substring("-D".length()).split("=", 2);
                System.setProperty(option[0], option[1]);
            }
            Configuration.setConfiguration(null);
            try {
                Properties file = Utils.loadProps(words[0]);
                String users = "--add-scram=" + file.getProperty("sasl.scram.initial.credentials");
                String[] format = {"format", "-t", file.getProperty("cluster.id"), "-c", words[0], users};
                StorageTool.execute(format, new PrintStream(OutputStream.nullOutputStream()));
                node = new KafkaRaftServer(KafkaConfig.fromProps(file, false), Time.SYSTEM);
                node.startup();
                System.out.println("ready");
            } catch (Throwable error) {
                System.out.println("refused: " + error.toString().replace('\n', ' '));
            }
            input.nextLine();
            if (node != null) {
                node.shutdown();
            }
            System.out.println("stopped");
        }
        Runtime.getRuntime().halt(0);
    }
}
