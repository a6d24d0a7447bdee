"""Recurring schedules."""

import logging
from dataclasses import KW_ONLY, dataclass
from datetime import datetime, timedelta
from typing import Any, Literal
from zoneinfo import ZoneInfo, available_timezones

from ._cron import cron_warning
from ._headers import Header, Headers, duration_ms, epoch_ms

log = logging.getLogger("delay_scheduler")

# The scheduler's limits.
_MAX_DAYS = 106_751
_MAX_MONTHS = 292 * 12 - 1


@dataclass(frozen=True)
class Schedule:
    """Sends value to topic repeatedly, with name as the key. Set one of cron, every, days and months."""

    topic: str
    name: str
    value: Any = None
    _: KW_ONLY
    cron: str | None = None
    """Five fields, six with leading seconds, or a descriptor such as @daily. Another dialect's logs a warning."""
    every: timedelta | None = None
    """Elapsed time, so timedelta(days=1) shifts on the local clock when daylight saving begins or ends."""
    days: int | None = None
    """Runs at start, and then every so many calendar days at the same time in zone. It needs both of those fields."""
    months: int | None = None
    """Runs at start, and then every so many months at the same time in zone. It needs both of those fields.

    A month that lacks the start's day uses its last day.
    """
    zone: str | None = None
    """An IANA name. The default is UTC."""
    start: datetime | None = None
    """Allows no run before this time.

    A new schedule gets its first run once, even if that is up to 60 s old, or up to a day with an interval of a day
    or more.
    """
    end: datetime | None = None
    """Allows no run after this time. With an end before the start, the schedule has no runs."""
    missed: Literal["latest", "all", "none"] | None = None
    """Which runs to send after downtime.

    The default is all for an interval of a day or more that has a start, and otherwise latest.
    """
    jitter: timedelta | None = None
    paused: bool = False
    headers: Headers | None = None
    source: str | None = None
    """The schedule topic. The default is <topic>-schedule."""


def schedule_headers(s: Schedule) -> list[Header]:
    """Return the schedule-* headers. Mistakes raise here, where the caller sees them."""
    if sum(timing is not None for timing in (s.cron, s.every, s.days, s.months)) != 1:
        raise ValueError(f"the schedule {s.name!r} needs cron, every, days or months: set exactly one")
    if s.cron is not None:
        _check_cron(s.cron)
        warning = cron_warning(s.cron)
        if warning:
            log.warning('the schedule %r: cron expression "%s" %s', s.name, s.cron, warning)
    if s.zone is not None:
        _check_zone(s.zone)
    start = None if s.start is None else epoch_ms("the start", s.start)
    end = None if s.end is None else epoch_ms("the end", s.end, round_up=False)
    if s.missed not in (None, "latest", "all", "none"):
        raise ValueError(f"missed {s.missed!r} is unknown: use 'latest', 'all' or 'none'")
    values = {
        "cron": s.cron,
        "every": _interval(s),
        "zone": s.zone,
        "start": start,
        "end": end,
        "missed": s.missed,
        "jitter": None if s.jitter is None else f"{duration_ms('the jitter', s.jitter)}ms",
        "paused": "true" if s.paused else None,
    }
    return [(f"schedule-{name}", str(value).encode()) for name, value in values.items() if value is not None]


def _interval(s: Schedule) -> str | None:
    """Return the value of schedule-every, or None for a cron schedule."""
    if s.every is not None:
        every = duration_ms("the interval", s.every)
        if every < 1000:
            raise ValueError(f"the interval of {every} ms is too short: use 1 s or more")
        return f"{every}ms"
    if s.days is not None:
        _check_calendar(s, "days", s.days, _MAX_DAYS)
        return "1 calendar day" if s.days == 1 else f"{s.days:d} calendar days"
    if s.months is not None:
        _check_calendar(s, "months", s.months, _MAX_MONTHS)
        return f"{s.months:d}mo"
    return None


def _check_calendar(s: Schedule, unit: str, count: int, limit: int) -> None:
    if not isinstance(count, int) or isinstance(count, bool):
        raise TypeError(f"{unit} is {count!r}: pass a whole number, such as 1")
    if not 1 <= count <= limit:
        raise ValueError(f"{unit} is {count}: use 1 to {limit}")
    if s.start is None:
        raise ValueError(f"the schedule {s.name!r} has {unit} but no start: set start to the time of its first run")
    if s.zone is None:
        raise ValueError(f"the schedule {s.name!r} has {unit} but no zone: set an IANA name such as 'Europe/Berlin'")


def _check_cron(cron: str) -> None:
    fields = cron.split()
    if len(fields) not in (5, 6) and not (len(fields) == 1 and fields[0].startswith("@")):
        raise ValueError(f"cron {cron!r} has {len(fields)} fields: use five, six with leading seconds, or '@daily'")


def _check_zone(zone: str) -> None:
    try:
        ZoneInfo(zone)
    except (KeyError, OSError, ValueError):
        if available_timezones():  # Without a zone database, only the scheduler can tell.
            raise ValueError(f"the zone {zone!r} is unknown: use an IANA name such as 'Europe/Berlin'") from None
