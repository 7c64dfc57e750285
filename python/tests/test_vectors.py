"""The package's copies of logic that also exists in C, SQL or TypeScript, against the vectors that all share."""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Any

import pytest

from federated._commands.invite import Invitation
from federated._util.statistics.intervals import wilson

VECTORS = Path(os.environ.get("FEDERATED_TREE", Path(__file__).parents[2]), "test/vectors")


def vectors(name: str) -> list[dict[str, Any]]:
    return list(json.loads((VECTORS / f"{name}.json").read_text())["vectors"])


@pytest.mark.parametrize("vector", vectors("invitations"), ids=lambda vector: vector["name"])
def test_invitation(vector: dict[str, Any]) -> None:
    inputs = {key: vector[key] for key in ("recipe", "url", "ca", "has_installer", "max_islands")}
    message = Invitation("heart", "north", **inputs).message()
    assert f"{message}\n" == vector["message"]
    assert all(f"\n{command}\n" in message for command in (*vector["install"], vector["join"]))


@pytest.mark.parametrize(
    "vector", [one for one in vectors("wilson") if one["interval"]], ids=lambda one: str(one["metrics"])
)
def test_wilson_interval(vector: dict[str, Any]) -> None:
    figure = wilson(vector["metrics"]["accuracy"], vector["metrics"]["num_examples"])
    assert [figure["low"], figure["high"]] == pytest.approx(vector["interval"], abs=1e-12)
