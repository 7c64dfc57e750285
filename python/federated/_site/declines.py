"""Finds out between sessions whether a site would decline them, so that the coordinator does not count on it."""

from __future__ import annotations

import os
import time
from collections.abc import Sequence
from enum import StrEnum

from .budget import readiness
from .consent import units
from .settings import Settings
from .status import Readiness

# A site that declines gets no task that would make it read again, and a query or a folder has no telling stamp. So it
# also tries again by the clock: at most once in so many seconds, and for at most this share of the time.
RETRY_SECONDS, RETRY_SHARE = 60.0, 0.01

type Stamp = tuple[int, ...] | None


class Decline(StrEnum):
    """Names the sessions that a site would decline. Only this code is sent, because the cause may quote the data."""

    FILE = "file"
    DATA = "data"
    RECORD_PRIVACY = "record_privacy"
    CONVERSATIONS = "conversations"


def files_of(settings: Settings) -> list[str]:
    return [file for file in (settings.file, settings.test) if file]


def lost_files(settings: Settings) -> list[str]:
    return [file for file in files_of(settings) if not os.access(file, os.R_OK)]


def stamp_of(file: str) -> Stamp:
    try:
        stat = os.stat(file)
    except OSError:
        return None
    return stat.st_ino, stat.st_size, stat.st_mtime_ns, stat.st_ctime_ns


class DataWatch:
    """Remembers how the last reading of a site's data ended, and says when another could end differently."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.has_failed = False
        self.read_stamps = self.polled_stamps = self.stamps()
        self.began_at = self.ended_at = time.monotonic()

    def stamps(self) -> list[Stamp]:
        return [stamp_of(file) for file in files_of(self.settings)]

    def begin_reading(self) -> None:
        self.read_stamps, self.began_at = self.stamps(), time.monotonic()

    def end_reading(self, has_failed: bool) -> None:
        self.has_failed, self.ended_at = has_failed, time.monotonic()

    def code(self, found: Sequence[Readiness]) -> Decline | None:
        """Return the most general reason to decline, given the members' readiness for record-level privacy."""
        if lost_files(self.settings):
            return Decline.FILE
        if self.has_failed:
            return Decline.DATA
        if readiness.is_unable(found):
            return Decline.RECORD_PRIVACY
        # The terms of any other site already say that it does not protect conversations.
        offers_conversations = units.unit_word(self.settings) == "conversation"
        if offers_conversations and found and all(one.lacks_conversations for one in found):
            return Decline.CONVERSATIONS
        return None

    def has_news(self) -> bool:
        """Return whether the files have changed since the last reading or the last poll."""
        return not self.stamps() == self.read_stamps == self.polled_stamps

    def is_due(self, declines: bool) -> bool:
        """Return whether to read again. Call this once in each poll: a changed file must rest from one to the next."""
        before, self.polled_stamps = self.polled_stamps, self.stamps()
        if self.read_stamps != self.polled_stamps == before:
            return True
        pause = max(RETRY_SECONDS, (self.ended_at - self.began_at) / RETRY_SHARE)
        return declines and time.monotonic() >= self.ended_at + pause
