"""Describes the names and values that IDs usually have, such as those of tickets."""

from __future__ import annotations

import re

from .column_names import field_name

THREADS = ("conversation", "dialogue", "dialog", "chat", "thread", "ticket", "session", "conv", "case")
THREAD_NAME = re.compile(rf"(.* )?({'|'.join(THREADS)}|issue|incident|parent) ?(id|number|no|nr|key|ref)?|id")
IDENTIFIER = re.compile(r"(?!\d\d?:\d\d)(\S+ )?(?=\S*\d)\S+")
# Scores, lengths and durations look like this, and repeat by chance.
MEASUREMENT = re.compile(r"-?\d{1,3}|-?\d+[.,]\d+")
# A column with fewer values, or with more rows for each, is more likely a category.
MIN_THREADS, MAX_USUAL_LENGTH = 5, 50


def is_thread_name(name: str) -> bool:
    return bool(THREAD_NAME.fullmatch(field_name(name)))


def filled_down(above: str, value: str) -> str:
    return value or above
