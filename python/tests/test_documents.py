"""Tests the recipe `text` without a base, text files, and the manual's legal example."""

import csv
import json
import random
import shutil
from pathlib import Path

import pytest
import test_text
import torch
from support.coordinator import token, url  # noqa: F401 - a fixture
from support.waiting import while_running
from test_document_formats import write_pdf
from test_hospitals import MANUAL, command_in
from test_join import fed, said
from test_record_privacy import task
from test_text import bert  # noqa: F401

import federated
from federated import FederatedError
from federated._commands import run
from federated._read import Row, Sheet, read
from federated._read.conversations.formats import conversations
from federated._site import dataset
from federated._site.consent.dry_run import DryRunTask
from federated.recipes import Examples, new_training, recipe_of, with_privacy
from federated.recipes.classifier.label_sets import label_sets
from federated.recipes.privacy import PrivateTrainer
from federated.recipes.text.linear import INTERCEPT_RATE, CentredSGD, NgramNetwork
from federated.recipes.text.ngrams import BUCKETS, TOKEN, hashed_ngrams

CLAUSES = {
    "Audit Rights": "licensor may inspect accounting records during business hours",
    "Cap On Liability": "aggregate liability never exceeds amounts previously received",
    "Insurance": "supplier maintains comprehensive insurance coverage throughout",
}
LABELS = list(CLAUSES)


def contract(seed, clauses):
    """Return a text whose clauses come after more words than an encoder reads."""
    preamble = random.Random(seed).choices(["the", "party", "shall", "agree", "hereby", "of"], k=300)
    return " ".join([*preamble, *map(CLAUSES.get, clauses)])


def write_table(path, rows):
    with path.open("w", newline="") as file:
        csv.writer(file).writerows(rows)
    return path


def write_firm(folder, annotated):
    (folder / "texts").mkdir(parents=True)
    rows = [["path", *annotated]]
    for number in range(48):
        clauses = [label for bit, label in enumerate(LABELS) if number >> bit & 1]
        (folder / f"texts/{number}.txt").write_text(contract(f"{folder.name}{number}", clauses))
        rows.append([f"texts/{number}.txt", *("yes" if label in clauses else "no" for label in annotated)])
    return write_table(folder / "contracts.csv", rows)


@pytest.fixture
def folder(tmp_path):
    for label in LABELS:
        (tmp_path / "texts" / label).mkdir(parents=True)
        for number in range(6):
            (tmp_path / f"texts/{label}/{number}.txt").write_text(contract(number, [label]))
    return tmp_path / "texts"


def ngram_recipe(**options):
    return recipe_of(new_training("text", **{"labels": LABELS, **options}), "north")


def account(recipe, path, **answers):
    return "\n".join(dataset.account(*dataset.load(recipe, path, answers)))


def test_the_features_of_saved_models_do_not_change():
    indexes, values = hashed_ngrams("No LIABILITY, no")
    # "no" twice, "liability", and two pairs of 12 bytes.
    weights = torch.tensor([0.375, 0.375, 1.6931 / 4, 1])
    assert sorted(abs(values)) == pytest.approx((weights / weights.norm()).tolist(), abs=1e-4)
    assert (indexes * (2 * (values > 0) - 1)).tolist() == [-8125, -8245, 10271, 11468]
    assert TOKEN.findall("合同 हिन्दी, größe👍") == ["合", "同", "हिन्दी", "größe", "👍"]
    assert not len(hashed_ngrams("?!")[0])


@pytest.mark.parametrize("is_private", [False, True])
def test_a_step_equals_sgd_on_centred_vectors(is_private):
    vectors, truth = torch.rand(6, BUCKETS, generator=torch.manual_seed(0)) / 70, torch.tensor([0, 0, 0, 0, 1, 1])
    net, plain, centre = NgramNetwork(2, 1, is_private), NgramNetwork(2, 1, False).linear, vectors.mean(0)
    reference = torch.optim.SGD([{"params": plain.weight}, {"params": plain.bias, "lr": INTERCEPT_RATE}], lr=1)
    for model, inputs, optimizer in 3 * [
        (net, vectors, CentredSGD(net, centre, 1)),
        (plain, vectors - centre, reference),
    ]:
        optimizer.zero_grad()
        torch.nn.functional.cross_entropy(model(inputs), truth).backward()
        optimizer.step()
    torch.testing.assert_close(net(vectors), plain(vectors - centre))


def test_the_end_of_a_long_text_is_learned():
    examples = [(contract(number, [LABELS[number % 3]]), number % 3) for number in range(60)]
    net = (recipe := ngram_recipe()).build()
    recipe.train(net, DryRunTask(Examples(examples[:30], [], {}), {**recipe.config, "seed": 0}))
    assert recipe.report(net, examples[30:])["metrics"]["accuracy"] == 1


def test_training_neither_writes_nor_reads_the_stored_centre():
    def trained(stored):
        examples = [(contract(number, [LABELS[number % 3]]), number % 3) for number in range(12)]
        net = (recipe := ngram_recipe()).build()
        net.centre.fill_(stored)
        recipe.train(net, DryRunTask(Examples(examples, [], {}), {**recipe.config, "seed": 0}))
        assert (net.centre == stored).all()
        return net.linear.weight

    assert torch.equal(trained(0), trained(1e-5))


@pytest.mark.parametrize("multi_label", [False, True])
def test_record_level_privacy_sends_only_trained_weights(multi_label, tmp_path):
    recipe = recipe_of(with_privacy(ngram_recipe(labels=test_text.LABELS, multi_label=multi_label).training, 3, {}))
    file = write_table(tmp_path / "notes.csv", [("text", "label"), *test_text.notes(0, 600)])
    data, net = dataset.load(recipe, file, {"annotated": "all"})[1], recipe.build()
    trainer = PrivateTrainer(recipe)
    trainer.train(net, task(data, **{**recipe.privacy, "noise_multiplier": 0.1}))
    assert list(net.state_dict()) == ["linear.weight", "linear.bias"]
    assert trainer.accuracy(net, data.held_out) > 0.9


def test_every_file_of_a_folder_is_used_or_named(folder):
    files = {"a.pdf": b"%PDF-1.7", "b.png": b"\x89PNG", ".c": b"x", "d.txt": b" ", "e.txt": "Größe".encode("utf-16")}
    for name, content in files.items():
        (folder / "Insurance" / name).write_bytes(content)
    shutil.copy(folder / "Audit Rights/0.txt", folder / "Insurance/copy.txt")
    shown = account(ngram_recipe(), folder)
    for part in ("24 in all, 4 left out", "a.pdf: damaged", "b.png: a scan", ".c: hidden", "d.txt: no text"):
        assert part in shown
    assert "different labels: 1, such as Audit Rights/0.txt and Insurance/copy.txt" in shown
    with pytest.raises(FederatedError, match="a subfolder for each label"):
        account(ngram_recipe(), folder / "Insurance")


def test_a_table_of_paths_follows_its_files(folder, monkeypatch):
    rows = [[f"{label}\\{number}.txt", label] for label in LABELS for number in range(7)]
    table, recipe = write_table(folder / "list.csv", [["file", "label"], *rows]), ngram_recipe()
    assert "6.txt (line 8): there is no such file" in account(recipe, table)
    before = recipe.read_data(table, {}).digest
    monkeypatch.chdir(folder)
    with table.open() as stream:
        assert recipe.read_data(Path(f"/proc/self/fd/{stream.fileno()}"), {}).digest == before
    (folder / "Insurance/0.txt").write_text("amended")
    assert recipe.read_data(table, {}).digest != before
    write_table(table, [["text", "label"], *rows])
    assert "add --answer path=text" in account(recipe, table)
    assert len(dataset.load(recipe, table, {"path": "text"})[1].left_out) == 3


def test_creator_site_and_user_learn_what_an_encoder_loses(bert, cluster, tmp_path, capsys):  # noqa: F811
    rows = [(" ".join([f"w{number}"] * 40), LABELS[number % 3]) for number in range(12)]
    file, dsn = write_table(tmp_path / "long.csv", [("text", "label"), *rows]), f"--dsn={cluster.dsn('alice')}"
    lost = "so 75.0% of the text is lost. For such texts, a workload without --base is recommended"
    create = ["workload", "create", "long", "--recipe=text", f"--like={file}", f"--base={bert}"]
    for command in ([*create, "--option=max_length=12"], ["ask", "long", f"--file={file}"]):
        assert run([*command, dsn]) == 0
        assert lost in "".join(capsys.readouterr())
    assert run(["ask", "long", rows[0][0], dsn]) == 0 and lost in capsys.readouterr().err
    assert lost in account(recipe_of(federated.connect(cluster.dsn("alice")).version("long").training), file)
    with pytest.raises(FederatedError, match='"max_length" needs a base model'):
        ngram_recipe(max_length=12)


def test_half_an_emoji_costs_a_row_only_in_a_used_column(bert, tmp_path):  # noqa: F811
    rows = [{"text": text, "label": label, "sender": "\ud83d"} for text, label in test_text.notes(0, 12)]
    rows += [{"text": text, "label": "lung"} for text in ("cough \ude00", "cough 😀")]
    (file := tmp_path / "notes.jsonl").write_text("\n".join(map(json.dumps, rows)))
    assert "1 left out.\n    line 13: invalid Unicode" in account(test_text.recipe_on(bert), file)


@pytest.mark.parametrize("written", [list, json.dumps])
def test_messages_in_a_column_of_texts_are_a_conversation(written, tmp_path):
    talk = [{"role": "user", "content": "Why?"}, {"role": "assistant", "content": "Because."}]
    rows = [{"text": cell, "system": "Be brief."} for cell in (written(talk), "[1, 2]")]
    (file := tmp_path / "talks.json").write_text(json.dumps(rows))
    assert list(conversations(read(file))[0].values()) == [
        [{"role": "system", "content": "Be brief."}, *talk],
        [{"role": "text", "content": "[1, 2]"}],
    ]


def test_the_legal_example(server, cluster, url, tmp_path, monkeypatch, capsys):  # noqa: F811
    page, dsn = MANUAL.with_name("documents.md"), f"--dsn={cluster.dsn('alice')}"
    annotated = {"ash": LABELS, "west": LABELS[:2]}
    files = {name: write_firm(tmp_path / name, labels) for name, labels in annotated.items()}
    monkeypatch.chdir(tmp_path)
    assert run([*command_in(page, "workload create clauses"), dsn]) == 0
    admin = federated.connect(url=url, token=token(cluster, "root", "admin"))
    options = {name: ["--yes", f"--compare={'yes' if name == 'west' else 'no'}"] for name in files}
    sites = [
        fed(tmp_path, "join", url, files[name], *options[name], code=admin.invite("clauses", name)) for name in files
    ]
    try:
        while_running(sites, lambda: sum(row["ready"] for row in admin.islands("clauses")) == 2)
        session = server.start("clauses", 3, seed=0, min_participants=2).wait(show=False)
        assert session.status == "completed" and session.rounds[-1]["auc"] > 0.95
        state = tmp_path / "federated/west/comparison/state.json"
        while_running(sites, lambda: state.exists() and '"verdict"' in state.read_text())
        assert "Cap On Liability" in said(fed(tmp_path, "status", "west"))
        assert run(["model", "validate", "clauses", "--folds=2", "--rounds=1", "--yes", dsn]) == 0
        assert "each counts only where it is annotated" in " ".join(capsys.readouterr().out.split())
    finally:
        for site in sites:
            site.terminate()
            site.wait()
    Path("new").mkdir()
    for name, clauses in {"0": LABELS[1:], "plain": []}.items():
        write_pdf(Path(f"new/{name}.pdf"), contract(name, clauses))
    for start in ("ask clauses new/0.pdf", "ask clauses new/"):
        assert run([*command_in(page, start), dsn]) == 0
    server.version("clauses").save("clauses-model", format="merged")
    assert capsys.readouterr().out.startswith("Cap On Liability; Insurance\n")
    assert Path("new-answers.csv").read_text().splitlines()[1].startswith("0.pdf,0.")
    for model in ("clauses-model", tmp_path / "federated/west/models/current"):
        predicted = {row["path"]: row["label"] for row in federated.load(model).predict("new/")}
        assert predicted == {"0.pdf": LABELS[1:], "plain.pdf": []}


def test_a_misspelt_label_column_is_pointed_out():
    cells = {"Insurence": "yes", "Audit Rights": "no", "client": "x"}
    sheet = Sheet(list(cells), [Row(2, cells)])
    label_sets(sheet, ["Insurance", "Audit Rights", "Audit Right 2"], {})
    (note,) = sheet.notes
    assert '"Insurence" is not used. If it means the label "Insurance"' in note
