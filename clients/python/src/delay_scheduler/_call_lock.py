"""Lets one consumer's handler run while no other does in the process."""

import os
import threading


class CallLock:
    """A fair readers-writer lock. A request stays queued after a timeout, so that its consumer can poll meanwhile."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self._changed = threading.Condition()
        self._requests: dict[object, bool] = {}  # whether each is exclusive; the holders come first

    def acquire(self, owner: object, timeout: float, *, exclusive: bool) -> bool:
        with self._changed:
            if self._requests.get(owner, exclusive) != exclusive:
                self.release(owner)
            self._requests[owner] = exclusive
            return self._changed.wait_for(lambda: self._holds(owner), timeout)

    def release(self, owner: object) -> None:
        """Give up the owner's lock or request, if it has one."""
        with self._changed:
            if self._requests.pop(owner, None) is not None:
                self._changed.notify_all()

    def _holds(self, owner: object) -> bool:
        position = list(self._requests).index(owner)
        return position == 0 or not any(list(self._requests.values())[: position + 1])


# All consumers with max_crashes share it, because a handler of any of them can end the process.
process_calls = CallLock()

if hasattr(os, "register_at_fork"):  # The holders' threads do not exist in a child.
    os.register_at_fork(after_in_child=process_calls.reset)
