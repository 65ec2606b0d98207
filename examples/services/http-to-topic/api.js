// Writes each order that is posted to /orders to the topic `orders`.
const http = require("node:http");
const { json } = require("node:stream/consumers");
const { Kafka } = require("kafkajs");

const mistake = process.env.MISTAKE === "1";
const producer = new Kafka({ clientId: "api", brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(",") }).producer();

/** Returns the status of the response. */
async function accept(request) {
  if (request.method !== "POST" || request.url !== "/orders") return 404;
  const order = await json(request).catch(() => null);
  if (typeof order?.id !== "string") return 400;

  const status = producer.send({ topic: "orders", messages: [{ key: order.id, value: JSON.stringify(order) }] }).then(
    () => 202,
    (error) => {
      console.error(`${order.id} was not written: ${error.message}`);
      return 503;
    },
  );
  // Mistake: the response does not wait for the broker's acknowledgement, so the caller never learns of a failed send.
  return mistake ? 202 : status;
}

async function main() {
  await producer.connect();
  const server = http.createServer(async (request, response) => response.writeHead(await accept(request)).end());
  server.listen(process.env.PORT, "127.0.0.1");
  process.once("SIGTERM", () => server.close(() => producer.disconnect().finally(() => process.exit(0))));
}

main();
