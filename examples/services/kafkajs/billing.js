// Writes an invoice to `invoices` for each order in `orders`.
const { Kafka } = require("kafkajs");

const mistake = process.env.MISTAKE === "1";
const kafka = new Kafka({ clientId: "billing", brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(",") });
const consumer = kafka.consumer({ groupId: "billing" });
const producer = kafka.producer();

async function bill({ message }) {
  const order = JSON.parse(message.value);
  const invoice = { key: message.key, value: JSON.stringify({ order: order.id }) };
  try {
    await producer.send({ topic: "invoices", messages: [invoice] });
  } catch (error) {
    console.error(`the invoice for ${order.id} was not written: ${error.message}`);
    // Mistake: the error is only logged. The handler returns normally, so KafkaJS commits the order's offset.
    if (!mistake) throw error;
  }
}

async function stop() {
  await consumer.disconnect();
  await producer.disconnect();
  process.exit(0);
}

async function main() {
  await producer.connect();
  await consumer.connect();
  await consumer.subscribe({ topics: ["orders"], fromBeginning: true });
  await consumer.run({ eachMessage: bill });
}

// KafkaJS restarts the consumer only after a retriable error. After any other, the process must exit to be restarted.
consumer.on(consumer.events.CRASH, ({ payload }) => {
  if (!payload.restart) process.exit(1);
});

// KafkaJS 2.2.4 loses a batch that is queued just as its worker finishes, and the consumer then never sends a request again.
// A healthy consumer waits at most for a request timeout or a dead member's session, 30 s each.
const watchdog = setTimeout(() => {
  console.error("the consumer has had no response for 45 s");
  process.exit(1);
}, 45_000);
consumer.on(consumer.events.REQUEST, () => watchdog.refresh());

// The signal can arrive twice: sent to the process group, and forwarded by npm.
let stopping;
process.on("SIGTERM", () => (stopping ??= stop()));

main();
