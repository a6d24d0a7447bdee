"""Stops a consumer at SIGTERM or SIGINT."""

import contextlib
import os
import signal
import threading
from collections.abc import Callable, Iterator
from typing import Any

# For each signal that a consumer handles: its handler, and the one before. Only the main thread changes this.
_replaced: dict[int, tuple[Any, Any]] = {}


def _restore() -> None:
    for number, (ours, previous) in list(_replaced.items()):
        if signal.getsignal(number) is ours:
            signal.signal(number, previous)
    _replaced.clear()


# A process that a handler forks must still end at SIGTERM.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_restore)


@contextlib.contextmanager
def on_signals(stop: Callable[[], None]) -> Iterator[None]:
    """Call stop at the first SIGTERM or SIGINT, unless the application handles it. A second one ends the process."""

    def on_signal(*_: object) -> None:
        _restore()
        stop()

    if threading.current_thread() is not threading.main_thread():
        yield
        return
    for number in (signal.SIGTERM, signal.SIGINT):
        if signal.getsignal(number) in (signal.SIG_DFL, signal.default_int_handler):
            _replaced[number] = on_signal, signal.signal(number, on_signal)
    try:
        yield
    finally:
        _restore()
