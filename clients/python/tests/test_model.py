"""Runs each kind of consumer through failures, outages and rebalances. The group checks every commit."""

import copy
import functools
import random

import confluent_kafka
import pytest
from confluent_kafka import KafkaError, Message, TopicPartition

from conftest import FakeConsumer, FakeProducer
from delay_scheduler import BatchError, PermanentError, RetryConsumer

PARTITIONS = 2
PLANS = ["fine", "once", "down", "refused"]  # how the handler treats a record; each partition has one of each
RECORDS = len(PLANS)
BATCH = 6
MAX_POLLS = 10_000  # An outage takes a few hundred.

# The ways in which a handler reports {record: error}.
REPORTS = {
    "first error": lambda failures: next(iter(failures.values())),
    "records": functools.partial(BatchError, rest_done=True),
    "records, after a rollback": BatchError,
    "copies": lambda failures: BatchError({copy.copy(r): error for r, error in failures.items()}),
    "records and copies": lambda failures: BatchError(
        {copy.copy(r) if r.offset % 2 else r: error for r, error in failures.items()}
    ),
}


class Group(FakeConsumer):
    """Fails the test if a commit goes back, or passes a record that is neither handled nor republished."""

    def __init__(self, kafka, seed, report):
        super().__init__(kafka)
        self.random = random.Random(seed)
        self.report = report
        self.logs = [self.random.sample(PLANS, RECORDS) for _ in range(PARTITIONS)]
        self.commits = dict.fromkeys(range(PARTITIONS), 0)
        self.tried = set()
        self.handled = set()
        self.moved = set()
        kafka.script = sorted((m for p in range(PARTITIONS) for m in self.fetch(p)), key=Message.offset)

    def fetch(self, partition):
        return [
            Message("payments", partition, offset, b"key", value(partition, offset), timestamp=(1, 1))
            for offset in range(self.commits[partition], RECORDS)
        ]

    def begin_outage(self):
        """Refuse writes, for less or more than drain_timeout, and move a partition while they are unacknowledged."""

        def refuse(_):
            if moves:
                self.kafka.script.insert(0, moves.pop())
            return KafkaError.NOT_ENOUGH_REPLICAS if self.kafka.now < ends else None

        ends = self.kafka.now + self.random.choice([3, 15])
        end = self.random.choice([self.kafka.revoke, self.kafka.lose])
        moves = [functools.partial(self.move, end, self.random.randrange(PARTITIONS))]
        self.kafka.refuse = refuse

    def move(self, end, partition):
        """Take one partition away, as a cooperative rebalance does, and return it at its commit."""
        end(partition)
        self.moved.add(partition)
        others = [step for step in self.kafka.script if not isinstance(step, Message) or step.partition() != partition]
        self.kafka.script[:] = others + self.fetch(partition)

    def handle(self, records):
        failures = {}
        done = set()
        for record in records:
            plan = self.logs[record.partition][record.offset]
            if plan == "refused":
                failures[record] = PermanentError()
            elif plan == "down" or (plan == "once" and record.value not in self.tried):
                failures[record] = TimeoutError()
            else:
                done.add(record.value)
            self.tried.add(record.value)
        if not failures or self.report is not BatchError:
            self.handled |= done
        if failures:
            raise self.report(failures)

    def written(self):
        return [record["value"] for record in self.kafka.written]

    def advance(self, partition, offset):
        assert offset >= self.commits[partition], "the commit goes back"
        lost = {value(partition, earlier) for earlier in range(offset)} - self.handled - set(self.written())
        assert not lost, "the commit passes records that are neither handled nor republished"
        self.commits[partition] = offset

    def store_offsets(self, message):
        self.advance(message.partition(), message.offset() + 1)

    def commit(self, offsets, asynchronous):
        for p in offsets:
            self.advance(p.partition, p.offset)
        return offsets

    def committed(self, partitions, timeout):
        return [TopicPartition(p.topic, p.partition, self.commits[p.partition]) for p in partitions]

    def close(self):
        self.kafka.on_revoke(self, [TopicPartition("payments", p) for p in range(PARTITIONS)])
        super().close()


class Producer(FakeProducer):
    """Ends the test of a stalled consumer, which polls its producer in every turn."""

    polls = 0

    def poll(self, timeout):
        self.polls += 1
        assert self.polls < MAX_POLLS, "the consumer has stalled"
        super().poll(timeout)


def value(partition, offset):
    return b"%d/%d" % (partition, offset)


@pytest.fixture(params=[None, 2], ids=["auto commit", "max_crashes"])
def consume(request, kafka, monkeypatch):
    """Return a function that runs a consumer of the group to the end of its partitions."""

    def consume(group, method):
        def handle(given):
            group.handle(given if size else [given])

        async def handle_async(given):
            handle(given)

        size = BATCH if "batches" in method else None
        monkeypatch.setattr(confluent_kafka, "Consumer", lambda _: group)
        monkeypatch.setattr(confluent_kafka, "Producer", lambda _: Producer(kafka))
        consumer = RetryConsumer({"group.id": "billing"}, ["payments"], max_crashes=request.param)
        if "async" in method:
            kafka.run_async(consumer, handle_async, size)
        else:
            kafka.run(consumer, handle, size)
        assert group.commits == dict.fromkeys(range(PARTITIONS), RECORDS)

    return consume


@pytest.mark.parametrize("method", ["run", "run_batches", "run_async", "run_batches_async"])
@pytest.mark.parametrize("report", REPORTS)
def test_each_record_is_either_handled_or_republished_once(kafka, consume, report, method):
    group = Group(kafka, f"{report} {method}", REPORTS[report])
    consume(group, method)
    records = [value(partition, offset) for partition in range(PARTITIONS) for offset in range(RECORDS)]
    assert sorted([*group.handled, *group.written()]) == records


@pytest.mark.parametrize("report", ["records", "records, after a rollback"])
@pytest.mark.parametrize("seed", range(12))
def test_rebalance_during_outage_does_not_affect_kept_partition(kafka, consume, seed, report):
    group = Group(kafka, seed, REPORTS[report])
    group.begin_outage()
    consume(group, "run_batches")
    (kept,) = set(range(PARTITIONS)) - group.moved
    for offset in range(RECORDS):
        assert [*group.handled, *group.written()].count(value(kept, offset)) == 1
