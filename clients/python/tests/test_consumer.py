import httpx
import pytest
from confluent_kafka import KafkaError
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
        raise BatchError({r: PermanentError() for r in records if r.value == 2})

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


def test_stop_republishes_waiting_record(kafka):
    def handle(records):
        kafka.stop()
        raise BatchError({records[0]: TimeoutError()})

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


@pytest.mark.filterwarnings("ignore:coroutine")
def test_async_handler_is_refused(kafka):
    async def handle(_):
        pass

    kafka.add(b"a")
    with pytest.raises(TypeError, match="async"):
        kafka.run(consumer(), handle)
    assert (kafka.stored, kafka.closed) == ({}, True)
