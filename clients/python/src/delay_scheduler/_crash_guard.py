"""Counts crashes in the group's commits, and finds the record that causes them.

A process cannot commit its own crash. So it counts one before it calls the handler, and takes that back when the call
or its ownership ends in order. An isolated call takes these steps: lock out all other handlers of the process, commit a
mark that names the record, call the handler, commit a mark that does not count that call, and unlock.
"""

import contextlib
import itertools
import logging
import secrets
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from confluent_kafka import Consumer, KafkaException, TopicPartition

from ._call_lock import process_calls
from ._crash_mark import Mark
from ._errors import stops_consumer
from ._reader import Task
from ._record import Record

log = logging.getLogger("delay_scheduler")

_MAX_UNCOMMITTED = 500  # records
# Bounds on how far a crashed consumer was ahead of its last commit, apart from its last batch.
_CRASH_RECORDS = 1000
_CRASH_INTERVALS = 3
_LOOKUP_TIMEOUT = 5.0  # seconds
_PAUSE = 0.5  # seconds after a failed request, or of waiting for the lock

Key = tuple[str, int]


def check_max_crashes(value: int | None) -> int | None:
    fix = "pass a whole number of at least 2, or None to count no crashes"
    if value is not None and not isinstance(value, int):
        raise TypeError(f"max_crashes is {value!r}: {fix}")
    if value is not None and value < 2:  # The process may have been killed once for another reason.
        raise ValueError(f"max_crashes is {value!r}: {fix}")
    return value


@dataclass
class _Partition:
    mark: Mark  # the crashes that have happened
    offset: int  # the one to commit
    epoch: int | None
    began: float
    alone: Record | None = None  # the record of the isolated call
    stored_mark: Mark | None = None  # None if the last commit may have failed
    stored_offset: int = -1
    cleared: int = 0  # records that were handled alone without a crash
    cleared_time: float = 0.0

    @property
    def working_mark(self) -> Mark:
        return self.mark.after_crash(self.alone)


class CrashGuard:
    """Makes all commits of a consumer with max_crashes, and chooses the records of each attempt."""

    def __init__(
        self, kafka: Consumer, limit: int, interval: float, size: int, dead_letter: Callable[[Task, int], None]
    ) -> None:
        """interval is the seconds between commits, and size the most records of a call."""
        self._kafka = kafka
        self._limit = limit
        self._interval = interval
        self._size = size
        self._dead_letter = dead_letter
        self._writer = secrets.token_hex(4)
        self._partitions: dict[Key, _Partition] = {}  # the assigned ones that have had a record
        self._starts: dict[Key, TopicPartition] = {}  # the uncommitted starts of those that have had none
        self._ends: dict[Key, TopicPartition] = {}  # their next starts, which still lack the commit's mark
        self._released: dict[Key, Mark] = {}  # the true marks, in case a partition's last commit failed
        self._blaming: Key | None = None  # whose commit may count an isolated call
        self._commit_at = time.monotonic() + interval
        self._uncommitted = 0

    @contextlib.contextmanager
    def attempt(self, waiting: list[Task]) -> Iterator[list[Task]]:
        """Yield those of the waiting records that may be decoded and handled now."""
        tasks = self._admit(waiting)
        began = time.monotonic()
        try:
            yield tasks
        finally:
            if tasks:
                self._returned(tasks, time.monotonic() - began)
        if tasks and self._blaming:
            self.idle()

    def idle(self) -> None:
        """Commit if that is due, and let other consumers work."""
        self._commit_due([])
        self._unlock()

    def store_starts(self, starts: list[TopicPartition]) -> None:
        self._starts |= {(p.topic, p.partition): p for p in starts}

    def store(self, task: Task) -> None:
        partition = self._partitions[task.partition]
        partition.offset = task.raw.offset + 1
        partition.epoch = task.message.leader_epoch()
        if partition.mark.suspect:  # Commit now, or the next crash would repeat its dead letter.
            self._commit_at = 0.0
        partition.mark = Mark() if self._passed(partition) else Mark(partition.mark.crashes)

    def store_end(self, end: TopicPartition) -> None:
        key = end.topic, end.partition
        if partition := self._partitions.get(key):
            partition.offset = end.offset
            partition.epoch = end.leader_epoch
        else:
            self._ends[key] = end

    def release(self, partitions: list[TopicPartition], *, owned: bool) -> None:
        keys = self._partitions.keys() & {(p.topic, p.partition) for p in partitions}
        marks = {key: self._partitions[key].mark for key in keys}
        try:
            if owned:
                self._start_at_ends()
                self._commit(marks)
        except KafkaException as e:
            log.warning("the last commit failed, which another member takes for a crash: %s", e.args[0].str())
        self._released |= marks
        for p in partitions:
            self._forget_start((p.topic, p.partition))
        for key in keys:
            del self._partitions[key]
        if self._blaming in keys:
            self._blaming = None
        self._unlock()

    def close(self) -> None:
        process_calls.release(self)

    def _admit(self, waiting: list[Task]) -> list[Task]:
        committed = self._read_marks(waiting) and self._commit_due(waiting)
        if not committed or not waiting:
            self._unlock()
            return []
        if self._is_isolated(waiting[0]):
            return self._admit_alone(waiting[0])
        if not process_calls.acquire(self, _PAUSE, exclusive=False):
            return []
        return list(itertools.takewhile(lambda task: not self._is_isolated(task), waiting))

    def _is_isolated(self, task: Task) -> bool:
        return self._partitions[task.partition].mark.isolating

    def _admit_alone(self, task: Task) -> list[Task]:
        partition = self._partitions[task.partition]
        crashes = partition.mark.crashes_of(task.raw)
        if crashes >= self._limit:
            self._dead_letter(task, crashes)
            return []
        if not process_calls.acquire(self, _PAUSE, exclusive=True):
            return []
        partition.alone = task.raw
        committed = self._commit_due([task])
        self._blaming = task.partition  # A commit that failed may be stored all the same.
        if not committed:
            partition.alone = None
            return []
        if crashes:
            log.warning("the consumer crashed while it handled only %s (%d of %d)", task.position, crashes, self._limit)
        else:
            log.info("handling %s alone", task.position)
        return [task]

    def _returned(self, tasks: list[Task], took: float) -> None:
        self._uncommitted += len(tasks)
        task = tasks[0]
        partition = self._partitions[task.partition]
        if partition.alone and task.attempts == 1:
            partition.cleared += 1
            partition.cleared_time += min(took, self._interval)  # A whole batch may take no longer than one record.
        if partition.alone and task.succeeded:
            self.store(task)
        partition.alone = None
        self._unlock()

    def _unlock(self) -> None:
        if not self._blaming:
            process_calls.release(self)

    def _passed(self, partition: _Partition) -> bool:
        """Return whether the partition is past all records that can have caused its crashes."""
        reach = _CRASH_INTERVALS * self._interval
        if partition.mark.isolating:
            return partition.cleared >= _CRASH_RECORDS + self._size or partition.cleared_time >= reach * self._size
        return time.monotonic() - partition.began >= reach

    def _read_marks(self, waiting: list[Task]) -> bool:
        """Read the commits of the partitions that have their first record. Return whether that succeeded."""
        firsts = {task.partition: task for task in reversed(waiting) if task.partition not in self._partitions}
        if not firsts:
            return True
        try:
            commits = _checked(self._kafka.committed([TopicPartition(*key) for key in firsts], timeout=_LOOKUP_TIMEOUT))
        except KafkaException as e:
            _pause_or_raise("read the group's offsets", e)
            return False
        for commit in commits:
            task = firsts[commit.topic, commit.partition]
            mark, writer = Mark.parse(commit.metadata)
            if writer == self._writer:
                mark = self._released.get(task.partition, Mark())
            if mark.isolating:
                log.warning("the consumer has crashed repeatedly near %s: handling one record at a time", task.position)
            epoch = task.message.leader_epoch()
            self._partitions[task.partition] = _Partition(mark, task.raw.offset, epoch, time.monotonic())
            self._forget_start(task.partition)
        return True

    def _forget_start(self, key: Key) -> None:
        self._starts.pop(key, None)
        self._ends.pop(key, None)

    def _start_at_ends(self) -> None:
        """Move the starts past transaction markers. No record was handled there, so each commit's mark stays."""
        if not self._ends:
            return
        partitions = [TopicPartition(*key) for key in self._ends]
        try:
            commits = _checked(self._kafka.committed(partitions, timeout=_LOOKUP_TIMEOUT))
        except KafkaException as e:
            log.warning("cannot read the group's offsets, so its lag may stay too high: %s", e.args[0].str())
            return
        for commit in commits:
            key = commit.topic, commit.partition
            end = self._ends.pop(key)
            epoch = -1 if end.leader_epoch is None else end.leader_epoch
            self._starts[key] = TopicPartition(*key, end.offset, commit.metadata or "", epoch)

    def _commit_due(self, tasks: list[Task]) -> bool:
        """Commit the marks that a call of tasks needs, and all progress if it is due. Return whether it succeeded."""
        now = time.monotonic()
        due = self._uncommitted >= _MAX_UNCOMMITTED or now >= self._commit_at
        if due:
            self._start_at_ends()
        keys = set(self._partitions) if due else {task.partition for task in tasks}
        if self._blaming:
            keys.add(self._blaming)
        marks = {}
        for key in keys:
            partition = self._partitions[key]
            progressed = due and partition.offset != partition.stored_offset
            if progressed or partition.working_mark != partition.stored_mark:
                marks[key] = partition.working_mark
        try:
            self._commit(marks)
        except KafkaException as e:
            _pause_or_raise("commit", e)
            return False
        self._blaming = None
        if due:
            self._commit_at = now + self._interval
            self._uncommitted = 0
        return True

    def _commit(self, marks: dict[Key, Mark]) -> None:
        offsets = list(self._starts.values())
        for key, mark in marks.items():
            partition = self._partitions[key]
            partition.stored_mark = None
            epoch = -1 if partition.epoch is None else partition.epoch
            offsets.append(TopicPartition(*key, partition.offset, mark.metadata(self._writer), epoch))
        if offsets:
            _checked(self._kafka.commit(offsets=offsets, asynchronous=False))
        self._starts.clear()
        for key, mark in marks.items():
            partition = self._partitions[key]
            partition.stored_mark = mark
            partition.stored_offset = partition.offset


def _checked(partitions: list[TopicPartition]) -> list[TopicPartition]:
    for partition in partitions:
        if partition.error:
            raise KafkaException(partition.error)
    return partitions


def _pause_or_raise(action: str, error: KafkaException) -> None:
    if stops_consumer(error.args[0]):
        raise error
    log.warning("cannot %s, so the consumer waits: %s", action, error.args[0].str())
    time.sleep(_PAUSE)
