"""The librdkafka settings that the guarantees depend on."""

import math
from collections.abc import Mapping
from typing import Any

Config = Mapping[str, Any]

# librdkafka warns about each of these in a producer's configuration.
_CONSUMER_ONLY = (
    "auto.commit.",
    "auto.offset.",
    "check.crcs",
    "consume.",
    "coordinator.",
    "enable.auto.",
    "enable.partition.eof",
    "fetch.",
    "group.",
    "heartbeat.",
    "isolation.level",
    "max.partition.fetch.",
    "max.poll.",
    "on_commit",
    "partition.assignment.",
    "queued.",
    "session.",
    "topic.auto.offset.",
)
_RESETS = {
    **dict.fromkeys(("earliest", "smallest", "beginning"), "earliest"),
    **dict.fromkeys(("latest", "largest", "end"), "latest"),
}


def for_producer(config: Config) -> dict[str, Any]:
    for key in ("acks", "request.required.acks"):
        if str(config.get(key, "all")) not in ("all", "-1"):
            raise ValueError(f"{key}={config[key]} can lose an acknowledged record: remove it, or set 'all'")
    defaults = {"enable.idempotence": True, "partitioner": "murmur2_random"}
    return {**defaults, **config, "delivery.report.only.error": False}


def may_replace_producer(config: Config) -> bool:
    """Return whether a new client may follow a fatal error. It would fence a transaction's owner, or leave a gap."""
    gapless = str(config.get("enable.gapless.guarantee", False)).lower() in ("true", "t", "1")
    return not gapless and not config.get("transactional.id")


def message_timeout(config: Config) -> float:
    """Return how long a record may wait for its acknowledgement, in seconds."""
    settings = {**config.get("default.topic.config", {}), **config}
    timeout = settings.get("message.timeout.ms", settings.get("delivery.timeout.ms", 300_000))
    return float(timeout) / 1000 or math.inf


def for_failures(consumer_config: Config, overrides: Config) -> dict[str, Any]:
    """Return the configuration of the producer that writes a consumer's retries and dead letters."""
    shared = {key: value for key, value in consumer_config.items() if not key.startswith(_CONSUMER_ONLY)}
    if "transactional.id" in {**shared, **overrides}:
        raise ValueError("failed records are not written in transactions: remove transactional.id")
    if "stats_cb" not in overrides:  # The consumer's callback expects a consumer's reports.
        shared.pop("statistics.interval.ms", None)
    # Only the broker knows a topic's size limit, and a record may have met it only because it was compressed.
    sizes = {"message.max.bytes": 100 << 20, "compression.type": "gzip"}
    # The broker rejects a whole batch, so one oversized record would take its neighbours with it.
    return for_producer({**shared, **sizes, **overrides, "batch.num.messages": 1})


def offset_reset(config: Config) -> str | None:
    """Return "earliest" or "latest", or None if the application has not chosen."""
    older = config.get("topic.auto.offset.reset", config.get("default.topic.config", {}).get("auto.offset.reset"))
    reset = config.get("auto.offset.reset", older)
    if reset is not None and str(reset).lower() not in _RESETS:
        raise ValueError(f"auto.offset.reset={reset} would leave a partition unread: set 'earliest' or 'latest'")
    return None if reset is None else _RESETS[str(reset).lower()]


def assigns_incrementally(config: Config) -> bool:
    strategy = str(config.get("partition.assignment.strategy", ""))
    return str(config.get("group.protocol", "")).lower() == "consumer" or "cooperative" in strategy


def max_poll_interval(config: Config) -> float:
    """Return the longest time between two polls, in seconds."""
    return int(config.get("max.poll.interval.ms", 300_000)) / 1000


def commit_interval(config: Config) -> float:
    """Return the time between two commits, in seconds."""
    return int(config.get("auto.commit.interval.ms", 0)) / 1000 or 1.0


def for_consumer(config: Config) -> dict[str, Any]:
    defaults = {
        "isolation.level": "read_committed",
        "auto.commit.interval.ms": 1000,
        "topic.metadata.refresh.interval.ms": 30_000,  # finds a redelivery topic that is created later
    }
    # librdkafka commits only the offsets that the loop has stored: periodically, at a rebalance and on close.
    commits = {"enable.auto.commit": True, "enable.auto.offset.store": False}
    # StartPositions applies the application's reset, to business topics only.
    own = {key: value for key, value in config.items() if key != "topic.auto.offset.reset"}
    # The event tells where a partition without new records has started, and where its transaction markers end.
    return {**defaults, **own, **commits, "auto.offset.reset": "earliest", "enable.partition.eof": True}
