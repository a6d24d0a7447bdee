"""Finds the cron expressions of other dialects that the scheduler reads differently or dead-letters."""

import re

_NAMES = ("SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT", "SUN")
_BOUNDS = ((0, 59), (0, 59), (0, 23), (1, 31), (1, 12), (0, 7))
_STEP = re.compile(r"(?:\*|([0-9]{1,2}))(?:-([0-9]{1,2}))?/([0-9]{1,6})")
_STOPS = ", so the scheduler dead-letters it: "


def cron_warning(cron: str) -> str | None:
    """Return the rest of a sentence that begins with the expression, or None."""
    given = cron.split()
    if len(given) not in (5, 6):
        return None
    fields = given if len(given) == 6 else ["0", *given]
    return _shifted(given) or _refused(fields) or _weekdays(fields[3], fields[5])


def _shifted(given: list[str]) -> str | None:
    joined = re.sub(" ?, ?", ",", " ".join(given))
    if joined != " ".join(given):
        return f'has a space within a list, which starts a new field: write "{joined}"'
    if len(given) == 6 and "?" in (given[2], given[4]):
        five = " ".join([*given[:4], _named(given[4], sunday=1)]).replace("?", "*")
        return (
            "has EventBridge's fields, from the minute to the year, but here six fields begin with the second: "
            f'write "{five}"'
        )
    return None


def _refused(fields: list[str]) -> str | None:
    day, weekday = fields[3], fields[5]
    if re.search("(?<!#)L", weekday.upper()):
        return f"has L after a weekday{_STOPS}write a name and #L, such as FRI#L"
    if day not in ("*", "?") and weekday not in ("*", "?"):
        return f"restricts both the day and the weekday{_STOPS}put * in one of the two fields"
    for field, (lowest, highest) in zip(fields, _BOUNDS, strict=True):
        for step in _STEP.finditer(field):
            first = int(step[1] or lowest)
            last = int(step[2] or highest)
            if first <= last and int(step[3]) > max(last - first, 1):
                return f"has a step that is too long in {step[0]}{_STOPS}write one value, or use an interval"
    return None


def _weekdays(day: str, weekday: str) -> str | None:
    if "/" in weekday:
        return "has a step in its weekdays, which cron dialects count differently: list the days by name"
    own = _named(weekday, sunday=0)
    if day != "?" or own == weekday or "0" in weekday:
        return None
    return (
        "has weekday numbers, and Sunday is 0 here and in Spring, but 1 in Quartz and EventBridge: "
        f"write {own} to keep its days, or {_named(weekday, sunday=1)} for Quartz's"
    )


def _named(weekday: str, sunday: int) -> str:
    return re.sub("(?<![#/0-9])[0-7]", lambda n: _NAMES[max(int(n[0]) - sunday, 0)], weekday)
