// An idempotent producer that sends several orders at once, as concurrent request handlers would.
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { Producer, stringSerializers } from "@platformatic/kafka";

const bootstrapBrokers = process.env.KAFKA_BOOTSTRAP_SERVERS.split(",");
const producer = new Producer({ clientId: "shop", bootstrapBrokers, idempotent: true, autocreateTopics: true, serializers: stringSerializers });
let isStopping = false;
process.once("SIGTERM", () => (isStopping = true));

function placeOrder() {
  return producer.send({ messages: [{ topic: "orders", key: randomUUID(), value: "placed" }] }).catch(console.error);
}

await placeOrder();
while (!isStopping) {
  await Promise.all(Array.from({ length: 4 }, placeOrder));
  await sleep(200);
}
await producer.close();
