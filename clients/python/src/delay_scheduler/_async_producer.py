"""The producer for asyncio."""

import asyncio
import contextlib
import dataclasses
import inspect
from collections.abc import Awaitable, Callable
from datetime import datetime, timedelta
from typing import Any, Self, Unpack

from confluent_kafka import KafkaError, Message, Producer
from confluent_kafka.serialization import MessageField, SerializationContext

from . import _drafts as drafts
from ._config import Config, for_producer
from ._connection import Connection
from ._connections import Connections
from ._drafts import Draft, RecordOptions
from ._headers import Header
from ._schedule import Schedule
from ._send import MissingTopics, Send

AsyncSerializer = Callable[[Any, SerializationContext], Awaitable[bytes | str | None] | bytes | str | None]

_PAUSE = 0.05  # seconds between looks at the producer's queue


class AsyncDelayProducer:
    """Like DelayProducer, but each call is awaited, and does not block the event loop.

    It may be created before the loop runs and before a fork, and loops may share it. Serializers run on the loop, and
    may be async. The record of a cancelled call may still be written.
    """

    def __init__(
        self,
        config: Config,
        *,
        key_serializer: AsyncSerializer | None = None,
        value_serializer: AsyncSerializer | None = None,
    ) -> None:
        self._connections = Connections(for_producer(config), awaited=True)
        self._missing = MissingTopics(config)
        self._serializers = {MessageField.KEY: key_serializer, MessageField.VALUE: value_serializer}

    @property
    def kafka(self) -> Producer:
        """This process's current client. Read it for each use. A background thread serves its callbacks."""
        return self._connections.client()

    async def send_after(
        self,
        topic: str,
        delay: timedelta,
        value: Any,
        *,
        key: Any = None,
        name: str | None = None,
        **options: Unpack[RecordOptions],
    ) -> None:
        """Deliver a record to topic after a delay. With a name and a key, it can be replaced and cancelled."""
        await self._send(topic, drafts.after(delay), key, value, name, options)

    async def send_at(
        self,
        topic: str,
        time: datetime,
        value: Any,
        *,
        key: Any = None,
        name: str | None = None,
        **options: Unpack[RecordOptions],
    ) -> None:
        """Deliver a record to topic at a time, which must have a time zone. A past time means now."""
        await self._send(topic, drafts.at(time), key, value, name, options)

    async def replace(
        self,
        topic: str,
        due: timedelta | datetime,
        value: Any,
        *,
        key: Any,
        name: str,
        **options: Unpack[RecordOptions],
    ) -> None:
        """Send a record in place of the pending one with this key and name. It is sent even if none is pending."""
        header = drafts.at(due) if isinstance(due, datetime) else drafts.after(due)
        await self._send(topic, header, key, value, name or "", options)

    async def cancel(self, topic: str, *, key: Any, name: str, source: str | None = None) -> None:
        """Cancel the pending record with this key and name, if there is one."""
        await self._write(drafts.cancel(topic, key, name, source))

    async def put_schedule(self, schedule: Schedule) -> None:
        """Create, change or resume a schedule. A repeat adds and loses no run, and an operator's pause stays."""
        await self._write(drafts.put_schedule(schedule))

    async def pause_schedule(self, schedule: Schedule) -> None:
        """Write a schedule as paused. This takes the whole schedule, because each version replaces the last."""
        await self.put_schedule(dataclasses.replace(schedule, paused=True))

    async def delete_schedule(self, topic: str, name: str, *, source: str | None = None) -> None:
        """Delete a schedule, if there is one."""
        await self._write(drafts.delete_schedule(topic, name, source))

    async def flush(self) -> None:
        """Wait until Kafka has answered for every record, including those of cancelled calls."""
        while (connection := self._connections.existing()) and connection.outstanding:
            await asyncio.sleep(_PAUSE)

    async def close(self) -> None:
        """Flush, and disconnect from Kafka. Later sends raise RuntimeError. The end of a with block only flushes."""
        self._connections.refuse_calls()
        await self.flush()
        await asyncio.to_thread(self._connections.close)

    async def __aenter__(self) -> Self:
        await asyncio.to_thread(self._connections.current)  # A new producer may wait for an OAuth token.
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.flush()

    async def _send(
        self, topic: str, due: Header, key: Any, value: Any, name: str | None, options: RecordOptions
    ) -> None:
        drafts.check_options(options, RecordOptions.__optional_keys__)
        await self._write(drafts.send(topic, due, key, value, name, options))

    async def _write(self, draft: Draft) -> None:
        for field, value, context in draft.unserialized():
            if serializer := self._serializers[field]:
                result = serializer(value, context)
                draft.fields[field] = await result if inspect.isawaitable(result) else result
        out = draft.outgoing()
        loop = asyncio.get_running_loop()
        reported: asyncio.Future[KafkaError | None] = loop.create_future()

        def resolve(error: KafkaError | None) -> None:
            if not reported.cancelled():
                reported.set_result(error)

        def report(error: KafkaError | None, _: Message) -> None:
            with contextlib.suppress(RuntimeError):  # The loop is closed, so nobody waits.
                loop.call_soon_threadsafe(resolve, error)

        def look_up_topic() -> None:
            if self._missing.claim(out.topic):
                loop.run_in_executor(None, self._missing.ask, connection, out.topic)

        send = Send(out, report)
        connection = await self._connection()
        while not send.offer(connection):
            await asyncio.sleep(_PAUSE)
            connection = await self._connection()
        lookup = loop.call_later(self._missing.ask_after, look_up_topic)
        try:
            send.check(await reported, connection, self._missing)
        finally:
            lookup.cancel()

    async def _connection(self) -> Connection:
        """Return the connection of self.kafka, which a subclass may override. A replacement does not block the loop."""
        old = self._connections.existing()
        if old and old.failed:
            while old.outstanding:
                await asyncio.sleep(_PAUSE)
            await asyncio.to_thread(self._connections.current)
        return self._connections.connection_of(self.kafka)
