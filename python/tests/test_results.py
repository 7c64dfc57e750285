"""The command of --on-version gets the result of every session that its Island took part in."""

from __future__ import annotations

import subprocess
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from conftest import add_island, in_background
from safetensors.numpy import load_file, save_file
from support.waiting import PATIENCE, status_of, until

import federated
from federated._commands import run as fed
from federated._local.cluster import Cluster
from federated._util import program


def step(weights: dict[str, Any], task: federated.Task) -> None:
    weights["w"] = weights["w"] + 1


def test_results_arrive_in_order(cluster: Cluster, server: federated.Server, tmp_path: Path) -> None:
    """The command fails for a while, and later results wait for the first one."""
    server.publish("ordered", {"w": np.zeros(1, np.float32)})
    island = add_island(cluster, "takes-results")
    island._inner.options["on_version"] = (
        f'cd {tmp_path}; echo "$FED_VERSION" >>tried; [ -e repaired ] || {{ echo "the disk is full" >&2; exit 1; }};'
        ' echo "$FED_VERSION $FED_SESSION $FED_CURRENT" >>got; cp "$FED_MODEL" "$FED_WORKLOAD-$FED_VERSION"'
    )
    events: list[dict[str, Any]] = []
    runs = []
    for _ in range(5):
        thread = in_background(island, "ordered", {}, step, samples=1, on_event=events.append)
        runs.append(server.start("ordered", 1, min_participants=1, make_current="always").wait(show=False))
        thread.join(PATIENCE)
    assert set((tmp_path / "tried").read_text().split()) == {"2"}
    (tmp_path / "repaired").touch()
    server._coordinator.call("rollback", workload_id=server._coordinator.workload_id("ordered"), version=5)
    island._inner.options["once"] = str(runs[-1].id)
    island.run("ordered", {}, step, samples=1)
    expected = [f"{version} {run.id} {int(version == 5)}" for version, run in enumerate(runs, 2)]
    assert (tmp_path / "got").read_text().splitlines() == expected
    assert [load_file(tmp_path / f"ordered-{version}")["w"] for version in range(2, 7)] == [1, 2, 3, 4, 5]
    (error,) = (event["message"] for event in events if "will retry" in event.get("message", ""))
    assert "the --on-version command exited with status 1: the disk is full" in error


@pytest.mark.filterwarnings("ignore:a round of 3 Islands")
def test_results_arrive_after_a_secure_session_was_refused(
    cluster: Cluster, server: federated.Server, tmp_path: Path
) -> None:
    server.publish("beside", {"w": np.zeros(1, np.float32)})
    (tmp_path / "trust").touch(0o600)
    (tmp_path / "trust").write_text("{}")
    train = 'cp "$FED_MODEL" "${FED_UPDATE:-/dev/null}"; echo \'{"num_samples": 9}\' >"$FED_RESULT"'
    with ExitStack() as stack, cluster.connect() as admin:
        for name in ("distrusts-a", "distrusts-b", "distrusts-c"):
            island = add_island(cluster, name)
            key = program.run("island", "keygen", str(tmp_path / f"{name}.key")).strip()
            admin.execute("SELECT federated_enroll_identity(%s, %s)", (name, bytes.fromhex(key)))
            island._inner.options.update(identity=tmp_path / f"{name}.key", trust=tmp_path / "trust", train=train)
            island._inner.options.update(on_version=f'echo "$FED_SESSION" >>{tmp_path}/{name}.got', heartbeat=0.2)
            with (tmp_path / f"{name}.log").open("w") as log:
                process = subprocess.Popen([program.path(), *island._inner.arguments("beside", 9)], stderr=log)
            stack.enter_context(process)
            stack.callback(process.terminate)
        masked = server.start("beside", 1, min_participants=3, secure_aggregation=True)
        until(lambda: status_of(masked) == "failed")
        assert "verified" in masked.document["reason"]
        plain = server.start("beside", 1, min_participants=3).wait(show=False)
        until(lambda: [got.read_text().strip() for got in tmp_path.glob("*.got")] == 3 * [str(plain.id)])


def test_fed_keep_does_not_replace_a_model_by_a_rejected_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    save_file({"w": np.zeros(1, np.float32)}, tmp_path / "file")
    monkeypatch.setenv("FED_MODEL", str(tmp_path / "file"))
    monkeypatch.setenv("FED_WORKLOAD", "toy")
    # A script that runs the command by hand may not set FED_CURRENT.
    for version, current, kept in (("2", "0", "2"), ("3", "1", "3"), ("4", "0", "3"), ("5", None, "5")):
        monkeypatch.setenv("FED_VERSION", version)
        monkeypatch.setenv("FED_CURRENT", current) if current else monkeypatch.delenv("FED_CURRENT")
        assert fed(["install-model", str(tmp_path / "models")]) == 0
        assert [folder.name for folder in tmp_path.glob("models/toy-*")] == [f"toy-{kept}"]
        assert ("is not the current version" in capsys.readouterr().out) == (current == "0")
