"""Checks that a stopped round continues, and sends the bytes of an unbroken one."""

# ruff: noqa: F811 - the tests take imported fixtures
import json
import re
import signal
from pathlib import Path
from types import SimpleNamespace

import pytest
import torch
from conftest import Desk
from forked import Forked
from sites import saved_site
from support.site import FED, clinic  # noqa: F401 - a fixture
from support.waiting import status_of
from test_gpu import gpu, no_device_chosen, workload  # noqa: F401 - fixtures
from torch.optim.optimizer import register_optimizer_step_post_hook

from federated._island.conversation import Cancelled
from federated._site import checkpoints, leaving
from federated._site.data import SiteData
from federated._site.memorised import MASKED, add_strings
from federated._site.site import Site
from federated.recipes import checkpoint, loop

STEPS = 6
STOPS_IN_THIRD_STEP = """
import signal
from federated.recipes.checkpoint import Checkpoint
def step(self, *sums, step=Checkpoint.step):
    if self.file and self.position.steps == 2:
        signal.raise_signal(signal.SIGTERM)
    step(self, *sums)
Checkpoint.step = step
"""


class Killed(Exception):
    """Ends a round without a last checkpoint, as SIGKILL does."""


@pytest.fixture
def site_of(workload, tmp_path, monkeypatch):
    """Return a function that makes a site with a task. Its `run()` starts the site anew and does that task."""
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))

    def make(name="chat", redact=None, **options):
        recipe, _, original = workload(name, **options)
        if (file := original).is_file():
            (file := tmp_path / original.name).write_bytes(original.read_bytes())
        site = saved_site("north", training=recipe.training, file=str(file), split_salt="a", redact=redact)
        config = {"local_steps": STEPS, "batch_size": 2, "learning_rate": 0.01, "seed": 1, "proximal_mu": 0.1}
        # With this optimizer a classifier takes steps in its first round too.
        config["server_optimizer"] = "fed_adam"

        def start():
            (data := SiteData(Site(site.folder))).read()
            return data, data.make_worker()

        model = start()[1].model
        files = Desk(tmp_path, model.read(model.travels()), **config).files

        def run(stop=None, after=4):
            """Return the number of steps that were taken, and what would be sent."""
            (data, worker), draws = start(), []

            def backward(*arguments, backward=loop.backward):
                losses = backward(*arguments)
                # This stands for dropout.
                draws.append(torch.rand(()))
                if stop and len(draws) > after:
                    raise stop
                return [*losses, draws[-1]]

            with monkeypatch.context() as patch:
                patch.setattr(loop, "backward", backward)
                assert data.begin_turn(worker, files)
                worker.do(files)
            return len(draws), [Path(files[name]).read_bytes() for name in ("FED_UPDATE", "FED_RESULT")]

        def interrupt(stop=KeyboardInterrupt, after=4):
            with pytest.raises(stop):
                run(stop, after)

        return SimpleNamespace(run=run, interrupt=interrupt, site=site, folder=site.folder, file=file, files=files)

    return make


@pytest.mark.parametrize(
    ("name", "options"),
    [
        ("chat", {}),
        ("table", {}),
        ("text", {}),
        ("text", {"rank": 2}),
        ("text", {"has_base": False}),
        ("image", {"rank": 2}),
    ],
)
def test_a_stopped_and_a_killed_round_continue_to_the_same_bytes(name, options, site_of, monkeypatch):
    north = site_of(name, **options)
    steps, expected = north.run()
    assert steps == json.loads(expected[1])["training"]["local_steps"] == STEPS and not north.folder.checkpoint.exists()
    north.interrupt(after=2)
    monkeypatch.setattr(checkpoint, "INTERVAL_SECONDS", 0)
    north.interrupt(Killed, after=3)
    assert north.run() == (1, expected)
    assert north.run() == (0, expected), "a stop during the upload loses nothing"
    assert [file.stat().st_mode & 0o777 for file in north.folder.checkpoint.iterdir()] == [0o600]


def test_a_round_continues_on_a_gpu(site_of, gpu):
    north = site_of()
    north.interrupt()
    assert north.run()[0] == 2


def test_a_signal_waits_for_the_end_of_the_optimizers_step(site_of):
    north = site_of()
    expected, before = north.run()[1], signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with register_optimizer_step_post_hook(lambda *_: signal.raise_signal(signal.SIGTERM)):
            north.interrupt()
    finally:
        assert signal.signal(signal.SIGTERM, before) is signal.default_int_handler
    assert north.run() == (STEPS - 1, expected)


def test_a_signal_is_not_lost_if_the_step_is_cancelled(site_of):
    def stop_and_cancel(*_):
        signal.raise_signal(signal.SIGINT)
        raise Cancelled

    north = site_of("table")
    with register_optimizer_step_post_hook(stop_and_cancel):
        north.interrupt()


def test_a_cancellation_during_the_save_loses_nothing(site_of, monkeypatch):
    north, save = site_of("table"), torch.save

    def cancel(*_):
        monkeypatch.setattr(torch, "save", save)
        raise KeyboardInterrupt

    monkeypatch.setattr(torch, "save", cancel)
    north.interrupt()
    assert north.run()[0] == 2


def test_a_stopped_site_keeps_its_task_at_the_coordinator(clinic):
    clinic.process = Forked(STOPS_IN_THIRD_STEP + FED, "join", *clinic.invitation(), "--yes", log=clinic.log)
    clinic.until(lambda: "is ready" in clinic.log.read_text())
    run = clinic.session()
    clinic.process.wait()
    assert "declined" not in clinic.log.read_text() and run.document["participants"][0]["status"] == "training"
    clinic.start("--resume", clinic.name)
    clinic.until(lambda: status_of(run) == "completed")
    assert "continues round 1 after step 2 of" in clinic.log.read_text() and not clinic.home.checkpoint.exists()
    assert "loss=" not in clinic.log.read_text(), "the line of the accepted update already has the loss"
    assert re.search(r"round 2: accepted.*; before training: ", clinic.log.read_text())


CHANGES = {
    "round": lambda north: north.files.update(FED_ROUND="4"),
    "session": lambda north: north.files.update(FED_SESSION="t"),
    "rows": lambda north: north.file.write_text(north.file.read_text().replace("7?,14\n", "")),
    "hidden strings": lambda north: add_strings(north.folder, MASKED, ["Zorla"]),
    "damaged file": lambda north: next(north.folder.checkpoint.iterdir()).write_bytes(b"PK"),
}


@pytest.mark.parametrize("change", [None, *CHANGES])
def test_only_the_same_task_on_the_same_examples_continues(change, site_of):
    north = site_of(redact=True)
    north.interrupt()
    if change:
        CHANGES[change](north)
    assert north.run()[0] == (STEPS if change else 2)


def test_a_full_disk_does_not_stop_the_round(site_of, monkeypatch, capsys):
    north = site_of("table")
    expected = north.run()
    monkeypatch.setattr(checkpoint, "INTERVAL_SECONDS", 0)
    monkeypatch.setattr(torch, "save", lambda *_: Path("/dev/full").write_text("state"))
    assert north.run() == expected and not any(north.folder.checkpoint.iterdir())
    assert "no checkpoint can be saved" in capsys.readouterr().err


def test_a_checkpoint_is_deleted_with_its_session_and_on_leaving(site_of, monkeypatch):
    north = site_of("table")
    north.interrupt()
    for status, stays in (("training", True), ("paused", True), ("completed", False)):
        sessions = [{"status": status}]
        checkpoints.remove_obsolete(north.site, SimpleNamespace(rows=lambda *_, rows=sessions, **__: rows))
        assert north.folder.checkpoint.exists() == stays
    north.interrupt()
    monkeypatch.setattr(leaving, "finish_leaving", lambda _: None)
    monkeypatch.setattr(leaving.service, "remove", lambda _: False)
    leaving.leave(north.site)
    assert not north.folder.checkpoint.exists()
