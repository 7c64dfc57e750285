"""The tests order releases by their numbers, and train with those that FEDERATED_LIVE_RELEASES names."""

from pathlib import Path

import pytest
import releases

VERSIONS = ["0.4.0", "0.9.0", "0.10.0", "1.0.0"]


def test_releases_are_ordered_by_their_numbers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(releases, "RELEASES", tmp_path)
    (tmp_path / "0.1.0").mkdir()
    for version in VERSIONS:
        (tmp_path / version / "python").mkdir(parents=True)
    assert releases.installed("python") == VERSIONS


@pytest.mark.parametrize(
    ("named", "expected"),
    [("", VERSIONS), ("1.0.0 0.10.0", ["0.10.0", "1.0.0"]), ("0.1.0 0.3.0 1.0.0", ["0.4.0", "1.0.0"])],
)
def test_the_named_releases_are_live(named: str, expected: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FEDERATED_LIVE_RELEASES", named)
    assert releases.live(VERSIONS) == expected


@pytest.mark.parametrize(("named", "expected"), [("", VERSIONS), ("0.1.0 1.0.0", ["1.0.0"])])
def test_a_costly_test_has_no_stand_in(named: str, expected: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FEDERATED_LIVE_RELEASES", named)
    assert releases.named(VERSIONS) == expected
