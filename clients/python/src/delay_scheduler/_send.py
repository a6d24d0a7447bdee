"""The steps of a send that both producers share."""

import math
import time

from confluent_kafka import KafkaError, KafkaException

from ._config import Config, message_timeout
from ._connection import Connection, OnDelivery
from ._record import Outgoing

_LOOKUP_TIMEOUT = 1.0  # seconds


class MissingTopics:
    """Learns which topics do not exist. librdkafka says so only after 30 s, when a record may have timed out.

    A send asks halfway to its timeout, so that the question does not delay its failure.
    """

    def __init__(self, config: Config) -> None:
        self.ask_after = message_timeout(config) / 2  # seconds
        self._timeout = min(self.ask_after, _LOOKUP_TIMEOUT)
        self._asked: dict[str, float] = {}
        self._missing: set[str] = set()

    def __contains__(self, topic: str) -> bool:
        return topic in self._missing

    def claim(self, topic: str) -> bool:
        """Return whether the caller should ask. Sends that wait together share one answer."""
        now = time.monotonic()
        if now - self._asked.get(topic, -math.inf) < self._timeout:
            return False
        self._asked[topic] = now
        return True

    def ask(self, connection: Connection, topic: str) -> None:
        try:
            answer = connection.call(lambda: connection.kafka.list_topics(topic, self._timeout)).topics.get(topic)
        except KafkaException:
            answer = None
        if answer and answer.error and answer.error.code() == KafkaError.UNKNOWN_TOPIC_OR_PART:
            self._missing.add(topic)
        else:
            self._missing.discard(topic)


class Send:
    """A record on its way to a client's queue. Only one client ever gets it."""

    def __init__(self, out: Outgoing, report: OnDelivery) -> None:
        self._out = out
        self._report = report
        self._refused = False

    def offer(self, connection: Connection) -> bool:
        """Queue the record. Return False if it must be offered again, to the connection that is then current."""
        try:
            return connection.enqueue(self._out, self._report)
        except KafkaException:
            # A client may have failed since the last call. If its successor fails too, the cause has not gone.
            if self._refused or not connection.failed:
                raise
            self._refused = True
            return False

    def check(self, error: KafkaError | None, connection: Connection, missing: MissingTopics) -> None:
        """Raise the error of the record's report, if it has one."""
        if error is None:
            return
        error = connection.explain(error)
        text = f"write to {self._out.topic}: {error.str()}"
        if error.code() == KafkaError._MSG_TIMED_OUT and self._out.topic in missing:
            text += f": the topic does not exist: {_remedy(self._out.topic)}"
        raise KafkaException(
            KafkaError(error.code(), text, error.fatal(), error.retriable(), error.txn_requires_abort())
        )


def _remedy(topic: str) -> str:
    """Return what to do about a missing topic."""
    if not topic.endswith("-schedule"):
        return "create it, or correct its name"
    return (
        f"create it with scheduler topics create, after you add {topic} to schedules.topics in the scheduler's "
        "configuration (scheduler config init --schedules writes a file that has it)"
    )
