"""Sends, replaces and cancels delayed records, and writes recurring schedules."""

import dataclasses
from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Any, Self, TypedDict, Unpack

import confluent_kafka
from confluent_kafka import KafkaError, KafkaException, Message
from confluent_kafka.serialization import MessageField, SerializationContext

from ._config import Config, for_producer
from ._headers import Header, Headers, check_name, duration_ms, epoch_ms, normalize, own_headers, to_bytes
from ._record import Outgoing, Record
from ._schedule import Schedule, schedule_headers

Serializer = Callable[[Any, SerializationContext], bytes | str | None]
OnDelivery = Callable[[KafkaError | None, Message], None]

_MAX_NAME = 256  # bytes
_POLL = 0.05  # seconds; another thread may serve this thread's delivery report


class SendOptions(TypedDict, total=False):
    """The optional arguments of a send."""

    headers: Headers | None
    """The application's headers. Failure and delivery headers, as on a consumed record, are left out."""
    cause: Record[Any, Any] | None
    """The record being handled, whose traceparent and tracestate are passed on."""
    expires_at: datetime | None
    """The record is dead-lettered if it is not sent by then."""
    source: str | None
    """The delay topic. The default is <topic>-delay."""
    on_delivery: OnDelivery | None
    """Makes the call return at once. It gets the result during a later call or flush."""


class DelayProducer:
    """Writes to delay and schedule topics. Threads may share it.

    Each call waits for Kafka's acknowledgement, and raises KafkaException without one. Serializers get the target
    topic, so a schema is registered under the subject that its consumers use.
    """

    def __init__(
        self, config: Config, *, key_serializer: Serializer | None = None, value_serializer: Serializer | None = None
    ) -> None:
        self.kafka = confluent_kafka.Producer(for_producer(config))
        """The underlying producer, for transactions and for records without a delay."""
        self._serializers = {MessageField.KEY: key_serializer, MessageField.VALUE: value_serializer}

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
        self._send(topic, ("delay-ms", b"%d" % duration_ms("the delay", delay)), key, value, name, options)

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
        self._send(topic, ("deliver-at", b"%d" % epoch_ms("the due time", time)), key, value, name, options)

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
        source = _source(topic, source, "-delay")
        headers: list[Header] = []
        key = self._serialize(MessageField.KEY, key, topic, headers)
        self._write(Outgoing(source, key, None, [*headers, ("delay-cancel", _name(name, key))]), on_delivery)

    def put_schedule(self, schedule: Schedule) -> None:
        """Create, change or resume a schedule. Writing it again unchanged neither adds nor loses a run."""
        source = _source(schedule.topic, schedule.source, "-schedule")
        timing = schedule_headers(schedule)
        headers = own_headers(schedule.headers)
        if any(name == "origin-time" for name, _ in headers):
            raise ValueError("a schedule cannot have the header 'origin-time', which would shift its runs: use start")
        value = self._serialize(MessageField.VALUE, schedule.value, schedule.topic, headers)
        headers += [("target-topic", schedule.topic.encode()), *timing]
        # A null value would delete the schedule.
        self._write(Outgoing(source, _schedule_key(schedule.name), value or b"", headers))

    def pause_schedule(self, schedule: Schedule) -> None:
        """Write a schedule as paused. This takes the whole schedule, because each version replaces the last."""
        self.put_schedule(dataclasses.replace(schedule, paused=True))

    def delete_schedule(self, topic: str, name: str, *, source: str | None = None) -> None:
        """Delete a schedule, if there is one."""
        self._write(Outgoing(_source(topic, source, "-schedule"), _schedule_key(name), None, []))

    def flush(self) -> None:
        """Wait until every on_delivery callback has been called."""
        while self.kafka.flush(1):
            pass

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.flush()

    def _send(self, topic: str, due: Header, key: Any, value: Any, name: str | None, options: SendOptions) -> None:
        if unknown := options.keys() - SendOptions.__optional_keys__:
            raise TypeError(f"unknown argument {min(unknown)!r}: use one of {sorted(SendOptions.__optional_keys__)}")
        source = _source(topic, options.get("source"), "-delay")
        cause = options.get("cause")
        headers = own_headers(options.get("headers"), () if cause is None else cause.headers)
        key = self._serialize(MessageField.KEY, key, topic, headers)
        value = self._serialize(MessageField.VALUE, value, topic, headers)
        headers += [("target-topic", topic.encode()), due]
        if name is not None:
            headers.append(("delay-name", _name(name, key)))
        if (expiry := options.get("expires_at")) is not None:
            headers.append(("delay-expires-at", b"%d" % epoch_ms("the expiry", expiry, round_up=False)))
        self._write(Outgoing(source, key, value, headers), options.get("on_delivery"))

    def _serialize(self, field: MessageField, value: Any, topic: str, headers: list[Header]) -> bytes | None:
        if serializer := self._serializers[field]:
            context = SerializationContext(topic, field, [*headers])
            value = serializer(value, context)
            headers[:] = normalize(context.headers)  # A serializer may add the schema's id.
        return to_bytes(f"the {field.value}", value)

    def _write(self, out: Outgoing, on_delivery: OnDelivery | None = None) -> None:
        results: list[KafkaError | None] = []
        report = on_delivery or (lambda error, _: results.append(error))
        while True:
            try:
                self.kafka.produce(out.topic, out.value, out.key, headers=[*out.headers], on_delivery=report)
                break
            except BufferError:
                if len(self.kafka) == 0:  # The record alone is larger than the queue.
                    raise
                self.kafka.poll(_POLL)
        if on_delivery:
            self.kafka.poll(0)
            return
        while not results:
            self.kafka.poll(_POLL)
        if (error := results[0]) is not None:
            text = f"write to {out.topic}: {error.str()}"
            raise KafkaException(
                KafkaError(error.code(), text, error.fatal(), error.retriable(), error.txn_requires_abort())
            )


def _source(topic: str, source: str | None, suffix: str) -> str:
    check_name("the topic", topic)
    return check_name("the source", topic + suffix if source is None else source)


def _name(name: str, key: bytes | None) -> bytes:
    encoded = to_bytes("the name", name) or b""
    if not 1 <= len(encoded) <= _MAX_NAME:
        raise ValueError(f"the name {name!r} has {len(encoded)} bytes: use 1 to {_MAX_NAME}")
    if key is None:
        raise ValueError(f"the name {name!r} needs a key, so that a cancel reaches the record's partition: pass key")
    return encoded


def _schedule_key(name: str) -> bytes:
    if not (key := to_bytes("the schedule's name", name)):
        raise ValueError("the schedule's name is empty: pass the name that identifies it in its topic")
    return key
