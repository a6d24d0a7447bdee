import asyncio
import json
from datetime import UTC, datetime, timedelta

import pytest
from confluent_kafka import KafkaError, KafkaException

from delay_scheduler import DelayProducer, RetryConsumer, Schedule

SOON = timedelta(seconds=30)
START = datetime(2027, 1, 30, 8, tzinfo=UTC)


def test_failed_write_raises(kafka):
    kafka.refuse = lambda _: KafkaError.TOPIC_AUTHORIZATION_FAILED
    with pytest.raises(KafkaException, match="write to orders-delay"):
        DelayProducer({}).send_after("orders", SOON, "close")


def test_serializer_gets_target(kafka):
    def serialize(value, context):
        context.headers.append(("__value_schema_id", b"7"))
        return f"{context.topic}:{value}"

    DelayProducer({}, value_serializer=serialize).send_after("orders", SOON, 1)
    assert kafka.written[0]["value"] == b"orders:1"
    assert kafka.written[0]["headers"][0] == ("__value_schema_id", b"7")


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda p: p.send_after("orders", 30, ""), "no unit"),
        (lambda p: p.send_at("orders", datetime.fromisoformat("2030-01-01"), ""), "no time zone"),
        (lambda p: p.send_after("orders", SOON, {"id": 1}), "type dict"),
        (lambda p: p.send_after("orders", SOON, "", expires=SOON), "unknown argument 'expires'"),
        (lambda p: p.replace("orders", SOON, "", key="k", name=None), "0 bytes"),
        (lambda p: p.put_schedule(Schedule("a", "b", cron="@daily", zone="Berlin")), "IANA"),
        (lambda p: p.put_schedule(Schedule("a", "b", cron="@daily", headers={"origin-time": "1"})), "use start"),
        (lambda p: p.put_schedule(Schedule("a", "b", days=timedelta(7), zone="UTC", start=START)), "whole number"),
        (lambda p: p.put_schedule(Schedule("a", "b", days=7, start=START)), "days but no zone"),
        (lambda p: p.put_schedule(Schedule("a", "b", months=1.5, zone="UTC", start=START)), "whole number"),
        (lambda p: p.put_schedule(Schedule("a", "b", months=True, zone="UTC", start=START)), "whole number"),
        (lambda p: p.put_schedule(Schedule("a", "b", months=3504, zone="UTC", start=START)), "1 to 3503"),
        (lambda p: p.put_schedule(Schedule("a", "b", months=1, zone="UTC")), "no start"),
        (lambda p: p.put_schedule(Schedule("a", "b", months=1, start=START)), "no zone"),
        (lambda _: DelayProducer({"acks": 1}), "can lose"),
        (lambda _: RetryConsumer({"group.id": "g", "auto.offset.reset": "error"}, ["a"]), "set 'earliest' or"),
        (lambda _: RetryConsumer({"group.id": "g"}, ["a"], value_deserializer=json.loads), r"takes \(data, context"),
        (lambda _: RetryConsumer({"group.id": "g"}, ["a"], on_assign=lambda consumer, partitions: 0), r"\(partitions"),
        (lambda _: DelayProducer({}, value_serializer=asyncio.sleep), "use AsyncDelayProducer"),
        (lambda _: RetryConsumer({"group.id": "g"}, "payments"), "pass a list"),
        (lambda _: RetryConsumer({"group.id": "g"}, ["a", "a-dlq"]), "which this consumer reads"),
    ],
)
def test_bad_input(kafka, call, message):
    with pytest.raises((TypeError, ValueError), match=message):
        call(DelayProducer({}))
    assert kafka.queued + kafka.written == []
