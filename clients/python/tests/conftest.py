"""Stand-ins for librdkafka's clients and for the clock. test/clients runs the package against real brokers."""

import asyncio
import time

import confluent_kafka
import pytest
from confluent_kafka import OFFSET_INVALID, KafkaError, Message, TopicPartition


class Kafka:
    """A producer and a consumer in one. The script holds what each poll does, and the run stops at its end."""

    def __init__(self):
        self.now = 1_790_000_000.0
        self.script, self.queued, self.written = [], [], []
        self.stored, self.paused = {}, set()
        self.refuse = lambda record: None
        self.closed = False
        self.position = OFFSET_INVALID

    def sleep(self, seconds):
        self.now += seconds

    def monotonic(self):
        self.now += 1e-6  # multiprocessing waits for the clock to pass its deadlines.
        return self.now

    def add(self, *values, topic="payments", partition=0, headers=None):
        for value in values:
            offset = sum(isinstance(m, Message) and m.partition() == partition for m in self.script)
            self.script.append(Message(topic, partition, offset, b"key", value, headers, timestamp=(1, 1)))

    def add_end(self, offset):
        """Report the end of partition 0, which has been read up to there."""
        self.position = offset
        self.script.append(Message("payments", 0, offset, error=KafkaError(KafkaError._PARTITION_EOF)))

    def revoke(self, partition=0):
        self.on_revoke(FakeConsumer(self), [TopicPartition("payments", partition)])

    def lose(self, partition=0):
        self.on_lost(FakeConsumer(self), [TopicPartition("payments", partition)])

    def run_async(self, consumer, handler, size=None):
        self.stop = consumer.stop
        asyncio.run(consumer.run_async(handler) if size is None else consumer.run_batches_async(handler, size=size))
        assert self.closed

    def run(self, consumer, handler, size=None):
        self.stop = consumer.stop
        consumer.run(handler) if size is None else consumer.run_batches(handler, size=size)
        assert self.closed

    def outcomes(self):
        return [(r["value"], r["topic"], dict(r["headers"]).get("dlq-reason")) for r in self.written]


class FakeProducer:
    def __init__(self, kafka):
        self.kafka = kafka

    def __len__(self):
        return len(self.kafka.queued)

    def produce(self, topic, value, key, headers, on_delivery):
        self.kafka.queued.append(({"topic": topic, "key": key, "value": value, "headers": headers}, on_delivery))

    def poll(self, timeout):
        self.kafka.sleep(timeout)
        queued, self.kafka.queued = self.kafka.queued, []
        for record, report in queued:
            code = self.kafka.refuse(record)
            if code is None:
                self.kafka.written.append(record)
            report(code and KafkaError(code), None)

    def purge(self, **_):
        self.kafka.queued = []


class FakeConsumer:
    def __init__(self, kafka):
        self.kafka = kafka

    def subscribe(self, topics, on_assign, on_revoke, on_lost):
        self.kafka.topics = topics
        self.kafka.on_assign = on_assign
        self.kafka.on_revoke = on_revoke
        self.kafka.on_lost = on_lost

    def poll(self, timeout):
        script = self.kafka.script
        if not script:
            if timeout:
                self.kafka.stop()
            return None
        for i, step in enumerate(script):
            if not isinstance(step, Message):
                script.pop(i)()
                return None
            if step.partition() not in self.kafka.paused:
                return script.pop(i)
        return None

    def pause(self, partitions):
        self.kafka.paused |= {p.partition for p in partitions}

    def resume(self, partitions):
        self.kafka.paused -= {p.partition for p in partitions}

    def store_offsets(self, message=None, offsets=()):
        if message is not None:
            self.kafka.stored[message.partition()] = message.offset() + 1
        self.kafka.stored |= {p.partition: p.offset for p in offsets}

    def position(self, partitions):
        return [TopicPartition(p.topic, p.partition, self.kafka.position, leader_epoch=7) for p in partitions]

    def close(self):
        self.kafka.closed = True


@pytest.fixture
def kafka(monkeypatch):
    kafka = Kafka()
    monkeypatch.setattr(confluent_kafka, "Producer", lambda _: FakeProducer(kafka))
    monkeypatch.setattr(confluent_kafka, "Consumer", lambda _: FakeConsumer(kafka))
    monkeypatch.setattr(time, "time", lambda: kafka.now)
    monkeypatch.setattr(time, "monotonic", kafka.monotonic)
    monkeypatch.setattr(time, "sleep", kafka.sleep)
    return kafka
