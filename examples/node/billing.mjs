import { setTimeout as sleep } from 'node:timers/promises'
import kafkajs from 'kafkajs'

const topic = 'payments'
const group = 'billing'
const redelivery = `${topic}-${group}-redelivery`

// An error with a dlqReason is permanent. All others are retried.
class Declined extends Error { dlqReason = 'NON_RETRYABLE' }
class Undecodable extends Error { dlqReason = 'DESERIALIZE_FAILED' }

// An error with a retryAfterMs above 0 is retried after that time, and not in place.
class RateLimited extends Error {
  constructor(retryAfter) { // a Retry-After header: seconds or a date
    super('too many requests')
    const seconds = Number(retryAfter)
    this.retryAfterMs = Number.isNaN(seconds) ? Date.parse(retryAfter) - Date.now() : seconds * 1000
  }
}

// Your handler. In this example, the key selects the failure.
async function handle({ key, value }, isRetry) {
  const id = String(key)
  if (!/^\d+$/.test(value)) throw new Undecodable('the amount is not a number of cents')
  if (id.startsWith('refused')) throw new Declined('the card was declined')
  if (id.startsWith('down')) throw new Error('no answer')
  if (id.startsWith('flaky') && !isRetry) throw new Error('no answer')
  if (id.startsWith('busy') && !isRetry) throw new RateLimited('10')
  console.log(`charged ${id}: ${value} cents`)
}

async function handleWithQuickRetry(message, isRetry) {
  try {
    await handle(message, isRetry)
  } catch (error) {
    if (error?.dlqReason || error?.retryAfterMs > 0) throw error
    await sleep(300)
    await handle(message, isRetry)
  }
}

// The scheduler would read old values of these headers as a new request.
const requestHeaders = [
  'target-topic', 'delay-ms', 'deliver-at', 'next-retry-time', 'delay-name', 'delay-cancel',
  'delay-expires-at', 'delay-control', 'delay-carry', 'delay-rescheduled', 'delay-change',
]
const cut = (text, bytes) => Buffer.from(String(text)).subarray(0, bytes)

function failureHeaders({ topic: readFrom, partition, message }, error) {
  // kafkajs gives a repeated header as an array, and cannot write a null value.
  const headers = Object.fromEntries(Object.entries(message.headers)
    .filter(([name]) => !requestHeaders.includes(name))
    .map(([name, values]) => [name, [values].flat().filter(Buffer.isBuffer)]))
  const now = String(Date.now())
  const isFirstFailure = readFrom === topic // any history was copied from another record
  const isCopiedDeadLetter = headers['dlq-reason']?.length && !headers['retry-attempt']?.length
  if (isFirstFailure || isCopiedDeadLetter) {
    delete headers['retry-attempt']
    delete headers['retry-excused']
    delete headers['first-failure-time']
  }
  if (isFirstFailure) {
    headers['original-topic'] = topic
    headers['original-partition'] = String(partition)
    headers['original-offset'] = message.offset
    headers['original-timestamp'] = message.timestamp
  }
  headers['first-failure-time'] ??= now // a replay removes it too
  if (String(headers['original-topic']) !== topic) headers['target-topic'] = redelivery
  headers['target-group'] = group
  headers['previous-topic'] = readFrom
  headers['retry-count'] = String((Number(headers['retry-attempt']) || 0) + 1)
  delete headers['retry-attempt'] // with it, a copy of the dead letter would pass for a retry
  headers['last-error-class'] = cut(error.constructor.name, 256)
  headers['last-error-msg'] = cut(error.message, 1024)
  headers['error-stack'] = cut(error.stack, 8192)
  if (error.dlqReason) {
    headers['dlq-reason'] = error.dlqReason
    headers['dlq-detail'] = cut(error.message, 512)
    headers['dlq-time'] = now
  } else if (error.retryAfterMs > 0) { // the limit keeps an exponent out of the text
    headers['delay-ms'] = String(Math.min(Math.ceil(error.retryAfterMs), Number.MAX_SAFE_INTEGER))
  }
  return headers
}

const kafka = new kafkajs.Kafka({ brokers: ['localhost:9092'] })
const consumer = kafka.consumer({ groupId: group, readUncommitted: false, allowAutoTopicCreation: false })
const producer = kafka.producer({
  createPartitioner: kafkajs.Partitioners.DefaultPartitioner,
  allowAutoTopicCreation: false,
})

// kafkajs commits a record only after this returns. If the write fails, it reads the record again.
async function eachMessage(record) {
  const { key, value } = record.message
  try {
    await handleWithQuickRetry(record.message, record.topic === redelivery)
  } catch (thrown) {
    const error = thrown instanceof Error ? thrown : new Error(String(thrown))
    await producer.send({
      topic: error.dlqReason ? `${topic}-dlq` : `${topic}-retry`,
      acks: -1,
      compression: kafkajs.CompressionTypes.GZIP,
      messages: [{ key, value, headers: failureHeaders(record, error) }],
    })
  }
}

async function stop() {
  await consumer.disconnect()
  await producer.disconnect()
}

consumer.on(consumer.events.CRASH, ({ payload }) => {
  if (!payload.restart) process.exit(1) // otherwise the process would stay up and read nothing
})
await producer.connect()
await consumer.connect()
await consumer.subscribe({ topics: [topic], fromBeginning: true }) // false skips the topic's history
await consumer.subscribe({ topics: [redelivery], fromBeginning: true }) // false loses retries
await consumer.run({ eachMessage, autoCommitInterval: 1000 })
process.once('SIGINT', stop)
process.once('SIGTERM', stop)
