"""Fatal errors and close, with a client whose reports the test controls. test/clients causes real fatal errors."""

import asyncio
import collections
import contextlib
import threading
import weakref
from datetime import timedelta

import confluent_kafka
import pytest
from confluent_kafka import KafkaError, KafkaException

from delay_scheduler import AsyncDelayProducer, BatchError, DelayProducer, PermanentError, RetryConsumer

SOON = timedelta(seconds=30)
MOCK = {"test.mock.num.brokers": 1}
FATAL = KafkaError(KafkaError.OUT_OF_ORDER_SEQUENCE_NUMBER, "desynchronized", fatal=True)
PATIENCE = 60  # seconds


class Client:
    """Acts as librdkafka does: one poll raises the fatal error, and records in flight are still answered.

    The record "fatal" causes the error. The record "slow" stays in flight for some polls after it.
    """

    def __init__(self, events, sleep):
        self.events, self.sleep = events, sleep
        self.reports = collections.deque()
        self.in_flight, self.queued = [], []
        self.fatal = self.raised = False
        self.patience = 5

    def __len__(self):
        return len(self.reports) + len(self.in_flight) + len(self.queued)

    def produce(self, topic, value, key, headers, on_delivery):
        if self.fatal:
            raise KafkaException(KafkaError(KafkaError._FATAL))
        first = value not in self.events
        self.events.append(value)
        if value == b"slow":
            self.in_flight.append(on_delivery)
        elif value == b"fatal" and first:
            self.queued.append(on_delivery)
            self.fatal = True
        else:
            self.reports.append((on_delivery, None))

    def purge(self, in_queue, in_flight):
        assert not in_flight
        while self.queued:
            self.reports.append((self.queued.pop(), KafkaError(KafkaError._PURGE_QUEUE)))

    def poll(self, timeout):
        if self.fatal and not self.raised:
            self.raised = True
            raise KafkaException(FATAL)
        self.patience -= self.fatal
        if self.in_flight and self.patience <= 0:
            self.events.append("slow is written")
            self.in_flight[0](None, None)
            self.in_flight.pop()
        while self.reports:
            report, error = self.reports[0]
            try:
                report(error, None)
            finally:
                self.reports.popleft()
        self.sleep(timeout)

    def flush(self, timeout):
        self.poll(timeout)
        return len(self)


@pytest.fixture
def events(monkeypatch):
    events = []
    monkeypatch.setattr(confluent_kafka, "Producer", lambda _: Client(events, lambda _: threading.Event().wait(0.001)))
    return events


def test_next_call_has_a_new_client_after_the_old_one_has_reported(events):
    reports = []
    producer = DelayProducer({})
    old = weakref.ref(producer._connections.current().kafka)
    producer.send_after("orders", SOON, "slow", on_delivery=lambda error, _: reports.append(error))
    with pytest.raises(KafkaException, match="write to orders-delay: desynchronized") as raised:
        producer.send_after("orders", SOON, "fatal")
    assert (raised.value.args[0].code(), raised.value.args[0].fatal()) == (FATAL.code(), True)
    producer.send_after("orders", SOON, "next")
    assert (events, reports) == ([b"slow", b"fatal", "slow is written", b"next"], [None])
    assert old() is None


def test_next_async_call_has_a_new_client_after_the_old_one_has_reported(events):
    async def main():
        slow = asyncio.create_task(producer.send_after("orders", SOON, "slow"))
        await asyncio.sleep(0)
        with pytest.raises(KafkaException, match="write to orders-delay: desynchronized"):
            await producer.send_after("orders", SOON, "fatal")
        await asyncio.gather(slow, *(producer.send_after("orders", SOON, "next") for _ in range(3)))
        await producer.close()

    producer = AsyncDelayProducer({})
    asyncio.run(main())
    assert events == [b"slow", b"fatal", "slow is written", b"next", b"next", b"next"]


def test_client_that_failed_while_idle_costs_no_call(events):
    producer = DelayProducer({})
    producer.kafka.fatal = True
    producer.send_after("orders", SOON, "next")
    assert events == [b"next"]


def test_call_ends_if_every_new_client_fails(events, monkeypatch):
    def failed(_):
        client = Client(events, lambda _: None)
        client.fatal = True
        return client

    monkeypatch.setattr(confluent_kafka, "Producer", failed)
    with pytest.raises(KafkaException, match="_FATAL"):
        DelayProducer({}).send_after("orders", SOON, "next")


def test_flush_reports_all_records_and_then_raises_once(events):
    reports = []
    producer = DelayProducer({})
    for value in ("slow", "fatal"):
        producer.send_after("orders", SOON, value, on_delivery=lambda error, _: reports.append(error))
    with pytest.raises(KafkaException, match="desynchronized"):
        producer.flush()
    assert [error and error.code() for error in reports] == [KafkaError._PURGE_QUEUE, None]
    producer.flush()
    assert not producer.kafka.fatal


def test_callback_of_a_failed_client_does_not_wait_for_itself(events):
    def report(*_):
        assert producer.kafka.fatal
        producer.send_after("orders", SOON, "again")

    producer = DelayProducer({})
    producer.send_after("orders", SOON, "fatal", on_delivery=report)
    producer.flush()
    producer.send_after("orders", SOON, "next")
    assert events == [b"fatal", b"again", b"next"]


@pytest.mark.parametrize("config", [{"transactional.id": "a"}, {"enable.gapless.guarantee": True}, {}])
def test_transactional_gapless_or_own_client_is_not_replaced(events, config):
    producer = DelayProducer(config)
    if not config:
        producer.kafka = confluent_kafka.Producer({"partitioner": "murmur2_random"})
    client = producer.kafka
    with pytest.raises(KafkaException, match="desynchronized"):
        producer.send_after("orders", SOON, "fatal")
    with pytest.raises(KafkaException, match="_FATAL"):
        producer.send_after("orders", SOON, "next")
    assert producer.kafka is client


def test_consumer_repeats_only_unacknowledged_writes(kafka, monkeypatch):
    def refuse(records):
        raise BatchError(dict.fromkeys(records, PermanentError()))

    def sleep(seconds):
        kafka.sleep(10 * seconds)  # The backoff ends while a write is still in flight.
        assert kafka.stored.get(0, 0) <= 2 or events.count(b"fatal") == 2

    events = []
    monkeypatch.setattr(confluent_kafka, "Producer", lambda _: Client(events, sleep))
    kafka.add(b"fine", b"slow", b"fatal", b"unsent")
    kafka.run(RetryConsumer({"group.id": "billing"}, ["payments"]), refuse, size=10)
    assert events[:4] == [b"fine", b"slow", b"fatal", "slow is written"]
    assert (sorted(events[4:]), kafka.stored) == ([b"fatal", b"unsent"], {0: 4})


def test_close_reports_all_records_although_a_callback_raises():
    def report(error, _):
        reports.append(error)
        raise KeyError("report")

    reports = []
    producer = DelayProducer({**MOCK, "linger.ms": 60_000})
    for _ in range(3):
        producer.send_after("orders", SOON, "close", on_delivery=report)
    with pytest.raises(KeyError, match="report"):
        producer.close()
    assert reports == [None] * 3


def test_close_during_sends_loses_no_report():
    def send(**options):
        with contextlib.suppress(RuntimeError):
            while True:
                producer.send_after("orders", SOON, "close", **options)
                if options:
                    accepted.append(None)
                else:
                    busy.set()

    def poll(client):
        while not closed.is_set():
            client.poll(0.01)

    accepted, reports = [], []
    busy, closed = threading.Event(), threading.Event()
    producer = DelayProducer({**MOCK, "queue.buffering.max.messages": 1000})
    options = {"on_delivery": lambda error, _: reports.append(error)}
    threads = [threading.Thread(target=send, kwargs=kwargs, daemon=True) for kwargs in ({}, {}, options, options)]
    threads.append(threading.Thread(target=poll, args=[producer.kafka], daemon=True))
    for thread in threads:
        thread.start()
    assert busy.wait(PATIENCE)
    producer.close()
    closed.set()
    for thread in threads:
        thread.join(PATIENCE)
        assert not thread.is_alive()
    assert reports == accepted


@pytest.mark.parametrize("used", [False, True])
@pytest.mark.parametrize("kind", [DelayProducer, AsyncDelayProducer])
def test_closed_producer_refuses_sends(events, kind, used):
    def call(result):
        if result is not None:
            asyncio.run(result)

    producer = kind({})
    if used:
        call(producer.send_after("orders", SOON, "before"))
    call(producer.close())
    call(producer.close())
    call(producer.flush())
    with pytest.raises(RuntimeError, match="is closed"):
        call(producer.send_after("orders", SOON, "after"))
    with pytest.raises(RuntimeError, match="is closed"):
        producer.kafka.poll(0)
    assert events == [b"before"] * used
