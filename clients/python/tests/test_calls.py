"""The ways in which a handler does its work: each counts, or is refused without a commit."""

import asyncio
import contextvars
import functools
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from datetime import timedelta
from multiprocessing.pool import ThreadPool

import pytest
from confluent_kafka import KafkaException
from confluent_kafka.schema_registry import AsyncSchemaRegistryClient
from confluent_kafka.schema_registry.avro import AsyncAvroDeserializer, AsyncAvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

from delay_scheduler import BatchError, PermanentError, RetryConsumer

RETRY, DLQ = "payments-retry", "payments-dlq"
FAILED = [(b"down", RETRY, None), (b"refused", DLQ, b"NON_RETRYABLE")]


def consumer(**options):
    return RetryConsumer({"group.id": "billing"}, ["payments"], **options)


def charge(record):
    if record.value == b"refused":
        raise PermanentError
    if record.value == b"down":
        raise TimeoutError


async def charge_async(record):
    await asyncio.sleep(0)
    charge(record)


async def charge_in_task_group(record):
    async with asyncio.TaskGroup() as group:
        group.create_task(charge_async(record))


async def start_charge(record):
    return asyncio.create_task(charge_async(record))


def generator(record):
    yield charge(record)


async def async_generator(record):
    yield charge(record)


class AsyncCallable:
    async def __call__(self, record):
        charge(record)


@pytest.fixture
def loop():
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    yield loop
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


@pytest.mark.parametrize("way", ["loop", "executor", "nested", "list", "dict", "pool"])
def test_result_of_returned_future_counts(kafka, loop, way):
    kafka.add(b"fine", b"down", b"refused")
    with ThreadPoolExecutor() as executor, ThreadPool(1) as pool:
        handlers = {
            "loop": lambda r: asyncio.run_coroutine_threadsafe(charge_async(r), loop),
            "executor": lambda r: executor.submit(charge, r),
            "nested": lambda r: executor.submit(executor.submit, charge, r),
            "list": lambda r: [executor.submit(str), executor.submit(charge, r)],
            "dict": lambda r: {executor.submit(charge, r): r},
            "pool": lambda r: pool.apply_async(charge, (r,)),
        }
        kafka.run(consumer(), handlers[way])
    assert (kafka.outcomes(), kafka.stored) == (FAILED, {0: 3})


@pytest.mark.parametrize("result", [False, "text", [1, None], {"id": 1}, iter([1]), threading.Thread()])
def test_plain_result_is_a_success(kafka, result):
    kafka.add(b"a")
    kafka.run(consumer(), lambda _: result)
    assert (kafka.written, kafka.stored) == ([], {0: 1})


def test_cancelled_future_is_retried(kafka):
    future = Future()
    future.cancel()
    kafka.add(b"a")
    kafka.run(consumer(), lambda _: future)
    assert kafka.outcomes() == [(b"a", RETRY, None)]


def test_stop_gives_up_on_a_future(kafka):
    future = Future()
    kafka.add(b"a")
    kafka.run(consumer(drain_timeout=timedelta(0)), lambda _: kafka.stop() or future)
    assert (future.cancelled(), kafka.written, kafka.stored) == (True, [], {})


def test_future_that_never_finishes_names_max_poll_interval(kafka):
    kafka.add(b"a")
    with pytest.raises(KafkaException, match=r"max\.poll\.interval\.ms"):
        kafka.run(consumer(), lambda _: kafka.sleep(301) or Future())
    assert (kafka.written, kafka.stored) == ([], {})


@pytest.mark.parametrize(
    ("handler", "options", "fix"),
    [
        (charge_async, {}, "run_async"),
        (functools.partial(charge_async), {}, "run_async"),
        (AsyncCallable(), {}, "run_async"),
        (charge, {"value_deserializer": asyncio.sleep}, "value_deserializer is async"),
        (charge, {"on_revoke": charge_async}, "on_revoke is async"),
        (generator, {}, "without yield"),
        (async_generator, {}, "without yield"),
        (None, {}, "pass a function"),
        (lambda key, value: None, {}, "pass a function that takes"),
    ],
)
@pytest.mark.parametrize("size", [None, 10])
def test_refused_at_startup(kafka, handler, options, fix, size):
    with pytest.raises(TypeError, match=fix):
        kafka.run(consumer(**options), handler, size)
    assert not hasattr(kafka, "topics")


@pytest.mark.parametrize(
    ("handler", "options", "fix"),
    [
        (lambda r: charge_async(r), {}, "run_async"),
        (lambda r: [charge_async(r), charge_async(r)], {}, "run_async"),
        (charge, {"value_deserializer": lambda data, _: asyncio.sleep(0, data)}, "run_async"),
        (lambda r: generator(r), {}, "lazy generator"),
        (lambda r: map(charge, [r]), {}, "lazy map"),
        (lambda _: threading.main_thread(), {}, "running _MainThread"),
    ],
)
def test_unfinished_work_stops_the_consumer(kafka, handler, options, fix):
    kafka.add(b"a")
    with pytest.raises(TypeError, match=fix):
        kafka.run(consumer(**options), handler)
    assert (kafka.written, kafka.stored, kafka.closed) == ([], {}, True)


@pytest.mark.parametrize(
    "handler",
    [charge_async, AsyncCallable(), charge_in_task_group, start_charge, lambda r: asyncio.gather(charge_async(r))],
)
def test_async_handler(kafka, handler):
    kafka.add(b"fine", b"down", b"refused")
    kafka.run_async(consumer(), handler)
    assert (kafka.outcomes(), kafka.stored) == (FAILED, {0: 3})
    assert b"raise TimeoutError" in dict(kafka.written[0]["headers"])["error-stack"]


def test_async_batches_and_deserializer(kafka):
    async def decode(data, _):
        return int(data)

    async def handle(records):
        raise BatchError({r: PermanentError() for r in records if r.value == 2}, rest_done=True)

    kafka.add(b"1", b"2", b"x")
    kafka.run_async(consumer(value_deserializer=decode), handle, size=10)
    assert kafka.outcomes() == [(b"x", DLQ, b"DESERIALIZE_FAILED"), (b"2", DLQ, b"NON_RETRYABLE")]
    assert kafka.stored == {0: 3}


def test_async_avro_deserializer(kafka):
    async def main():
        registry = AsyncSchemaRegistryClient.new_client({"url": "mock://"})
        serialize = await AsyncAvroSerializer(registry, '{"type": "long"}')
        kafka.add(await serialize(1250, SerializationContext("payments", MessageField.VALUE)))
        reader = consumer(value_deserializer=await AsyncAvroDeserializer(registry))
        kafka.stop = reader.stop
        await reader.run_async(handle)

    async def handle(record):
        seen.append(record.value)

    seen = []
    asyncio.run(main())
    assert seen == [1250]


def test_async_functions_get_the_callers_thread_and_context(kafka):
    async def note(_):
        seen.append((threading.current_thread(), tenant.get()))

    seen = []
    tenant = contextvars.ContextVar("tenant")
    tenant.set("shop")
    kafka.add(b"a")
    kafka.script.append(kafka.revoke)
    kafka.run_async(consumer(on_revoke=note), note)
    assert seen == [(threading.current_thread(), "shop")] * 2


@pytest.mark.parametrize(("drain_seconds", "stored"), [(10, {0: 1}), (0, {})])
def test_cancelled_run_waits_for_the_current_call(kafka, drain_seconds, stored):
    async def main():
        async def handle(_):
            running.cancel()
            await asyncio.sleep(0)
            if not drain_seconds:
                await asyncio.Event().wait()

        running = asyncio.create_task(consumer(drain_timeout=timedelta(seconds=drain_seconds)).run_async(handle))
        with pytest.raises(asyncio.CancelledError):
            await running

    kafka.add(b"a", b"b")
    asyncio.run(main())
    assert (kafka.stored, kafka.written, kafka.closed) == (stored, [], True)


def test_run_in_an_event_loop_warns(kafka, caplog):
    async def main():
        kafka.run(consumer(), charge)

    asyncio.run(main())
    assert "run_async" in caplog.text
