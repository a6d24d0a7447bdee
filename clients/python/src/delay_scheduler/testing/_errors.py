"""The errors of the test kit."""

from ._results import Advance


class SchedulerError(Exception):
    """The scheduler did not start, did not answer, or refused a request."""


class BlockedError(SchedulerError):
    """The clock has moved, but due records could not be sent. result says which."""

    def __init__(self, result: Advance) -> None:
        super().__init__(result)
        self.result = result

    def __str__(self) -> str:
        blocked = ", ".join(map(str, self.result.blocked))
        return f"the clock is at {self.result.now}, but due records were not sent: {blocked}"
