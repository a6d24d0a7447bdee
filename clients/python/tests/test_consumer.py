import json
import weakref
from datetime import UTC, datetime

import confluent_kafka
import httpx
import pytest
from confluent_kafka import KafkaError, KafkaException, Message, TopicPartition
from confluent_kafka.schema_registry.error import SchemaRegistryError

from delay_scheduler import BatchError, PermanentError, RetryConsumer

RETRY, DLQ = "payments-retry", "payments-dlq"


def consumer(**options):
    return RetryConsumer({"group.id": "billing"}, ["payments"], **options)


class Handler:
    """Fails as the value says."""

    def __init__(self):
        self.seen = []

    def __call__(self, record):
        self.seen.append(record.value)
        if record.value == b"refused":
            raise PermanentError from KeyError("card")
        if record.value == b"down" or (record.value == b"once" and self.seen.count(b"once") == 1):
            raise TimeoutError

    def batch(self, records):
        for record in records:
            self(record)


def test_outcomes(kafka):
    kafka.add(b"fine", b"once", b"down", b"refused")
    kafka.run(consumer(), handler := Handler())
    assert handler.seen == [b"fine", b"once", b"once", b"down", b"down", b"refused"]
    assert kafka.outcomes() == [(b"down", RETRY, None), (b"refused", DLQ, b"NON_RETRYABLE")]
    assert dict(kafka.written[1]["headers"])["last-error-class"] == b"KeyError"
    assert kafka.stored == {0: 4}


@pytest.mark.parametrize("awaited", [False, True])
def test_failure_times_and_deadlines_follow_the_clock(kafka, awaited):
    async def handle(record):
        handler(record)

    handler = Handler()
    later = int(kafka.now) + 86_400
    moved = consumer(clock=lambda: datetime.fromtimestamp(later, UTC))
    kafka.add(b"down", headers=[("delay-deadline", b"%d000" % (later - 1))])
    kafka.add(b"down", headers=[("delay-deadline", b"%d000" % (later + 1))])
    kafka.add(b"refused")
    kafka.run_async(moved, handle) if awaited else kafka.run(moved, handler)
    assert handler.seen == [b"down"] * 3 + [b"refused"]  # The expired record has no attempt in place.
    headers = dict(kafka.written[2]["headers"])
    assert headers["first-failure-time"] == headers["dlq-time"] == b"%d000" % later


@pytest.mark.parametrize(
    ("clock", "message"),
    [(datetime.now(UTC), "pass a function"), (datetime.now, "no time zone"), (lambda: 1.79e9, "not a time")],
)
def test_wrong_clock_is_refused_at_once(clock, message):
    with pytest.raises((TypeError, ValueError), match=message):
        consumer(clock=clock)


def test_stopped_consumer_releases_its_producer(kafka, monkeypatch):
    producers = [confluent_kafka.Producer({})]
    producer = weakref.ref(producers[0])
    monkeypatch.setattr(confluent_kafka, "Producer", lambda _: producers.pop())
    kafka.add(b"refused")
    kept = consumer()
    kafka.run(kept, Handler())
    assert producer() is None


def test_outage_ends_quick_retries(kafka):
    kafka.add(*[b"down"] * 10)
    kafka.run(consumer(), handler := Handler())
    assert (len(handler.seen), len(kafka.written)) == (13, 10)


@pytest.mark.parametrize(
    ("error", "topic"),
    [
        (httpx.ConnectError("refused"), RETRY),
        (SchemaRegistryError(503, -1, "down"), RETRY),
        (SchemaRegistryError(404, -1, "a proxy"), RETRY),
        (SchemaRegistryError(404, 40403, "no such schema"), DLQ),
        (EOFError(), DLQ),
    ],
)
def test_deserializer_errors(kafka, error, topic):
    def deserialize(data, context):
        assert context.topic == "payments"
        raise ValueError from error

    kafka.add(b"\0\1", topic="payments-billing-redelivery")
    kafka.run(consumer(value_deserializer=deserialize), pytest.fail)
    assert kafka.outcomes() == [(b"\0\1", topic, b"DESERIALIZE_FAILED" if topic == DLQ else None)]


def test_batch_error(kafka):
    def handle(records):
        raise BatchError({r: PermanentError() for r in records if r.value == 2}, rest_done=True)

    kafka.add(b"1", b" 2", b"x", b"3")
    kafka.run(consumer(value_deserializer=lambda data, _: int(data)), handle, size=10)
    assert kafka.outcomes() == [(b"x", DLQ, b"DESERIALIZE_FAILED"), (b" 2", DLQ, b"NON_RETRYABLE")]
    assert kafka.stored == {0: 4}


def test_failed_batch_is_split(kafka):
    kafka.add(b"a", b"refused", b"b", b"down")
    kafka.run(consumer(), (handler := Handler()).batch, size=10)
    assert b"b" in handler.seen
    assert kafka.outcomes() == [(b"refused", DLQ, b"NON_RETRYABLE"), (b"down", RETRY, None)]
    assert kafka.stored == {0: 4}


def test_commit_waits_for_acknowledgement(kafka):
    def repair():
        assert (kafka.stored, kafka.paused, handler.seen) == ({0: 1}, {0}, [b"a", b"refused"])
        kafka.refuse = lambda _: None

    kafka.refuse = lambda _: KafkaError.NOT_ENOUGH_REPLICAS
    kafka.add(b"a", b"refused", b"b", b"c")
    kafka.script.append(repair)
    kafka.run(consumer(), handler := Handler())
    assert (kafka.stored, len(kafka.written), handler.seen[2:]) == ({0: 4}, 1, [b"b", b"c"])


@pytest.mark.parametrize("end", ["stop", "revoke"])
def test_unacknowledged_stays_uncommitted(kafka, end):
    kafka.refuse = lambda _: KafkaError.NOT_ENOUGH_REPLICAS
    kafka.add(b"a", b"refused", b"b")
    kafka.script.append(lambda: getattr(kafka, end)())
    kafka.run(consumer(), handler := Handler())
    assert (kafka.stored, kafka.paused, handler.seen) == ({0: 1}, set(), [b"a", b"refused"])


@pytest.mark.parametrize("size", [1, 10])
def test_commit_passes_transaction_marker(kafka, size):
    kafka.add(b"a", b"refused")
    kafka.add_end(3)
    kafka.run(consumer(), Handler().batch, size)
    assert kafka.stored == {0: 3}


@pytest.mark.parametrize("end", ["stop", "revoke", "lose"])
def test_marker_behind_unacknowledged_record_stays_uncommitted(kafka, end):
    def handle(records):
        kafka.script.append(getattr(kafka, end))
        raise BatchError({records[1]: PermanentError()}, rest_done=True)

    kafka.refuse = lambda _: KafkaError.NOT_ENOUGH_REPLICAS
    kafka.add(b"a", b"refused")
    kafka.add_end(3)
    kafka.run(consumer(), handle, size=10)
    assert kafka.stored == {0: 1}


def test_end_does_not_undo_the_commit_of_later_records(kafka):
    kafka.add_end(1)
    kafka.add(b"a", b"b")
    kafka.run(consumer(), Handler().batch, size=10)
    assert kafka.stored == {0: 3}


def test_stop_republishes_waiting_record(kafka):
    def handle(records):
        kafka.stop()
        raise BatchError({records[0]: TimeoutError()}, rest_done=True)

    kafka.add(b"a", b"b")
    kafka.run(consumer(), handle, size=2)
    assert (kafka.stored, kafka.outcomes()) == ({0: 2}, [(b"a", RETRY, None)])


@pytest.mark.parametrize("end", ["stop", "revoke"])
@pytest.mark.parametrize(
    ("values", "stored", "written"),
    [([b"1", b"2"], {}, []), ([b"1", b"x", b"2"], {0: 2}, [b"x", b"1"])],
    ids=["none finished", "before a dead letter"],
)
def test_untried_records_keep_their_retries(kafka, end, values, stored, written):
    def handle(records):
        if len(records) == 1:
            return
        if end == "stop":
            kafka.stop()
        else:
            kafka.sleep(1)  # The next poll is due.
            kafka.script.append(kafka.revoke)
        raise TimeoutError

    kafka.add(b"3", partition=1)
    kafka.add(*values)
    kafka.run(consumer(value_deserializer=lambda data, _: int(data)), handle, size=10)
    assert [record["value"] for record in kafka.written] == written
    assert kafka.stored == stored | ({1: 1} if end == "revoke" else {})


def test_too_large_becomes_pointer(kafka):
    kafka.refuse = lambda record: KafkaError.MSG_SIZE_TOO_LARGE if record["value"] else None
    kafka.add(b"down")
    kafka.run(consumer(), Handler())
    assert kafka.outcomes() == [(None, DLQ, b"RECORD_TOO_LARGE")]
    assert dict(kafka.written[0]["headers"])["dlq-pointer"] == b"payments/0/0"


def test_stack_trace_is_logged(kafka, caplog):
    caplog.set_level("DEBUG", "delay_scheduler")
    kafka.add(b"refused")
    kafka.run(consumer(), Handler())
    assert 'raise PermanentError from KeyError("card")' in caplog.text


def test_each_attempt_gets_a_fresh_payload(kafka):
    charged = []

    def charge(records):
        records[0].value["cents"] += 50
        charged.append(records.pop().value["cents"])
        raise TimeoutError

    kafka.add(b'{"cents": 1000}')
    kafka.run(consumer(value_deserializer=lambda data, _: json.loads(data)), charge, size=10)
    assert charged == [1050, 1050]
    assert kafka.outcomes() == [(b'{"cents": 1000}', RETRY, None)]


@pytest.mark.parametrize("learns_by", ["lose", "revoke"])
def test_call_that_outlasts_max_poll_interval_writes_no_retry(kafka, caplog, learns_by):
    def handle(record):
        calls.append(record.offset)
        kafka.sleep(301)
        again = Message("payments", 0, 0, b"key", b"a", timestamp=(1, 1))
        kafka.script += [getattr(kafka, learns_by), again]
        raise PermanentError

    calls = []
    kafka.add(b"a")
    with pytest.raises(KafkaException, match=r"payments/0/0 took 301.0 s.* max.poll.interval.ms=300000"):
        kafka.run(consumer(), handle)
    assert (calls, kafka.written, kafka.stored) == ([0, 0], [], {})
    assert "max.poll.interval.ms=300000" in caplog.text


def test_slow_calls_on_different_records_do_not_stop_the_consumer(kafka):
    kafka.add(b"a", b"b", b"c")
    kafka.run(consumer(), lambda _: kafka.sleep(301))
    assert kafka.stored == {0: 3}


def test_rebalance_callbacks(kafka):
    def note(name):
        return lambda partitions: events.append((name, partitions, dict(kafka.stored), len(kafka.written)))

    events = []
    payments = [TopicPartition("payments", 0)]
    config = {"group.id": "billing", "auto.offset.reset": "earliest"}
    kafka.script.append(lambda: kafka.on_assign(None, payments))
    kafka.add(b"refused")
    kafka.script += [kafka.revoke, kafka.lose]
    kafka.run(RetryConsumer(config, ["payments"], on_assign=note("assign"), on_revoke=note("revoke")), Handler())
    assert events == [("assign", payments, {}, 0), ("revoke", payments, {0: 1}, 1), ("revoke", payments, {0: 1}, 1)]


def test_failing_rebalance_callback_stops_the_consumer(kafka):
    kafka.script.append(kafka.lose)
    kafka.add(b"a")
    with pytest.raises(ZeroDivisionError):
        kafka.run(consumer(on_revoke=pytest.fail, on_lost=lambda _: 1 / 0), pytest.fail)
    assert (kafka.stored, kafka.closed) == ({}, True)
