"""Builds the records of both producers. They differ only in how they wait for serializers and for Kafka."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, TypedDict

from confluent_kafka.serialization import MessageField, SerializationContext

from ._headers import Header, Headers, check_name, duration_ms, epoch_ms, normalize, own_headers, to_bytes
from ._record import Outgoing, Record
from ._schedule import Schedule, schedule_headers

_MAX_NAME = 256  # bytes


class RecordOptions(TypedDict, total=False):
    """The optional arguments of a send that describe its record."""

    headers: Headers | None
    """The application's headers. Failure and delivery headers, as on a consumed record, are left out."""
    cause: Record[Any, Any] | None
    """The record being handled, whose traceparent and tracestate are passed on."""
    expires_at: datetime | None
    """The record is dead-lettered if it is not sent by then."""
    source: str | None
    """The delay topic. The default is <topic>-delay."""


@dataclass
class Draft:
    """A record whose key and value may still need a serializer."""

    topic: str  # the target
    fields: dict[MessageField, Any]
    headers: list[Header]
    build: Callable[..., Outgoing]  # takes the headers, then the bytes of each field

    def unserialized(self) -> Iterator[tuple[MessageField, Any, SerializationContext]]:
        """Yield each field with its serializer's context. The caller stores the serializer's result in fields."""
        for field, value in list(self.fields.items()):
            context = SerializationContext(self.topic, field, [*self.headers])
            yield field, value, context
            self.headers = normalize(context.headers)  # A serializer may add the schema's id.

    def outgoing(self) -> Outgoing:
        return self.build(self.headers, *(to_bytes(f"the {field.value}", v) for field, v in self.fields.items()))


def after(delay: timedelta) -> Header:
    return "delay-ms", b"%d" % duration_ms("the delay", delay)


def at(time: datetime) -> Header:
    return "deliver-at", b"%d" % epoch_ms("the due time", time)


def check_options(options: RecordOptions, known: frozenset[str]) -> None:
    if unknown := options.keys() - known:
        raise TypeError(f"unknown argument {min(unknown)!r}: use one of {sorted(known)}")


def send(topic: str, due: Header, key: Any, value: Any, name: str | None, options: RecordOptions) -> Draft:
    source = _source(topic, options.get("source"), "-delay")
    cause = options.get("cause")

    def build(headers: list[Header], key: bytes | None, value: bytes | None) -> Outgoing:
        headers = [*headers, ("target-topic", topic.encode()), due]
        if name is not None:
            headers.append(("delay-name", _name(name, key)))
        if (expiry := options.get("expires_at")) is not None:
            headers.append(("delay-expires-at", b"%d" % epoch_ms("the expiry", expiry, round_up=False)))
        return Outgoing(source, key, value, headers)

    own = own_headers(options.get("headers"), () if cause is None else cause.headers)
    return Draft(topic, {MessageField.KEY: key, MessageField.VALUE: value}, own, build)


def cancel(topic: str, key: Any, name: str, source: str | None) -> Draft:
    delay_topic = _source(topic, source, "-delay")

    def build(headers: list[Header], key: bytes | None) -> Outgoing:
        return Outgoing(delay_topic, key, None, [*headers, ("delay-cancel", _name(name, key))])

    return Draft(topic, {MessageField.KEY: key}, [], build)


def put_schedule(schedule: Schedule) -> Draft:
    source = _source(schedule.topic, schedule.source, "-schedule")
    timing = schedule_headers(schedule)
    own = own_headers(schedule.headers)
    if any(name == "origin-time" for name, _ in own):
        raise ValueError("a schedule cannot have the header 'origin-time', which would shift its runs: use start")

    def build(headers: list[Header], value: bytes | None) -> Outgoing:
        headers = [*headers, ("target-topic", schedule.topic.encode()), *timing]
        # A null value would delete the schedule.
        return Outgoing(source, _schedule_key(schedule.name), value or b"", headers)

    return Draft(schedule.topic, {MessageField.VALUE: schedule.value}, own, build)


def delete_schedule(topic: str, name: str, source: str | None) -> Draft:
    tombstone = Outgoing(_source(topic, source, "-schedule"), _schedule_key(name), None, [])
    return Draft(topic, {}, [], lambda _: tombstone)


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
