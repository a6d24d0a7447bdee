import asyncio
import pickle
from dataclasses import dataclass
from datetime import timedelta

import pytest

from conftest import Kafka
from delay_scheduler import BatchError, PermanentError, Record, RetryConsumer, TemporaryError

RETRY, DLQ = "payments-retry", "payments-dlq"


def consumer() -> RetryConsumer:
    return RetryConsumer({"group.id": "billing"}, ["payments"])


def limited(seconds: int = 120) -> TemporaryError:
    return TemporaryError("rate limited", retry_after=timedelta(seconds=seconds))


def caused(error: Exception, cause: Exception | None = None) -> Exception:
    error.__cause__ = cause or error
    return error


def delays(kafka: Kafka) -> list[tuple[str, bytes | None]]:
    return [(r["topic"], dict(r["headers"]).get("delay-ms")) for r in kafka.written]


class OwnUnitError(TemporaryError):
    retry_after = 120


class OwnInitError(TemporaryError):
    def __init__(self) -> None:
        self.status = 503


@pytest.mark.parametrize("values", [[b"a"], [b"a", b"b"]])
@pytest.mark.parametrize(
    ("error", "calls", "topic", "delay"),
    [
        (limited(), 1, RETRY, b"120000"),
        (pickle.loads(pickle.dumps(limited())), 1, RETRY, b"120000"),  # as from a process pool
        (caused(RuntimeError(), limited()), 1, RETRY, b"120000"),
        (TemporaryError(retry_after=timedelta.max), 1, RETRY, b"86400000000000000"),
        (TemporaryError(retry_after=timedelta.min), 2, RETRY, None),
        (limited(0), 2, RETRY, None),
        (OwnUnitError(), 2, RETRY, None),
        (OwnInitError(), 2, RETRY, None),
        (caused(RuntimeError()), 2, RETRY, None),
        (caused(PermanentError(), limited()), None, DLQ, None),
    ],
)
def test_error_sets_delay(
    kafka: Kafka, values: list[bytes], error: Exception, calls: int | None, topic: str, delay: bytes | None
) -> None:
    def handle(records: list[Record]) -> None:
        seen.extend(record.value for record in records)
        raise error

    seen = []
    kafka.add(*values)
    kafka.run(consumer(), handle, size=10)
    assert seen.count(b"a") == (calls or len(values))  # A permanent error splits a batch.
    assert delays(kafka) == [(topic, delay)] * len(values)
    assert kafka.stored == {0: len(values)}


def test_task_group_gives_longest_delay(kafka: Kafka) -> None:
    async def call(seconds: int) -> None:
        raise limited(seconds)

    async def handle(_: Record) -> None:
        async with asyncio.TaskGroup() as group:
            for seconds in (1, 3, 2):
                group.create_task(call(seconds))

    kafka.add(b"a")
    kafka.run_async(consumer(), handle)
    assert delays(kafka) == [(RETRY, b"3000")]


def test_batch_error_has_delay_for_each_record(kafka: Kafka) -> None:
    def handle(records: list[Record]) -> None:
        first, _, third, fourth = records
        raise BatchError({first: limited(1), third: limited(3), fourth: PermanentError()}, rest_done=True)

    kafka.add(b"a", b"b", b"c", b"d")
    kafka.run(consumer(), handle, size=10)
    assert delays(kafka) == [(RETRY, b"1000"), (RETRY, b"3000"), (DLQ, None)]


def test_one_record_does_not_use_up_retries_of_its_batch(kafka: Kafka) -> None:
    def handle(records: list[Record]) -> None:
        if any(record.value == b"busy" for record in records):
            raise limited()

    kafka.add(b"a", b"busy", b"b", headers=[("retry-attempt", b"1")])
    kafka.add(b"new")
    kafka.run(consumer(), handle, size=10)
    assert kafka.outcomes() == [(b"new", RETRY, None), (b"busy", RETRY, None)]
    assert kafka.stored == {0: 4}


def test_delay_needs_unit() -> None:
    with pytest.raises(TypeError, match="retry_after 120 has no unit"):
        TemporaryError(retry_after=120)


def test_delay_defaults_to_none() -> None:
    assert TemporaryError("x").retry_after is None
    assert OwnInitError().retry_after is None
    assert not hasattr(TemporaryError("x"), "retry_later")


@pytest.mark.parametrize("slots", [False, True])
def test_dataclass_may_require_its_own_retry_after(kafka: Kafka, slots: bool) -> None:
    @dataclass(slots=slots)
    class LimitedError(TemporaryError):
        retry_after: int
        provider: str

    def handle(_: Record) -> None:
        raise LimitedError(120, "bank")

    assert LimitedError(120, "bank").retry_after == 120
    kafka.add(b"a")
    kafka.run(consumer(), handle)
    assert delays(kafka) == [(RETRY, None)]


def test_default_hides_no_attribute_of_another_base() -> None:
    class ProviderError(Exception):
        @property
        def retry_after(self) -> int:
            return 120

        def __getattr__(self, name: str) -> int:
            if name == "status":
                return 429
            raise AttributeError(name)

    class LimitedError(TemporaryError, ProviderError):
        pass

    assert LimitedError().retry_after == 120
    assert LimitedError().status == 429
    assert OwnUnitError().retry_after == 120
