"""The ways in which a Python service runs, for python_services_test.go. Arguments: scenario, brokers, topic.

The topic has two partitions, and its group has the same name. A scenario exits with 0 if its assertions hold.
"""

import asyncio
import collections
import contextlib
import json
import logging
import multiprocessing
import os
import signal
import sys
import threading
import time
from datetime import timedelta

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from delay_scheduler import AsyncDelayProducer, BatchError, DelayProducer, PermanentError, RetryConsumer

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
                producers.append(consumer._outbox._connection.kafka)  # The stop releases it.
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


def wait_until(condition):
    deadline = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.1)


@contextlib.contextmanager
def running(consumer, handler):
    thread = threading.Thread(target=consumer.run, args=[handler], daemon=True)
    thread.start()
    yield
    consumer.stop()
    thread.join()


def transaction(*values, partition=0):
    """Return a producer that has written the values in a transaction, which is still open."""
    producer = Producer({**cluster, "partitioner": "murmur2_random", "transactional.id": f"{topic}-{values[0]}"})
    producer.init_transactions(PATIENCE)
    producer.begin_transaction()
    for value in values:
        producer.produce(topic, value, partition=partition)
    assert producer.flush(PATIENCE) == 0
    return producer


def markers(**options):
    """Each transaction ends with a marker that takes an offset."""
    reader = Consumer({**group, "enable.auto.commit": False})
    transaction("a", "b").commit_transaction(PATIENCE)
    transaction("earlier", partition=1).commit_transaction(PATIENCE)
    reader.commit(offsets=[TopicPartition(topic, 1, 1, "crashes=2 by=other")], asynchronous=False)
    seen = []
    with running(RetryConsumer(group, [topic], **options), lambda record: seen.append(record.value)):
        wait_until(lambda: committed() == [3, 2])
        transaction("aborted").abort_transaction(PATIENCE)
        wait_until(lambda: committed() == [5, 2])

        undecided = transaction("undecided")
        produce(topic, "behind")
        transaction("c", partition=1).commit_transaction(PATIENCE)
        wait_until(lambda: committed()[1] == 4)
        assert committed() == [5, 4]  # The high watermark is 7.
        undecided.commit_transaction(PATIENCE)
        wait_until(lambda: committed() == [8, 4])
    assert seen == [b"a", b"b", b"c", b"undecided", b"behind"]

    commits = reader.committed([TopicPartition(topic, p) for p in (0, 1)], PATIENCE)
    reader.assign([TopicPartition(topic, 0, 6)])
    assert commits[0].leader_epoch == reader.poll(PATIENCE).leader_epoch()
    reader.close()
    return commits


def markers_with_max_crashes():
    assert [commit.metadata[:9] for commit in markers(max_crashes=2) if commit.partition == 1] == ["crashes=2"]


def marker_behind_unwritten_record():
    def handle(records):
        raise BatchError({record: PermanentError() for record in records if record.value == b"refused"}, rest_done=True)

    transaction("fine", "refused").commit_transaction(PATIENCE)
    for max_crashes in (None, 2):
        logged.clear()
        consumer = RetryConsumer(
            group,
            [topic],
            dead_letter_topic="{topic}-missing",
            producer_config={"message.timeout.ms": 2000},
            drain_timeout=timedelta(milliseconds=100),
            max_crashes=max_crashes,
        )
        thread = threading.Thread(target=consumer.run_batches, args=[handle], daemon=True)
        thread.start()
        wait_until(lambda: any("cannot write" in line for line in logged))
        consumer.stop()
        thread.join()
        assert committed() == [1, None]


def missing_topic():
    def errors(config, target):
        async def gather():
            sends = [awaited.send_after(target, SOON, "close") for _ in range(50)]
            return await asyncio.gather(*sends, return_exceptions=True)

        config = {**config, "message.timeout.ms": 4000}
        awaited = AsyncDelayProducer(config)
        with pytest.raises(KafkaException) as raised:
            DelayProducer(config).send_after(target, SOON, "close")
        return {(e.args[0].code(), e.args[0].str()) for e in [raised.value, *asyncio.run(gather())]}

    timed_out = f"write to {topic}-typo-delay: Local: Message timed out"
    explained = f"{timed_out}: the topic does not exist: create it, or correct its name"
    assert errors(cluster, f"{topic}-typo") == {(KafkaError._MSG_TIMED_OUT, explained)}
    assert errors({}, f"{topic}-typo") == {(KafkaError._MSG_TIMED_OUT, timed_out)}  # No broker has said anything.


def close():
    def threads():
        return len(os.listdir("/proc/self/task"))

    async def close_awaited():
        sends = [asyncio.create_task(awaited.send_after(topic, SOON, "close")) for _ in range(10)]
        await asyncio.sleep(0)
        sends[0].cancel()
        await awaited.close()
        assert count(f"{topic}-delay") == 21
        await asyncio.gather(*sends[1:])

    before = threads()
    reports = []
    config = {**cluster, "linger.ms": 500, "statistics.interval.ms": 100, "stats_cb": len}
    with DelayProducer(config) as producer:
        producer.send_after(topic, SOON, "close")
    with pytest.raises(KafkaException) as kept:  # Its traceback must not keep the client.
        producer.send_after(topic, SOON, bytes(2 << 20))
    for _ in range(10):
        producer.send_after(topic, SOON, "close", on_delivery=lambda error, _: reports.append(error))
    producer.close()
    assert reports == [None] * 10
    awaited = AsyncDelayProducer(config)
    asyncio.run(close_awaited())
    wait_until(lambda: threads() == before)
    assert kept.value.args[0].code() == KafkaError.MSG_SIZE_TOO_LARGE


class Log(logging.Handler):
    def emit(self, record):
        logged.append(record.getMessage())


logging.basicConfig()
logging.getLogger("delay_scheduler").addHandler(Log())
globals()[scenario]()
