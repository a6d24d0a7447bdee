"""Calls from callbacks and signal handlers, with librdkafka's mock cluster. A fault aborts or hangs the process."""

import subprocess
import sys

import pytest

PATIENCE = 60  # seconds

SETUP = """
import signal, sys
from datetime import timedelta
from confluent_kafka import KafkaException, Producer
from delay_scheduler import AsyncDelayProducer, DelayProducer, Schedule, _connection

producer = DelayProducer({"test.mock.num.brokers": 1, "queue.buffering.max.messages": %d, "log_level": 0})
acknowledged = []
MOCK = {"test.mock.num.brokers": 1, "log_level": 0}

def observed(self, out, report, enqueue=_connection.Connection.enqueue):
    def observe(error, message):
        if error is None:
            acknowledged.append((out.value or b"").decode())
        report(error, message)
    return enqueue(self, out, observe)

_connection.Connection.enqueue = observed

def send(value, on_delivery=None, topic="orders"):
    producer.send_after(topic, timedelta(seconds=30), str(value), key="k", on_delivery=on_delivery)

def ignore(*_):
    pass

def own_client(config):
    return Producer({**config, "partitioner": "murmur2_random"})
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


def test_signal_handler_that_interrupts_a_wait_flushes_before_it_returns() -> None:
    run("""
import os, threading
producer = DelayProducer({"test.mock.num.brokers": 1, "linger.ms": 200_000, "log_level": 0})
main, interrupted = threading.main_thread().ident, threading.Lock()

def on_signal(_, frame):
    if frame.f_code.co_name == "<lambda>" and interrupted.acquire(blocking=False):  # the one that polls
        producer.flush()
        os._exit(0 if acknowledged == ["1", "2"] else 1)

def interrupt():
    while not threading.Event().wait(0.01):
        signal.pthread_kill(main, signal.SIGTERM)

signal.signal(signal.SIGTERM, on_signal)
send(1, ignore)
enqueue = _connection.Connection.enqueue

def enqueue_and_interrupt(*arguments):
    queued = enqueue(*arguments)
    threading.Thread(target=interrupt, daemon=True).start()
    return queued

_connection.Connection.enqueue = enqueue_and_interrupt
send(2)
""")


def test_signal_handler_in_a_callback_has_its_send_completed() -> None:
    run("""
def on_signal(*_):
    send("last")
    sys.exit(0)

signal.signal(signal.SIGTERM, on_signal)
try:
    send(1, lambda *_: signal.raise_signal(signal.SIGTERM))
    send(2)
    producer.flush()
finally:
    assert "last" in acknowledged
""")


def test_no_other_thread_takes_the_close_of_a_signal_handler() -> None:
    run("""
import threading
from delay_scheduler._connections import Connections

closers, close = [], Connections.close
Connections.close = lambda self: closers.append(threading.current_thread()) or close(self)

def on_signal(*_):
    producer.close()
    other = threading.Thread(target=send, args=(2, ignore), daemon=True)
    other.start()
    other.join(5)
    sys.exit(0)

signal.signal(signal.SIGTERM, on_signal)
try:
    send(1, lambda *_: signal.raise_signal(signal.SIGTERM))
    producer.flush()
finally:
    assert closers == [threading.main_thread()] and acknowledged == ["1", "2"], (closers, acknowledged)
""")


def test_send_does_not_wait_for_the_sends_of_callbacks() -> None:
    run("""
busy = True

def report(*_):
    if busy:  # like other threads, which keep sending
        send("other", report)
        send("follow-up")

send(1, report)
send(2)
busy = False
producer.flush()
assert acknowledged.count("other") == acknowledged.count("follow-up") > 0
""")


@pytest.mark.parametrize("then", ["producer.close()", "raise ValueError", "producer.close(); sys.exit(0)"])
def test_send_of_a_callback_that_waits_for_room_survives(then: str) -> None:
    program = f"""
def interrupt(*_):
    {then}

def report(*_):
    for i in range(10):
        send(i, interrupt if i == 3 else ignore)

try:
    send("start", report)
    producer.close()
except (ValueError, SystemExit):
    pass
assert acknowledged == ["start", *map(str, range(10))], acknowledged
"""
    run(program, queue=2)


def test_close_in_a_callback_includes_what_later_callbacks_send() -> None:
    program = """
def report(*_):
    producer.close()
    for i in range(10):
        send(i, ignore)

send("start", report)
producer.flush()
assert len(acknowledged) == 11, acknowledged
"""
    run(program, queue=2)


def test_other_threads_do_not_pile_up_the_sends_of_callbacks() -> None:
    program = """
import threading
from delay_scheduler import _postponed

_postponed._MAX_CALLS = 20
_postponed._STALL = 60
unsent, most = producer._connections.current().postponed.unsent, 0

def report(*_):
    global most
    for _ in range(5):
        send("follow-up", ignore)
    most = max(most, len(unsent))

def work():
    for i in range(100):
        send(i, report)

threads = [threading.Thread(target=work) for _ in range(4)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
producer.flush()
assert len(acknowledged) == 4 * 100 * 6, len(acknowledged)
assert most <= 20 + 5 * (20 + 4), most  # the limit, and what the records that are already on their way add
"""
    run(program, queue=20)


def test_send_passes_the_sends_of_a_callback_that_waits_for_it() -> None:
    program = """
import threading
from delay_scheduler import _postponed

_postponed._MAX_CALLS = 1
other = threading.Thread(target=send, args=("other", ignore))

def wait_for_other(*_):  # as for a lock that the other thread holds
    if other.ident is None and len(producer.kafka) < 10:  # This poll's reports may take the whole queue.
        other.start()
        other.join()

def report(*_):
    for i in range(50):
        send(i, wait_for_other if i >= 20 else ignore)

send("start", report)
producer.flush()
assert len(acknowledged) == 52, acknowledged
"""
    run(program, queue=10)


# The application's own records, whose callback is report. Several reports arrive in one poll.
PRODUCE = {
    "on_delivery": "for i in range(20): kafka.produce('orders', str(i), 'k', on_delivery=report)",
    "callback": "for i in range(20): kafka.produce('orders', str(i), 'k', callback=report)",
    "position": "for i in range(20): kafka.produce('orders', str(i), 'k', -1, report)",
    "batch": "kafka.produce_batch('orders', [{'value': str(i), 'key': 'k'} for i in range(20)], on_delivery=report)",
    "in batch": "kafka.produce_batch('orders', [{'value': str(i), 'key': 'k', 'callback': report} for i in range(20)])",
}
SET_TIMER = """
reported = []

def report(error, message):
    send(message.value().decode())
    reported.append(error)
"""
ALL_TIMERS = "assert sorted(acknowledged, key=int) == [str(i) for i in range(20)], acknowledged"


@pytest.mark.parametrize("produce", PRODUCE)
def test_callback_of_the_applications_record_sends(produce: str) -> None:
    run(f"""{SET_TIMER}
kafka = producer.kafka
{PRODUCE[produce]}
while len(reported) < 20:
    producer.kafka.poll()
producer.flush()
{ALL_TIMERS}
""")


@pytest.mark.parametrize(
    "client", ["pass", "producer.kafka = own_client({**MOCK, 'queue.buffering.max.messages': 20})"]
)
@pytest.mark.parametrize("flush", ["assert kafka.flush() == 0", "assert kafka.flush(60) == 0", "with kafka: pass"])
def test_applications_flush_includes_the_sends_of_callbacks(client: str, flush: str) -> None:
    program = f"""{SET_TIMER}
{client}
kafka = producer.kafka
assert isinstance(kafka, Producer) and kafka is producer.kafka
{PRODUCE["on_delivery"]}
{flush}
assert acknowledged == [str(i) for i in range(20)], acknowledged
"""
    run(program, queue=20)


def test_applications_flush_raises_the_failure_of_a_send_in_a_callback() -> None:
    run("""
producer = DelayProducer({"message.timeout.ms": 100, "log_level": 0})
producer.kafka.produce("orders", on_delivery=lambda *_: send(2, topic="other"))
try:
    producer.kafka.flush()
except KafkaException as e:
    assert "write to other-delay" in str(e)
else:
    sys.exit("no error")
""")


def test_commit_includes_the_sends_of_callbacks() -> None:
    run(f"""{SET_TIMER}
producer = DelayProducer({{**MOCK, "transactional.id": "shop"}})
kafka = producer.kafka
kafka.init_transactions()
kafka.begin_transaction()
{PRODUCE["on_delivery"]}
kafka.commit_transaction()
{ALL_TIMERS}
""")


@pytest.mark.parametrize("own", [False, True], ids=["library's client", "own client"])
@pytest.mark.parametrize(
    "setting",
    [
        "'on_delivery': report",
        "'stats_cb': report, 'statistics.interval.ms': 1",
        "'logger': logger, 'debug': 'msg', 'log_level': 7",
        "'error_cb': report, 'test.mock.num.brokers': 0, 'bootstrap.servers': unreachable, 'message.timeout.ms': 100",
    ],
    ids=lambda setting: setting.split("'")[1],
)
def test_callback_in_the_configuration_sends(setting: str, own: bool) -> None:
    run(f"""
import logging, socket, threading
bound = socket.socket()
bound.bind(("127.0.0.1", 0))
unreachable = "127.0.0.1:%d" % bound.getsockname()[1]
calls, results = [], []

def report(*_):
    if threading.current_thread() is threading.main_thread() and len(calls) < 5:
        calls.append(None)
        send(len(calls), lambda error, _: results.append(error))

logger = logging.Logger("kafka")
logger.log = report
config = {{**MOCK, {setting}}}
if {own}:
    producer.kafka = kafka = own_client(config)
else:
    producer = DelayProducer(config)
    kafka = producer.kafka
while len(calls) < 5:
    for _ in range(5):
        kafka.produce("orders", key="k")
    kafka.poll(0.1)
while len(results) < 5:
    kafka.poll(0.1)
producer.close()
""")


def test_callback_sends_while_the_application_polls_its_own_client() -> None:
    run(f"""{SET_TIMER}
producer.kafka = kafka = own_client(MOCK)
{PRODUCE["on_delivery"]}
kafka.flush()
{ALL_TIMERS}
""")


@pytest.mark.parametrize(
    "call",
    [
        "producer.cancel('orders', key='k', name='close')",
        "producer.put_schedule(Schedule('orders', 'daily', cron='@daily'))",
        "producer.delete_schedule('orders', 'daily')",
        "send(1); producer.flush()",
        "send(1); producer.close()",
        "send(1); kafka.poll(0)",
        "send(1); kafka.poll(0.001)",
        "send(1); kafka.flush()",
        "send(1); assert kafka.list_topics('orders').topics",
    ],
)
def test_callback_calls_while_the_application_polls(call: str) -> None:
    run(f"""
def report(*_):
    {call}

kafka = producer.kafka
{PRODUCE["on_delivery"]}
kafka.flush()
assert len(acknowledged) == 20, acknowledged
""")


def test_signal_handler_sends_while_the_application_polls() -> None:
    run("""
def on_signal(*_):
    send("last")
    kafka.produce("orders", on_delivery=lambda *_: sys.exit(acknowledged != ["last"]))

signal.signal(signal.SIGALRM, on_signal)
kafka = producer.kafka
signal.setitimer(signal.ITIMER_REAL, 0.1)
while True:
    kafka.poll(60)
""")


def test_callback_of_async_producer_polls_and_sends() -> None:
    run(f"""
import asyncio
producer = AsyncDelayProducer(MOCK)

async def main():
    def report(error, message):
        kafka.poll(0)
        timer = producer.send_after("orders", timedelta(seconds=30), message.value(), key="k")
        sends.append(asyncio.run_coroutine_threadsafe(timer, loop))

    kafka, loop, sends = producer.kafka, asyncio.get_running_loop(), []
    {PRODUCE["on_delivery"]}
    kafka.flush()
    await asyncio.gather(*map(asyncio.wrap_future, sends))

asyncio.run(main())
{ALL_TIMERS}
""")


@pytest.mark.parametrize("double", ["Mock()", "MagicMock()", "create_autospec(Producer, instance=True)"])
def test_assigned_mock_is_returned_as_it_is(double: str) -> None:
    run(f"""
from unittest.mock import MagicMock, Mock, create_autospec
producer.kafka = double = {double}
producer.kafka.flush(5)
producer.kafka.flush.assert_called_once_with(5)
assert producer.kafka is double
""")
