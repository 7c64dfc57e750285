"""The model of a declared task is asked as it was trained, wherever it goes."""

# ruff: noqa: F811 - the tests take imported fixtures
import json
import os
import re
from pathlib import Path

import pandas as pd
import pytest
import torch
import transformers
from chat_bases import TEMPLATES, write_base
from test_declared import write
from test_forms import create, ollama  # noqa: F401 - a fixture

import federated
from federated._bases.loss_mask import stretches
from federated._commands import run as fed
from federated._site import dataset
from federated._site.consent.dry_run import DryRunTask
from federated._use.answerer import Answerer
from federated._use.exports.system_message import write_system
from federated.recipes import Examples, recipe_in, recipe_of
from federated.recipes.context import SiteContext

SYSTEM, DIALOGUE, ANSWER = "Write the note.", "Doctor: Any allergies? Patient: Only nuts.", "Yes it left."
ROW = {"section_header": "ALLERGY", "dialogue": DIALOGUE}
PROMPT = f"section_header:\nALLERGY\n\ndialogue:\n{DIALOGUE}"
CODE = {"section_header": "CODE", "dialogue": "today?"}
ROWS = [{**ROW, "text": ANSWER}, {**CODE, "text": "  No, no"}]
ROWS += [{"section_header": "OTHER", "dialogue": f"Visit {n}", "text": "No"} for n in range(20)]


def declared(server, folder, kind):
    base = str(write_base(folder / "base", TEMPLATES[kind][0]))
    return server.create(f"task {folder.name}", "chat", base=base, inputs=list(ROW), target="text", system=SYSTEM)


def examples_with(recipe, folder, text):
    _, data = dataset.load(recipe, write(folder / "rows.csv", ROWS), {})
    return [talk for talk in (*data.trained, *data.held_out) if re.search(text, talk[1]["content"])]


@pytest.mark.filterwarnings("ignore:.*cut off")
@pytest.mark.parametrize("kind", TEMPLATES)
def test_every_use_gives_a_row_the_same_tokens(server, cluster, tmp_path, monkeypatch, kind):
    version, prompts = declared(server, tmp_path, kind), []
    # Tuning and the comparison make their examples anew, and so does a session with noise.
    plain, tuning = (
        recipe_in(SiteContext(split_salt="a", is_tuning=is_on), version.training) for is_on in (False, True)
    )
    for recipe in (plain, tuning, plain.with_privacy()):
        (talk,) = examples_with(recipe, tmp_path, "ALLERGY")
        prompts.append(list(next(iter(stretches(recipe.sequences(talk)[0])))[1]))

    answers = Answerer.answers
    monkeypatch.setattr(
        Answerer, "answers", lambda self, rows, *_, **__: prompts.extend(rows.values()) or answers(self, rows, 1)
    )
    merged, file = version.save(tmp_path / "merged", "merged"), write(tmp_path / "test.csv", ROWS[:1])
    # A site without a system message of its own does this to each model that it installs.
    write_system(merged, None)
    assert fed(["ask", str(merged), json.dumps(ROW)]) == 0
    assert fed(["ask", version.workload, "--dsn", cluster.dsn("alice"), "--file", str(file), "--compare"]) == 0
    federated.load(merged).predict([ROW])
    # fed model export does this too, on the machine of a site.
    write_system(adapter := version.save(tmp_path / "peft", "peft"), None)
    for folder in (merged, adapter):
        tokenizer, messages = transformers.AutoTokenizer.from_pretrained(folder), [{"role": "user", "content": PROMPT}]
        prompts.append(tokenizer.apply_chat_template(messages, add_generation_prompt=True)["input_ids"])
    assert prompts == [prompts[0]] * 9 and SYSTEM in tokenizer.decode(prompts[0])


@pytest.fixture(scope="module", params=["turns", "missing"])
def export(request, cluster, tmp_path_factory):
    """Return the export of a model that has learned the first two rows."""
    server, folder = federated.connect(cluster.dsn("alice")), tmp_path_factory.mktemp("taught")
    version = declared(server, folder, request.param)
    recipe = recipe_of(version.training, "a")
    torch.manual_seed(0)
    net, data = recipe.build(), Examples(examples_with(recipe, folder, "ALLERGY|CODE"), [], {})
    recipe.train(net, DryRunTask(data, {"local_epochs": 150, "batch_size": 2, "learning_rate": 0.005, "seed": 0}))
    return server.publish(version.workload, net).save(folder / "out", "ollama")


def test_the_guides_program_gets_the_answer_of_fed_ask(export, ollama, capsys):
    guide = Path(os.environ.get("FEDERATED_TREE", Path(__file__).parents[2]), "docs/examples/notes.md").read_text()
    create(ollama, "notes", export)
    capsys.readouterr()
    exec(re.search("from openai[^`]*", guide)[0].replace("localhost:11434", ollama), {})
    assert fed(["ask", str(export), json.dumps(ROW)]) == 0
    assert capsys.readouterr().out.lstrip() == f"{ANSWER}\n{ANSWER}\n"


def test_an_export_describes_its_prompt(export):
    assert "    section_header:\n    {section_header}\n\n    dialogue:\n" in (export / "README.md").read_text()
    assert {f'SYSTEM """{SYSTEM}"""', "PARAMETER num_ctx 600"} <= {*(export / "Modelfile").read_text().split("\n")}


def test_predict_takes_rows_frames_and_files(export, tmp_path):
    model, expected = federated.load(export), [{"text": row["text"], "note": ""} for row in ROWS[:2]]
    assert model.predict([ROW, CODE]) == model.predict(write(tmp_path / "new.csv", [ROW, CODE])) == expected
    assert model.predict(pd.DataFrame([ROW], index=[7])).loc[7, "text"] == ANSWER
    assert model.predict([]) == [] and model.predict([ROW, {}])[1]["text"] is None
    with pytest.raises(federated.FederatedError, match="takes the inputs section_header, dialogue"):
        model.predict(["Only nuts."])
    with pytest.raises(federated.FederatedError, match="pass it in a list"):
        model.predict("Only nuts.")


def test_limits_are_reported_by_row(export, tmp_path, capsys):
    file, out = write(tmp_path / "test.csv", [ROWS[0], {**ROWS[0], "dialogue": "z" * 700}]), tmp_path / "out.jsonl"

    def ask(*options):
        assert fed(["ask", str(export), "--file", str(file), "--out", str(out), *options]) == 0
        return capsys.readouterr().out, [json.loads(line)["note"] for line in out.read_text().splitlines()]

    said, notes = ask()
    assert "1 of 2 answers match exactly" in said and "line 3: the prompt is" in said and "cut off" not in said
    assert not notes[0] and "context length is 600" in notes[1]
    said, notes = ask("--max-new-tokens", "2")
    assert "1 of 1 answers were cut off" in said and notes[0] == "the answer was cut off after 2 tokens"


def test_the_command_stores_no_row_of_its_sample(server, cluster, tmp_path, capsys):
    base, file = write_base(tmp_path / "base", TEMPLATES["turns"][0]), write(tmp_path / "sample.csv", ROWS)
    options = ["--recipe=chat", f"--base={base}", f"--like={file}", "--target=text", "--ignore=section_header"]
    options.append("--option=system=Yes, No")
    assert fed(["workload", "create", "drafted task", *options, "--dsn", cluster.dsn("alice")]) == 0
    said, version = capsys.readouterr().out, server.version("drafted task")
    assert "⟦No<|end|>⟧" in said and said.count("of memory") == 1 and "Visit" not in json.dumps(version.training)
    task = {"inputs": ["dialogue"], "target": "text", "max_length": 128, "system": "Yes, No"}
    assert version.training["options"] == task
    with pytest.warns(UserWarning, match="cut off"):
        (result,) = federated.load(version.save(tmp_path / "out", "merged")).predict(["Hello"])
    assert result["note"] == "the answer was cut off after 128 tokens"
