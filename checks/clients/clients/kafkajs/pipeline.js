// A pipeline that works in transactions, with kafkajs. What it is asked and what it says is written down in ../../transactions.py.
const { Kafka, logLevel } = require('kafkajs')
const { version } = require('kafkajs/package.json')
const readline = require('readline')

const [bootstrap, transactionalId, target, timeout, groupId, source] = process.argv.slice(2)
const say = (line) => console.log(JSON.stringify(line))

async function main() {
  say({ version })
  const retry = { initialRetryTime: 100, maxRetryTime: 1000 }
  const kafka = new Kafka({ brokers: bootstrap.split(','), logLevel: logLevel.WARN, retry })
  // One request at a time, as its pages ask of those who want each record once.
  const producer = kafka.producer({ transactionalId, transactionTimeout: Number(timeout), idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()

  // The library hands over records when it has them. Here they wait until they are asked for.
  const read = []
  let onRead = () => {}
  const consumer = groupId && kafka.consumer({ groupId, maxWaitTimeInMs: 500 })
  if (consumer) {
    await consumer.connect()
    await consumer.subscribe({ topic: source, fromBeginning: true })
    await consumer.run({
      autoCommit: false,
      eachMessage: async ({ partition, message }) => {
        read.push({ partition, message })
        onRead()
      },
    })
  }

  let transaction
  const send = (values) =>
    transaction.send({ topic: target, messages: values.map((value) => ({ value, partition: Number(value) % 2 })) })
  const steps = {
    begin: async () => {
      transaction = await producer.transaction()
    },
    send: (...values) => send(values),
    copy: async (count) => {
      while (read.length < Number(count)) {
        await new Promise((resolve) => (onRead = resolve))
      }
      const taken = read.splice(0, Number(count))
      await send(taken.map(({ message }) => message.value.toString()))
      const { partition, message } = taken[taken.length - 1]
      const offset = (BigInt(message.offset) + 1n).toString()
      await transaction.sendOffsets({ consumerGroupId: groupId, topics: [{ topic: source, partitions: [{ partition, offset }] }] })
    },
    commit: () => transaction.commit(),
    abort: () => transaction.abort(),
  }
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [word, ...values] = line.split(' ')
    try {
      await steps[word](...values)
      say({ done: word })
    } catch (error) {
      say({ error: String(error) })
    }
  }
  if (consumer) {
    await consumer.disconnect()
  }
  process.exit(0)
}

main()
