"""What a service's log says about its handler's errors."""

import logging
from typing import Any

import pytest

from delay_scheduler import Record, RetryConsumer, TemporaryError


def book(record: Record) -> None:
    raise KeyError(record.value)


def warnings(kafka: Any, caplog: pytest.LogCaptureFixture, handler: Any) -> list[str]:
    kafka.run(RetryConsumer({"group.id": "billing"}, ["payments"]), handler)
    return [caplog.handler.format(r) for r in caplog.records if r.levelno >= logging.WARNING]


def test_f172_bug_is_logged_with_its_frames_once_a_minute(kafka: Any, caplog: pytest.LogCaptureFixture) -> None:
    kafka.add(*[b"card 4111"] * 5)
    kafka.script.append(lambda: kafka.sleep(60))
    kafka.add(*[b"card 4111"] * 5)
    logged = warnings(kafka, caplog, book)
    assert len(logged) == 2
    for part in ("payments/0/0", "KeyError", f'{__file__}", line {book.__code__.co_firstlineno + 1}, in book'):
        assert part in logged[0]
    assert "card" not in caplog.text


def test_causes_and_members_are_logged(kafka: Any, caplog: pytest.LogCaptureFixture) -> None:
    def handle(record: Record) -> None:
        try:
            book(record)
        except KeyError as error:
            raise TemporaryError(record.value) from ExceptionGroup("card", [error])

    kafka.add(b"card 4111")
    (logged,) = warnings(kafka, caplog, handle)
    assert "caused by KeyError" in logged
    assert "in book" in logged
    assert "card" not in logged


def test_different_errors_are_logged_up_to_a_limit(kafka: Any, caplog: pytest.LogCaptureFixture) -> None:
    def handle(record: Record) -> None:
        raise type(f"Error{record.offset}", (Exception,), {})

    kafka.add(*[b"1"] * 50)
    assert len(warnings(kafka, caplog, handle)) == 20
