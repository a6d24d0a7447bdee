"""Limits retries in place, which hold up every other record of the consumer."""

import time
from collections.abc import Callable

from ._headers import find_number
from ._record import Record

_OUTAGE = 3  # records in a row that failed every attempt
_PAUSE_SHARE = 0.2  # of the elapsed time
_PAUSE_BURST = 2.0  # seconds


class QuickRetries:
    def __init__(self, attempts: int, pause: float, now_ms: Callable[[], int]) -> None:
        if attempts < 1:
            raise ValueError(f"quick_attempts {attempts} is below 1: use 1 for no retry in place")
        self._attempts = attempts
        self._pause = pause
        self._now_ms = now_ms
        self._failed = 0
        self._credit = self._burst = max(_PAUSE_BURST, pause)
        self._credited = time.monotonic()

    def succeeded(self) -> None:
        self._failed = 0

    def allows(self, record: Record, attempts: int) -> bool:
        """Return whether a record that has failed so many attempts in place gets another."""
        if attempts >= self._attempts:
            self._failed += 1
            return False
        now = time.monotonic()
        self._credit = min(self._credit + (now - self._credited) * _PAUSE_SHARE, self._burst)
        self._credited = now
        # The deadline may be inherited from another record. The scheduler can tell, so it gets the record.
        expired = 0 < find_number(record.headers, "delay-deadline") < self._now_ms() + self._pause * 1000
        return self._failed < _OUTAGE and self._credit >= self._pause and not expired

    def pause(self) -> None:
        self._credit = max(self._credit - self._pause, 0)
        time.sleep(self._pause)
