"""The ways in which a Python service runs, for python_services_test.go. Arguments: scenario, brokers, topic.

The topic has two partitions, and its group has the same name. A scenario exits with 0 if its assertions hold.
"""

import asyncio
import collections
import json
import logging
import multiprocessing
import os
import signal
import sys
import threading
import time
from datetime import timedelta

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from delay_scheduler import AsyncDelayProducer, DelayProducer, PermanentError, RetryConsumer

scenario, brokers, topic = sys.argv[1:]
redelivery = f"{topic}-{topic}-redelivery"
cluster = {"bootstrap.servers": brokers}
group = {**cluster, "group.id": topic}
SOON = timedelta(seconds=30)
PATIENCE = 60  # seconds
logged = []


def produce(to, *values, partition=0):
    producer = Producer({**cluster, "partitioner": "murmur2_random"})
    for value in values:
        producer.produce(to, value, partition=partition)
    assert producer.flush(PATIENCE) == 0


def count(name):
    reader = Consumer(group)
    ends = [reader.get_watermark_offsets(TopicPartition(name, p), PATIENCE)[1] for p in (0, 1)]
    reader.close()
    return sum(ends)


def committed():
    reader = Consumer(group)
    offsets = [p.offset for p in reader.committed([TopicPartition(topic, p) for p in (0, 1)], PATIENCE)]
    reader.close()
    return [offset if offset >= 0 else None for offset in offsets]


def fork(work):
    """Run work in a forked process that exits through the interpreter's shutdown, as a gunicorn worker does."""
    if (pid := os.fork()) == 0:
        signal.alarm(PATIENCE)
        work()
        sys.exit()
    assert os.waitpid(pid, 0)[1] == 0


async def charge(record, consumer):
    await asyncio.sleep(0.01)
    if record.value == b"down":
        raise TimeoutError
    if record.value == b"refused":
        raise PermanentError
    consumer.stop()


def check_charges():
    assert (count(f"{topic}-retry"), count(f"{topic}-dlq"), committed()) == (1, 1, [3, None])


def coroutine_threadsafe():
    produce(topic, "down", "refused", "fine")
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    consumer = RetryConsumer(group, [topic])
    consumer.run(lambda record: asyncio.run_coroutine_threadsafe(charge(record, consumer), loop))
    check_charges()


def async_handler():
    async def handle(record):
        await producer.send_after(topic, SOON, record.value, cause=record)
        await charge(record, consumer)

    async def on_assign(partitions):
        events.append(("assign", len(partitions)))

    async def on_revoke(partitions):
        events.append(("revoke", len(partitions)))

    events = []
    produce(topic, "down", "refused", "fine")
    producer = AsyncDelayProducer(cluster)
    consumer = RetryConsumer(group, [topic], on_assign=on_assign, on_revoke=on_revoke)
    asyncio.run(consumer.run_async(handle))
    check_charges()
    assert count(f"{topic}-delay") == 4
    assert events == [("assign", 4), ("revoke", 4)]


def producer_before_fork():
    def send():
        producer.send_after(topic, SOON, "close")

    def refused():
        try:
            transactional.send_after(topic, SOON, "close")
        except RuntimeError as error:
            assert "before a fork" in str(error)  # noqa: PT017
        else:
            raise AssertionError("the child uses its parent's transactional id")

    producer = DelayProducer(cluster)
    fork(send)
    send()
    fork(lambda: (send(), fork(send)))
    fork(lambda: None)
    with producer:
        producer.send_after(topic, SOON, "queued at the fork", on_delivery=lambda *_: None)
        fork(producer.flush)
    awaited = AsyncDelayProducer(cluster)
    fork(lambda: asyncio.run(awaited.send_after(topic, SOON, "close")))
    transactional = DelayProducer({**cluster, "transactional.id": topic})
    fork(refused)
    assert count(f"{topic}-delay") == 6


def consumer_and_forks():
    def handle(_):
        fork(lambda: None)
        started = processes.Event()
        child = processes.Process(target=lambda: (started.set(), time.sleep(PATIENCE)))
        child.start()
        started.wait()
        child.terminate()
        child.join()
        consumer.stop()
        assert child.exitcode == -signal.SIGTERM

    processes = multiprocessing.get_context("fork")
    produce(topic, "a")
    consumer = RetryConsumer(group, [topic], quick_attempts=1)
    fork(lambda: consumer.run(handle))
    assert (count(f"{topic}-retry"), committed()) == (0, [1, None])


def statistics():
    def run(**options):
        def note(text):
            reports[json.loads(text)["type"]] += 1
            if reports["consumer"] >= 200:
                producers.append(consumer._outbox._producer)  # The stop releases it.
                consumer.stop()

        producers = []
        reports = collections.Counter()
        consumer = RetryConsumer({**group, "statistics.interval.ms": 10, "stats_cb": note}, [topic], **options)
        consumer.run(print)
        return reports["producer"], len(producers[0])

    assert run() == (0, 0)
    served, _ = run(producer_config={"statistics.interval.ms": 10})
    assert served > 0


def max_poll_interval():
    def handle(record):
        calls.append(record.offset)
        if len(calls) > 3:
            sys.exit("the consumer loops")
        # librdkafka's own thread notices the missing poll, and leaves the group.
        while members():
            time.sleep(0.1)
        raise TimeoutError

    def members():
        return admin.describe_consumer_groups([topic])[topic].result().members

    calls = []
    admin = AdminClient(cluster)
    produce(topic, "slow")
    config = {**group, "session.timeout.ms": 6000, "max.poll.interval.ms": 6000}
    try:
        RetryConsumer(config, [topic], quick_attempts=1).run(handle)
    except KafkaException as error:
        assert "max.poll.interval.ms=6000" in str(error)  # noqa: PT017
    assert (calls, count(f"{topic}-retry"), committed()) == ([0, 0], 0, [None, None])


def latest(settings=None):
    def handle(record):
        seen.add(record.value)
        if seen >= {b"new", b"retry", b"first"}:
            consumer.stop()

    seen = set()
    config = {**group, "auto.offset.reset": "latest", **(settings or {})}
    produce(topic, "old", "old")
    consumer = RetryConsumer(config, [topic], on_assign=lambda partitions: partitions and consumer.stop())
    consumer.run(handle)
    assert committed() == [2, 0]

    produce(topic, "new")
    produce(topic, "first", partition=1)
    produce(redelivery, "retry")
    consumer = RetryConsumer(config, [topic])
    consumer.run(handle)
    assert seen == {b"new", b"retry", b"first"}


def latest_cooperative():
    latest({"partition.assignment.strategy": "cooperative-sticky"})


def latest_consumer_protocol():
    latest({"group.protocol": "consumer"})


def latest_with_pending_retry():
    def handle(record):
        seen.add(record.value)
        if len(seen) == 2:
            consumer.stop()

    seen = set()
    produce(topic, "old")
    produce(redelivery, "retry")
    config = {**group, "auto.offset.reset": "latest"}
    consumer = RetryConsumer(config, [topic], on_assign=lambda _: produce(topic, "new"))
    consumer.run(handle)
    assert seen == {b"retry", b"new"}


def unset_reset():
    def run():
        consumer = RetryConsumer(group, [topic])
        consumer.run(lambda record: (logged.append(record.value.decode()), consumer.stop()))

    produce(topic, "old")
    run()
    produce(topic, "new")
    run()
    warning, *handled = logged
    assert f"no commit for {topic}/0, and" in warning
    assert "auto.offset.reset" in warning
    assert handled == ["old", "new"]


class Log(logging.Handler):
    def emit(self, record):
        logged.append(record.getMessage())


logging.basicConfig()
logging.getLogger("delay_scheduler").addHandler(Log())
globals()[scenario]()
