"""What people have at hand: numbers of numpy and PyTorch, frames, datasets, loaders and paths."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import numpy as np
import pytest

from federated import FederatedError, Island
from federated._island.models import adapt
from federated._island.worker import Worker

X, Y = np.zeros((30, 2)), np.zeros(30)


def samples_of(data: Any) -> int:
    return Worker("north", adapt({}), lambda net, task: None, None, data).samples


@pytest.mark.parametrize(
    ("data", "expected"),
    [
        (30, 30),
        ((Y == 0).sum(), 30),
        (np.array(30), 30),
        (30.0, 30),
        ((X, Y), 30),
        ([X, Y], 30),
        ((list(X), list(Y)), 30),
        ({"x": X, "y": list(Y)}, 30),
        ([np.zeros((28, 28))] * 7, 7),
        ((("a", 1), ("b", 2), ("c", 3)), 3),
        (["a", "b"], 2),
        ((X, Y[:7]), 30),
        ({"train": (X, Y), "test": Y[:7]}, 30),
        (((X, Y), (X[:7], Y[:7])), 30),
        ({"site": "north", "x": X, "y": Y}, 30),
        ((X, Y, 0.5), 30),
        (range(5), 5),
    ],
)
def test_how_many_samples(data: Any, expected: int) -> None:
    found = samples_of(data)
    assert found == expected and type(found) is int


def test_how_many_samples_of_pytorch() -> None:
    torch = pytest.importorskip("torch")
    x, y = torch.zeros(30, 2), torch.zeros(30)
    dataset = torch.utils.data.TensorDataset(x, y)
    part = torch.utils.data.Subset(dataset, range(12))
    drawn = torch.utils.data.SubsetRandomSampler(range(9))
    assert [samples_of(data) for data in ((y == 0).sum(), (x, y), x, dataset, part)] == [30, 30, 30, 30, 12]
    assert samples_of(torch.utils.data.DataLoader(dataset, batch_size=8)) == 30
    assert samples_of(torch.utils.data.DataLoader(dataset, batch_size=8, sampler=drawn)) == 9


def test_how_many_samples_of_pandas() -> None:
    pandas = pytest.importorskip("pandas")
    frame = pandas.DataFrame({"x": Y, "y": Y})
    assert [samples_of(data) for data in (frame, (frame[["x"]], frame["y"]), frame["y"].eq(0).sum())] == [30] * 3


@pytest.mark.parametrize(
    ("data", "words"),
    [
        (0, "samples must be .*, but got 0"),
        (-3, "samples must be .*, but got -3"),
        (2.5, "samples must be .*, but got 2.5"),
        (True, "samples must be .*, but got True"),
        ([], "samples is empty"),
        ("data.csv", "samples must be .*, but got 'data.csv'"),
        (Path("data.csv"), r"samples must be .*, but got .*Path\('data.csv'\)"),
        (iter([1]), "samples has the type list_iterator, which has no length"),
    ],
)
def test_no_samples(data: Any, words: str) -> None:
    with pytest.raises(FederatedError, match=words):
        samples_of(data)


def test_options_of_an_island() -> None:
    island = Island(np.int64(7), heartbeat=np.float32(0.5), state_dir=Path("/x"), env={"PGPORT": 5433})  # type: ignore[arg-type]
    arguments = island._inner.arguments("w", 3)
    assert arguments[2:4] == ["--host-id", "7"] and arguments[-4:] == ["--heartbeat", "0.5", "--state-dir", "/x"]
    assert island._inner.env["PGPORT"] == "5433"
