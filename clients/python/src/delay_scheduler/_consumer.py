"""The consumer loop: handle, retry in place, write to the retry or dead-letter topic, commit."""

import contextlib
import dataclasses
import inspect
import logging
import signal
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from datetime import timedelta
from typing import Any, Generic

import confluent_kafka
from confluent_kafka.serialization import MessageField, SerializationContext

from ._config import Config, for_consumer, for_failures
from ._errors import BatchError, deserializer_reason, handler_reason
from ._failure import Failure, redelivery_topic
from ._headers import check_name, duration_ms
from ._outbox import Outbox, Write
from ._quick import QuickRetries
from ._reader import Reader, Task
from ._record import K, Record, V

log = logging.getLogger("delay_scheduler")

# The loop returns to poll after about this many seconds of decoding or of waiting for acknowledgements.
_TURN = 1.0


def _raw(data: bytes | None, _: SerializationContext) -> Any:
    return data


class RetryConsumer(Generic[K, V]):
    """Reads business topics and the group's redelivery topics, and republishes the records that fail.

    A record may be handled more than once, so the handler must be idempotent.

    config is for confluent_kafka.Consumer, and needs group.id. The producer of failed records uses it too, with
    producer_config on top. Errors of the types in permanent are dead-lettered at once. quick_attempts counts the
    attempts in place, including the first. drain_timeout is how long a stop or a rebalance waits for Kafka to
    acknowledge failed records; after that they stay uncommitted.
    """

    def __init__(
        self,
        config: Config,
        topics: Sequence[str],
        *,
        key_deserializer: Callable[[Any, SerializationContext], K] = _raw,
        value_deserializer: Callable[[Any, SerializationContext], V] = _raw,
        permanent: Sequence[type[Exception]] = (),
        quick_attempts: int = 2,
        quick_pause: timedelta = timedelta(milliseconds=300),
        retry_topic: str = "{topic}-retry",
        dead_letter_topic: str = "{topic}-dlq",
        drain_timeout: timedelta = timedelta(seconds=10),
        producer_config: Config | None = None,
    ) -> None:
        self._group = check_name("group.id", config.get("group.id", ""))
        if isinstance(topics, str) or not topics:
            raise ValueError(f"topics is {topics!r}: pass a list of business topics, such as ['payments']")
        self._reads: dict[str, str] = {}
        self._writes: dict[str, tuple[str, str]] = {}
        for topic in topics:
            self._reads[check_name("the topic", topic)] = topic
            self._reads[check_name("the redelivery topic", redelivery_topic(topic, self._group))] = topic
            self._writes[topic] = (
                check_name("the retry topic", retry_topic.replace("{topic}", topic)),
                check_name("the dead-letter topic", dead_letter_topic.replace("{topic}", topic)),
            )
        if loop := self._reads.keys() & {name for names in self._writes.values() for name in names}:
            raise ValueError(f"failed records go to {min(loop)!r}, which this consumer reads: remove it from topics")
        self._consumer_config = for_consumer(config)
        self._producer_config = for_failures(config, producer_config or {})
        self._key_deserializer = key_deserializer
        self._value_deserializer = value_deserializer
        self._permanent = tuple(permanent)
        if not all(isinstance(kind, type) and issubclass(kind, Exception) for kind in self._permanent):
            raise TypeError(f"permanent is {permanent!r}: pass exception classes, such as [ValueError]")
        self._quick = QuickRetries(quick_attempts, duration_ms("quick_pause", quick_pause) / 1000)
        self._drain_timeout = duration_ms("drain_timeout", drain_timeout) / 1000
        self._stopping = False  # not an Event, whose lock a signal handler could find taken
        self._started = False

    def run(self, handler: Callable[[Record[K, V]], object]) -> None:
        """Call handler for each record, until stop, SIGTERM or SIGINT. An exception fails the record."""
        self.run_batches(lambda records: handler(records[0]), size=1)

    def run_batches(self, handler: Callable[[list[Record[K, V]]], object], *, size: int = 100) -> None:
        """Like run, with up to size records a call.

        Raise BatchError to say which records failed. After any other exception, each record is tried again in a
        batch of its own, so that one bad record does not fail the others.
        """
        if size < 1:
            raise ValueError(f"the batch size {size} is below 1: pass the most records that a call may get")
        if self._started:
            raise RuntimeError("this consumer has been run already: create one for each thread and each run")
        self._started = True
        self._outbox = Outbox(confluent_kafka.Producer(self._producer_config))
        self._reader = Reader(confluent_kafka.Consumer(self._consumer_config), self._outbox, self._reads, self._drain)
        with _on_signals(self.stop), contextlib.closing(self._reader):
            while not self._stopping:
                self._reader.poll(size)
                if not self._outbox.writes:
                    self._attempt(handler, size)
                self._outbox.wait(_TURN)
                self._reader.store()

    def stop(self) -> None:
        """Make run commit and return after the current handler call. Any thread or signal handler may call this."""
        self._stopping = True

    def _attempt(self, handler: Callable[[list[Record[K, V]]], object], size: int) -> None:
        batch: dict[Record[K, V], Task] = {}
        failed: list[Task] = []
        deadline = time.monotonic() + _TURN
        for task in self._reader.waiting()[:size]:
            task.attempts += 1
            try:
                batch[self._decode(task)] = task
            except Exception as error:
                failed.append(self._note(task, error, deserializer_reason(error)))
            if task.alone or time.monotonic() > deadline:
                break
        again = self._call(handler, batch, failed) if batch else False
        for task in failed:
            if task.failure and not task.failure.reason and self._quick.allows(task.raw, task.attempts):
                again = True
            else:
                self._republish(task)
        if again and not self._stopping:
            self._quick.pause()

    def _call(
        self, handler: Callable[[list[Record[K, V]]], object], batch: dict[Record[K, V], Task], failed: list[Task]
    ) -> bool:
        """Call the handler, and add its failures to failed. Return whether the records must be tried one by one."""
        errors: dict[Record[K, V], Exception] = {}
        try:
            result = handler(list(batch))
        except Exception as error:
            if isinstance(error, BatchError) and error.failures.keys() <= batch.keys():
                errors = error.failures
            elif len(batch) == 1:
                errors = dict.fromkeys(batch, error)
            else:
                for task in batch.values():
                    self._note(task, error, None).alone = True
                return True
        else:
            if inspect.isawaitable(result) or inspect.isgenerator(result) or inspect.isasyncgen(result):
                raise TypeError("the handler returned before doing its work: pass a function without async or yield")
        for record, task in batch.items():
            if record in errors:
                failed.append(self._note(task, errors[record], handler_reason(errors[record], self._permanent)))
            else:
                task.succeeded = True
                self._quick.succeeded()
        return False

    def _decode(self, task: Task) -> Record[K, V]:
        if task.unreadable:
            raise task.unreadable
        raw: Record[Any, Any] = task.raw
        # A schema's subject is named after the business topic, also for a retry.
        key = self._key_deserializer(raw.key, SerializationContext(raw.topic, MessageField.KEY, [*raw.headers]))
        value = self._value_deserializer(raw.value, SerializationContext(raw.topic, MessageField.VALUE, [*raw.headers]))
        return dataclasses.replace(raw, key=key, value=value)

    def _note(self, task: Task, error: Exception, reason: str | None) -> Task:
        task.failure = Failure.of(error, self._group, int(time.time() * 1000), reason)
        return task

    def _republish(self, task: Task) -> None:
        if failure := task.failure:
            task.write = Write(task.raw, failure, *self._writes[task.raw.topic])
            self._outbox.writes.append(task.write)
            level = logging.WARNING if failure.reason else logging.INFO
            position = f"{task.raw.read_from}/{task.raw.partition}/{task.raw.offset}"
            log.log(level, "%s failed with %s, and goes to %s", position, failure.error_class, task.write.topic)

    def _drain(self) -> None:
        # A record that waits for its retry in place would keep the finished ones behind it from being committed.
        # Other waiting records stay uncommitted, and use up no retry.
        for task in self._reader.blocking():
            self._republish(task)
        self._outbox.wait(self._drain_timeout)
        self._reader.store()
        if self._outbox.writes:
            log.warning("%d failed records are not acknowledged, and stay uncommitted", len(self._outbox.writes))


@contextlib.contextmanager
def _on_signals(stop: Callable[[], None]) -> Iterator[None]:
    """Call stop at the first SIGTERM or SIGINT, unless the application handles it. A second one ends the process."""
    previous: dict[int, Any] = {}

    def restore() -> None:
        for number, handler in previous.items():
            signal.signal(number, handler)

    def on_signal(*_: object) -> None:
        restore()
        stop()

    if threading.current_thread() is threading.main_thread():
        for number in (signal.SIGTERM, signal.SIGINT):
            if signal.getsignal(number) in (signal.SIG_DFL, signal.default_int_handler):
                previous[number] = signal.signal(number, on_signal)
    try:
        yield
    finally:
        restore()
