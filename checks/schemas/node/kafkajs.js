// The registry client of KafkaJS. `run` describes the arguments and the lines.
const fs = require('fs');
const { SchemaRegistry } = require('@kafkajs/confluent-schema-registry');

const registry = new SchemaRegistry({ host: process.env.SCHEMA_REGISTRY_URL });

async function write() {
  for (const [type, extension, money] of [['AVRO', 'avsc', 'shop.Money'], ['JSON', 'json', 'money.json']]) {
    const topic = `kafkajs-${type.toLowerCase()}`;
    // This client finds a referenced JSON Schema only by its $id.
    const imported = { ...JSON.parse(fs.readFileSync(`money.${extension}`)), ...(type === 'JSON' && { $id: money }) };
    await registry.register({ type, schema: JSON.stringify(imported) }, { subject: `kafkajs-${money}` });
    const references = [{ name: money, subject: `kafkajs-${money}`, version: 1 }];
    const schema = fs.readFileSync(`order.${extension}`, 'utf8');
    const { id } = await registry.register({ type, schema, references }, { subject: `${topic}-value` });
    console.log(topic, (await registry.encode(id, { id: topic, price: { cents: 5 } })).toString('hex'));
  }
  // It writes and reads only the first message of a file, without indexes.
  const schema = `syntax = "proto3";
    message Order { string id = 1; Money price = 2; }
    message Money { int64 cents = 1; }`;
  const { id } = await registry.register({ type: 'PROTOBUF', schema }, { subject: 'kafkajs-unindexed-value' });
  const value = await registry.encode(id, { id: 'kafkajs-unindexed', price: { cents: 5 } });
  console.log('kafkajs-unindexed', value.toString('hex'));
}

async function read() {
  for (const line of fs.readFileSync(0, 'utf8').trim().split('\n')) {
    const order = await registry.decode(Buffer.from(line.split(' ')[1], 'hex'));
    console.log(`${order.id} ${order.price.cents}`);
  }
}

({ write, read })[process.argv[2]]();
