"""Each family of language models goes from `workload create` to exports that load as their base does."""

import os
import re
from pathlib import Path

import peft
import pytest
import torch
import transformers
from families import FAMILIES, write_family
from safetensors.torch import load_file

from federated._bases.layers import language_model_class
from federated._commands import run as fed
from federated._site.consent.dry_run import DryRunTask, dry_run
from federated._util.text import size_text
from federated.errors import FederatedError
from federated.recipes import Examples, recipe_of

IN_CI = ("Qwen 3.5", "Qwen3-MoE", "Qwen3-VL", "Nemotron-H")
TRIED = [name if name in IN_CI else pytest.param(name, marks=pytest.mark.slow(part="families")) for name in FAMILIES]
SYSTEM = {"role": "system", "content": "Be brief."}
TALKS = [
    [SYSTEM, {"role": "user", "content": question}, {"role": "assistant", "content": answer}]
    for question, answer in (("Where is my parcel?", "Yes it left today."), ("today?", "No"))
]
CONFIG = {"local_epochs": 2, "batch_size": 2, "learning_rate": 0.02, "seed": 0}


def manual_row(name):
    """Return the cells of the family's row in the manual's table."""
    page = Path(os.environ.get("FEDERATED_TREE", Path(__file__).parents[2]), "docs/reference/bases.md").read_text()
    rows = [[cell.strip() for cell in line.split("|")[1:-1]] for line in page.splitlines() if line.startswith("| ")]
    return next(row[1:] for row in rows if name in row[0].split(", "))


def logits(net, ids):
    with torch.no_grad():
        return net.eval()(input_ids=ids).logits


@pytest.mark.parametrize("name", TRIED)
def test_chat(name, server, cluster, tmp_path, capsys):
    base, dsn = write_family(name, tmp_path / "base"), ["--dsn", cluster.dsn("alice")]
    assert fed(["workload", "create", name, "--recipe", "chat", "--base", str(base), *dsn]) == 0
    printed, training = capsys.readouterr().out, server.version(name).training
    recipe, data = recipe_of(training), Examples(TALKS, TALKS, {})
    sent = dry_run(recipe, data)
    assert f"An update has {size_text(sent.size)}." in printed
    assert not [key for key in sent.tensors if re.search(r"vis|audio|projector|\.(experts|router|gate)\.", key)]

    net, (tokens,) = recipe.build(), recipe.sequences(TALKS[0])
    ids, labels = torch.tensor([tokens.ids]), torch.tensor(tokens.labels)
    before = logits(net, ids)
    recipe.train(net.train(), DryRunTask(data, CONFIG))
    trained = logits(net, ids)
    assert (trained - before).abs().max() > 0.01
    expected = torch.nn.functional.cross_entropy(trained[0, :-1], labels[1:])
    assert recipe.example_losses(net, TALKS)[0].item() == pytest.approx(expected.item(), abs=1e-5)

    version = server.publish(name, net)
    merged, adapter = version.save(tmp_path / "merged", "ollama"), version.save(tmp_path / "adapter", "peft")
    assert {path.name for path in base.iterdir()} <= {path.name for path in merged.iterdir()}
    assert load_file(merged / "model.safetensors").keys() == load_file(base / "model.safetensors").keys()
    assert (merged / "model.safetensors").stat().st_mode == (merged / "config.json").stat().st_mode
    for kind in (language_model_class(base), getattr(transformers, FAMILIES[name].architecture)):
        adapted = peft.PeftModel.from_pretrained(kind.from_pretrained(base), adapter)
        for loaded in (kind.from_pretrained(merged), kind.from_pretrained(adapter), adapted):
            torch.testing.assert_close(logits(loaded, ids), trained, atol=1e-4, rtol=0)
    assert fed(["ask", str(merged), "today?", "--max-new-tokens", "2"]) == 0
    assert manual_row(name)


@pytest.mark.parametrize("name", TRIED)
def test_text(name, server, tmp_path):
    options = {"base": str(write_family(name, tmp_path / "base")), "labels": ["a", "b"], "rank": 2}
    if manual_row(name)[-1] == "no":
        with pytest.raises(FederatedError, match="has no text classifier for models of the type"):
            server.create(f"text {name}", "text", **options)
        return
    recipe = recipe_of(server.create(f"text {name}", "text", **options).training)
    net, rows = recipe.build(), [("Yes it left", 0), ("Yes it left today", 0), ("No", 1), ("No parcel", 1)]
    for _ in range(2):
        recipe.train(net, DryRunTask(Examples(rows, rows, {}), CONFIG))
    assert not [key for key in net.state_dict() if re.search(r"vis|audio|projector|\.experts\.", key)]
    merged = server.publish(f"text {name}", net).save(tmp_path / "merged", "merged")
    loaded = transformers.AutoModelForSequenceClassification.from_pretrained(merged)
    with torch.no_grad():
        found = loaded(**recipe.encode([text for text, _ in rows])).logits.softmax(1)
        torch.testing.assert_close(found, recipe.logits_and_labels(net.eval(), rows)[0].softmax(1), atol=0.01, rtol=0)
