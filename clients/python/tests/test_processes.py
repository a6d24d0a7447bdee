"""The producers with librdkafka's own threads, on its mock broker. test/clients has the forks."""

import asyncio
import gc
import threading
from datetime import UTC, datetime, timedelta

import confluent_kafka
import pytest
from confluent_kafka import KafkaException, Producer

from delay_scheduler import AsyncDelayProducer, DelayProducer, Schedule

SOON = timedelta(seconds=30)
MOCK = {"test.mock.num.brokers": 1}
PATIENCE = 60  # seconds


@pytest.mark.parametrize(
    "call",
    [
        lambda p: p.send_after("orders", SOON, 1, key="k", headers={"a": "b"}),
        lambda p: p.send_at("orders", datetime(2030, 1, 1, tzinfo=UTC), 1, source="other-delay"),
        lambda p: p.replace("orders", SOON, 1, key="k", name="n"),
        lambda p: p.replace("orders", datetime(2030, 1, 1, tzinfo=UTC), 1, key="k", name="n"),
        lambda p: p.cancel("orders", key="k", name="n"),
        lambda p: p.put_schedule(Schedule("reports", "daily", 1, cron="@daily")),
        lambda p: p.pause_schedule(Schedule("reports", "daily", 1, cron="@daily")),
        lambda p: p.delete_schedule("reports", "daily"),
    ],
)
def test_both_producers_write_the_same_record(call):
    class Recorder:
        def __len__(self):
            return 0

        def produce(self, *fields, headers, on_delivery):
            written.append((*fields, headers))
            on_delivery(None, None)

    def serialize(value, context):
        context.headers.append(("__value_schema_id", b"7"))
        return f"{context.topic}:{value}"

    async def serialize_async(value, context):
        return serialize(value, context)

    class Awaited(AsyncDelayProducer):
        kafka = Recorder()

    written = []
    blocking = DelayProducer({}, value_serializer=serialize)
    blocking.kafka = Recorder()
    call(blocking)
    asyncio.run(call(Awaited({}, value_serializer=serialize_async)))
    assert len(written) == 2
    assert written[0] == written[1]


def test_async_sends_wait_for_room_in_the_queue():
    async def main():
        async with producer:
            await asyncio.gather(*(producer.send_after("orders", SOON, "close") for _ in range(10)))
            with pytest.raises(BufferError):
                await producer.send_after("orders", SOON, bytes(2000))

    producer = AsyncDelayProducer({**MOCK, "queue.buffering.max.messages": 4, "queue.buffering.max.kbytes": 1})
    asyncio.run(main())
    asyncio.run(main())  # on another loop


def test_async_send_without_acknowledgement_raises():
    async def main():
        cancelled = asyncio.create_task(producer.send_after("orders", SOON, "close"))
        await asyncio.sleep(0)
        cancelled.cancel()
        asyncio.get_running_loop().set_exception_handler(lambda _, problem: problems.append(problem))
        with pytest.raises(KafkaException, match="write to orders-delay"):
            await producer.send_after("orders", SOON, "close")

    problems = []
    producer = AsyncDelayProducer({"message.timeout.ms": 10})  # no broker
    asyncio.run(main())
    assert problems == []


def test_idle_producer_serves_statistics():
    reported = threading.Event()
    producer = DelayProducer({**MOCK, "statistics.interval.ms": 10, "stats_cb": lambda _: reported.set()})
    producer.send_after("orders", SOON, "close")
    reported.clear()
    assert reported.wait(PATIENCE)


def test_error_of_callback_in_the_background_is_raised_later():
    def report(*_):
        called.set()
        raise KeyError("report")

    called = threading.Event()
    served = threading.Event()
    producer = DelayProducer(
        {**MOCK, "statistics.interval.ms": 10, "stats_cb": lambda _: called.is_set() and served.set()}
    )
    producer.kafka.produce("orders", "close", on_delivery=report)
    assert served.wait(PATIENCE)
    with pytest.raises(KeyError, match="report"):
        producer.flush()


@pytest.mark.parametrize("kind", [DelayProducer, AsyncDelayProducer])
def test_unused_producer_has_checked_its_settings_and_is_safe_to_fork(kind, monkeypatch):
    def create(config):
        brokers.append(config.get("bootstrap.servers"))
        return Producer(config)

    brokers = []
    monkeypatch.setattr(confluent_kafka, "Producer", create)
    kind({"bootstrap.servers": "unused"})
    assert brokers == [None]
    with pytest.raises(KafkaException, match=r"ssl\.ca\.location"):
        kind({"security.protocol": "ssl", "ssl.ca.location": "no-such-file"})


def test_thread_ends_with_the_producer():
    before = set(threading.enumerate())
    producer = AsyncDelayProducer(MOCK)
    producer.kafka.poll(0)
    (thread,) = set(threading.enumerate()) - before
    del producer
    gc.collect()
    thread.join(PATIENCE)
    assert not thread.is_alive()
