import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta

from fastapi import FastAPI, HTTPException

from delay_scheduler import AsyncDelayProducer, Record, RetryConsumer

kafka = {"bootstrap.servers": os.environ.get("BROKERS", "localhost:9092")}
producer = AsyncDelayProducer({**kafka, "message.timeout.ms": 20_000})


async def remind(reminder: Record) -> None:  # An exception schedules a retry.
    await asyncio.sleep(0.1)  # example: call the mail service
    print(f"reminded {reminder.key!r}", flush=True)


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    consumer = RetryConsumer({**kafka, "group.id": "mailer", "auto.offset.reset": "earliest"}, ["reminders"])
    async with producer:
        app.state.consuming = asyncio.create_task(consumer.run_async(remind))
        yield
        consumer.stop()
        await app.state.consuming


app = FastAPI(lifespan=lifespan)


@app.put("/reminders/{user}", status_code=202)
async def schedule(user: str, seconds: int) -> None:
    await producer.replace("reminders", timedelta(seconds=seconds), "pay", key=user, name="reminder")


@app.delete("/reminders/{user}", status_code=202)
async def cancel(user: str) -> None:
    await producer.cancel("reminders", key=user, name="reminder")


@app.get("/health")
async def health() -> None:
    if app.state.consuming.done():
        raise HTTPException(503, "the consumer has stopped")
