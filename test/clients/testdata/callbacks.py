"""Sets a timer from each delivery report, for python_callbacks_test.go. Arguments: client, brokers, topic, count."""

import sys
from datetime import timedelta

from confluent_kafka import KafkaError, Message, Producer

from delay_scheduler import DelayProducer

client, brokers, topic, count = sys.argv[1:]
cluster = {"bootstrap.servers": brokers}
producer = DelayProducer(cluster)
kafka = producer.kafka
if client == "own":
    producer.kafka = kafka = Producer({**cluster, "partitioner": "murmur2_random"})
placed = []


def set_timer(error: KafkaError | None, order: Message) -> None:
    assert error is None
    producer.send_after(topic, timedelta(minutes=30), order.value(), key=order.value(), name="close")
    placed.append(order)


for i in range(int(count)):
    kafka.produce(topic, str(i), on_delivery=set_timer)
while len(placed) < int(count):
    kafka.poll(0.1)
kafka.flush()
