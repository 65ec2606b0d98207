// Copies `orders` to `invoices` with KafkaJS. Its transactions carry no group generation, so with one transactional id
// only one copy may run.
import { Kafka } from "kafkajs";

const exactlyOnce = process.env.GUARANTEE === "exactly-once";
const kafka = new Kafka({ brokers: [process.env.KAFKA_BOOTSTRAP_SERVERS] });
const consumer = kafka.consumer({ groupId: "billing", sessionTimeout: 6000, heartbeatInterval: 2000 });
const producer = kafka.producer(exactlyOnce ? { transactionalId: "billing", idempotent: true, maxInFlightRequests: 1 } : {});
const invoices = (batch) => ({ topic: "invoices", messages: batch.messages.map(({ key, value }) => ({ key, value })) });

async function transact(batch) {
  const transaction = await producer.transaction();
  await transaction.send(invoices(batch));
  const partitions = [{ partition: batch.partition, offset: String(BigInt(batch.lastOffset()) + 1n) }];
  await transaction.sendOffsets({ consumerGroupId: "billing", topics: [{ topic: "orders", partitions }] });
  await transaction.commit();
}

function exit(error) {
  console.error(error);
  process.exit(1);
}

consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || exit(payload.error));
await producer.connect();
await consumer.connect();
await consumer.subscribe({ topics: ["orders"], fromBeginning: true });
await consumer.run({
  autoCommit: !exactlyOnce,
  // KafkaJS would retry the batch, although its transaction may have been committed.
  eachBatch: ({ batch }) => (exactlyOnce ? transact(batch).catch(exit) : producer.send(invoices(batch))),
});
