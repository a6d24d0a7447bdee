"""Follows the scheduler's test clock."""

import os
from datetime import UTC, datetime, timedelta

from ._api import Api
from ._results import Json

_RESOLUTION = timedelta(milliseconds=1)  # of the scheduler's times


class Clock:
    """Returns the scheduler's time when it is called. It can be pickled, and works after a fork."""

    def __init__(self, api: Api) -> None:
        self._api = api
        self._pid = os.getpid()
        before = datetime.now(UTC)
        answer = api.call("GET", "/v1/dev/clock")
        after = datetime.now(UTC)
        offset = timedelta(milliseconds=answer["offset_ms"])
        machine = datetime.fromisoformat(answer["now"]) - offset
        # A container in a virtual machine has a system clock of its own.
        self._skew = timedelta(0) if before - _RESOLUTION <= machine <= after else machine - after
        self._offset: timedelta | None = offset  # None while it is unknown

    def __call__(self) -> datetime:
        offset = self._offset
        if offset is None or os.getpid() != self._pid:  # Another process does not hear of steps.
            return datetime.fromisoformat(self._api.call("GET", "/v1/dev/clock")["now"])
        return datetime.now(UTC) + self._skew + offset

    def __getstate__(self) -> Json:
        return {**self.__dict__, "_offset": None}  # No copy hears of steps.

    def advance(self, step: Json) -> Json:
        """Move the clock, and return the scheduler's answer. Callers take turns."""
        # Consumers get records during the step, and a request that fails may still have moved the clock.
        self._offset = None
        answer = self._api.call("POST", "/v1/dev/advance", step)
        self._offset = timedelta(milliseconds=answer["offset_ms"])
        return answer
