// Relays the rows that other programs insert into the table `outbox` to the topic `orders`.
const { setTimeout: sleep } = require("node:timers/promises");
const { Kafka } = require("kafkajs");
const { Client, Pool } = require("pg");

const mistake = process.env.MISTAKE === "1";
const kafka = new Kafka({ clientId: "relay", brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(",") });
// When KafkaJS 2.2.4 retries a send to several partitions, it can drop records and report success (kafkajs-retry in
// docs/client-results.md). So the loop below repeats the whole send instead.
const producer = kafka.producer(process.env.NO_WORKAROUND === "1" ? {} : { retry: { retries: 0 } });
const settings = { connectionString: process.env.DATABASE_URL, connectionTimeoutMillis: 5000, query_timeout: 5000 };
// Mistake: a pool replaces a broken connection, but a single client never reconnects. Every later query fails.
const database = mistake ? new Client(settings) : new Pool(settings);
database.on("error", (error) => console.error(`a connection to the database broke: ${error.message}`));

async function relay() {
  const { rows } = await database.query("SELECT position, body FROM outbox ORDER BY position LIMIT 500");
  if (rows.length === 0) return;
  await producer.send({ topic: "orders", messages: rows.map(({ body }) => ({ key: body.id, value: JSON.stringify(body) })) });
  // A row with a lower position may have been committed meanwhile, so only the rows that were sent are deleted.
  await database.query("DELETE FROM outbox WHERE position = ANY($1)", [rows.map((row) => row.position)]);
}

async function main() {
  let isRunning = true;
  process.once("SIGTERM", () => (isRunning = false));
  if (mistake) await database.connect();
  await producer.connect();
  while (isRunning) {
    await relay().catch((error) => console.error(`the outbox was not relayed, and will be read again: ${error.message}`));
    await sleep(500);
  }
  process.exit(0);
}

main();
