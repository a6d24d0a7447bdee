"""The client that the application gets as producer.kafka."""

import math
import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, Self, TypeVar

from confluent_kafka import Producer

from ._connection import POLL, Connection

T = TypeVar("T")


class SharedClient:
    """Passes calls on to a client, and tells its connection when they may run callbacks. See _postponed for why.

    That covers every callback, however the client got it. A subclass could not stand for the application's own client.
    """

    _kafka: Producer
    _connection: Connection

    def __init__(self, connection: Connection) -> None:
        vars(self).update(_kafka=connection.kafka, _connection=connection)

    @property
    def produce(self) -> Callable[..., None]:
        """It never blocks, so it is called directly."""
        return self._kafka.produce

    def poll(self, timeout: float = -1) -> int:
        if self._connection.postponed.required:
            return self._call(self._kafka.poll, next(_steps(timeout))) if timeout else 0
        if not timeout:  # It follows each produce in many programs.
            return self._serve(self._kafka.poll, 0)
        for step in _steps(timeout):
            if served := self._serve(self._kafka.poll, step):
                return served
        return 0

    def flush(self, timeout: float = -1) -> int:
        postponed = self._connection.postponed
        if postponed.required:
            postponed.add_wait(partial(self.flush, timeout))
        else:
            for step in _steps(timeout):
                self._serve(self._kafka.flush, step)
                if not postponed.unfinished and not len(self):
                    break
                if not len(self):  # Another thread runs the calls of callbacks.
                    self.poll(step)
            self._connection.raise_callback_error()
        return len(postponed.unsent) + len(self)

    def commit_transaction(self, timeout: float = -1) -> None:
        """Flush first, because a commit that has begun refuses the records of callbacks."""
        deadline = time.monotonic() + timeout
        self.flush(timeout)
        self._call(self._kafka.commit_transaction, timeout if timeout < 0 else max(deadline - time.monotonic(), 0))

    def __getattr__(self, name: str) -> Any:
        value = getattr(self._kafka, name)
        return partial(self._call, value) if callable(value) and name != "produce_batch" else value

    def __setattr__(self, name: str, value: object) -> None:
        setattr(self._kafka, name, value)

    @property  # type: ignore[misc]
    def __class__(self) -> type[Any]:
        """Satisfy isinstance."""
        return self._kafka.__class__

    def __len__(self) -> int:
        return len(self._kafka)

    def __bool__(self) -> bool:
        return True

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: Any) -> bool | None:
        self.flush()
        return self._call(self._kafka.__exit__, *exception)

    def _serve(self, method: Callable[[float], int], timeout: float) -> int:
        try:
            return self._connection.postponed.poll(lambda: method(timeout))
        finally:
            self._connection.run_postponed()

    def _call(self, method: Callable[..., T], /, *arguments: Any, **options: Any) -> T:
        postponed = self._connection.postponed
        call = partial(postponed.inside_poll, partial(method, *arguments, **options))
        try:
            return postponed.in_other_thread(call) if postponed.polling else call()
        finally:
            self._connection.run_postponed()


def unshared(kafka: Producer, connection: Connection) -> Producer:
    """Return the client that kafka stands for, if the application got it from this connection."""
    given: object = kafka
    return given._kafka if isinstance(given, SharedClient) and given._connection is connection else kafka


def _steps(timeout: float) -> Iterator[float]:
    """Divide a timeout, which is endless if negative. Postponed calls and signal handlers run between the steps."""
    left = math.inf if timeout < 0 else timeout
    deadline = time.monotonic() + left
    yield min(left, POLL)
    while (left := deadline - time.monotonic()) > 0:
        yield min(left, POLL)
