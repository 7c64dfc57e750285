"""Tests fed simulate: how it divides rows, its figures, a small run of each recipe, and what it leaves behind."""

import errno
import json
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace
from xml.etree import ElementTree

import numpy as np
import pandas as pd
import pytest
from conftest import package_programs
from scipy import stats
from sklearn.metrics import log_loss, roc_auc_score
from support.coordinator import TREE
from support.waiting import until

import federated
from federated._client.stored_versions import StoredVersion
from federated._commands import run, simulate
from federated._evaluate import losses
from federated._evaluate.scoring.measures import row_share
from federated._evaluate.verdict import direction
from federated._local.fed_simulate import partition, saving
from federated._local.fed_simulate.consortium import Consortium
from federated._local.fed_simulate.forks import Fork
from federated._local.fed_simulate.loss_report import figure_text
from federated._util.statistics.intervals import auc_figure, mean_figure

HOSPITALS = "patients.csv --by hospital --target died"


@pytest.fixture(autouse=True)
def workspace(monkeypatch):
    """Work in a folder that the server's user can enter, with a home and an Ollama that must stay untouched."""
    with tempfile.TemporaryDirectory(dir="/tmp") as name, monkeypatch.context() as patch:
        os.chmod(name, 0o755)
        patch.chdir(name)
        patch.setenv("PATH", f"{package_programs(Path(name, 'bin'))}:{os.environ['PATH']}")
        Path("bin/ollama").write_text(f"#!/bin/sh\ntouch {name}/home/ollama\n")
        Path("bin/ollama").chmod(0o755)
        for variable, folder in {"XDG_CONFIG_HOME": "home", "XDG_DATA_HOME": "home", "TMPDIR": "tmp"}.items():
            Path(folder).mkdir(exist_ok=True)
            patch.setenv(variable, f"{name}/{folder}")
        Path("tmp").chmod(0o1777)
        patch.setattr(tempfile, "tempdir", f"{name}/tmp")
        patch.setenv("TORCHINDUCTOR_CACHE_DIR", f"{name}/torch")
        yield


@pytest.fixture
def patients():
    """Write two rows for each patient. Half of the patients visit both hospitals."""
    draw = np.random.default_rng(0)
    rows = pd.DataFrame({"patient_id": np.arange(440) // 2, "hospital": draw.choice(["north", "Zürich"], 440)})
    rows["age"] = draw.uniform(20, 90, 440).round(1)
    rows["died"] = np.where(rows.age + draw.normal(0, 15, 440) > 60, "yes", "no")
    rows.to_csv("patients.csv", index=False)
    return rows


def leftovers():
    """Return the files in the home and the temporary folder, and the processes that name the latter."""
    found = [*Path("home").iterdir(), *Path("tmp").iterdir()]
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):
            if bytes(Path("tmp").absolute()) in (command := file.read_bytes()):
                found.append(command)
    return found


def check_result(folder="simulation"):
    """Check the promises of every run, and return the comparison by model."""
    assert leftovers() == []
    for name in ("README.md", "report.html"):
        assert "simulated: no privacy guarantee" in Path(folder, name).read_text()
    file = Path(folder, "comparison.json")
    return {row["model"]: row for row in json.loads(file.read_text())["models"]} if file.exists() else {}


def printed_command(page, test="test_study.py"):
    return re.search(rf"{test} -->\n```sh\n(.*?)\n```", (TREE / page).read_text(), re.DOTALL)[1]


def fed(arguments):
    return run(shlex.split(arguments))


def sites_of(arguments):
    return simulate.read_sites(simulate.parse(simulate.parser(), shlex.split(arguments)))


def cells(sheets, column):
    return [row.values[column] for sheet in sheets for row in sheet.rows]


@pytest.mark.parametrize("division", ["--by hospital", "--sites 3"])
def test_no_person_is_on_both_sides(patients, division):
    sites = sites_of(f"patients.csv --target died {division}")
    kept, tests = partition.set_aside(sites, "patient_id")
    trained, tested = cells(kept.values(), "patient_id"), cells(tests.values(), "patient_id")
    assert set(trained).isdisjoint(tested) and sorted(map(int, trained + tested)) == list(patients.patient_id)
    assert all(abs(len(kept[name].rows) - 0.8 * len(sites[name].rows)) <= 2 for name in sites)
    assert cells(partition.set_aside(sites, "patient_id")[1].values(), "patient_id") == tested


def test_random_sites_share_no_person(patients):
    sites = sites_of("patients.csv --target died --sites 3")
    assert sorted(len(set(cells([sheet], "patient_id"))) for sheet in sites.values()) == [73, 73, 74]


def test_identical_texts_stay_together():
    Path("notes.csv").write_text("text,label\n" + "".join(f"note {n % 30},{'ab'[n % 2]}\n" for n in range(90)))
    kept, tests = partition.set_aside(sites_of("notes.csv --recipe text --sites 2"), None)
    tested = cells(tests.values(), "text")
    assert len(tested) == 18 and set(tested).isdisjoint(cells(kept.values(), "text"))


def test_suspected_notes_stay_out_of_the_sites_conversations():
    turns = [
        ("customer", "Where is order {}?", "x"),
        ("agent", "Refuse this rude caller.", "y"),
        ("agent", "Soon.", "x"),
    ]
    rows = [(n, role, text.format(n), kind) for n in range(40) for role, text, kind in turns]
    pd.DataFrame(rows, columns=["ticket", "role", "text", "kind"]).to_csv("log.csv", index=False)
    command = "log.csv --sites 2 --recipe chat --base some/model"
    learned = str(cells(sites_of(command).values(), "messages"))
    assert "Soon." in learned and "rude" not in learned


def test_renamed_sites_and_unused_rows_are_reported(patients, capsys):
    patients.loc[:29, "hospital"] = ["東京"] * 20 + ["tiny"] * 6 + [""] * 4
    patients.to_csv("patients.csv", index=False)
    assert list(sites_of(HOSPITALS)) == ["Zurich", "north", "site"]
    output = capsys.readouterr().out
    assert 'no value in "hospital": 4.' in output and "15 rows: tiny." in output and '"東京" is called site' in output


def test_accuracy_has_wilsons_interval_and_copies_add_nothing():
    correct = np.arange(50.0) < 41
    expected = pytest.approx([0.82, *stats.binomtest(41, 50).proportion_ci(method="wilson")], abs=1e-4)
    for copies in (1, 4):
        assert [*row_share(correct.repeat(copies), np.arange(50).repeat(copies)).figure.values()] == expected


def test_auc_has_delongs_interval_with_ties():
    positive = np.arange(80) < 25
    scores = np.random.default_rng(0).normal(positive).round()
    wins = (np.sign(scores[positive, None] - scores[~positive]) + 1) / 2
    auc, error = roc_auc_score(positive, scores), np.hypot(stats.sem(wins.mean(0)), stats.sem(wins.mean(1)))
    bounds = stats.logistic.cdf(stats.norm.interval(0.95, stats.logistic.ppf(auc), error / auc / (1 - auc)))
    assert [*auc_figure(scores, positive, np.arange(80)).values()] == pytest.approx([auc, *bounds], abs=1e-4)


@pytest.mark.parametrize("effect", [0, 1.5])
@pytest.mark.parametrize(
    ("persons", "cases", "visits"), [(100, 50, 1), (50, 20, 5), (150, 3, 1), (150, 6, 1), (99, 5, 4)]
)
def test_intervals_cover_the_truth(persons, cases, visits, effect):
    draw, groups = np.random.default_rng(0), np.arange(persons).repeat(visits)
    positive, covered = groups < cases, []
    truths = stats.norm.cdf(effect / 2**0.5), stats.norm.cdf(effect / 2), 1
    for _ in range(1000):
        noise = 0.9**0.5 * draw.normal(size=persons)[groups] + 0.1**0.5 * draw.normal(size=len(groups))
        scores = effect * positive + noise
        found = (
            auc_figure(scores, positive, groups),
            row_share((scores > effect / 2) == positive, groups).figure,
            mean_figure(noise**2, np.ones(len(groups)), groups),
        )
        covered.append([one["low"] <= truth <= one["high"] for one, truth in zip(found, truths, strict=True)])
    assert min(np.mean(covered, axis=0)) > 0.92


@pytest.mark.parametrize(("persons", "gain", "expected"), [(60, 0, 0), (60, 1, 1), (60, -1, -1), (9, 1, 0)])
def test_a_gain_counts_persons_and_is_usually_right(persons, gain, expected):
    draw, groups, right = np.random.default_rng(0), np.arange(persons).repeat(4), 0
    ones = np.ones(len(groups))
    for _ in range(400):
        alone, federated = (
            losses.Tested(draw.gamma(4, 0.25, persons)[groups] + shift, ones, ones * np.nan, None)
            for shift in (gain, 0)
        )
        right += direction(losses.gain_over(alone, federated, groups), 1) == expected
    assert right > 0.92 * 400


def test_the_manuals_command_scores_the_saved_model_on_unseen_persons(patients, monkeypatch, capsys):
    parts, join = {}, Consortium.join

    def record_and_join(consortium, arguments, *more):
        files = {name: words[0] for name, words in arguments.items()} | {"draft": consortium.folder / "sample.csv"}
        parts.update({name: set(pd.read_csv(file).patient_id) for name, file in files.items()})
        join(consortium, arguments, *more)

    monkeypatch.setattr(Consortium, "join", record_and_join)
    assert fed(printed_command("docs/several-sites.md").removeprefix("fed ")) == 0
    models = check_result("result")
    assert list(models) == ["Zurich alone", "north alone", "federated", "all data pooled"]
    assert parts["draft"] == parts["north"] | parts["Zurich"]
    unseen = patients[~patients.patient_id.isin(parts["draft"])]
    said = capsys.readouterr().out
    order = [
        "The federated model is ready",
        "north alone: loss",
        "Does each site gain?",
        f"same {len(unseen)} test rows",
    ]
    assert sorted(order, key=said.index) == order
    assert all(model["auc"]["low"] > 0.6 for model in models.values())

    unseen[["age"]].to_csv("new.csv", index=False)
    assert fed("ask result/ --file new.csv") == 0
    risk, died = pd.read_csv("new-answers.csv").filter(like="yes").squeeze(), (unseen.died == "yes").to_numpy()
    expected = {
        "accuracy": np.mean((risk > 0.5) == died),
        "auc": roc_auc_score(died, risk),
        "loss": log_loss(died, risk),
    }
    assert {name: models["federated"][name]["value"] for name in expected} == pytest.approx(expected, abs=0.002)
    comparison, report = json.loads(Path("result/comparison.json").read_text()), Path("result/report.html").read_text()
    for site, hospital in zip(comparison["sites"], ("Zürich", "north"), strict=True):
        is_own = (unseen.hospital == hospital).to_numpy()
        share = (patients.drop(unseen.index).query("hospital == @hospital").died == "yes").mean()
        expected = log_loss(died[is_own], risk[is_own]), log_loss(died[is_own], np.full(is_own.sum(), share))
        found = [site["models"][name]["loss"]["value"] for name in ("federated", "trivial")]
        assert site["test_rows"] == is_own.sum() and found == pytest.approx(expected, abs=0.002)
    assert comparison["test_groups"] == pytest.approx(unseen.patient_id.nunique())
    (quote,) = re.findall('(?s)<section class="quote">.*?</section>', report)
    assert figure_text(models["federated"]["auc"]) in quote
    plots = [ElementTree.fromstring(svg).get("aria-label") for svg in re.findall("(?s)<svg.*?</svg>", report)]
    assert plots == ["Gain by site, with 95% intervals", "Calibration", "ROC curve"]
    again = "patients.csv --by hospital --target died --option columns=@result/columns.json"
    assert simulate.parse(simulate.parser(), again.split()).options["columns"][1]["name"] == "age"


def test_a_regression_on_mixed_files_equals_the_pooled_fit(patients, capsys):
    rows = pd.DataFrame({"age": patients.age, "dose": np.random.default_rng(1).normal(patients.age / 2, 9).round(2)})
    rows[:200].to_excel("north.xlsx", index=False)
    rows[200:].to_csv("south.csv", sep=";", decimal=",", index=False)
    Path("simulation").write_text("earlier")
    assert fed("simulate north.xlsx south.csv --recipe regression --target dose") == 0
    assert check_result("simulation-2") == {} and Path("simulation").read_text() == "earlier"
    said = capsys.readouterr().out
    assert "no verdict by site" in said and "--recipe table" in said and "is not a number" not in said
    adjusted, found = re.findall(r"^age +(\S+) +(\S+)", said, re.MULTILINE)
    within = rows - rows.groupby(np.arange(len(rows)) < 200).transform("mean")
    assert float(adjusted[0]) == pytest.approx(stats.linregress(within.age, within.dose).slope, rel=0.001)
    fit = stats.linregress(rows.age, rows.dose)
    assert [*map(float, found)] == pytest.approx([fit.slope, fit.stderr], rel=0.001)


def test_texts_without_a_comparison_train_on_all_rows(capsys):
    from test_text import notes

    pd.DataFrame(notes(0, 80), columns=["text", "label"]).drop_duplicates()[:60].to_csv("notes.csv", index=False)
    assert fed("simulate notes.csv --sites 2 --target label --rounds 1 --compare no") == 0
    said = capsys.readouterr().out
    assert check_result() == {} and said.count(": 30 examples") == 2
    assert "too few rows for a verdict" in said and re.search(r"AUC is \S+ .* on \d held-out rows", said)
    assert fed("ask simulation/ cough") == 0


@pytest.mark.parametrize("option", ["", "--redact no"])
def test_simulated_sites_redact_texts_as_real_ones_do(option, capsys):
    from test_rare_words import has_name
    from test_text import notes

    rows = [(f"{text} name{number}", label) for number, (text, label) in enumerate(notes(0, 80))]
    pd.DataFrame(rows, columns=["text", "label"]).to_csv("notes.csv", index=False)
    assert fed(f"simulate notes.csv --sites 2 --target label --rounds 1 --compare no {option}") == 0
    said, net = capsys.readouterr().out, federated.load("simulation").net
    named = sum(has_name(net, row) for row in rows)
    assert (
        (named > 50 and "redact rare" not in said and option in said) if option else named < 5 and "redact rare" in said
    )


@pytest.mark.skipif(sys.platform != "linux", reason="sites are forks only on Linux")
def test_a_fork_does_not_wait_for_the_threads_of_its_parent(monkeypatch):
    import tokenizers
    import torch

    def work():
        tokenizer.encode_batch(["a"] * 64)
        return int(torch.ones(10**6).exp().min() < 2)

    tokenizer = tokenizers.Tokenizer(tokenizers.models.WordLevel({"a": 0}, "a"))
    monkeypatch.setenv("TOKENIZERS_PARALLELISM", "true")
    threads = torch.get_num_threads()
    torch.set_num_threads(2)
    try:
        work()
        fork = Fork(work, Path("log"), {**os.environ, "OMP_NUM_THREADS": "2"}, 2)
    finally:
        torch.set_num_threads(threads)
    with fork.stdin:
        until(lambda: fork.poll() is not None)
    assert fork.returncode == 0, Path("log").read_text()


def test_folders_of_images():
    from test_image import write_base, write_images

    write_base(Path("base"), "dinov2")
    for seed, name in enumerate(("north", "south")):
        write_images(Path(name), 10, seed)
    assert fed("simulate north south --base base --rounds 1") == 0
    assert check_result()["federated"]["rows"] == 2 * len([*Path("north").glob("*/*")]) * 4 // 5
    assert fed("ask simulation/ north") == 0


def test_chat_in_two_layouts(capsys):
    from chat_bases import TEMPLATES, write_base

    write_base(Path("base"), TEMPLATES["turns"][0])
    rows = (f"{n},{role},Hello {n}\n" for n in range(0, 50, 2) for role in ("user", "assistant"))
    Path("x.csv").write_text("conversation_id,role,content\n" + "".join(rows))
    # Each layout has only five test rows.
    Path("y.jsonl").write_text(
        "".join(f'{{"prompt": "Hello {n}", "completion": "Hello {n}"}}\n' for n in range(1, 50, 2))
    )
    assert fed("simulate x.csv y.jsonl --base base --rounds 1 --redact no") == 0
    models = check_result()
    assert [model["rows"] for model in models.values()] == [0, 20, 20, 40, 40]
    assert models["base model"]["loss_above_federated"]["low"] > 0
    said, report = capsys.readouterr().out, Path("simulation/report.html").read_text()
    assert len(re.findall("--rounds [23]", said)) == 1
    assert said.index("before: ") < said.index("Training for the comparison")
    assert models["x alone"]["loss"]["high"] < models["base model"]["loss"]["value"]
    assert all(text in said and text in report for text in ("Memorisation of", "Forgetting: "))
    sample, *_ = json.loads(Path("simulation/comparison.json").read_text())["chat"]["answers"]
    assert fed(f"ask simulation/ '{sample['question']}' --compare --max-new-tokens 48") == 0
    asked = capsys.readouterr().out
    assert asked.index("base") < asked.index("federated")
    assert fed("ask simulation/ Hello --compare 1") == 1 and "simulation/report.html" in capsys.readouterr().err


@pytest.mark.parametrize(
    "options",
    [
        "--recipe regression --group id --target y --time days --like s.csv --columns id,y,days --map y:2=1",
        "--recipe regression --target y --exposure years --like s.csv --missing x=0 --ignore z --answer header=yes",
        "--recipe chat --base some/model --revision v1 --option rank=4",
    ],
)
def test_the_commands_for_real_sites_repeat_the_options(options):
    args = simulate.parse(simulate.parser(), ["a.csv", "b.csv", *options.split()])
    assert f"  fed workload create study {options}" in simulate.next_steps(args, {}, Path("out"), ["a", "b"])


@pytest.mark.parametrize("task", ["--target note", "--answer prompt=visit --answer completion=note --compare no"])
def test_a_chat_model_remembers_its_columns(task, capsys):
    from chat_bases import TEMPLATES, write_base

    write_base(Path("base"), TEMPLATES["turns"][0])
    rows = (f"{n},ward{n % 2},  Write to a{n}@example.org soon,What brings you here {n // 4}?\n" for n in range(60))
    Path("x.csv").write_text("ID,ward,note,visit\n" + "".join(rows))
    assert fed(f"simulate x.csv --by ward --recipe chat --base base --rounds 1 --redact yes {task}") == 0
    said = capsys.readouterr().out
    assert "note, visit. Not used: ID." in said and "Redacted before training (e-mail addresses: " in said
    assert ("⟦  Write to" if "--target" in task else "⟦Write to") in said
    assert fed("ask simulation/ --file x.csv --max-new-tokens 1") == 0
    assert "0 of 60 answers match exactly" in capsys.readouterr().out


def test_real_chat_sites_get_the_answers_about_their_files():
    args = simulate.parse(simulate.parser(), ["a", "b", "--recipe=chat", "--base=some/model", "--answer=prompt=Q 1"])
    assert "  fed join HOST:7432 FILE --answer 'prompt=Q 1'" in simulate.next_steps(args, {}, Path("out"), ["a", "b"])


@pytest.mark.cold
@pytest.mark.parametrize(
    "number", [signal.SIGINT, *(pytest.param(one, marks=pytest.mark.slow) for one in (signal.SIGTERM, signal.SIGKILL))]
)
def test_a_signal_leaves_nothing_behind(patients, number):
    command = ["fed", "simulate", *HOSPITALS.split(), "--rounds=10000"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, start_new_session=True) as process:
        try:
            assert any(line.startswith("  round ") for line in process.stdout) and leftovers()
        finally:
            os.killpg(process.pid, number)
        process.communicate()
    if number == signal.SIGKILL:
        until(lambda: not leftovers(), log=leftovers)
    else:
        assert process.returncode == 130 and leftovers() == [] and not Path("simulation").exists()


def test_a_failure_after_training_keeps_and_names_the_weights(patients, monkeypatch, capsys):
    def fail(*_, **__):
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(StoredVersion, "save_folder", fail)
    assert fed(f"simulate {HOSPITALS} --rounds 1 --compare no") == 1 and leftovers() == []
    assert "weights are kept in simulation/model.safetensors" in capsys.readouterr().out
    assert fed("ask simulation/model.safetensors --file patients.csv") == 0


def test_what_would_fail_later_stops_before_training(patients, monkeypatch, capsys):
    monkeypatch.setattr(simulate, "start_sites", lambda *_: sys.exit(0))
    patients["weight"] = np.random.default_rng(0).normal(75, 8, len(patients)).round(1)
    patients.to_csv("sample.csv", index=False)
    patients.loc[patients.hospital == "north", "weight"] *= 2.2
    patients.to_csv("patients.csv", index=False)
    command = f"simulate {HOSPITALS} --like sample.csv --ignore hospital"
    assert fed(command) == 1
    assert re.search(r'"north".*--answer\s+values:weight=right', capsys.readouterr().err, re.DOTALL)
    with pytest.raises(SystemExit, match="0"):
        fed(f"{command} --answer values:weight=right")
    monkeypatch.setattr(saving.shutil, "disk_usage", lambda _: SimpleNamespace(free=1000))
    assert fed(command) == 1 and "choose another disk" in capsys.readouterr().err


def test_an_earlier_result_is_not_overwritten(patients, capsys):
    Path("result").mkdir()
    Path("result/report.html").write_text("earlier")
    assert fed(f"simulate {HOSPITALS} --out result") == 1 and "already exists" in capsys.readouterr().err
    assert [file.read_text() for file in Path("result").iterdir()] == ["earlier"]


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("", "one file or folder is one site"),
        ("./patients.csv", "is given twice"),
        ("--sites 1", "--sites must be between 2 and 32, but is 1"),
        ("--by clinic", 'no column "clinic"'),
        ("--by age", "at least 15 rows each"),
    ],
)
def test_a_mistake_is_explained(patients, options, message, capsys):
    with suppress(SystemExit):
        assert fed(f"simulate patients.csv {options} --target died") != 0
    assert message in capsys.readouterr().err and not Path("simulation").exists()
