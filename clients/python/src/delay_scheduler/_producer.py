"""Sends, replaces and cancels delayed records, and writes recurring schedules."""

import dataclasses
import math
from collections.abc import Callable
from datetime import datetime, timedelta
from time import monotonic
from typing import Any, Self, TypedDict, Unpack

from confluent_kafka import KafkaError, Producer
from confluent_kafka.serialization import MessageField, SerializationContext

from . import _drafts as drafts
from ._calls import is_async
from ._config import Config, for_producer
from ._connection import POLL, Connection, OnDelivery
from ._connections import Connections
from ._drafts import Draft, RecordOptions
from ._headers import Header
from ._postponed import in_signal_handler
from ._record import Outgoing
from ._schedule import Schedule
from ._send import MissingTopics, Send

Serializer = Callable[[Any, SerializationContext], bytes | str | None]


class SendOptions(RecordOptions, TypedDict, total=False):
    """The optional arguments of a send."""

    on_delivery: OnDelivery | None
    """Makes the call return at once. It gets the result during a later call or flush."""


class DelayProducer:
    """Writes to delay and schedule topics. Threads may share it, and it may be created before a fork.

    Each call waits for Kafka's acknowledgement, and raises KafkaException without one. Serializers get the target
    topic, so a schema is registered under the subject that its consumers use.

    After a fatal error, the next call has a new client, unless the producer is transactional or has the application's
    own. No record is sent again.

    A call from a callback, or from a signal handler that interrupts one, returns at once. The next call or flush raises
    its error. The interrupted call completes a flush, a close and a signal handler's send, even after sys.exit.
    """

    def __init__(
        self, config: Config, *, key_serializer: Serializer | None = None, value_serializer: Serializer | None = None
    ) -> None:
        if is_async(key_serializer) or is_async(value_serializer):
            raise TypeError("a serializer is async: use AsyncDelayProducer")
        self._connections = Connections(for_producer(config), awaited=False)
        self._missing = MissingTopics(config)
        self._serializers = {MessageField.KEY: key_serializer, MessageField.VALUE: value_serializer}

    @property
    def kafka(self) -> Producer:
        """This process's current client, for transactions and for records without a delay. Read it for each use."""
        return self._connections.client()

    @kafka.setter
    def kafka(self, producer: Producer) -> None:
        self._connections.set_client(producer)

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
        """Create, change or resume a schedule. A repeat adds and loses no run, and an operator's pause stays."""
        self._write(drafts.put_schedule(schedule))

    def pause_schedule(self, schedule: Schedule) -> None:
        """Write a schedule as paused. This takes the whole schedule, because each version replaces the last."""
        self.put_schedule(dataclasses.replace(schedule, paused=True))

    def delete_schedule(self, topic: str, name: str, *, source: str | None = None) -> None:
        """Delete a schedule, if there is one."""
        self._write(drafts.delete_schedule(topic, name, source))

    def flush(self) -> None:
        """Wait until every on_delivery callback has been called."""
        self._outside_poll(self._flush)

    def close(self) -> None:
        """Flush, and disconnect from Kafka. Later sends raise RuntimeError. The end of a with block only flushes."""
        self._outside_poll(self._close)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.flush()

    def _outside_poll(self, call: Callable[[], None]) -> None:
        connection = self._connections.existing()
        if connection and connection.postponed.required:
            connection.postponed.add_wait(call)
        else:
            call()

    def _flush(self) -> None:
        while connection := self._connections.existing():
            connection.flush()
            if connection is self._connections.existing():  # A callback's send may have replaced it.
                connection.raise_callback_error()
                connection.raise_fatal_error()
                return

    def _close(self) -> None:
        self._connections.close()
        self._flush()  # Only raises what the last records have caused.

    def _send(self, topic: str, due: Header, key: Any, value: Any, name: str | None, options: SendOptions) -> None:
        drafts.check_options(options, SendOptions.__optional_keys__)
        self._write(drafts.send(topic, due, key, value, name, options), options.get("on_delivery"))

    def _write(self, draft: Draft, on_delivery: OnDelivery | None = None) -> None:
        for field, value, context in draft.unserialized():
            if serializer := self._serializers[field]:
                draft.fields[field] = serializer(value, context)
        out = draft.outgoing()
        connection = self._connections.current()
        if connection.postponed.required:
            self._write_in_callback(out, on_delivery, connection)
            return
        connection.raise_callback_error()
        results: list[KafkaError | None] = []
        send = Send(out, on_delivery or (lambda error, _: results.append(error)))
        while connection.postponed.overloaded or not send.offer(connection):
            if not connection.failed:
                connection.poll(POLL)
            connection = self._connections.current()
        if on_delivery:
            connection.serve_ready()
            return
        ask_at = monotonic() + self._missing.ask_after
        while not results:
            if monotonic() >= ask_at:
                ask_at = math.inf
                if self._missing.claim(out.topic):
                    self._missing.ask(connection, out.topic)
            connection.poll(POLL)
        send.check(results[0], connection, self._missing)

    def _write_in_callback(self, out: Outgoing, on_delivery: OnDelivery | None, connection: Connection) -> None:
        """Send without polling. Only a signal handler's send is awaited: a busy producer's callbacks never end."""
        postponed = connection.postponed
        ended = False

        def report(error: KafkaError | None, _: object) -> None:
            nonlocal ended
            ended = True
            with connection.keeping_errors():
                send.check(error, connection, self._missing)

        def send_later() -> None:
            nonlocal connection, ended
            try:
                while not send.offer(connection := self._connections.current()):
                    if not connection.failed:
                        with connection.keeping_errors():  # Another record's callback must not cost this record.
                            connection.poll(POLL)
            except (Exception, KeyboardInterrupt):
                ended = True
                postponed.unsent.discard(send)
                raise
            postponed.unsent.discard(send)

        def wait() -> None:
            while not ended and (connection.outstanding or postponed.unfinished):
                connection.poll(POLL)

        send = Send(out, on_delivery or report)
        if postponed.unsent or not send.offer(connection):
            postponed.unsent.add(send)
            postponed.add(send_later)
        if not on_delivery and in_signal_handler():
            postponed.add_wait(wait)
