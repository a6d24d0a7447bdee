"""Polls for records, and stores a partition's offset only up to its first unfinished record."""

import logging
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition

from ._failure import Failure
from ._headers import normalize
from ._outbox import Outbox, Write
from ._record import Record

log = logging.getLogger("delay_scheduler")

_IDLE_POLL = 0.2  # seconds
_BUSY_POLL_INTERVAL = 1.0  # seconds
# Waiting does not fix these. After a batch that it cannot read, librdkafka would go on with the next.
_STOPPING_ERRORS = (
    KafkaError._FATAL,
    KafkaError._BAD_COMPRESSION,
    KafkaError._BAD_MSG,
    KafkaError._NOT_IMPLEMENTED,
    KafkaError.GROUP_AUTHORIZATION_FAILED,
    KafkaError.TOPIC_AUTHORIZATION_FAILED,
)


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


class Reader:
    def __init__(self, kafka: Consumer, outbox: Outbox, reads: Mapping[str, str], drain: Callable[[], None]) -> None:
        """reads maps each topic to its business topic. drain finishes what it can before partitions are revoked."""
        self._kafka = kafka
        self._outbox = outbox
        self._reads = reads
        self._drain = drain
        self._tasks: list[Task] = []
        self._paused: set[tuple[str, int]] = set()
        self._polled = 0.0
        kafka.subscribe(list(reads), on_revoke=self._revoked, on_lost=self._forget)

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
            while task := self._poll(0):
                self._kafka.pause([TopicPartition(*task.partition)])
                self._paused.add(task.partition)

    def store(self) -> None:
        unfinished: list[Task] = []
        blocked = set()
        last = {}
        for task in self._tasks:
            if task.partition not in blocked and (task.succeeded or (task.write and task.write.acknowledged)):
                last[task.partition] = task.message
            else:
                blocked.add(task.partition)
                unfinished.append(task)
        self._tasks = unfinished
        for message in last.values():
            try:
                self._kafka.store_offsets(message)
            except KafkaException as e:
                if e.args[0].code() != KafkaError._STATE:  # The partition is no longer assigned.
                    raise

    def close(self) -> None:
        try:
            self._drain()
        finally:
            self._forget(self._kafka, [TopicPartition(*task.partition) for task in self._tasks])
            self._kafka.close()

    def _poll(self, timeout: float) -> Task | None:
        message = self._kafka.poll(timeout)
        self._polled = time.monotonic()
        if message is None:
            return None
        if (error := message.error()) is not None:
            if error.fatal() or error.code() in _STOPPING_ERRORS:
                raise KafkaException(error)
            if error.code() != KafkaError._PARTITION_EOF:
                log.warning("cannot read: %s", error.str())
            return None
        headers, unreadable = [], None
        try:
            headers = normalize(message.headers())
        except (SystemError, UnicodeDecodeError):
            unreadable = ValueError("a header's name is not UTF-8, so the dead letter lacks the record's headers")
        topic = message.topic() or ""
        position = topic, message.partition() or 0, message.offset() or 0
        raw = Record(
            self._reads[topic], message.key(), message.value(), tuple(headers), *position, message.timestamp()[1]
        )
        self._tasks.append(Task(message, raw, unreadable))
        return self._tasks[-1]

    def _revoked(self, kafka: Consumer, partitions: list[TopicPartition]) -> None:
        self._drain()
        self._forget(kafka, partitions)

    def _forget(self, _: Consumer, partitions: list[TopicPartition]) -> None:
        gone = {(p.topic, p.partition) for p in partitions}
        self._outbox.abandon({task.write for task in self._tasks if task.write and task.partition in gone})
        self._tasks = [task for task in self._tasks if task.partition not in gone]
        self._resume(self._paused & gone)  # A pause would outlast the assignment.

    def _resume(self, partitions: set[tuple[str, int]]) -> None:
        if partitions:
            self._kafka.resume([TopicPartition(*p) for p in partitions])
            self._paused = self._paused - partitions
