"""Whether joining paid: the verdict, the training behind it, the tuned model and the memorisation alarm."""

from __future__ import annotations

import json
import os
import random
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from string import ascii_letters
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest
from sites import SETTINGS_OF_0_4_0, keep_only, saved_site
from support.site import COLUMNS, Clinic, clinic, joined, patients  # noqa: F401 - fixtures

import federated
from federated import FederatedError
from federated import _commands as commands
from federated._evaluate.audit import audit, memorisation, memorisation_note
from federated._evaluate.held_out import compare_folds, comparison, tuned_fold
from federated._evaluate.report import advice, table, untested_note, verdict
from federated._evaluate.scores import TEMPERATURES, Scores, recipe_scores
from federated._evaluate.training import Alone, LocalTrainer, recipe_trainer, replica_start, weights_of
from federated._local.simulate_api.datasets import split, take
from federated._site import dataset
from federated._site.consent.local_training import extra_time
from federated._site.model import compare
from federated._site.model.install import ModelFile, install, installed
from federated._site.model.loading import load_folder
from federated._site.runner import CheckedTasks, Lateness
from federated._site.site import Site
from federated._site.turns import DeviceTurn

torch = pytest.importorskip("torch")

from federated._island.models.adapters import module_model  # noqa: E402
from federated._read.split import fold_of  # noqa: E402
from federated._site.model.tune import LocalTraining, MemberTraining  # noqa: E402

Draw = Callable[[np.random.Generator], dict[str, Any]]


def binary(logits: Any, labels: Any) -> Scores:
    margins = np.where(labels, logits, -logits)
    losses = np.logaddexp(0, -margins[:, None] / np.array(TEMPERATURES))
    return Scores(losses, np.ones(len(labels)), (margins > 0) * 1.0, labels * 1.0)


def study(
    rows: int = 100,
    errors: tuple[float, float] = (1, 1),
    confidence: float = 1,
    signal: float = 2,
    each: int = 1,
    versions: int = 1,
) -> Draw:
    """Calibrated models that see the true log odds with an error of their own: `errors` of "alone" and the others.

    "Alone" multiplies its logits by `confidence`, and nothing has corrected that. Each patient has `each` equal rows.
    The joint model is the best of so many equally good `versions` on these very rows.
    """

    def draw(random: np.random.Generator) -> dict[str, Any]:
        truth = random.normal(0, signal, rows // each)
        labels = random.random(len(truth)) < 1 / (1 + np.exp(-truth))

        def model(error: float, factor: float = 1) -> Scores:
            share = signal**2 / (signal**2 + error**2)
            logits = share * (truth + random.normal(0, error, len(truth))) / np.sqrt(1 + np.pi * share * error**2 / 8)
            return binary(np.repeat(factor * logits, each), np.repeat(labels, each))

        rounds = [model(1e6), *(model(errors[0], confidence) for _ in range(versions))]
        alone = Alone({}, {}, rounds, [np.arange(len(TEMPERATURES))] * versions)
        joint = min((model(errors[1]) for _ in range(versions)), key=lambda scores: scores.mean_losses[0])
        return comparison(alone, joint, model(errors[1]), np.repeat(np.arange(len(truth)), each).tolist())

    return draw


def shares(draw: Draw, times: int = 400) -> dict[str, float]:
    random = np.random.default_rng(0)
    counts = Counter(draw(random)["verdict"] for _ in range(times))
    return {name: counts[name] / times for name in ("paid", "did not pay", "cannot tell")}


NO_GAIN = {
    "40 rows": study(40),
    "100 rows": study(),
    "1000 rows": study(1000),
    "rare errors": study(signal=12, errors=(3, 3)),
    "alone is overconfident": study(300, confidence=3),
    "alone is underconfident": study(300, confidence=0.4),
    "many rows of each patient": study(500, each=10),
    "the best of ten versions": study(versions=10),
}


@pytest.mark.parametrize("name", NO_GAIN)
def test_without_a_gain_at_most_5_percent_of_verdicts_claim_one(name: str) -> None:
    assert shares(NO_GAIN[name])["paid"] <= 0.05


def test_each_verdict_is_reached() -> None:
    assert shares(study(200, (3, 0.5)), 100)["paid"] >= 0.9
    assert shares(study(400, (0.5, 3)), 100)["did not pay"] >= 0.9
    assert shares(study(3000, (0.5, 0.5)), 100)["did not pay"] >= 0.9
    assert shares(study(30, (30, 0.1)), 100)["cannot tell"] == 1


def test_the_rows_that_it_asks_for_are_enough() -> None:
    random = np.random.default_rng(0)
    reports = [study(60, (2, 0.5))(random) for _ in range(100)]
    needed = [report["models"]["tuned"]["examples_needed"] for report in reports if report["verdict"] == "cannot tell"]
    assert min(needed) > 60 and shares(study(int(np.median(needed)), (2, 0.5)), 100)["paid"] >= 0.8


def test_the_words() -> None:
    random = np.random.default_rng(0)
    paid, few = study(312, (3, 0.5))(random), study(60, each=5)(random)
    title, base, alone, joint, tuned = table("tickets, version 11, on your", paid, "tuned")
    assert title.split("  ")[0] == "tickets, version 11, on your 312 held-out examples"
    assert base.split()[:-1] == ["always", "the", "most", "common", "class"] and "tuned here (in use)" in tuned
    assert len({len(line) for line in (title, base, alone, joint, tuned)}) == 1
    assert verdict(paid, "joint").startswith("Joining paid: the joint model has a lower loss than training alone (95%")
    assert verdict(few).startswith("Cannot tell whether joining paid: 60 held-out examples in 12 groups are too few.")
    assert "60 held-out examples in 1 group are too few." in verdict({**few, "groups": 1})
    assert "1 held-out example is too few." in verdict({**few, "examples": 1, "groups": 1})
    assert re.search(r"About [\d,]+ examples in [\d,]+ groups are needed", verdict(few))
    assert verdict(study(400, (0.5, 3))(random)).startswith("Joining did not pay")


@pytest.mark.parametrize(
    ("rows", "used", "unused", "problem", "remedy"),
    [
        (100, 0.3, -0.03, "Warning: the {} model, which is in use, has a higher loss", "--use"),
        (100, 0.3, 0.4, "Warning: the {} model, which is in use, has a higher loss", "tell the workload's owner"),
        (100, 0, -0.3, "The {} model, which is in use, is no better", "--use"),
        (20, 0.3, 0, "too few to confirm", "--use"),
        (100, -0.3, -0.4, "", ""),
    ],
)
def test_the_model_in_use_is_reported(rows: int, used: float, unused: float, problem: str, remedy: str) -> None:
    losses = np.linspace(0.5, 1.5, rows)
    alone = Alone({}, {}, [Scores.of_losses(losses)] * 2, [np.zeros(1)])
    models = [Scores.of_losses(losses + excess + np.resize([0.1, -0.1], rows)) for excess in (used, unused)]
    for in_use, other, order in (("joint", "tuned", 1), ("tuned", "joint", -1)):
        said = " ".join(advice(comparison(alone, *models[::order], range(rows)), in_use, "north"))
        assert problem.format(in_use) in said and bool(said) == bool(problem)
        assert remedy.replace("--use", f"fed join --resume north --use {other}") in said


def test_a_model_that_has_diverged_proves_nothing() -> None:
    good, bad = Scores.of_losses(np.linspace(0, 1, 100)), Scores.of_losses(np.full(100, np.nan))
    report = comparison(Alone({}, {}, [good, bad], [np.array([np.inf])]), good, good, range(100))
    assert "has diverged" in verdict(report) and "diverged" in "".join(table("", report))
    json.dumps(report, allow_nan=False)


def test_without_logits_a_lower_loss_needs_a_higher_accuracy() -> None:
    correct = np.arange(200) % 5 > 0
    modest, bold = (Scores.of_losses(-np.log(np.where(correct, p, 1 - p)), correct=correct) for p in (0.8, 0.999))
    assert comparison(Alone({}, {}, [bold, bold], [np.zeros(1)]), modest, modest, range(200))["verdict"] != "paid"


def test_a_gain_must_exceed_the_variation_between_trainings() -> None:
    losses = np.linspace(0.5, 1.5, 400)
    better = Scores.of_losses(losses - np.resize([0.05, 0.15], 400))
    for distance, expected in ((0.01, "paid"), (0.1, "cannot tell"), (-0.1, "cannot tell"), (np.inf, "cannot tell")):
        alone = Alone({}, {}, [Scores.of_losses(losses)] * 2, [np.zeros(1)], {}, [np.array([1 + distance])])
        report = comparison(alone, better, better, range(400))
        assert alone.variation == pytest.approx(abs(distance)) and report["verdict"] == expected
        said = verdict(report)
        assert ("differ as much by chance" in said) == (expected != "paid") and "are needed" not in said
        json.dumps(report, allow_nan=False)


@pytest.mark.parametrize(("rows", "each", "cases"), [(0, 1, 0), (9, 1, 9), (10, 1, 10), (20, 4, 5)])
def test_a_verdict_needs_ten_groups_of_the_rarer_class(rows: int, each: int, cases: int) -> None:
    labels = np.arange(400) < rows
    guess, good = binary(np.zeros(400), labels), binary(np.where(labels, 3, -3), labels)
    for own, joint, expected in ((guess, good, "paid"), (good, guess, "did not pay")):
        report = comparison(Alone({}, {}, [own] * 2, [np.zeros(1)]), joint, joint, np.arange(400) // each)
        assert report["verdict"] == (expected if cases >= 10 else "cannot tell")
        assert (f"too few cases outside the most common class ({cases})" in verdict(report)) == (cases < 10)


def test_the_alarm_counts_effective_groups() -> None:
    """Give 60 of 100 held-out rows a high loss, which proves nothing if they belong to one patient."""
    members, held_out = Scores.of_losses(np.ones(200)), Scores.of_losses([2] * 60 + [1] * 40)
    trainer: Any = SimpleNamespace(members=lambda: range(200), groups=range(200), scores=lambda *_: members)
    for groups, alarm in ((range(100), True), ([-1] * 60 + [*range(40)], False)):
        trainer.held_out_groups = groups
        found = audit(trainer, {}, held_out)
        assert (found["auc"], found["alarm"]) == (pytest.approx(0.8), alarm)


def test_chance_raises_no_alarm() -> None:
    random = np.random.default_rng(0)
    for rows in (3, 10, 100):
        tests = [
            memorisation(*map(Scores.of_losses, (random.random(90), random.random(rows))), 90, rows) for _ in range(300)
        ]
        assert sum(test["alarm"] for test in tests) <= 6
    assert "does not prove" in memorisation_note(tests[0])
    assert "too few" in memorisation_note(memorisation(*map(Scores.of_losses, ([0] * 9, [1])), 9, 1))


@pytest.fixture
def ward(tmp_path: Path) -> Any:
    """A table with five rows of each patient."""
    from federated.recipes import new_training, recipe_of

    header, *rows = patients(tmp_path / "rows.csv", 300).read_text().split()
    (tmp_path / "rows.csv").write_text("\n".join([f"{header},id", *(f"{row},{n // 5}" for n, row in enumerate(rows))]))
    recipe = recipe_of(new_training("table", columns=COLUMNS, target="ill", group="id"), "salt")
    data = dataset.load(recipe, tmp_path / "rows.csv", {})[1]
    model = module_model(recipe.build())
    base = weights_of(model, model.travels())

    def trainer(examples: Any = data, **config: Any) -> Any:
        return recipe_trainer(recipe, model, examples, {"local_epochs": 1, **config}, "north", tmp_path)

    return SimpleNamespace(recipe=recipe, data=data, base=base, trainer=trainer)


def test_the_held_out_rows_choose_nothing(ward: Any) -> None:
    swapped = replace(ward.data, held_out=[(inputs, label[::-1]) for inputs, label in ward.data.held_out])
    results = []
    for trainer in (ward.trainer(), ward.trainer(swapped)):
        alone = Alone.start(trainer, ward.base)
        assert list(alone.train(trainer, 3, 3)) == [1, 2, 3]
        results.append((alone.validation, alone.weights, trainer.tune(alone.weights)))
    np.testing.assert_equal(*results)
    groups = np.array(ward.data.groups)
    assert trainer.is_validation.sum() >= 25 and not {*groups[trainer.is_validation]} & {
        *groups[~trainer.is_validation]
    }


def test_the_announced_time_spans_the_shortest_and_the_longest_tuning(ward, monkeypatch):
    def trained_rounds(losses):
        trainer, calls = ward.trainer(), []
        monkeypatch.setattr(trainer, "train", lambda *_: calls.append(1))
        monkeypatch.setattr(trainer, "scores", lambda rows: SimpleNamespace(mean_losses=np.array([losses.pop()])))
        trainer.tune(ward.base)
        return len(calls)

    settings = SimpleNamespace(compare=False, summary={})
    assert extra_time(settings, 10) == f"as long as {trained_rounds([1, 1])} to {trained_rounds([*range(99)])} rounds"
    assert extra_time(SimpleNamespace(compare=True, summary={"seconds_a_round": 2}), 10) == (
        "about 72 seconds to 2 minutes"
    )


def test_training_alone_resumes_and_stops_early(ward: Any, tmp_path: Path) -> None:
    trainer, file = ward.trainer(), tmp_path / "alone.npz"
    whole, cut = Alone.start(trainer, ward.base), Alone.start(trainer, ward.base)
    list(whole.train(trainer, 3, 3))
    next(cut.train(trainer, 3, 3))
    cut.save(file, "key")
    resumed = Alone.load(file, "key")
    assert resumed is not None and list(resumed.train(trainer, 3, 3)) == [2, 3]
    np.testing.assert_equal(*([one.validation, one.variation, *map(vars, one.held_out)] for one in (whole, resumed)))
    np.testing.assert_equal(Alone.load(file, "key").lowest, cut.weights)
    assert whole.variation > 0, "the replica has another seed"
    assert Alone.load(file, "other data") is None
    file.write_bytes(file.read_bytes()[:100])
    assert Alone.load(file, "key") is None
    for growth, rounds in ((2.0, 3), (1.01, 6)):
        trainer.twin_round = lambda _, weights, number, total, growth=growth: (weights, np.array([growth**number]))
        alone = Alone.start(trainer, ward.base)
        assert len(list(alone.train(trainer, 6, 2))) == rounds
        np.testing.assert_equal(trainer.scores(alone.best_weights).losses, alone.held_out[alone.best[0]].losses)


def test_the_variation_includes_that_of_the_initial_weights(ward: Any) -> None:
    # One batch has all rows, so their order makes no difference.
    trainer = ward.trainer(batch_size=1000)
    shared, drawn = (Alone.start(trainer, ward.base, replica) for replica in (None, replica_start(ward.recipe)))
    for alone in (shared, drawn):
        list(alone.train(trainer, 3, 3))
    assert drawn.variation > 10 * shared.variation


def test_after_cross_validation_the_verdict_uses_all_rows(ward: Any) -> None:
    def train_alone(trainer: Any, tuning_rounds: int) -> Alone:
        alone = Alone.start(trainer, ward.base)
        list(alone.train(trainer, 1 + tuning_rounds, 10))
        return alone

    trainers = [ward.trainer(fold_of(ward.data, fold, 3)) for fold in (1, 2, 3)]
    report = compare_folds([tuned_fold(one, one.one_round("joint", ward.base, 1, 1)) for one in trainers], train_alone)
    assert (report["examples"], report["groups"]) == (300, 60) and report["verdict"] != "paid"
    assert report["models"]["alone"]["rounds"] == 1 + report["models"]["tuned"]["rounds"]
    assert "300 cross-validated examples" in next(table("", {**report, "folds": 3}))


def test_untested_labels_are_named(ward: Any) -> None:
    recipe, (first, second) = ward.recipe, ward.recipe.class_names
    rows = np.flatnonzero([recipe.label(one) == first for one in ward.data.held_out])
    examples = replace(ward.data, held_out=ward.data.held_out.take(rows))
    reading = SimpleNamespace(examples=examples, labels=lambda recipe: recipe.count_labels(examples.trained))
    for run, untested in (({}, [second]), ({"folds": 5}, [])):
        member: Any = SimpleNamespace(data=SimpleNamespace(recipe=recipe, reading=reading), cross_validation=run)
        assert MemberTraining.untested_labels(member) == untested
    assert 'no case of "a", so' in untested_note(["a"]) and '"j" and 42 more' in untested_note(list(ascii_letters))


def test_a_private_session_lends_no_learning_rate(ward: Any) -> None:
    session = {"learning_rate": 0.2, "dp_mode": "record", "dp_sigma": 1}
    assert ward.trainer(**session).config["learning_rate"] == 0.2
    ward.recipe.training = {**ward.recipe.training, "privacy": {"epsilon": 3}, "config": session}
    config = ward.trainer(**session).config
    assert config["learning_rate"] == 0.002 and not {"dp_mode", "dp_sigma"} & config.keys()


def test_a_site_compares_and_uses_its_tuned_model(
    clinic: Clinic,  # noqa: F811
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    name, home = clinic.name, clinic.home
    patients(clinic.file, 700)
    clinic.start(*clinic.invitation(["--use", "tuned"]), "--yes")
    assert "Comparing with training alone takes about " in clinic.log.read_text()
    assert "not ready yet" in clinic.fed("model", "export", name, tmp_path / "out", "--as", "merged", status=1)
    version = clinic.train()
    clinic.until(lambda: "See fed status" in clinic.log.read_text())
    status = clinic.fed("status")
    assert (
        f"This Island is using version {version}, the current one, tuned here" in status
        and "tuned here (in use)" in status
    )
    # A site that trains with nobody else gains nothing.
    assert "Joining paid" not in status and "Memorisation: none detected" in status
    assert [line["event"] for line in clinic.site.journal.events()][-1] == "installed", "nothing is sent afterwards"
    report = json.loads(clinic.fed("status", "--json"))[0]["comparison"]
    assert (report["version"], report["in_use"]) == (version, "tuned")
    assert report["models"]["alone"]["rounds"] == 2 + report["models"]["tuned"]["rounds"]
    assert str(tmp_path) not in json.dumps(report)

    header, *tuned = clinic.ask()[1]
    joint = clinic.ask("--dsn", clinic.cluster.dsn("alice"))[1][1:]
    assert header[3] == f"ill ({name}-{version}-tuned)" and tuned != joint
    for _ in range(2):
        assert "no privacy guarantee" in clinic.fed("model", "export", name, tmp_path / "out", "--as", "merged")
    with monkeypatch.context() as patch:
        # The site has no connection but its Island's.
        patch.setenv("PGHOST", str(tmp_path))
        export = ("model", "export", name, tmp_path / "joint", "--as", "merged")
        assert f"For the joint model, add --version {version}\n" in clinic.fed(*export)
        assert f"version {version} of {name} was exported" in clinic.fed(*export, "--version", str(version))
    assert "tuned at one site" not in (tmp_path / "joint/README.md").read_text()
    for folder in (tmp_path / "out", home.models / f"{name}-{version}-tuned"):
        assert "It has no privacy guarantee" in (folder / "README.md").read_text()
        accuracy = load_folder(folder).report(examples_of(clinic.site).held_out)["metrics"]["accuracy"]
        assert accuracy == report["models"]["tuned"]["accuracy"]
    assert "digest tuned" in clinic.fed("trace", tmp_path / "out", "--dsn", clinic.cluster.dsn("alice"), status=1)

    clinic.stop()
    clinic.start("--resume", name, "--use", "joint")
    assert clinic.ask()[1][1:] == joint
    clinic.until(lambda: [path.name for path in home.models.glob(f"{name}-*")] == [f"{name}-{version}"])
    assert "joint model (in use)" in (status := clinic.fed("status")) and "The previous model" not in status
    patients(clinic.file, 800)
    assert "made before your data changed" in clinic.fed("status")


def examples_of(site: Site) -> Any:
    from federated.recipes import recipe_of

    recipe = recipe_of(site.settings.training, site.settings.split_salt)
    return dataset.load(recipe, Path(site.settings.file), {})[1]


def test_a_site_that_joined_earlier_stays_as_it_is(joined: Clinic) -> None:  # noqa: F811
    home, resume = joined.home, ["join", "--resume", joined.name]
    assert "trains a model on your data alone" not in joined.fed(*resume, "--dry-run")
    keep_only(home, *SETTINGS_OF_0_4_0)
    home.models.mkdir()
    (home.models / "newest.json").write_text(json.dumps({"version": 7, "folder": "model-7", "use": "ask it"}))
    for command in (resume, ["join", *joined.invitation([]), "--yes"]):
        said = joined.fed(*command)
        assert "trains a model on your data alone" not in said and "Comparing with training alone" not in said
        assert not compare.pending_comparisons(joined.site)
    assert "also trains a model on your data alone" in joined.fed(
        *resume, "--compare", "yes"
    ) and compare.pending_comparisons(joined.site)
    assert "Version 7 will be compared with training alone when the Island runs." in joined.fed("status")


def test_a_session_comes_first(joined: Clinic, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:  # noqa: F811
    program, sessions = tmp_path / "python", [{"workload": joined.name}]
    program.write_text("#!/bin/sh\nexec sleep 600\n")
    program.chmod(0o755)
    monkeypatch.setattr(sys, "executable", str(program))
    monkeypatch.setattr(compare, "pending_comparisons", lambda site: True)
    monkeypatch.setattr("federated._site.report.pending_comparisons", lambda site: True)
    background = compare.BackgroundTraining(joined.site)
    way: Any = SimpleNamespace(rows=lambda view, status: sessions)
    background.resume(way)
    assert background.process is None, "a session is training"
    sessions.clear()
    background.resume(way)
    process: Any = background.process
    tasks: Any = CheckedTasks.__new__(CheckedTasks)
    vars(tasks).update(site=joined.site, poll_at=float("inf"), begin_task=lambda task: True)
    tasks.follower = SimpleNamespace(background=background)
    tasks.lateness, tasks.device_turn = Lateness(None), DeviceTurn()
    tasks.waiting = SimpleNamespace(get=lambda timeout: {"FED_SESSION": "s", "FED_HOST_ID": joined.name})
    assert process.poll() is None and tasks.next_task() and process.poll() == -9

    program.write_text("#!/bin/sh\necho no memory >&2; exit 1\n")
    background.resume(way)
    process = background.process
    process.wait()
    background.resume(way)
    assert background.process is None and "Problem: local training failed: no memory." in joined.fed("status")


def test_the_process_ends_with_its_island() -> None:
    code = "import federated._site.model.tune as l, time; l.open_site = lambda _: time.sleep(600); l.main('a')"
    assert subprocess.run([sys.executable, "-c", code], input=b"", start_new_session=True).returncode == -9


def test_an_overtrained_chat_model(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """The alarm, a crash, a second version, and the tuned model in Ollama and in an export."""
    pytest.importorskip("peft")
    from chat_bases import TEMPLATES, chat_on, write_base

    draw, file = random.Random(0), tmp_path / "chats.csv"
    file.write_text(
        "question,answer\n" + "".join(f"{n}?,{''.join(draw.choices(ascii_letters, k=10))}\n" for n in range(40))
    )
    recipe = chat_on(write_base(tmp_path / "base", TEMPLATES["turns"][0]), rank=32)
    recipe.split_salt, model = "salt", module_model(recipe.build())
    data = dataset.load(recipe, file, {})[1]
    with torch.no_grad():
        losses = [float(recipe.example_losses(model.target, [one])) for one in data.trained]
        np.testing.assert_allclose(recipe_scores(recipe, model.target, data.trained).losses[:, 0], losses, rtol=1e-4)
    config = {"local_epochs": 100, "learning_rate": 0.003, "batch_size": 16}
    recipe_trainer(recipe, model, data, config, "", tmp_path).one_round(
        "joint", weights_of(model, model.travels()), 1, 1
    )
    model.save(tmp_path / "joint.safetensors")

    (tmp_path / "ollama").write_text(
        f'#!/bin/sh\n[ "$1" = list ] || cksum <"${{4%/*}}/model.safetensors" >{tmp_path}/id\n'
        f"echo NAME; [ ! -e {tmp_path}/id ] || echo desk:latest $(cat {tmp_path}/id)\n"
    )
    (tmp_path / "ollama").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    site = saved_site(
        "north", workload="desk", file=str(file), split_salt="salt", training=recipe.training, use="tuned"
    )
    home = site.folder
    home.comparison.mkdir()
    (home.comparison / "joint.safetensors").symlink_to(tmp_path / "joint.safetensors")
    monkeypatch.setattr(LocalTraining, "download", lambda self: ({"batch_size": 64}, 2, 0))
    # Random answers cannot be learned, so tuning would be rejected.
    monkeypatch.setattr(LocalTrainer, "tuning_harm", lambda *_: "")
    rounds: list[int] = []

    def save(alone: Alone, path: Path, key: str, save: Any = Alone.save) -> None:
        rounds.append(len(alone.validation))
        if rounds == [1, 2]:
            raise MemoryError
        save(alone, path, key)

    def install_version(number: int) -> Any:
        weights = ModelFile(tmp_path / "joint.safetensors", "desk", number, None)
        return install(home.models, weights, None, recipe.training, site.settings)

    def progress() -> compare.Comparison:
        return compare.Comparison(site, site.members.known()[0], installed(home.models))

    monkeypatch.setattr(Alone, "save", save)
    joint = install_version(2)
    with pytest.raises(MemoryError):
        LocalTraining(site).run()
    assert "north: Warning: the joint model has memorised" in capsys.readouterr().out
    total = 2 + progress().state["tuning_rounds"]
    assert f"(1 of {total} rounds done)" in " ".join(progress().describe())
    LocalTraining(site).run()
    report, tuned = progress().shareable() or {}, installed(home.models) or {}
    assert report["memorisation"]["auc"] >= 0.99 and report["memorisation"]["recital"] == "detected"
    scored = progress().state["answer_scores"]
    assert list(scored["models"]) == ["base", "alone", "joint"] and 0 < scored["examples"] <= report["examples"]
    assert "ROUGE-L" in " ".join(progress().describe()) and "rouge_l" not in str(report)
    with_labels = progress()
    with_labels.state["answer_scores"]["majority_accuracy"] = 0.8
    assert "Always predicting the most common label has an accuracy of 0.800." in with_labels.describe()
    assert "with redaction" in list(progress().describe())[-2]
    assert tuned["use"] == "ollama run desk" and tuned["ollama"] != joint["ollama"]
    assert commands.run(["model", "export", "desk", str(tmp_path / "adapter"), "--as", "peft"]) == 0
    assert "It has no privacy guarantee" in (tmp_path / "adapter/README.md").read_text()
    assert (tmp_path / "adapter/adapter_model.safetensors").exists()

    install_version(3)
    LocalTraining(site).run()
    assert rounds == [1, 2, *range(2, total + 1)], "only the lost round was repeated"
    assert sorted(path.name for path in home.models.glob("desk-*")) == ["desk-2-tuned", "desk-3", "desk-3-tuned"]
    file.write_text(file.read_text() + "Where?,today\n")
    install_version(4)
    LocalTraining(site).run()
    assert rounds[total + 1 :] == [*range(1, 3 + progress().state["tuning_rounds"])]


def test_a_comparison_is_not_reused_after_a_consent_to_expected_words(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    from chat_bases import TEMPLATES, chat_on, write_base

    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    (file := tmp_path / "chats.csv").write_text("question,answer\n" + "".join(f"{n}?,today\n" for n in range(40)))
    recipe, weights = chat_on(write_base(tmp_path / "base", TEMPLATES["turns"][0])), tmp_path / "joint.safetensors"
    module_model(recipe.build()).save(weights)
    site = saved_site("north", file=str(file), split_salt="salt", training=recipe.training, redact=True)
    site.folder.comparison.mkdir()
    (site.folder.comparison / "joint.safetensors").symlink_to(weights)
    monkeypatch.setattr("federated._site.model.tune.installed", lambda _: {"training": recipe.training, "version": 2})
    monkeypatch.setattr(LocalTraining, "download", lambda self: ({}, 2, 0))

    def work(has_consent: bool) -> MemberTraining:
        site.settings = replace(site.settings, learns_expected_words=has_consent)
        local = LocalTraining(site)
        local.data.read()
        return MemberTraining(local, local.data.largest)

    work(has_consent=False).save(tuning_rounds=3)
    assert "tuning_rounds" in work(has_consent=False).state
    assert "tuning_rounds" not in work(has_consent=True).state


def points(seed: int, centre: float, rows: int) -> Any:
    x = torch.randn(rows, 30, generator=torch.Generator().manual_seed(seed)) + centre
    return torch.utils.data.TensorDataset(x, ((x * (-1) ** torch.arange(30)).sum(1) > 0).long())


def test_simulate_compares_a_model_of_ones_own(capsys: pytest.CaptureFixture[str]) -> None:
    sizes = set()

    def train(net: Any, task: federated.Task) -> None:
        x, y = task.data["train"].tensors if isinstance(task.data, dict) else task.data.tensors
        sizes.add((task.host_id, len(y)))
        optimizer = torch.optim.SGD(net.parameters(), task.learning_rate)
        for _ in range(task.local_epochs):
            optimizer.zero_grad()
            (torch.nn.functional.cross_entropy(net(x), y) + task.proximal(net)).backward()
            optimizer.step()

    torch.manual_seed(0)
    sites = {"large": points(1, 0, 2000), "small": {"train": points(2, 0.2, 20), "test": points(3, 0.2, 200)}}
    config: Any = {"rounds": 3, "local_epochs": 10, "learning_rate": 1, "show": False}
    run = federated.simulate("own", torch.nn.Linear(30, 2), train, sites=sites, compare=True, **config)
    said = capsys.readouterr().out
    assert "large, on its 400 held-out examples" in said and "small, on its 200 held-out examples" in said
    assert (run.comparison["small"]["verdict"], run.comparison["large"]["verdict"]) == ("paid", "did not pay")
    assert sizes == {("large", 1600), ("large", 1280), ("small", 20), ("small", 16)}


def test_simulate_uses_the_loss_of_evaluate() -> None:
    def train(net: Any, task: federated.Task) -> None:
        net["mean"] = np.array([np.mean(task.data)])

    def evaluate(net: Any, task: federated.Task) -> dict[str, float]:
        return {"loss": float(np.abs(task.data - net["mean"]).mean())}

    draw = np.random.default_rng(0)
    given: Any = {"sites": {"a": draw.normal(0, 1, 300), "b": draw.normal(9, 1, 300)}, "rounds": 1, "show": False}
    report = federated.simulate(
        "mean", {"mean": np.zeros(1)}, train, evaluate=evaluate, compare=True, **given
    ).comparison
    assert report["a"]["verdict"] == "did not pay" and report["a"]["models"]["joint"]["loss"] > 4
    for changes, message in (
        ({}, "needs the loss of each example"),
        ({"compare": "yes"}, "the compare argument must be True or False"),
        ({"sites": {"a": [1] * 9}}, "at least 10 examples"),
        ({"sites": {"a": set(range(20))}}, "data of type set"),
        ({"sites": {"a": ([1] * 20, [2] * 30)}}, "differ in length"),
    ):
        with pytest.raises(FederatedError, match=message):
            federated.simulate("mean", {"mean": np.zeros(1)}, train, **{**given, "compare": True, **changes})


@pytest.mark.parametrize("config", [{}, {"warmup_rounds": 3}])
def test_simulate_compares_a_trainer(config, tmp_path: Path, monkeypatch) -> None:
    from test_trainers import ROWS, trainer

    monkeypatch.setattr(Alone, "best", (1, 0))
    given = {"sites": {"a": ROWS}, "rounds": 1, "compare": True, "show": False, **config}
    run = federated.simulate("trainer", trainer(tmp_path), **given)
    base, alone, joint, tuned = (model["loss"] for model in run.comparison["a"]["models"].values())
    assert len({base, alone, tuned}) == 3 and alone == pytest.approx(joint), "one site and one round are the same"


def test_data_keep_their_type() -> None:
    kinds, x, y = torch.utils.data, np.arange(20.0)[:, None], np.arange(20)
    assert take({"x": x, "y": y, "name": "north"}, [3])["name"] == "north"
    assert [part.tolist() for part in take((x, y), [3, 5])] == [[[3], [5]], [3, 5]]
    parts = split(kinds.DataLoader(kinds.ConcatDataset([points(0, 0, 10)] * 2), 4, shuffle=True), "data")
    assert [len(y) for _, y in parts.trained] == [4] * 4 and len(parts.held_out.dataset) == 4
