"""Fatal errors of producers, for python_recovery_test.go. Arguments: scenario, brokers.

A scenario prints "waiting" when the test must act, and continues at the next line of its input.
"""

import asyncio
import logging
import sys
import threading
from collections.abc import Callable
from datetime import timedelta

import pytest
from confluent_kafka import KafkaException

from delay_scheduler import AsyncDelayProducer, DelayProducer, PermanentError, Record, RetryConsumer

scenario, brokers = sys.argv[1:]
cluster = {"bootstrap.servers": brokers}
LATER = timedelta(hours=1)
blocking = DelayProducer(cluster)
awaited = AsyncDelayProducer(cluster)
sends: list[Callable[[str], None]] = [
    lambda value: blocking.send_after("blocking", LATER, value, key="k"),
    lambda value: asyncio.run(awaited.send_after("awaited", LATER, value, key="k")),
]


def wait_for_test() -> None:
    print("waiting", flush=True)
    input()


def fail(value: str) -> None:
    for send in sends:
        with pytest.raises(KafkaException):
            send(value)


def succeed(*values: str) -> None:
    for value in values:
        for send in sends:
            send(value)


def late_acl() -> None:
    fail("denied")
    fail("denied again")
    wait_for_test()
    succeed("allowed")
    blocking.kafka.produce("blocking-delay", "direct", "k")
    blocking.close()
    awaited.kafka.produce("awaited-delay", "direct", "k")
    asyncio.run(awaited.close())


def lost_log() -> None:
    succeed("kept", "lost", "lost too")
    wait_for_test()
    fail("out of sequence")
    succeed("next")


def consumer() -> None:
    def refuse(_: Record) -> None:
        raise PermanentError

    consumer = RetryConsumer({**cluster, "group.id": "billing", "auto.offset.reset": "earliest"}, ["payments"])
    threading.Thread(target=lambda: (wait_for_test(), consumer.stop()), daemon=True).start()
    consumer.run(refuse)


logging.basicConfig()
globals()[scenario]()
