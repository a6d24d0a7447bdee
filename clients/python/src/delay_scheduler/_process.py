"""Keeps librdkafka's clients in the process that created them. A fork copies a client without its threads."""

import ctypes
import logging
import os
import threading
import weakref
from typing import Any

import confluent_kafka
from confluent_kafka import Producer

log = logging.getLogger("delay_scheduler")

_POLL = 0.2  # seconds
_BROKERS = ("bootstrap.servers", "metadata.broker.list")


class ForkGuard:
    """Keeps a forked process from destroying a client that it has inherited, which would wait for ever."""

    def __init__(self, client: object) -> None:
        self._client = client
        self._pid = os.getpid()
        # Module globals may be gone when __del__ runs at exit.
        self._getpid = os.getpid
        self._leak = ctypes.pythonapi.Py_IncRef
        self._pointer = ctypes.c_void_p(id(client))

    @property
    def inherited(self) -> bool:
        return self._getpid() != self._pid

    def __del__(self) -> None:
        if self.inherited:
            self._leak(self._pointer)


class Connection:
    """One process's producer, with a thread that serves its callbacks if nobody else would."""

    def __init__(self, kafka: Producer) -> None:
        self.kafka = kafka
        self._guard = ForkGuard(kafka)
        self._errors: list[Exception] = []

    def serve(self, *, continuously: bool) -> None:
        """Start the thread, which ends with this object or the process."""
        stop = threading.Event()
        arguments = self.kafka, stop, self._errors, continuously
        thread = threading.Thread(target=_serve, args=arguments, name="delay-scheduler-producer", daemon=True)
        thread.start()
        weakref.finalize(self, _end, thread, stop)

    def raise_callback_error(self) -> None:
        """Raise what a callback raised in the thread, as a poll in the caller's thread would have."""
        try:
            error = self._errors.pop()
        except IndexError:
            return
        raise error


def _serve(kafka: Producer, stop: threading.Event, errors: list[Exception], continuously: bool) -> None:
    # A thread that waits in poll takes the delivery reports of blocking sends, which then notice them late.
    poll, pause = (_POLL, 0.0) if continuously else (0.0, _POLL)
    while not stop.wait(pause):
        try:
            kafka.poll(poll)
        except Exception as error:
            log.exception("a callback of the producer failed")
            errors[:] = [error]


def _end(thread: threading.Thread, stop: threading.Event) -> None:
    if not thread.is_alive():  # as in a forked process
        return
    stop.set()
    if thread is not threading.current_thread():
        thread.join(5 * _POLL)  # A callback must not run while the interpreter shuts down.


class Connections:
    """Creates a producer in each process that uses it, at its first use.

    A new producer's threads resolve the brokers' names under a lock of the C library. A fork at that moment would
    leave the lock taken for ever in the child, and servers fork right after they have imported the application.
    """

    def __init__(self, config: dict[str, Any], *, awaited: bool) -> None:
        """awaited says that callers never poll."""
        self._config = config
        self._awaited = awaited
        # A dictionary needs no lock, which another thread could hold at the fork.
        self._by_process: dict[int, Connection] = {}
        self._creator = os.getpid()
        # A producer without brokers checks the settings now.
        unconnected = {key: value for key, value in config.items() if key not in _BROKERS}
        confluent_kafka.Producer({**unconnected, "log_level": 0})

    def existing(self) -> Connection | None:
        return self._by_process.get(os.getpid())

    def current(self) -> Connection:
        if connection := self.existing():
            return connection
        if os.getpid() != self._creator and "transactional.id" in self._config:
            raise RuntimeError(
                f"a producer with transactional.id={self._config['transactional.id']} was created before a fork: "
                "create one in each process, each with its own id"
            )
        connection = Connection(confluent_kafka.Producer(self._config))
        if self._awaited or int(self._config.get("statistics.interval.ms", 0)) > 0:
            connection.serve(continuously=self._awaited)
        return self._by_process.setdefault(os.getpid(), connection)
