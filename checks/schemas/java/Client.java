import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.File;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.util.HexFormat;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.generic.GenericRecordBuilder;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.EncoderFactory;
import org.springframework.cloud.stream.schema.registry.client.ConfluentSchemaRegistryClient;

/** Spring Cloud Stream's registry client with Apache Avro. `run` describes the arguments and the lines. */
public class Client {
    static final ConfluentSchemaRegistryClient REGISTRY = new ConfluentSchemaRegistryClient();

    static void write() throws Exception {
        var parser = new Schema.Parser();
        var money = new GenericRecordBuilder(parser.parse(new File("money.avsc"))).set("cents", 5L).build();
        var schema = parser.parse(new File("order.avsc"));
        var order = new GenericRecordBuilder(schema).set("id", "java-avro").set("price", money).build();
        int id = REGISTRY.register("java-avro-value", "avro", schema.toString()).getId();
        var bytes = new ByteArrayOutputStream();
        new GenericDatumWriter<>(schema).write(order, EncoderFactory.get().directBinaryEncoder(bytes, null));
        System.out.printf("java-avro 00%08x%s%n", id, HexFormat.of().formatHex(bytes.toByteArray()));
    }

    static void read(String line) throws Exception {
        byte[] bytes = HexFormat.of().parseHex(line.split(" ")[1]);
        var schema = new Schema.Parser().parse(REGISTRY.fetch(ByteBuffer.wrap(bytes).getInt(1)));
        var decoder = DecoderFactory.get().binaryDecoder(bytes, 5, bytes.length - 5, null);
        var order = new GenericDatumReader<GenericRecord>(schema).read(null, decoder);
        System.out.println(order.get("id") + " " + ((GenericRecord) order.get("price")).get("cents"));
    }

    public static void main(String[] arguments) throws Exception {
        REGISTRY.setEndpoint(System.getenv("SCHEMA_REGISTRY_URL"));
        if (arguments[0].equals("write")) {
            write();
            return;
        }
        for (String line : new BufferedReader(new InputStreamReader(System.in)).lines().toList()) {
            read(line);
        }
    }
}
