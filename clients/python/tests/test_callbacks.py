"""Calls from callbacks and signal handlers, with librdkafka's mock cluster. A fault aborts or hangs the process."""

import subprocess
import sys

import pytest

PATIENCE = 60  # seconds

SETUP = """
import signal, sys
from datetime import timedelta
from confluent_kafka import KafkaException
from delay_scheduler import DelayProducer, _connection

producer = DelayProducer({"test.mock.num.brokers": 1, "queue.buffering.max.messages": %d, "log_level": 0})
acknowledged = []

def observed(self, out, report, enqueue=_connection.Connection.enqueue):
    def observe(error, message):
        if error is None:
            acknowledged.append(out.value.decode())
        report(error, message)
    return enqueue(self, out, observe)

_connection.Connection.enqueue = observed

def send(value, on_delivery=None, topic="orders"):
    producer.send_after(topic, timedelta(seconds=30), str(value), key="k", on_delivery=on_delivery)

def ignore(*_):
    pass
"""


def run(program: str, queue: int = 1000) -> None:
    command = [sys.executable, "-c", SETUP % queue + program]
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("queue", [1000, 5], ids=["room", "full queue"])
@pytest.mark.parametrize("then", ["ignore", "None"])
@pytest.mark.parametrize("flush", ["producer.close()", "producer.kafka.flush(); producer.flush()"])
def test_on_delivery_sends(queue: int, then: str, flush: str) -> None:
    program = f"""
def report(error, message):
    for step in "ab":
        send(step + message.value().decode(), {then})
    producer.flush()

for i in range(20):
    send(i, report)
{flush}
assert len(acknowledged) == 60, acknowledged
assert [v for v in acknowledged if not v.isdigit()] == [step + str(i) for i in range(20) for step in "ab"], acknowledged
"""
    run(program, queue)


def test_flush_raises_the_failure_of_a_send_in_a_callback() -> None:
    run("""
producer = DelayProducer({"message.timeout.ms": 100, "log_level": 0})
send(1, lambda *_: send(2, topic="other"))
try:
    producer.flush()
except KafkaException as e:
    assert "write to other-delay" in str(e)
else:
    sys.exit("no error")
""")


@pytest.mark.parametrize("end", ["pass", "sys.exit(0)"])
def test_signal_handler_closes(end: str) -> None:
    run(f"""
def on_signal(*_):
    send("last")
    producer.close()
    {end}

signal.signal(signal.SIGTERM, on_signal)
sent = []
try:
    while True:
        send(len(sent), (lambda *_: signal.raise_signal(signal.SIGTERM)) if len(sent) == 10 else ignore)
        sent.append(str(len(sent)))
except (SystemExit, RuntimeError) as e:
    assert isinstance(e, SystemExit) or "closed" in str(e)
assert set(acknowledged) >= {{*sent, "last"}}
assert len(acknowledged) == len(set(acknowledged))
""")
