"""Batches whose handler works in a database transaction."""

import sqlite3
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

import pytest

from delay_scheduler import BatchError, PermanentError, Record, RetryConsumer

RETRY, DLQ = "payments-retry", "payments-dlq"


def consumer() -> RetryConsumer:
    return RetryConsumer({"group.id": "billing"}, ["payments"])


class Ledger:
    """Books a batch in one transaction, and raises inside it at the first bad record."""

    def __init__(self, at_failure: Callable[[], object] = lambda: None) -> None:
        self.at_failure = at_failure
        self.db = sqlite3.connect(":memory:")
        self.db.execute("create table booked (value)")

    def __call__(self, records: list[Record]) -> None:
        with self.db:
            for record in records:
                if record.value in (b"refused", b"down"):
                    self.at_failure()
                    raise BatchError({record: PermanentError() if record.value == b"refused" else TimeoutError()})
                self.db.execute("insert into booked values (?)", [record.value])

    def booked(self) -> list[bytes]:
        return [value for (value,) in self.db.execute("select value from booked")]


@pytest.mark.parametrize(("bad", "topic"), [(b"refused", DLQ), (b"down", RETRY)])
def test_records_that_batch_error_rolls_back_come_again(kafka: Any, bad: bytes, topic: str) -> None:
    kafka.add(b"1", b"2", b"3", bad, b"4", b"5")
    kafka.run(consumer(), ledger := Ledger(), size=10)
    assert ledger.booked() == [b"1", b"2", b"3", b"4", b"5"]
    assert ([r["topic"] for r in kafka.written], kafka.stored) == ([topic], {0: 6})


def test_rollback_costs_the_others_no_attempt_in_place(kafka: Any) -> None:
    failures = []
    kafka.add(b"refused", b"refused", b"down")
    kafka.run(consumer(), Ledger(lambda: failures.append(None)), size=10)
    assert len(failures) == 4


def test_stop_after_a_rollback_loses_and_repeats_nothing(kafka: Any) -> None:
    kafka.add(b"1", b"refused", b"2")
    kafka.run(consumer(), ledger := Ledger(lambda: kafka.stop()), size=10)
    assert ledger.booked() == []
    assert kafka.outcomes() == [(b"refused", DLQ, b"NON_RETRYABLE"), (b"1", RETRY, None)]
    assert kafka.stored == {0: 2}


@pytest.mark.parametrize("values", [[b"1"], [b"1", b"2"]])
def test_empty_batch_error_ends_run(kafka: Any, values: list[bytes]) -> None:
    def handle(_: list[Record]) -> None:
        raise BatchError({})

    kafka.add(*values)
    with pytest.raises(TypeError, match="rest_done=True"):
        kafka.run(consumer(), handle, size=10)
    assert (kafka.stored, kafka.written) == ({}, [])


@pytest.mark.parametrize("second", ["named", "not named"])
def test_batch_error_of_one_future_hides_no_other_failure(kafka: Any, second: str) -> None:
    def start(record: Record) -> Future[None]:
        future: Future[None] = Future()
        named = second == "named" or record.value == b"1"
        future.set_exception(BatchError({record: PermanentError()}, rest_done=True) if named else PermanentError())
        return future

    kafka.add(b"1", b"2")
    kafka.run(consumer(), lambda records: [start(record) for record in records], size=10)
    assert [r["value"] for r in kafka.written] == [b"1", b"2"]
