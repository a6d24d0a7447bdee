from datetime import timedelta
from queue import Queue

import pytest

from delay_scheduler import DelayProducer, RetryConsumer, Schedule

pytest_plugins = ["delay_scheduler.testing.fixture"]

RETRIES = [timedelta(seconds=30), timedelta(minutes=5), timedelta(hours=1)]


class Shop:  # the service under test
    def __init__(self, brokers):
        self.producer = DelayProducer({"bootstrap.servers": brokers})
        self.closed = Queue()

    def place(self, order):
        self.producer.send_after("orders", timedelta(minutes=30), "close", key=order, name="close")

    def mark_paid(self, order):
        self.producer.cancel("orders", key=order, name="close")

    def charge(self, order):
        self.producer.kafka.produce("payments", "1999", key=order)
        self.producer.flush()

    def schedule_report(self):
        self.producer.put_schedule(Schedule("reports", "sales", cron="@daily"))

    def handle(self, record):
        if record.topic == "payments":
            raise ConnectionError("the payment provider is down")
        self.closed.put(record.key)


@pytest.fixture
def scheduler_options():
    return {"config": "scheduler.yaml"}


@pytest.fixture
def shop(scheduler):
    shop = Shop(scheduler.bootstrap_servers)
    config = scheduler.consumer_config("shop")
    consumer = RetryConsumer(config, ["orders", "payments"], quick_attempts=1, clock=scheduler.now)
    scheduler.consume(consumer, shop.handle)
    yield shop
    shop.producer.close()


def test_unpaid_order_is_closed_after_30_minutes(scheduler, shop):
    shop.place("order-1")

    assert scheduler.advance(timedelta(minutes=29)).sent == {}
    assert shop.closed.empty()

    scheduler.advance(timedelta(minutes=2))
    assert shop.closed.get(timeout=30) == b"order-1"


def test_paid_order_is_never_closed(scheduler, shop):
    shop.place("order-1")
    scheduler.advance(timedelta(minutes=10))
    shop.mark_paid("order-1")

    assert scheduler.advance(timedelta(days=30)).sent == {}
    assert scheduler.pending() == []


def test_failing_payment_is_retried_and_dead_lettered(scheduler, shop):
    shop.charge("order-1")

    for delay in RETRIES:
        assert scheduler.await_retry().delay == delay
        scheduler.advance(delay)
    assert scheduler.await_dead_letter().reason == "MAX_RETRY_EXCEEDED"


def test_daily_report_runs_seven_times_in_a_week(scheduler, shop):
    scheduler.advance_to(scheduler.now().replace(hour=12) + timedelta(days=1))  # far from a run
    shop.schedule_report()

    assert scheduler.advance(timedelta(weeks=1)).sent["reports"] == 7
