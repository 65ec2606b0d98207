// An idempotent producer that sends several orders at once, as concurrent request handlers would.
const { randomUUID } = require("node:crypto");
const { setTimeout: sleep } = require("node:timers/promises");
const { Kafka } = require("kafkajs");

const kafka = new Kafka({ brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(",") });
const producer = kafka.producer({ idempotent: true, maxInFlightRequests: 1 });
let isStopping = false;
process.once("SIGTERM", () => (isStopping = true));

function placeOrder() {
  return producer.send({ topic: "orders", messages: [{ key: randomUUID(), value: "placed" }] }).catch(console.error);
}

async function main() {
  await producer.connect();
  await placeOrder();
  while (!isStopping) {
    await Promise.all(Array.from({ length: 4 }, placeOrder));
    await sleep(200);
  }
  await producer.disconnect();
}

main();
