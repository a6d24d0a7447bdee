"""Keeps a thread from polling a client inside that client's own callback.

confluent-kafka keeps the state of a blocking call in one slot for each client and thread. A nested call clears that
slot, and the outer call's next callback aborts the interpreter. A nested flush also waits for the report that it has
interrupted. A signal handler may run inside a callback too.
"""

import collections
import contextlib
import inspect
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from types import FrameType
from typing import Any, TypeVar

T = TypeVar("T")

KeepingErrors = Callable[[], contextlib.AbstractContextManager[None]]

_MAX_CALLS = 1000  # Up to this many, other threads' sends need not wait for those of callbacks.
_STALL = 1.0  # seconds without a finished call


class _Thread(threading.local):
    def __init__(self) -> None:
        self.polling = False
        self.sending = False
        self.waiting = False
        self.waits: dict[Callable[[], object], None] = {}  # an ordered set


class Postponed:
    """The calls that were made inside a callback. They run once its poll has returned.

    Sends run in order, in any one thread. Waits, such as a close, stay in their thread, which may be about to exit.
    """

    def __init__(self) -> None:
        self.unsent: set[object] = set()  # the postponed sends that are not queued yet; no later one may pass them
        self._calls: collections.deque[Callable[[], object]] = collections.deque()
        self._lock = threading.Lock()  # held by the thread that runs _calls
        self._moved = 0.0  # when the first of _calls became the first
        self._thread = _Thread()

    @property
    def polling(self) -> bool:
        """Whether this thread may be in a callback. A signal handler that only interrupts a poll's wait is in none."""
        return self._thread.polling and not any(_is_poll(frame) for frame in _interrupted())

    @property
    def required(self) -> bool:
        """Whether this thread must postpone a call that polls."""
        return self._thread.sending or self.polling

    @property
    def unfinished(self) -> bool:
        """Whether there are calls that this thread can wait for."""
        return bool(self._calls) and not self.required

    @property
    def overloaded(self) -> bool:
        """Whether new sends must wait. They would take the room that the calls need, and their callbacks add calls.

        They need not wait for calls that have stalled, because a callback may be waiting for the sender's own lock.
        """
        return len(self._calls) >= _MAX_CALLS and time.monotonic() - self._moved < _STALL

    def add(self, call: Callable[[], object]) -> None:
        if not self._calls:
            self._moved = time.monotonic()
        self._calls.append(call)

    def add_wait(self, call: Callable[[], object]) -> None:
        self._thread.waits[call] = None

    def poll(self, call: Callable[[], int]) -> int:
        """Call a function that does nothing but poll or flush."""
        return self.inside_poll(_with_intact_errors, call)

    def inside_poll(self, function: Callable[..., T], *arguments: Any) -> T:
        """Call a poll, or a callback, which the application's own poll may have called."""
        outer = self._thread.polling
        try:
            self._thread.polling = True
            return function(*arguments)
        finally:
            self._thread.polling = outer

    def in_other_thread(self, call: Callable[[], T]) -> T:
        """Make a blocking call of the client, which is safe even in a callback. Its callbacks' waits stay ours."""
        waits = self._thread.waits
        result: Future[T] = Future()

        def run() -> None:
            self._thread.waits = waits
            try:
                result.set_result(call())
            except BaseException as error:
                result.set_exception(error)

        try:
            threading.Thread(target=run, name="delay-scheduler-call").start()
        except RuntimeError:  # Python 3.12 starts no thread in an atexit function.
            return call()
        return result.result()

    def run(self, keeping_errors: KeepingErrors) -> None:
        """Run the calls, unless a thread is doing so, and then this thread's waits."""
        try:
            while self.unfinished and self._run_first(keeping_errors):
                pass
            while self._thread.waits and not self._thread.waiting and not self.required:
                self._wait_first(keeping_errors)
        except BaseException:  # A signal handler that exits has just postponed its close.
            self.run(keeping_errors)
            raise

    def _run_first(self, keeping_errors: KeepingErrors) -> bool:
        locked = False
        try:
            self._thread.sending = True  # before the lock, for which a signal handler would wait for ever
            locked = self._lock.acquire(blocking=False)
            if locked and self._calls:
                try:
                    with keeping_errors():
                        self._calls[0]()
                except KeyboardInterrupt:  # It gives the call up. After sys.exit, the call runs again.
                    self._calls.popleft()
                    raise
                self._calls.popleft()  # only now, so that another thread's flush waits for it
                self._moved = time.monotonic()
            return locked
        finally:
            if locked:
                self._lock.release()
            self._thread.sending = False

    def _wait_first(self, keeping_errors: KeepingErrors) -> None:
        try:
            self._thread.waiting = True
            call = next(iter(self._thread.waits))
            del self._thread.waits[call]
            with keeping_errors():
                call()
        finally:
            self._thread.waiting = False


def in_signal_handler() -> bool:
    """Return whether the caller runs in a signal handler that began inside the innermost poll or callback."""
    return any(_interrupted())


def _interrupted() -> Iterator[FrameType]:
    """Yield the frames that signals have interrupted since inside_poll. Only a signal handler is passed its caller."""
    frame = sys._getframe(1)
    while frame.f_code is not Postponed.inside_poll.__code__ and (caller := frame.f_back):
        names, rest, _, values = inspect.getargvalues(frame)
        variadic = values.get(rest or "")
        arguments = (*map(values.get, names), *(variadic if isinstance(variadic, tuple) else ()))
        if any(argument is caller for argument in arguments):
            yield caller
        frame = caller


def _is_poll(frame: FrameType) -> bool:
    return frame.f_back is not None and frame.f_back.f_code is _with_intact_errors.__code__


class _PollInProgressError(Exception):
    """Not a failure: see _with_intact_errors."""


def _with_intact_errors(poll: Callable[[], int]) -> int:
    """Call a poll, so that a signal handler's sys.exit() inside a callback does not become a SystemError.

    confluent-kafka needs the exception's instance. Python 3.11 creates that in time only while it handles another.
    """
    if sys.version_info >= (3, 12):
        return poll()
    try:
        raise _PollInProgressError
    except _PollInProgressError:
        try:
            return poll()
        except BaseException as error:
            if isinstance(error.__context__, _PollInProgressError):
                error.__context__ = None
            raise
