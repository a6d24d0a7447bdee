"""Decides where a business partition without a commit starts. A redelivery partition starts at its first record."""

import logging
import time
from collections.abc import Callable, Collection

from confluent_kafka import OFFSET_BEGINNING, OFFSET_END, Consumer, KafkaException, TopicPartition

from ._config import Config, assigns_incrementally, offset_reset
from ._errors import stops_consumer

log = logging.getLogger("delay_scheduler")

_LOOKUP_TIMEOUT = 5.0  # seconds
_LOOKUP_PAUSE = 0.5  # seconds

Offsets = dict[tuple[str, int], int]


class StartPositions:
    """librdkafka has one auto.offset.reset for all topics. It is always earliest, so that no retry is skipped."""

    def __init__(self, config: Config, business: Collection[str], stopping: Callable[[], bool]) -> None:
        self._reset = offset_reset(config)
        self._incremental = assigns_incrementally(config)
        self._business = business
        self._stopping = stopping

    def assigned(self, kafka: Consumer, partitions: list[TopicPartition]) -> list[TopicPartition]:
        """Return the chosen starts that are not committed. One whose lookup has failed is OFFSET_END."""
        business = [p for p in partitions if p.topic in self._business]
        if not business:
            return []
        if self._reset is None:
            _warn_of_history(kafka, business)
        elif self._reset == "latest" and (new := self._await_uncommitted(kafka, business)):
            return self._start_at_end(kafka, partitions, new)
        return []

    def _await_uncommitted(self, kafka: Consumer, partitions: list[TopicPartition]) -> list[TopicPartition]:
        # A guess would either skip records or replay the topic.
        while True:
            try:
                return _uncommitted(kafka, partitions)
            except KafkaException as e:
                if self._stopping() or stops_consumer(e.args[0]):
                    raise
                log.warning("cannot read the group's offsets, so the consumer waits: %s", e.args[0].str())
                time.sleep(_LOOKUP_PAUSE)

    def _start_at_end(
        self, kafka: Consumer, assigned: list[TopicPartition], new: list[TopicPartition]
    ) -> list[TopicPartition]:
        ends = _bounds(kafka, new, OFFSET_END)
        starts = {(p.topic, p.partition): OFFSET_END for p in new} | ends
        assign = kafka.incremental_assign if self._incremental else kafka.assign
        assign([TopicPartition(p.topic, p.partition, starts.get((p.topic, p.partition), p.offset)) for p in assigned])
        # Without this commit, a restart would go to the new end, past records that have arrived or failed since.
        if _commit(kafka, _as_list(ends)):
            starts = {partition: offset for partition, offset in starts.items() if partition not in ends}
        left = _as_list(starts)
        if left:
            log.warning(
                "the start of %s may not be committed: a restart before the next commit skips records", _names(left)
            )
        return left


def _as_list(offsets: Offsets) -> list[TopicPartition]:
    return [TopicPartition(*partition, offset) for partition, offset in offsets.items()]


def _commit(kafka: Consumer, offsets: list[TopicPartition]) -> bool:
    if not offsets:
        return False
    try:
        return not any(p.error for p in kafka.commit(offsets=offsets, asynchronous=False))
    except KafkaException:
        return False


def _warn_of_history(kafka: Consumer, partitions: list[TopicPartition]) -> None:
    fix = "set auto.offset.reset to 'earliest' if that is meant, or to 'latest' to skip old records"
    try:
        new = _uncommitted(kafka, partitions)
    except KafkaException as e:
        log.warning("a partition without a commit is read from its start (%s): %s", e.args[0].str(), fix)
        return
    if not new:
        return
    starts = _bounds(kafka, new, OFFSET_BEGINNING)
    ends = _bounds(kafka, new, OFFSET_END)
    empty = {partition for partition, end in ends.items() if starts.get(partition) == end}
    if filled := [p for p in new if (p.topic, p.partition) not in empty]:
        log.warning("the group has no commit for %s, and handles every record there: %s", _names(filled), fix)


def _uncommitted(kafka: Consumer, partitions: list[TopicPartition]) -> list[TopicPartition]:
    commits = kafka.committed(partitions, timeout=_LOOKUP_TIMEOUT)
    for p in commits:
        if p.error:
            raise KafkaException(p.error)
    return [p for p in commits if p.offset < 0]


def _bounds(kafka: Consumer, partitions: list[TopicPartition], which: int) -> Offsets:
    """Return the first or the end offset of the partitions whose leaders answer."""
    asked = [TopicPartition(p.topic, p.partition, which) for p in partitions]
    try:
        found = kafka.offsets_for_times(asked, timeout=_LOOKUP_TIMEOUT)
    except KafkaException:
        return {}
    return {(p.topic, p.partition): p.offset for p in found if not p.error and p.offset >= 0}


def _names(partitions: list[TopicPartition]) -> str:
    return ", ".join(f"{p.topic}/{p.partition}" for p in partitions)
