// Mistake: each process has a new group id, and KafkaJS starts a new group at the end of the topic. The orders that
// arrive during a restart are never read.
const { randomUUID } = require("node:crypto");
const { Kafka } = require("kafkajs");

const fixed = process.argv.includes("--fixed");
const kafka = new Kafka({ clientId: "mailer", brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(",") });
const consumer = kafka.consumer({
  groupId: fixed ? "mailer" : `mailer-${randomUUID()}`,
  sessionTimeout: 6000,
  heartbeatInterval: 1000,
  maxWaitTimeInMs: 500,
});

consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || process.exit(1));
process.on("SIGTERM", () => consumer.disconnect().finally(() => process.exit(0)));

async function main() {
  await consumer.connect();
  await consumer.subscribe({ topic: "orders", fromBeginning: fixed });
  await consumer.run({ eachMessage: async ({ message }) => console.log(`confirmed ${message.key}`) });
}

main();
