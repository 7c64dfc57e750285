"""Each recipe with a real small model from the Hugging Face Hub: one short round."""

from __future__ import annotations

import importlib
import json
import os
import re
from pathlib import Path
from typing import Any

import chat_bases
import pytest
import torch
from conftest import Desk

import federated
from federated import FederatedError
from federated import _bases as bases
from federated._island.models.adapters import module_model
from federated._island.worker import Worker
from federated._read import read
from federated.recipes import RECIPES, new_training, recipe_of

DOCS = Path(os.environ.get("FEDERATED_TREE", Path(__file__).parents[2]), "docs")
CHAT = "question,answer\n" + "".join(f"Where is parcel {n}?,At desk {n}.\n" for n in range(10)) + "Why?,\n"
TEXT = "text;label\n" + "".join(f"{word} {n};{word}\n" for n in range(6) for word in ("Red", "blue")) + "x;green\n"
TABLE = "age,ill\n" + "".join(f"{n},{'yes' if n > 50 else 'no'}\n" for n in range(30, 70)) + "700,no\n"


@pytest.fixture
def hub(monkeypatch: pytest.MonkeyPatch) -> None:
    """The Hub may be asked, although most tests do not."""
    constants = pytest.importorskip("huggingface_hub.constants")
    monkeypatch.setattr(constants, "HF_HUB_OFFLINE", False)


def described(name: str) -> dict[str, Any]:
    try:
        return bases.describe(name)
    except FederatedError as error:
        pytest.skip(str(error))


@pytest.mark.parametrize(
    ("name", "model", "options", "text", "sees"),
    [
        ("chat", "HuggingFaceTB/SmolLM2-135M-Instruct", {"rank": 2}, CHAT, r"assistant\n⟦At desk \d\.<\|im_end\|>⟧"),
        ("text", "sentence-transformers/all-MiniLM-L6-v2", {"rank": 2, "labels": ["red", "blue"]}, TEXT, "→"),
        (
            "table",
            None,
            {
                "columns": {"age": {"unit": "years", "range": [0, 100]}, "ill": {"values": ["yes", "no"]}},
                "target": "ill",
            },
            TABLE,
            r"age \d\d years  →  ill (yes|no)",
        ),
    ],
)
def test_a_short_round(
    hub: None, tmp_path: Path, name: str, model: str | None, options: dict[str, Any], text: str, sees: str
) -> None:
    (tmp_path / "data.csv").write_text(text)
    training = {**new_training(name, **options), **({"base": described(model)} if model else {})}
    recipe = recipe_of(training)
    data = recipe.examples(read(tmp_path / "data.csv", recipe.columns))
    assert len(data.left_out) == 1 and re.search(sees, recipe.show(data.trained[0]))
    torch.manual_seed(0)
    adapted = module_model(recipe.build())
    # Of a copy: these are the weights themselves.
    sent = {tensor: value.copy() for tensor, value in adapted.read(adapted.travels()).items()}
    desk = Desk(tmp_path, sent, batch_size=len(data), learning_rate=1e-3)
    Worker("north", adapted, recipe.train, recipe.evaluate, data).do(desk.files)
    assert desk.result["evaluation"]["loss"] > 0 and desk.result["num_samples"] == len(data)
    trained = adapted.read(sent)
    assert any((trained[tensor] != sent[tensor]).any() for tensor in sent)


def test_only_answers_are_learned(hub: None) -> None:
    chat: Any = recipe_of({"recipe": "chat", "base": described("HuggingFaceTB/SmolLM2-135M-Instruct")})
    talk = [
        {"role": role, "content": text}
        for role, text in (("user", "A?"), ("assistant", "B"), ("user", "C?"), ("assistant", "D"))
    ]
    ids, labels = chat.sequences(talk)[-1]
    assert len(ids) == len(labels)
    assert chat.tokenizer.decode([label for label in labels if label >= 0]) == "B<|im_end|>D<|im_end|>"
    # The same loss as the model's own, also beside a shorter conversation.
    net = chat.build().float()
    own = {}
    with torch.no_grad():
        for messages in (talk, talk[:2]):
            ids, labels = (torch.tensor([list(part)]) for part in chat.sequences(messages)[-1])
            own[int((labels[:, 1:] >= 0).sum())] = float(net(input_ids=ids, labels=labels).loss)
        found = float(chat_bases.token_loss(chat, net, [talk, talk[:2]]))
    assert found == pytest.approx(sum(count * loss for count, loss in own.items()) / sum(own), rel=1e-4)


def test_a_wrong_base_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "config.json").write_text("{}")
    (tmp_path / "model.safetensors").write_text("weights")
    known = bases.describe(str(tmp_path))
    assert bases.fetch({**known, "name": str(tmp_path)}) == tmp_path
    (tmp_path / "model.safetensors").write_text("others")
    with pytest.raises(FederatedError, match=r"does not match the workload's base model.*model.safetensors differs"):
        bases.fetch({**known, "name": str(tmp_path)})
    # In place of the Hub, whose commit this folder does not have.
    monkeypatch.setenv("FEDERATED_BASE", str(tmp_path))
    assert bases.describe("clinic/base").keys() == {"name", "files"}
    monkeypatch.setenv("FEDERATED_BASE", str(tmp_path / "none"))
    with pytest.raises(FederatedError, match=r"FEDERATED_BASE is .* which is not a folder"):
        bases.describe("clinic/base")


TABLE = {"recipe": "table", "recipe_revision": 3}


@pytest.mark.parametrize(
    ("training", "message"),
    [
        ({"recipe": "cake"}, f'there is no recipe "cake"; use {", ".join(RECIPES)}'),
        ({"recipe": "no.such:Thing"}, "cannot be loaded"),
        ({"recipe": ":Thing"}, "cannot be loaded"),
        ({"recipe": "json:dumps"}, "is not a subclass of federated.recipes.Recipe"),
        ({"recipe": "federated.recipes:Recipe"}, "does not define build, example_losses, examples, show"),
        ({**TABLE, "options": {"target": "x"}}, 'needs the option "columns"'),
        ({**TABLE, "options": {"colour": 1}}, 'has no option "colour"'),
        (
            {**TABLE, "options": {"columns": {}, "target": "x", "hidden": "many"}},
            "hidden\" is 'many', but must be",
        ),
        ({"recipe": "chat", "options": {"rank": 0}}, 'option "rank" is 0, but must be an integer of at least 1'),
        ({**TABLE, "options": {"columns": {}, "target": ["x"]}}, "is not one of the columns"),
        ({"recipe": "chat"}, "needs a base model"),
        ({**TABLE, "options": {"columns": "a.json", "target": "x"}}, "but is 'a.json'"),
        (
            {**TABLE, "options": {"columns": {"x": {"range": [1, 1]}}, "target": "x"}},
            "is [1, 1], but must be [LOW, HIGH]",
        ),
        (
            {**TABLE, "options": {"columns": {"x": {"range": ["1.1.2024", "2.1.2024"]}}, "target": "x"}},
            '"2025-04-30"',
        ),
        (
            {**TABLE, "options": {"columns": {"x": {"values": ["a b", "A-B"]}}, "target": "x"}},
            "two distinct names",
        ),
    ],
)
def test_what_a_workload_cannot_say(training: dict[str, Any], message: str) -> None:
    with pytest.raises(FederatedError, match=re.escape(message)):
        recipe_of(training)


def test_a_base_of_another_kind(tmp_path: Path) -> None:
    (tmp_path / "config.json").write_text('{"model_type": "t5"}')
    with pytest.raises(FederatedError, match="cannot be loaded by AutoModelForCausalLM: Unrecognized configuration"):
        bases.load(importlib.import_module("transformers").AutoModelForCausalLM, tmp_path)


def test_classes_as_workbooks_have_them(tmp_path: Path) -> None:
    columns = {"blood": {"values": ["A+", "A-"]}, "ill": {"values": [0, 1]}}
    table: Any = recipe_of({**TABLE, "options": {"columns": columns, "target": "ill"}})
    rows = [{"blood": "a+" if n % 2 else "A-", "ill": float(n % 2)} for n in range(20)]
    (tmp_path / "data.json").write_text(json.dumps([*rows, {"blood": "A+", "ill": -1}, {"blood": "A", "ill": 1}]))
    data = table.examples(read(tmp_path / "data.json", table.columns))
    assert data.left_out == {21: 'ill is "-1", but must be one of 0, 1', 22: "all inputs are missing"}
    assert all(given == truth[::-1] for given, truth in [*data.trained, *data.held_out])
    assert {table.show(example) for example in data.trained} == {"blood A+  →  ill 1", "blood A-  →  ill 0"}


def test_columns_of_dates(tmp_path: Path) -> None:
    columns = {"Admitted": {"range": ["2024-01-01", "2025-12-31"]}, "days": {"range": [0, 40]}}
    table: Any = recipe_of({**TABLE, "options": {"columns": columns, "target": "days"}})
    rows = "".join(f"{day}.2.2024;{day}\n" for day in range(1, 29))
    (tmp_path / "stays.csv").write_text(f"admitted;days\n{rows}1.2.1924;3\nsoon;3\n")
    data = table.examples(read(tmp_path / "stays.csv", table.columns))
    assert data.left_out == {
        30: "Admitted is 1924-02-01, outside the range 2024-01-01 to 2025-12-31",
        31: 'Admitted: "soon" is not a date such as 2025-04-30',
    }
    shown = {table.show(example) for example in [*data.trained, *data.held_out]}
    assert shown == {f"Admitted 2024-02-{day:02}  →  days {day}" for day in range(1, 29)}


def test_the_recipe_in_the_manual(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    page = (DOCS / "dev/adding.md").read_text()
    found = re.search(r"## A recipe\n.*?```python\n(.*?)```", page, re.DOTALL)
    assert found is not None
    (tmp_path / "ward_notes.py").write_text(found[1])
    monkeypatch.syspath_prepend(tmp_path)
    recipe = recipe_of({"recipe": "ward_notes:Notes"})
    (tmp_path / "stays.csv").write_text("Age;Days\n" + "".join(f"{age};{age // 5}\n" for age in range(20, 90)))
    data = recipe.examples(read(tmp_path / "stays.csv", recipe.columns))
    run = federated.simulate(
        "stays",
        recipe.build(),
        recipe.train,
        sites={"a": data},
        evaluate=recipe.evaluate,
        rounds=2,
        show=False,
        **recipe.config,
    )
    assert run.rounds[-1]["loss"] < run.rounds[0]["loss"]
