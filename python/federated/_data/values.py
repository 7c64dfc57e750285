"""Writes a value in one way, whatever its source: for training, prompts, scores and the answers' file."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any


def json_text(value: Any, keys: Sequence[str] = ()) -> str:
    """Write a value as JSON. The top-level keys in `keys` come first, in that order, and all others are sorted."""
    return json.dumps(normalised(value, keys), ensure_ascii=False)


def normalised(value: Any, keys: Sequence[str] = ()) -> Any:
    """Remove what formats disagree on: the order of keys, null fields, and the decimal point of a whole number."""
    if isinstance(value, dict):
        names = [*(key for key in keys if key in value), *sorted(value.keys() - set(keys))]
        return {name: normalised(value[name]) for name in names if value[name] is not None}
    if isinstance(value, list):
        return [normalised(item) for item in value]
    return int(value) if isinstance(value, float) and value.is_integer() else value
