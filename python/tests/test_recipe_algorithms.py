"""Pairs each recipe with each algorithm of the coordinator: the session trains, or its start is refused."""

import json
from functools import partial
from pathlib import Path

import chat_bases
import numpy as np
import old_revisions
import pytest
import test_image
import test_text
from conftest import add_island

from federated import FederatedError
from federated._island.models import adapt
from federated._site import dataset
from federated.recipes import RECIPES, recipe_of
from federated.recipes.privacy import PrivateTrainer

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
COLUMNS = {"columns": {"age": {"range": [0, 100]}, "ill": {"values": ["yes", "no"]}}, "target": "ill"}
# Only these ask something of the trainer. With the others, the variants of a recipe do what the recipe does.
CLIENT_SIDE = ["fed_dyn", "fed_nova", "fed_prox", "q_fed_avg", "scaffold"]
VARIANTS = [(name, {}) for name in RECIPES]
VARIANTS += [("chat", {"revision": 1}), ("image", {"revision": 1}), ("text", {"revision": 2})]
VARIANTS += [("text", {"base": None}), ("table", {"epsilon": 3}), ("text", {"base": None, "epsilon": 3})]


def write_csv(header, rows):
    Path("data.csv").write_text("\n".join([header, *map(",".join, rows)]))
    return Path("data.csv")


def table():
    return COLUMNS, write_csv("age,ill", [(str(age), "yes" if age + age % 7 * 5 > 65 else "no") for age in range(100)])


def text():
    base = test_text.write_base(Path("base").resolve(), "bert")
    return {"base": str(base), "labels": test_text.LABELS}, write_csv("text,label", test_text.notes(0, 40))


def image():
    base = test_image.write_base(Path("base").resolve(), "dinov2")
    return {"base": str(base), "labels": test_image.LABELS}, test_image.write_images(Path("images"), 6)


def chat():
    base = chat_bases.write_base(Path("base").resolve(), chat_bases.TURNS + chat_bases.PROMPT)
    return {"base": str(base)}, write_csv("question,answer", [(f"Parcel {n}?", f"Desk {n}.") for n in range(12)])


INPUTS = {"chat": chat, "image": image, "regression": table, "table": table, "text": text}


def expected_refusal(name, variant, algorithm):
    if name == "regression" and algorithm != "fed_avg":
        return "a regression must be exact"
    if algorithm == "scaffold":
        return "SCAFFOLD needs"
    return "privacy" if "epsilon" in variant and algorithm == "q_fed_avg" else None


@pytest.mark.parametrize(("name", "variant"), VARIANTS, ids=str)
def test_each_algorithm_trains_or_is_refused(cluster, server, tmp_path, monkeypatch, name, variant):
    monkeypatch.chdir(tmp_path)
    workload, (options, file) = f"paired-{VARIANTS.index((name, variant))}", INPUTS[name]()
    create = partial(old_revisions.create, server) if "revision" in variant else server.create
    first = create(workload, name, **options | variant)
    trainer = recipe = recipe_of(first.training, "salt")
    island, data, net = add_island(cluster, workload), dataset.load(recipe, file, {})[1], recipe.build()
    config = {"min_participants": 1, "base_version": "1", "publish": "last", "make_current": "never"}
    if recipe.privacy:
        trainer, config["epsilon_budget"] = PrivateTrainer(recipe), 0.5
        island._inner.options["record_privacy"] = json.dumps({**recipe.privacy, "ledger": "ledger"})

    def weights(version):
        model = adapt(version.load(net))
        return np.concatenate([array.ravel() for array in model.read(model.travels()).values()])

    untrained = weights(first)
    for algorithm in CLIENT_SIDE if variant else [row["name"] for row in server._coordinator.rows("algorithms")]:
        given = {**config, "algorithm": algorithm, **({"buffer_size": 1} if algorithm == "fed_buff" else {})}
        if reason := expected_refusal(name, variant, algorithm):
            with pytest.raises(FederatedError, match=reason):
                server.start(workload, 2, **given)
            continue
        # The second round is the first with a correction, and for a classifier the first with a gradient step.
        run = server.start(workload, 2, heartbeat_timeout=600, **given)
        island.run(workload, net, trainer.train, samples=data, evaluate=trainer.evaluate, until_done=True)
        assert (run.status, run.document["participants"][0]["rounds_completed"]) == ("completed", 2), algorithm
        assert (weights(run.last()) != untrained).any(), algorithm
