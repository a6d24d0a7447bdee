"""Logs where the errors of handlers and deserializers are raised."""

import logging
import time
import traceback

log = logging.getLogger("delay_scheduler")

_INTERVAL = 60.0  # seconds
_MAX_WARNINGS = 20  # in each interval
_MAX_ERRORS = 10  # of a chain or a group
_MAX_FRAMES = 30  # the innermost of each error


class FailureLog:
    """Warns of each class of error and its place once in each interval."""

    def __init__(self) -> None:
        self._since = time.monotonic()
        self._logged: set[str] = set()

    def note(self, position: str, attempt: int, error: BaseException) -> None:
        log.debug("attempt %d at %s failed", attempt, position, exc_info=error)
        now = time.monotonic()
        if now - self._since >= _INTERVAL:
            self._since = now
            self._logged.clear()
        trace = "\ncaused by ".join(_describe(part) for part in _parts(error))
        if trace not in self._logged and len(self._logged) < _MAX_WARNINGS:
            self._logged.add(trace)
            log.warning("%s failed (repeats are logged once a minute, messages at DEBUG) with %s", position, trace)


def _parts(error: BaseException) -> list[BaseException]:
    """Return an error, its causes and the members of its groups."""
    parts = [error]
    for part in parts:
        cause = part.__cause__ if part.__suppress_context__ else part.__context__
        members = part.exceptions if isinstance(part, BaseExceptionGroup) else ()
        for other in (cause, *members):
            if other is not None and len(parts) < _MAX_ERRORS and all(other is not known for known in parts):
                parts.append(other)
    return parts


def _describe(error: BaseException) -> str:
    """Return an error's class and frames. Its message may quote the payload."""
    frames = [
        f'  File "{frame.f_code.co_filename}", line {line}, in {frame.f_code.co_name}'
        for frame, line in traceback.walk_tb(error.__traceback__)
    ]
    return "\n".join([type(error).__qualname__, *frames[-_MAX_FRAMES:]])
