from datetime import UTC, datetime, timedelta

from delay_scheduler import DelayProducer

producer = DelayProducer({"bootstrap.servers": "localhost:9092", "message.timeout.ms": 20_000})
soon, own = timedelta(seconds=30), {"source": "python"}

producer.send_after("orders", soon, "close", key="order-1", headers=own)
producer.send_at("orders", datetime.now(UTC) + soon, "close", key="order-2", headers=own)

producer.send_after("orders", timedelta(minutes=30), "close", key="order-7", name="close-order-7")
# When the order changes, the 30 minutes start again:
producer.replace("orders", timedelta(minutes=30), "close", key="order-7", name="close-order-7")
# When the order is paid:
producer.cancel("orders", key="order-7", name="close-order-7")
