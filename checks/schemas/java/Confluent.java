import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HexFormat;
import java.util.List;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.avro.AvroSchema;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.CachedSchemaRegistryClient;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.rest.entities.SchemaReference;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericDatumReader;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericDatumWriter;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericRecord;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericRecordBuilder;
import org.apache.flink.avro.shaded.org.apache.avro.io.DecoderFactory;
import org.apache.flink.avro.shaded.org.apache.avro.io.EncoderFactory;

/** Confluent's Java registry client, called as its Avro serializers call it. `run` describes the arguments and the lines. */
public class Confluent {
    /** Each call gets a new client, so that no cache hides a request. */
    static CachedSchemaRegistryClient registry() {
        return new CachedSchemaRegistryClient(System.getenv("SCHEMA_REGISTRY_URL"), 10);
    }

    static void write() throws Exception {
        String subject = "flink-avro-value";
        registry().register("flink-money", new AvroSchema(Files.readString(Path.of("money.avsc"))));
        var references = List.of(new SchemaReference("shop.Money", "flink-money", 1));
        var schema = (AvroSchema) registry().parseSchema("AVRO", Files.readString(Path.of("order.avsc")), references).get();
        // The serializer's three ways to an id: auto.register.schemas on, off, and use.latest.version.
        int id = registry().registerWithResponse(subject, schema, false).getId();
        int found = registry().getId(subject, schema, false);
        var latest = registry().getLatestSchemaMetadata(subject);
        if (found != id || latest.getId() != id || !latest.getReferences().equals(references)) {
            throw new AssertionError("registered %d, found %d, latest %d with %s".formatted(id, found, latest.getId(), latest.getReferences()));
        }
        var money = new GenericRecordBuilder(schema.rawSchema().getField("price").schema()).set("cents", 5L).build();
        var order = new GenericRecordBuilder(schema.rawSchema()).set("id", "flink-avro").set("price", money).build();
        var bytes = new ByteArrayOutputStream();
        new GenericDatumWriter<>(schema.rawSchema()).write(order, EncoderFactory.get().directBinaryEncoder(bytes, null));
        System.out.printf("flink-avro 00%08x%s%n", id, HexFormat.of().formatHex(bytes.toByteArray()));
    }

    static void read(String topic, byte[] bytes) throws Exception {
        var schema = (AvroSchema) registry().getSchemaBySubjectAndId(topic + "-value", ByteBuffer.wrap(bytes).getInt(1));
        var decoder = DecoderFactory.get().binaryDecoder(bytes, 5, bytes.length - 5, null);
        var order = new GenericDatumReader<GenericRecord>(schema.rawSchema()).read(null, decoder);
        System.out.println(order.get("id") + " " + ((GenericRecord) order.get("price")).get("cents"));
    }

    public static void main(String[] arguments) throws Exception {
        if (arguments[0].equals("write")) {
            write();
            return;
        }
        for (String line : new BufferedReader(new InputStreamReader(System.in)).lines().toList()) {
            read(line.split(" ")[0], HexFormat.of().parseHex(line.split(" ")[1]));
        }
    }
}
