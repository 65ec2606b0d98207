// Copies `orders` to `invoices` with @platformatic/kafka. An exception ends the process without a commit.
import { Consumer, Producer } from "@platformatic/kafka";

const { GUARANTEE, GROUP_PROTOCOL, KAFKA_BOOTSTRAP_SERVERS, NO_WORKAROUND, TRIAL_COPY } = process.env;
const client = { clientId: "billing", bootstrapBrokers: [KAFKA_BOOTSTRAP_SERVERS] };
const group = GROUP_PROTOCOL === "consumer" ? { groupProtocol: "consumer" } : { sessionTimeout: 6000, heartbeatInterval: 2000 };
const consumer = new Consumer({ ...client, ...group, groupId: "billing" });
// Without the last two, a restarted producer is fenced: see platformatic-restart in docs/client-results.md.
const transactional = { transactionalId: `billing-${TRIAL_COPY}`, ...(!NO_WORKAROUND && { producerId: -1n, producerEpoch: -1 }) };
const producer = new Producer({ ...client, idempotent: true, ...(GUARANTEE === "exactly-once" && transactional) });

for await (const order of await consumer.consume({ topics: ["orders"], autocommit: false, mode: "committed", fallbackMode: "earliest" })) {
  const messages = [{ topic: "invoices", key: order.key, value: order.value }];
  if (GUARANTEE === "exactly-once") {
    const transaction = await producer.beginTransaction();
    await transaction.addConsumer(consumer);
    await transaction.send({ messages });
    await transaction.addOffset(order);
    await transaction.commit();
  } else {
    await producer.send({ messages });
    await order.commit();
  }
}
