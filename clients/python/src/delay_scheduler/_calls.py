"""Calls the application's functions, and waits until their work is really done."""

import asyncio
import concurrent.futures
import contextvars
import inspect
import logging
import multiprocessing.pool
import multiprocessing.process
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from types import AsyncGeneratorType, GeneratorType
from typing import Any

from ._errors import combined

log = logging.getLogger("delay_scheduler")

_CHECK_INTERVAL = 0.1  # seconds between checks for a stop, while a result is awaited
_USE_ASYNC = "use 'await consumer.run_async(handler)' or run_batches_async"
# These do their work only when somebody iterates over them. Other iterators, such as a cursor, are plain results.
_LAZY = (GeneratorType, AsyncGeneratorType, map, filter, multiprocessing.pool.IMapIterator)


class UnusableError(TypeError):
    """The consumer cannot learn a call's outcome. That is no fault of the record, so the consumer stops."""


class UnfinishedError(Exception):
    """The consumer gave up waiting for a call, which is then neither a success nor a failure."""


def check_callable(what: str, function: Any, *arguments: str) -> None:
    """Refuse a function that would fail for every record, and so send a whole topic to the dead letters."""
    wanted = f"pass a function that takes ({', '.join(arguments)})"
    if not callable(function):
        raise TypeError(f"{what} is {function!r}: {wanted}")
    try:
        signature = inspect.signature(function, follow_wrapped=False)
    except (TypeError, ValueError):  # Some built-in functions have no signature.
        return
    try:
        signature.bind(*arguments)
    except TypeError:
        raise TypeError(f"{what} takes {signature}: {wanted}") from None


def is_async(function: Any) -> bool:
    return _is(inspect.iscoroutinefunction, function)


def check_not_async(what: str, function: Any) -> None:
    if is_async(function):
        raise TypeError(f"{what} is async: {_USE_ASYNC}")


def warn_if_loop_runs() -> None:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return
    log.warning("run blocks this thread's event loop, so no coroutine can finish there: %s", _USE_ASYNC)


def check_not_generator(what: str, function: Any) -> None:
    if _is(inspect.isgeneratorfunction, function) or _is(inspect.isasyncgenfunction, function):
        raise TypeError(f"{what} is a generator, so a call does no work: pass a function without yield")


def _is(kind: Callable[[Any], bool], function: Any) -> bool:
    return kind(function) or kind(type(function).__call__)


@dataclass
class _Deadlines:
    """When to stop waiting for one call, with all the futures that it returns."""

    cancel: float
    give_up: float = float("inf")  # set at a stop


@dataclass(frozen=True)
class Calls:
    """Makes calls from the consumer's thread. With an event loop, they run on that loop."""

    loop: asyncio.AbstractEventLoop | None
    stopping: Callable[[], bool]
    stop_timeout: float  # seconds that a stop waits for a result
    call_timeout: float  # seconds after which a call is cancelled, if it can be

    def call(self, what: str, function: Callable[[Any], object], argument: object) -> None:
        """Call function, and wait for the work that it returns. Raise its error, or the first of their errors."""
        deadlines = self._deadlines()
        result = self._on_loop(what, _called(function, argument), deadlines) if self.loop else function(argument)
        if result is None:
            return
        result = self._finish(what, result, deadlines)
        errors: list[Exception] = []
        for part in _parts(result):
            try:
                self._finish(what, part, deadlines)
            except Exception as error:  # The other parts must end before a record is tried again.
                errors.append(error)
        if errors:
            raise next((e for e in errors if isinstance(e, UnusableError | UnfinishedError)), combined(errors))

    def decoded(self, what: str, value: Any) -> Any:
        """Return a deserializer's result, which is a coroutine if the deserializer is async."""
        if not inspect.iscoroutine(value):
            return value
        return self._on_loop(what, value, self._deadlines())

    def _deadlines(self) -> _Deadlines:
        return _Deadlines(time.monotonic() + self.call_timeout)

    def _finish(self, what: str, result: Any, deadlines: _Deadlines) -> Any:
        while True:
            if _is_future(result):
                outcome = self._future(what, result, deadlines)
            elif inspect.isawaitable(result):
                outcome = self._on_loop(what, result, deadlines)
            elif isinstance(result, multiprocessing.pool.AsyncResult):
                outcome = self._pool_result(what, result, deadlines)
            else:
                _check_finished(what, result)
                return result
            if outcome is result:  # Some clients and database rows await to themselves.
                return result
            result = outcome

    def _on_loop(self, what: str, awaitable: Any, deadlines: _Deadlines) -> Any:
        if self.loop is None or self.loop.is_closed():
            if inspect.iscoroutine(awaitable):
                awaitable.close()
            fix = "cancel and await run_async before the event loop closes" if self.loop else _USE_ASYNC
            raise UnusableError(f"{what} needs a running event loop: {fix}")
        future = asyncio.run_coroutine_threadsafe(_outcome(awaitable), self.loop)
        result, error = self._future(what, future, deadlines)
        if error is not None:
            raise error
        return result

    def _future(self, what: str, future: Any, deadlines: _Deadlines) -> Any:
        done = threading.Event()
        future.add_done_callback(lambda _: done.set())
        self._wait(what, done.wait, future.cancel, deadlines)
        try:
            return future.result()
        except (concurrent.futures.CancelledError, asyncio.CancelledError) as error:
            if self.stopping():
                raise UnfinishedError(f"{what} was cancelled") from error
            raise concurrent.futures.CancelledError(f"{what} was cancelled") from None

    def _pool_result(self, what: str, result: "multiprocessing.pool.AsyncResult[Any]", deadlines: _Deadlines) -> Any:
        def ready(seconds: float) -> bool:
            result.wait(seconds)
            return result.ready()

        self._wait(what, ready, lambda: False, deadlines)
        return result.get()

    def _wait(
        self, what: str, ready: Callable[[float], bool], cancel: Callable[[], bool], deadlines: _Deadlines
    ) -> None:
        timeout = 0.0
        while not ready(timeout):
            timeout = _CHECK_INTERVAL
            now = time.monotonic()
            if self.stopping():
                deadlines.give_up = min(deadlines.give_up, now + self.stop_timeout)
            if now >= deadlines.give_up:
                cancel()
                raise UnfinishedError(f"{what} has not finished within drain_timeout of the stop")
            if now >= deadlines.cancel and cancel():
                raise UnfinishedError(f"{what} has not finished within max.poll.interval.ms, and is cancelled")


async def _called(function: Callable[[Any], object], argument: object) -> object:
    result = function(argument)
    return await result if inspect.iscoroutine(result) else result


async def _outcome(awaitable: Any) -> tuple[Any, Exception | None]:
    # The error is returned, because asyncio replaces a TimeoutError between threads, and so drops its traceback.
    try:
        return await awaitable, None
    except Exception as error:
        return None, error


def _is_future(result: object) -> bool:
    """Return whether result is a concurrent.futures.Future, or another library's copy of that interface."""
    kind = type(result)
    return all(hasattr(kind, name) for name in ("add_done_callback", "result", "cancel")) and not asyncio.isfuture(
        result
    )


def _parts(result: object) -> list[object]:
    if isinstance(result, dict):
        return [*result.keys(), *result.values()]
    return list(result) if isinstance(result, list | tuple | set | frozenset) else []


def _check_finished(what: str, result: Any) -> None:
    kind = type(result)
    if isinstance(result, _LAZY):
        raise UnusableError(f"{what} returned a lazy {kind.__name__}: iterate over it before you return")
    running = isinstance(result, threading.Thread | multiprocessing.process.BaseProcess) and result.is_alive()
    # gevent and eventlet are optional, so their base class is matched by name.
    greenlet = any(base.__name__ == "greenlet" for base in kind.__mro__)
    if running or (greenlet and not result.dead):
        raise UnusableError(f"{what} returned a running {kind.__name__}: wait for its result, or return a Future")


async def in_thread(work: Callable[[], None], stop: Callable[[], None]) -> None:
    """Run work in a thread of its own. If the awaiting task is cancelled, call stop and wait for work to end."""
    ended: concurrent.futures.Future[None] = concurrent.futures.Future()

    def run() -> None:
        try:
            work()
        except BaseException as error:
            # Nobody may await a background task before the application shuts down.
            log.error("the consumer has stopped: %r", error)
            ended.set_exception(error)
        else:
            ended.set_result(None)

    # Handlers inherit the caller's context variables through this thread.
    context = contextvars.copy_context()
    threading.Thread(target=context.run, args=(run,), name="delay-scheduler-consumer", daemon=True).start()
    finished = asyncio.wrap_future(ended)
    try:
        await asyncio.shield(finished)
    except asyncio.CancelledError:
        stop()
        await asyncio.shield(finished)
        raise
