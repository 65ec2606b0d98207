// A producer whose response is lost. The exit code of `trial serve` is the verdict.
const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { once } = require("node:events");
const { createInterface } = require("node:readline");
const { test } = require("node:test");
const { Kafka, Partitioners, logLevel } = require("kafkajs");

async function post(url, body) {
  const response = await fetch(url, { method: "POST", body: JSON.stringify(body) });
  assert.equal(response.status, 200, await response.text());
}

// Sends one order during the fault. Returns the exit code and the report of `trial serve`.
async function placeOrder(t, options) {
  const flags = ["--listen", "127.0.0.1:0", "--control", "127.0.0.1:0", "--ready-json", "--audit"];
  const trial = spawn(process.env.TRIAL, ["serve", ...flags], { stdio: ["ignore", "pipe", "inherit"] });
  t.after(() => trial.kill("SIGKILL"));
  const closed = once(trial, "close");
  const stdout = createInterface({ input: trial.stdout });
  const lines = [];
  stdout.on("line", (line) => lines.push(line));
  const { bootstrap, control } = JSON.parse((await once(stdout, "line"))[0]);

  await post(`http://${control}/fault`, { fault: "drop the response to the next Produce" });
  const kafka = new Kafka({ brokers: [bootstrap], logLevel: logLevel.NOTHING });
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner, ...options });
  await producer.connect();
  await producer.send({ topic: "orders", messages: [{ value: "order 1" }] });
  await producer.disconnect();

  await post(`http://${control}/stop`);
  const [code] = await closed;
  return { code, report: lines.join("\n") };
}

test("a retry without idempotence writes the order twice", { timeout: 120_000 }, async (t) => {
  const { code, report } = await placeOrder(t, { idempotent: false });
  assert.equal(code, 1, report);
  assert.match(report, /retry-duplicate/);
});

test("an order is written once", { timeout: 120_000 }, async (t) => {
  const { code, report } = await placeOrder(t, { idempotent: true });
  assert.equal(code, 0, report);
});
