// A member of a group, with kafkajs. What it is asked and what it says is written down in ../../clients.py.
const { readFileSync } = require('node:fs')
const { Kafka, logLevel } = require('kafkajs')
const { version } = require('kafkajs/package.json')

const [bootstrap, groupId, topic] = process.argv.slice(2)
const say = (line) => console.log(JSON.stringify(line))

function security() {
  const { TLS_CA, TLS_KEYSTORE, SASL_MECHANISM, SASL_USER: username, SASL_PASSWORD: password } = process.env
  const own = TLS_KEYSTORE && readFileSync(TLS_KEYSTORE)
  const oauthBearerProvider = async () => ({ value: password })
  return {
    ssl: TLS_CA && { ca: readFileSync(TLS_CA), key: own, cert: own },
    sasl: SASL_MECHANISM && { mechanism: SASL_MECHANISM.toLowerCase(), username, password, oauthBearerProvider },
  }
}

async function main() {
  say({ version })
  // Warnings go to stderr; what is less than that would be among the lines. By itself it waits up to half a minute before it tries a broker again.
  const retry = { initialRetryTime: 100, maxRetryTime: 1000 }
  const kafka = new Kafka({ brokers: bootstrap.split(','), logLevel: logLevel.WARN, retry, ...security() })
  const consumer = kafka.consumer({ groupId, sessionTimeout: 10000, heartbeatInterval: 500, maxWaitTimeInMs: 500 })
  let mine = []
  consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
    say({ revoked: mine })
    mine = payload.memberAssignment[topic] ?? []
    say({ assigned: mine })
  })
  // After a refused commit kafkajs reads the records again. The test expects them to be committed at the exit.
  const uncommitted = new Map()
  process.on('SIGTERM', async () => {
    // A commit may have lost only its response, or another member may have made it. Then nothing is read again.
    const admin = kafka.admin()
    if (uncommitted.size > 0) await admin.connect()
    while (uncommitted.size > 0) {
      const [{ partitions }] = await admin.fetchOffsets({ groupId, topics: [topic] })
      if (!partitions.some(({ partition, offset }) => mine.includes(partition) && Number(offset) < uncommitted.get(partition))) break
      await new Promise((wake) => setTimeout(wake, 50))
    }
    await consumer.disconnect()
    process.exit(0)
  })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({
    autoCommit: false,
    eachBatch: async ({ batch }) => {
      say({ read: batch.messages.map((message) => message.value.toString()) })
      const { partition } = batch
      const end = Number(batch.lastOffset()) + 1
      uncommitted.set(partition, Math.max(end, uncommitted.get(partition) ?? 0))
      await consumer.commitOffsets([{ topic, partition, offset: String(end) }])
      if (uncommitted.get(partition) <= end) uncommitted.delete(partition)
    },
  })
}

main()
