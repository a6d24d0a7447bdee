// Sends several kinds of delayed record and a cancel, with kafkajs alone. The header source stands for your own.
import { Kafka } from 'kafkajs'

const later = (key, value, header, when) =>
  ({ key, value, headers: { 'target-topic': 'orders', source: 'node', [header]: when } })

const binary = Buffer.alloc(8)
binary.writeBigInt64BE(30000n)

const producer = new Kafka({ brokers: ['localhost:9092'] }).producer()
await producer.connect()

await producer.send({
  topic: 'orders-delay',
  messages: [
    later('order-1', 'close', 'delay-ms', '30000'),
    later('order-2', 'close', 'deliver-at', String(Date.now() + 30000)),
    later(null, 'no key', 'delay-ms', '30000'),
    later('order-4', null, 'delay-ms', '30000'),
    later('order-5', 'close', 'delay-ms', binary),
  ],
})

await producer.send({
  topic: 'orders-delay',
  messages: [
    { key: 'order-10', value: 'close', headers: { 'target-topic': 'orders', 'delay-ms': '1800000', 'delay-name': 'close-order-10' } },
    // When the order is paid:
    { key: 'order-10', value: null, headers: { 'delay-cancel': 'close-order-10' } },
  ],
})

await producer.disconnect()
