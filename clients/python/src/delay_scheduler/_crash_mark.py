"""What a commit's metadata tells a partition's next owner about crashes."""

import re
from dataclasses import dataclass
from typing import Self

from ._record import Record

# The crashes at one place after which records are handled one at a time. A single crash is usually no record's fault.
ISOLATE_AFTER = 2

# It must not begin with "ds" and a number, which a scheduler takes for the commit of another scheduler.
_FORMAT = re.compile(r"crashes=([12]) by=(\w+)(?: alone=(\d{1,9}) offset=(\d{1,19}) timestamp=(-?\d{1,19}))?", re.ASCII)


@dataclass(frozen=True)
class Suspect:
    """A record that was the only one being handled when the process crashed."""

    crashes: int
    offset: int
    timestamp: int  # tells it from a record with its offset in a truncated, recreated or mirrored log


@dataclass(frozen=True)
class Mark:
    crashes: int = 0  # at this place in the partition, up to ISOLATE_AFTER
    suspect: Suspect | None = None

    @classmethod
    def parse(cls, metadata: str | None) -> tuple[Self, str]:
        """Return the mark and its writer. Other metadata counts no crash."""
        match = _FORMAT.fullmatch(metadata or "")
        if not match:
            return cls(), ""
        suspect = Suspect(int(match[3]), int(match[4]), int(match[5])) if match[3] else None
        return cls(int(match[1]), suspect), match[2]

    def metadata(self, writer: str) -> str:
        if not self.crashes:
            return ""
        text = f"crashes={self.crashes} by={writer}"
        if suspect := self.suspect:
            text += f" alone={suspect.crashes} offset={suspect.offset} timestamp={suspect.timestamp}"
        return text

    @property
    def isolating(self) -> bool:
        return self.crashes >= ISOLATE_AFTER

    def crashes_of(self, record: Record) -> int:
        if self.suspect and (self.suspect.offset, self.suspect.timestamp) == (record.offset, record.timestamp):
            return self.suspect.crashes
        return 0

    def after_crash(self, alone: Record | None) -> "Mark":
        """Return the mark that is true if the process crashes now. alone is the only record being handled, if any."""
        suspect = Suspect(self.crashes_of(alone) + 1, alone.offset, alone.timestamp) if alone else self.suspect
        return Mark(min(self.crashes + 1, ISOLATE_AFTER), suspect)
