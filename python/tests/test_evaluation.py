"""Counts of evaluated examples, and every recipe with and without noise and secure aggregation."""

from __future__ import annotations

import random
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest
import torch
from conftest import add_island, in_background
from sites import released_metrics
from test_loop import POINTS, Line

import federated
from federated import FederatedError
from federated._client.display import picture, words
from federated._island.worker import with_count
from federated._read import read
from federated._site.data import evaluation_of
from federated._util.tables import Table
from federated._workload.training import TrainingSpec
from federated.recipes import Examples, recipe_of
from federated.recipes.creation import session_defaults

MODES: dict[str, dict[str, Any]] = {
    "plain": {},
    "noise": {"dp_sigma": 0.01},
    "masks": {"secure_aggregation": True},
    # With less noise, the Islands would decline to sum version 1 again with other weights.
    "both": {"dp_sigma": 0.1, "secure_aggregation": True},
}
COLUMNS = {"age": {"range": [0, 100]}, "dose": {"range": [0, 100]}, "ill": {"values": ["yes", "no"]}}
OPTIONS: dict[str, dict[str, Any]] = {
    "table": {"columns": COLUMNS, "target": "ill"},
    "text": {"labels": ["red", "blue"], "rank": 2},
    "chat": {"rank": 2},
}
ROWS = {
    "table": ("age,dose,ill", lambda a, b: f"{a},{b},{'yes' if a > b else 'no'}"),
    "text": ("text,label", lambda a, b: f"{'red' if a > b else 'blue'} parcel {a} {b},{'red' if a > b else 'blue'}"),
    "chat": ("question,answer", lambda a, b: f"Where is parcel {a}?,At desk {b}."),
}


def evaluated(desk: Any, metrics: dict[str, Any]) -> Any:
    at = desk({"w": [0]})
    at.do({"w": np.zeros(1, np.float32)}, lambda net, task: net.update(w=net["w"] + 1), lambda net: metrics)
    return at.result["evaluation"]


def test_a_count_is_a_positive_integer(desk: Any) -> None:
    assert evaluated(desk, {"loss": 1, "num_examples": np.int64(38)}) == {"loss": 1, "num_examples": 38}
    assert evaluated(desk, {"loss": 0, "num_examples": 0}) == {}
    with pytest.raises(FederatedError, match=r'"num_examples" from evaluate\(\) must be .* got 2.5'):
        evaluated(desk, {"loss": 1, "num_examples": 2.5})


def test_a_count_is_shown_with_the_metrics() -> None:
    row = {"round": 2, "version_id": 7, "accuracy": 0.5, "num_examples": 100, "held_out_loss": 1.5}
    assert words(row, [0.404, 0.596]) == "accuracy 0.5 (95% CI 0.404 to 0.596) on 100 examples  held_out_loss 1.5"
    assert words({"accuracy": 86.5, "num_examples": 1}) == "accuracy 86.5 on 1 example"
    document = {"name": "n", "status": "training", "reason": None, "current_round": 3, "total_rounds": 3}
    document["rounds"] = [{"base_version_id": 7, "state": "closed", "accuracy_interval": [0.404, 0.596]}]
    page = picture({**document, "participants": []}, Table([row]))
    assert "after round 2: accuracy 0.5 (95% CI 0.404 to 0.596)" in page and page.count("<polyline") == 2
    page = picture({**document, "participants": [], "privacy": {"mode": "record"}}, Table([row]))
    assert "accuracy 0.5" not in page and "95% CI" not in page


def test_a_recipe_of_ones_own_reports_loss_and_count() -> None:
    class Scored(Line):
        def metric_bounds(self) -> dict[str, float]:
            return {"score": 5}

        def evaluate(self, net: Any, task: Any) -> dict[str, float]:
            return {"score": 2}

    recipe = Scored({"recipe": "ward:Scored"})
    task: Any = SimpleNamespace(data=Examples([], POINTS[:1], {}))
    assert recipe.session_metrics(recipe.build(), task) == {"loss": 1, "num_examples": 1, "score": 2}
    defaults = session_defaults(recipe, {})
    assert defaults == {"config": {**recipe.config, "best_metric": "loss"}, "metric_bounds": {"score": 5}}


@pytest.mark.parametrize("name", ["table", "ward:Line"])
def test_a_site_sends_the_count_of_evaluated_examples(name: str) -> None:
    recipe = Line()
    recipe.training = {"recipe": name}
    recipe.spec = TrainingSpec.parse(recipe.training)
    task = SimpleNamespace(data=Examples([], POINTS[:1], {}))
    metrics = with_count(evaluation_of(recipe))(recipe.build(), task)
    assert released_metrics(metrics, training=recipe.training) == {"loss": 1, "num_examples": 1}


def test_a_regression_brings_the_bound_of_its_error(server: federated.Server) -> None:
    training = server.create("doses", "table", columns=COLUMNS, target="dose").training
    run = server.start("doses", 1, secure_aggregation=True)
    run.cancel()
    assert (
        training["metric_bounds"]["mae"] == run.document["config"]["secagg_metric_bounds"]["evaluation"]["mae"] == 100
    )


@pytest.mark.parametrize(("masked", "counted"), [(False, 3), (True, 3), (True, 2)])
def test_means_are_weighted_by_the_count(masked: bool, counted: int) -> None:
    sites = {"north": (0.5, 30), "south": (1.0, 10), "west": (0.0, 10)}

    def evaluate(net: Any, task: federated.Task) -> dict[str, float]:
        accuracy, examples = sites[task.host_id]
        return {"accuracy": accuracy, **({"num_examples": examples} if task.host_id in list(sites)[:counted] else {})}

    bounds = {"evaluation": {"accuracy": 1, "num_examples": 10000}}
    config: dict[str, Any] = {"secure_aggregation": True, "secagg_metric_bounds": bounds} if masked else {}
    run = federated.simulate(
        "counted",
        {"w": np.zeros(1, np.float32)},
        lambda net, task: net.update(w=net["w"] + 0.5),
        sites={"north": [0] * 5, "south": [0] * 5, "west": [0] * 60},
        evaluate=evaluate,
        rounds=1,
        show=False,
        **config,
    )
    # Without a count, west has the weight of its 60 samples, and no partial sum is shown.
    expected = {"accuracy": 0.5, "num_examples": 50} if counted == 3 else {"accuracy": 0.25}
    assert [round["evaluation"] for round in run.document["rounds"]] == [pytest.approx(expected, abs=1e-3)] * 2


def tiny_base(name: str, folder: Path) -> str:
    transformers, tokenizers = pytest.importorskip("transformers"), pytest.importorskip("tokenizers")
    bpe = tokenizers.ByteLevelBPETokenizer()
    bpe.train_from_iterator(["Where is the red or blue parcel? At desk 1."] * 9, 300, special_tokens=["<pad>", "<end>"])
    template = (
        "{% for message in messages %}{{ message.role }}\n{{ message.content }}<end>{% endfor %}"
        "{% if add_generation_prompt %}assistant\n{% endif %}"
    )
    tokenizer = transformers.PreTrainedTokenizerFast(
        tokenizer_object=bpe._tokenizer, pad_token="<pad>", eos_token="<end>", chat_template=template
    )
    shape = {"hidden_size": 16, "intermediate_size": 16, "num_hidden_layers": 1, "num_attention_heads": 2}
    shape |= {"vocab_size": len(tokenizer), "pad_token_id": 0}
    torch.manual_seed(0)
    if name == "text":
        net = transformers.BertModel(transformers.BertConfig(**shape))
    else:
        net = transformers.LlamaForCausalLM(transformers.LlamaConfig(bos_token_id=None, eos_token_id=1, **shape))
    net.save_pretrained(folder)
    tokenizer.save_pretrained(folder)
    return str(folder)


@pytest.mark.filterwarnings("ignore::UserWarning")  # of weak noise, and of metrics that a few examples leave undefined
@pytest.mark.parametrize("name", ROWS)
def test_every_recipe_with_noise_masks_both_and_neither(
    name: str, cluster: Any, server: federated.Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    base = None if name == "table" else tiny_base(name, tmp_path / "base")
    monkeypatch.setenv("FEDERATED_BASE", base or "")
    workload = f"modes-{name}"
    training = server.create(workload, name, base=base, **OPTIONS[name]).training
    header, row = ROWS[name]
    sites = []
    for number in range(3):
        draw, file = random.Random(number), tmp_path / f"{number}.csv"
        rows = [row(draw.randrange(100), draw.randrange(100)) for _ in range(20 + 10 * number)]
        file.write_text("\n".join([header, *rows]))
        recipe = recipe_of(training, str(number))
        data = recipe.examples(read(file, recipe.columns))
        sites.append((add_island(cluster, f"{workload}-{number}"), recipe, recipe.build(), data))
    held_out = sum(len(data.held_out) for *_, data in sites)

    for mode, config in MODES.items():
        threads = [
            in_background(island, workload, net, recipe.train, samples=data, evaluate=recipe.evaluate)
            for island, recipe, net, data in sites
        ]
        # With auto_settings, a short chat session would publish its last round.
        settings = {"local_epochs": 1, "auto_settings": False, **config}
        run = server.start(workload, 1, min_participants=3, base_version="1", make_current="always", **settings)
        document = run.wait(show=False).document
        for thread in threads:
            thread.join()
        assert document["status"] == "completed" and document["rounds"][0]["updates"] == 3, mode
        chosen = document["config"].get("best_metric"), document["config"].get("publish")
        assert chosen == ((None, None) if "dp_sigma" in config else ("loss", "best")), mode
        start = document["rounds"][0]["evaluation"]
        if mode == "plain":
            plain = start
            assert plain["num_examples"] == held_out and plain["loss"] > 0
        elif mode == "both":
            assert start == {}
        else:
            assert start == pytest.approx(plain, rel=1e-3, abs=1e-3), f"{mode}: the same base on the same examples"
