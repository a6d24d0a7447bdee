"""Sends, replaces and cancels delayed records, and writes recurring schedules."""

import dataclasses
from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Any, Self, TypedDict, Unpack

from confluent_kafka import KafkaError, KafkaException, Message, Producer
from confluent_kafka.serialization import MessageField, SerializationContext

from . import _drafts as drafts
from ._calls import is_async
from ._config import Config, for_producer
from ._drafts import Draft, RecordOptions
from ._headers import Header
from ._process import Connections
from ._record import Outgoing
from ._schedule import Schedule

Serializer = Callable[[Any, SerializationContext], bytes | str | None]
OnDelivery = Callable[[KafkaError | None, Message], None]

_POLL = 0.05  # seconds; another thread may serve this thread's delivery report


class SendOptions(RecordOptions, TypedDict, total=False):
    """The optional arguments of a send."""

    on_delivery: OnDelivery | None
    """Makes the call return at once. It gets the result during a later call or flush."""


class DelayProducer:
    """Writes to delay and schedule topics. Threads may share it, and it may be created before a fork.

    Each call waits for Kafka's acknowledgement, and raises KafkaException without one. Serializers get the target
    topic, so a schema is registered under the subject that its consumers use.
    """

    def __init__(
        self, config: Config, *, key_serializer: Serializer | None = None, value_serializer: Serializer | None = None
    ) -> None:
        if is_async(key_serializer) or is_async(value_serializer):
            raise TypeError("a serializer is async: use AsyncDelayProducer")
        self._connections = Connections(for_producer(config), awaited=False)
        self._serializers = {MessageField.KEY: key_serializer, MessageField.VALUE: value_serializer}

    @property
    def kafka(self) -> Producer:
        """This process's underlying producer, for transactions and for records without a delay."""
        return self._connections.current().kafka

    @kafka.setter
    def kafka(self, producer: Producer) -> None:
        self._connections.current().kafka = producer

    def send_after(
        self,
        topic: str,
        delay: timedelta,
        value: Any,
        *,
        key: Any = None,
        name: str | None = None,
        **options: Unpack[SendOptions],
    ) -> None:
        """Deliver a record to topic after a delay. With a name and a key, it can be replaced and cancelled."""
        self._send(topic, drafts.after(delay), key, value, name, options)

    def send_at(
        self,
        topic: str,
        time: datetime,
        value: Any,
        *,
        key: Any = None,
        name: str | None = None,
        **options: Unpack[SendOptions],
    ) -> None:
        """Deliver a record to topic at a time, which must have a time zone. A past time means now."""
        self._send(topic, drafts.at(time), key, value, name, options)

    def replace(
        self, topic: str, due: timedelta | datetime, value: Any, *, key: Any, name: str, **options: Unpack[SendOptions]
    ) -> None:
        """Send a record in place of the pending one with this key and name. It is sent even if none is pending."""
        if isinstance(due, datetime):
            self.send_at(topic, due, value, key=key, name=name or "", **options)
        else:
            self.send_after(topic, due, value, key=key, name=name or "", **options)

    def cancel(
        self, topic: str, *, key: Any, name: str, source: str | None = None, on_delivery: OnDelivery | None = None
    ) -> None:
        """Cancel the pending record with this key and name, if there is one."""
        self._write(drafts.cancel(topic, key, name, source), on_delivery)

    def put_schedule(self, schedule: Schedule) -> None:
        """Create, change or resume a schedule. Writing it again unchanged neither adds nor loses a run."""
        self._write(drafts.put_schedule(schedule))

    def pause_schedule(self, schedule: Schedule) -> None:
        """Write a schedule as paused. This takes the whole schedule, because each version replaces the last."""
        self.put_schedule(dataclasses.replace(schedule, paused=True))

    def delete_schedule(self, topic: str, name: str, *, source: str | None = None) -> None:
        """Delete a schedule, if there is one."""
        self._write(drafts.delete_schedule(topic, name, source))

    def flush(self) -> None:
        """Wait until every on_delivery callback has been called."""
        if connection := self._connections.existing():
            while connection.kafka.flush(1):
                pass
            connection.raise_callback_error()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.flush()

    def _send(self, topic: str, due: Header, key: Any, value: Any, name: str | None, options: SendOptions) -> None:
        drafts.check_options(options, SendOptions.__optional_keys__)
        self._write(drafts.send(topic, due, key, value, name, options), options.get("on_delivery"))

    def _write(self, draft: Draft, on_delivery: OnDelivery | None = None) -> None:
        for field, value, context in draft.unserialized():
            if serializer := self._serializers[field]:
                draft.fields[field] = serializer(value, context)
        out = draft.outgoing()
        connection = self._connections.current()
        connection.raise_callback_error()
        kafka = connection.kafka
        results: list[KafkaError | None] = []
        report = on_delivery or (lambda error, _: results.append(error))
        while not enqueue(kafka, out, report):
            kafka.poll(_POLL)
        if on_delivery:
            kafka.poll(0)
            return
        while not results:
            kafka.poll(_POLL)
        check_report(out, results[0])


def enqueue(kafka: Producer, out: Outgoing, report: OnDelivery) -> bool:
    """Queue a record for sending. Return False if the queue has no room for it yet."""
    for was_empty in (False, True):
        try:
            kafka.produce(out.topic, out.value, out.key, headers=[*out.headers], on_delivery=report)
        except BufferError:
            if len(kafka):
                break
            # Another thread may have just emptied the queue. The second time, the record alone is larger than it.
            if was_empty:
                raise
        else:
            return True
    return False


def check_report(out: Outgoing, error: KafkaError | None) -> None:
    if error is not None:
        text = f"write to {out.topic}: {error.str()}"
        raise KafkaException(
            KafkaError(error.code(), text, error.fatal(), error.retriable(), error.txn_requires_abort())
        )
