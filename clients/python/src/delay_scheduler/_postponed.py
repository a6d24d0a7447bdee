"""Keeps a thread from polling a client inside that client's own poll.

confluent-kafka aborts the interpreter after a nested poll, and a nested flush waits for the report that it has
interrupted. Callbacks run inside a poll, and so may any signal handler.
"""

import collections
import contextlib
import threading
from collections.abc import Callable
from typing import Any, TypeVar

T = TypeVar("T")


class Postponed:
    """The calls that were made inside a poll. They run in order once it has returned, in one thread at a time."""

    def __init__(self) -> None:
        self.unsent: set[object] = set()  # the postponed sends that are not queued yet; no later one may pass them
        self._calls: collections.deque[Callable[[], object]] = collections.deque()
        self._polling: set[int] = set()  # the threads that may be in a callback
        self._lock = threading.Lock()  # held by the thread that runs the calls
        self._runner: int | None = None

    @property
    def polling(self) -> bool:
        return threading.get_ident() in self._polling

    @property
    def required(self) -> bool:
        """Whether this thread must postpone a call that polls."""
        return self.polling or self._runner == threading.get_ident()

    @property
    def unfinished(self) -> bool:
        """Whether there are calls that this thread can wait for."""
        return bool(self._calls) and not self.required

    def add(self, call: Callable[[], object]) -> None:
        self._calls.append(call)

    def inside_poll(self, function: Callable[..., T], *arguments: Any) -> T:
        """Call a poll, or a callback, which the application's own poll may have called."""
        if self.polling:
            return function(*arguments)
        try:
            self._polling.add(threading.get_ident())
            return function(*arguments)
        finally:
            self._polling.discard(threading.get_ident())

    def run(self, keeping_errors: Callable[[], contextlib.AbstractContextManager[None]]) -> None:
        """Run the calls, unless a thread is doing so."""
        try:
            while self.unfinished and self._lock.acquire(blocking=False):
                self._run_first(keeping_errors)
        except BaseException:  # A signal handler that exits has just postponed its close.
            self.run(keeping_errors)
            raise

    def _run_first(self, keeping_errors: Callable[[], contextlib.AbstractContextManager[None]]) -> None:
        try:
            self._runner = threading.get_ident()
            if self._calls:
                try:
                    with keeping_errors():
                        self._calls[0]()
                finally:
                    self._calls.popleft()  # only now, so that another thread's flush waits for it
        finally:
            self._runner = None
            self._lock.release()
