// Confluent's serializers for Node.js. `run` describes the arguments and the lines.
const fs = require('fs');
const sr = require('@confluentinc/schemaregistry');
const { create, createFileRegistry, fromBinary } = require('@bufbuild/protobuf');
const { FileDescriptorSetSchema } = require('@bufbuild/protobuf/wkt');

const registry = new sr.SchemaRegistryClient({ baseURLs: [process.env.SCHEMA_REGISTRY_URL] });
const { VALUE } = sr.SerdeType;

async function register(topic, schemaType, extension, money) {
  await registry.register(money, { schemaType, schema: fs.readFileSync(`money.${extension}`, 'utf8') });
  const references = [{ name: money, subject: money, version: 1 }];
  const schema = fs.readFileSync(`order.${extension}`, 'utf8');
  await registry.register(`${topic}-value`, { schemaType, schema, references });
}

async function write() {
  await register('node-avro', 'AVRO', 'avsc', 'shop.Money');
  await register('node-json', 'JSON', 'json', 'money.json');
  const descriptors = fromBinary(FileDescriptorSetSchema, fs.readFileSync(process.env.DESCRIPTORS));
  const Order = createFileRegistry(descriptors).getMessage('shop.Order');
  const serializers = {
    avro: new sr.AvroSerializer(registry, VALUE, { useLatestVersion: true }),
    protobuf: new sr.ProtobufSerializer(registry, VALUE, { autoRegisterSchemas: true }),
    json: new sr.JsonSerializer(registry, VALUE, { useLatestVersion: true, validate: true }),
  };
  serializers.protobuf.registry.add(Order);
  for (const [kind, serializer] of Object.entries(serializers)) {
    const id = `node-${kind}`;
    const order = kind === 'protobuf' ? create(Order, { id, price: { cents: 5n } }) : { id, price: { cents: 5 } };
    console.log(id, (await serializer.serialize(id, order)).toString('hex'));
  }
}

async function read() {
  const deserializers = { avro: sr.AvroDeserializer, protobuf: sr.ProtobufDeserializer, json: sr.JsonDeserializer };
  for (const line of fs.readFileSync(0, 'utf8').trim().split('\n')) {
    const [topic, value] = line.split(' ');
    const deserializer = new deserializers[topic.split('-')[1]](registry, VALUE, {});
    const order = await deserializer.deserialize(topic, Buffer.from(value, 'hex'));
    console.log(`${order.id} ${order.price.cents}`);
  }
}

({ write, read })[process.argv[2]]();
