"""Compares a result with that of a release, which it may extend but not change."""

import re
from typing import Any

import pytest


def assert_words_kept(old: str, new: str) -> None:
    """Assert that a text has only gained words. In a summary, calibration has replaced accuracy, which tables keep."""
    old = re.sub(r"and accuracy [\d.]+ \(95% CI [^)]*\)", "", old)
    remaining = iter(new.replace(",", "").split())
    lost = [word for word in old.replace(",", "").split() if word not in remaining]
    assert not lost, f"from {' '.join(lost[:20])!r} in: {new}"


def assert_kept(old: Any, new: Any, path: str = "") -> None:
    """Assert that the new value has everything of the old one. It may have more keys, and be rounded differently."""
    if isinstance(old, dict):
        assert isinstance(new, dict) and old.keys() <= new.keys(), path
        for key in old:
            assert_kept(old[key], new[key], f"{path}/{key}")
    elif path.endswith("/notes"):
        assert set(old) <= set(new), path
    elif path.startswith("scores/") and path.endswith(("/low", "/high")):
        # Release 0.9.0 approximated Student's quantile, which made its intervals on 12 rows 0.1% too narrow.
        assert -1e-4 < (new - old if path.endswith("/high") else old - new) < 1e-3, path
    elif "/probability (" in path:
        # A file has these rounded down to four decimals, so another processor can change the last one.
        assert new == pytest.approx(old, abs=2e-4), path
    elif path == "/summary":
        assert_words_kept(old, new)
    elif isinstance(old, list):
        assert len(new) == len(old), path
        for index, pair in enumerate(zip(old, new)):
            assert_kept(*pair, f"{path}/{index}")
    else:
        assert new == (pytest.approx(old, rel=1e-4, abs=1e-4) if isinstance(old, float) else old), path
