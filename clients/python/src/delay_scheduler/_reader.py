"""Polls for records, and stores a partition's offset only up to its first unfinished record."""

import contextlib
import logging
import operator
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Protocol

from confluent_kafka import OFFSET_END, Consumer, KafkaError, KafkaException, Message, TopicPartition

from ._errors import stops_consumer
from ._failure import Failure
from ._headers import Header, normalize
from ._outbox import Outbox, Write
from ._process import ForkGuard
from ._record import Record

log = logging.getLogger("delay_scheduler")

_IDLE_POLL = 0.2  # seconds
_BUSY_POLL_INTERVAL = 1.0  # seconds


@dataclass(eq=False)
class Task:
    """A record whose offset is not stored yet."""

    message: Message
    raw: Record
    unreadable: Exception | None = None  # why the headers are missing from raw
    attempts: int = 0
    alone: bool = False  # its batch failed as a whole
    failure: Failure | None = None  # of the last attempt
    succeeded: bool = False
    write: Write | None = None

    @property
    def partition(self) -> tuple[str, int]:
        return self.raw.read_from, self.raw.partition

    @property
    def position(self) -> str:
        return f"{self.raw.read_from}/{self.raw.partition}/{self.raw.offset}"


@dataclass(frozen=True)
class Rebalance:
    """What the reader calls during a rebalance."""

    # chooses where assigned partitions start, and returns the starts that are still to be committed
    position: Callable[[Consumer, list[TopicPartition]], list[TopicPartition]]
    drain: Callable[[], None]  # finishes what it can before partitions are revoked
    notify: Callable[[str, list[TopicPartition]], None]  # calls the application's callback of that name


class Offsets(Protocol):
    """Commits the reader's progress."""

    def store_starts(self, starts: list[TopicPartition]) -> None:
        """Commit these offsets with the next commit, even if their partitions get no record."""

    def store(self, task: Task) -> None:
        """Note that task and the records before it in its partition are finished."""

    def store_end(self, end: TopicPartition) -> None:
        """Note that all records before this offset are finished."""

    def release(self, partitions: list[TopicPartition], *, owned: bool) -> None:
        """Forget the partitions, after a last commit if they are still owned."""


@dataclass(frozen=True)
class AutoCommit:
    """Leaves the commits to librdkafka."""

    kafka: Consumer

    def store_starts(self, starts: list[TopicPartition]) -> None:
        try:
            self.kafka.store_offsets(offsets=starts)
        except KafkaException as e:
            log.warning("cannot store the start for the next commit: %s", e.args[0].str())

    def store(self, task: Task) -> None:
        with _if_assigned():
            self.kafka.store_offsets(task.message)

    def store_end(self, end: TopicPartition) -> None:
        with _if_assigned():
            self.kafka.store_offsets(offsets=[end])

    def release(self, partitions: list[TopicPartition], *, owned: bool) -> None:
        """librdkafka commits when the rebalance callback returns."""


@contextlib.contextmanager
def _if_assigned() -> Iterator[None]:
    try:
        yield
    except KafkaException as e:
        if e.args[0].code() != KafkaError._STATE:  # The partition is no longer assigned.
            raise


class Reader:
    def __init__(
        self,
        kafka: Consumer,
        offsets: Offsets,
        outbox: Outbox,
        reads: Mapping[str, str],
        rebalance: Rebalance,
        max_poll: float,
    ) -> None:
        """reads maps each topic to its business topic. max_poll is max.poll.interval.ms in seconds."""
        self._kafka = kafka
        self._guard = ForkGuard(kafka)
        self._offsets = offsets
        self._outbox = outbox
        self._reads = reads
        self._rebalance = rebalance
        self._max_poll = max_poll
        self._tasks: list[Task] = []
        self._paused: set[tuple[str, int]] = set()
        self._unknown_starts: set[tuple[str, int]] = set()  # the partitions whose end librdkafka still looks up
        self._ends: dict[tuple[str, int], TopicPartition] = {}  # not stored yet, and after all tasks of the partition
        self._polled = 0.0
        self._overdue = False  # the current poll comes after max_poll
        self._too_slow: dict[tuple[str, int], int] = {}  # the first offset of each partition's last overdue attempt
        kafka.subscribe(list(reads), on_assign=self._assigned, on_revoke=self._revoked, on_lost=self._lost)

    def waiting(self) -> list[Task]:
        """Return the records that need an attempt, in order."""
        return [task for task in self._tasks if not task.succeeded and task.write is None]

    def blocking(self) -> list[Task]:
        """Return the waiting records that come before a handled or republished record of their partition."""
        last = {task.partition: task.raw.offset for task in self._tasks if task.succeeded or task.write}
        return [task for task in self.waiting() if task.raw.offset < last.get(task.partition, -1)]

    def poll(self, size: int) -> None:
        """Read up to size records. While earlier ones are unfinished, poll only to stay in the group."""
        if not self._tasks:
            self._resume(self._paused)
            # One record at a time, because consume() can return records of a partition that it has just revoked.
            timeout = _IDLE_POLL
            while len(self._tasks) < size and self._poll(timeout):
                timeout = 0
        elif time.monotonic() - self._polled >= _BUSY_POLL_INTERVAL:
            self._poll_paused()

    def check_interval(self) -> None:
        """After an attempt that outlasted max.poll.interval.ms, drop the records that the group will hand out again.

        Raise if the same record did so before, because it would never be committed.
        """
        elapsed = time.monotonic() - self._polled
        if elapsed <= self._max_poll:
            return
        attempted = [task for task in self._tasks if task.attempts]
        firsts = {task.partition: task.raw.offset for task in reversed(attempted)}
        repeated = firsts.items() & self._too_slow.items()
        self._too_slow |= firsts
        self._overdue = True
        try:
            self._poll_paused()
        finally:
            self._overdue = False
        positions = ", ".join(f"{topic}/{partition}/{offset}" for (topic, partition), offset in sorted(firsts.items()))
        problem = (
            f"handling {positions or 'records'} took {elapsed:.1f} s, which is more than "
            f"max.poll.interval.ms={self._max_poll * 1000:.0f}"
        )
        fix = "raise that setting, or make the handler faster or its batches smaller"
        if repeated:
            raise KafkaException(KafkaError(KafkaError._MAX_POLL_EXCEEDED, f"{problem}, for the second time: {fix}"))
        log.error("%s, so the group may handle it again: %s", problem, fix)

    def store(self) -> None:
        unfinished: list[Task] = []
        blocked = set()
        last = {}
        for task in self._tasks:
            if task.partition not in blocked and (task.succeeded or (task.write and task.write.acknowledged)):
                last[task.partition] = task
            else:
                blocked.add(task.partition)
                unfinished.append(task)
        self._tasks = unfinished
        for task in last.values():
            self._offsets.store(task)
        for partition in self._ends.keys() - blocked:
            self._offsets.store_end(self._ends.pop(partition))

    def close(self) -> None:
        if self._guard.inherited:  # A process that a handler forked is exiting.
            return
        try:
            self._rebalance.drain()
        finally:
            self._forget([TopicPartition(*task.partition) for task in self._tasks])
            self._kafka.close()

    def _poll_paused(self) -> None:
        while task := self._poll(0):
            self._kafka.pause([TopicPartition(*task.partition)])
            self._paused.add(task.partition)

    def _next_message(self, timeout: float) -> Message | None:
        # An error may be followed by the rebalance that it causes, so only an empty queue ends this.
        while True:
            message = self._kafka.poll(timeout)
            self._polled = time.monotonic()
            if message is None:
                return None
            if (error := message.error()) is None:
                self._learn_start(message)
                return message
            if stops_consumer(error):
                raise KafkaException(error)
            if error.code() == KafkaError._PARTITION_EOF:
                self._learn_start(message)
                self._learn_end(message)
            else:
                log.warning("cannot read: %s", error.str())
            timeout = 0

    def _learn_start(self, event: Message) -> None:
        """Take an unknown start from the partition's first record, or from the first report of its end."""
        partition = event.topic() or "", event.partition() or 0
        if partition in self._unknown_starts:
            self._unknown_starts.remove(partition)
            self._offsets.store_starts([TopicPartition(*partition, event.offset() or 0)])

    def _learn_end(self, event: Message) -> None:
        """Note how far the partition is read. A transaction's marker after its last record would count as lag.

        The event is queued behind the partition's records, so all before its offset have been polled. That is not
        true of the high watermark.
        """
        partition = event.topic() or "", event.partition() or 0
        offset = event.offset() or 0
        # The event's leader epoch is always 0. The position has that of the last record or marker.
        (position,) = self._kafka.position([TopicPartition(*partition)])
        if 0 <= position.offset <= offset:  # Otherwise nothing was read, or the log was truncated.
            epoch = -1 if position.leader_epoch is None else position.leader_epoch
            self._ends[partition] = TopicPartition(*partition, offset, leader_epoch=epoch)

    def _poll(self, timeout: float) -> Task | None:
        message = self._next_message(timeout)
        if message is None:
            return None
        headers, unreadable = [], None
        try:
            headers = _read_headers(message)
        except (SystemError, UnicodeDecodeError):
            unreadable = ValueError("a header's name is not UTF-8, so the dead letter lacks the record's headers")
        topic = message.topic() or ""
        position = topic, message.partition() or 0, message.offset() or 0
        raw = Record(
            self._reads[topic], message.key(), message.value(), tuple(headers), *position, message.timestamp()[1]
        )
        self._tasks.append(Task(message, raw, unreadable))
        self._ends.pop(self._tasks[-1].partition, None)
        return self._tasks[-1]

    def _assigned(self, kafka: Consumer, partitions: list[TopicPartition]) -> None:
        starts = self._rebalance.position(kafka, partitions)
        self._unknown_starts |= {(p.topic, p.partition) for p in starts if p.offset == OFFSET_END}
        if known := [p for p in starts if p.offset != OFFSET_END]:
            self._offsets.store_starts(known)
        self._rebalance.notify("on_assign", partitions)

    def _revoked(self, kafka: Consumer, partitions: list[TopicPartition]) -> None:
        if self._overdue:  # The rebalance began during the attempt, and has gone on without this member.
            self._lost(kafka, partitions)
            return
        self._rebalance.drain()
        self._forget(partitions)
        try:
            self._rebalance.notify("on_revoke", partitions)
        finally:
            self._offsets.release(partitions, owned=True)

    def _lost(self, _: Consumer, partitions: list[TopicPartition]) -> None:
        self._forget(partitions)
        self._offsets.release(partitions, owned=False)
        self._rebalance.notify("on_lost", partitions)

    def _forget(self, partitions: list[TopicPartition]) -> None:
        gone = {(p.topic, p.partition) for p in partitions}
        self._unknown_starts -= gone
        self._ends = {partition: end for partition, end in self._ends.items() if partition not in gone}
        self._outbox.abandon({task.write for task in self._tasks if task.write and task.partition in gone})
        self._tasks = [task for task in self._tasks if task.partition not in gone]
        self._resume(self._paused & gone)  # A pause would outlast the assignment.

    def _resume(self, partitions: set[tuple[str, int]]) -> None:
        if partitions:
            self._kafka.resume([TopicPartition(*p) for p in partitions])
            self._paused = self._paused - partitions


def _read_headers(message: Message) -> list[Header]:
    """Raise SystemError or UnicodeDecodeError if a name is not UTF-8. Call this only once for a message."""
    # For such a name, confluent-kafka sets an error but still returns a list, and keeps it. Reading that list crashes
    # the interpreter. CPython stops checking for the error when it specializes a call; operator.call always checks.
    return normalize(operator.call(message.headers))
