"""Each built-in recipe tells the gate the contents that its descriptor puts on the consent screen."""

import json
from pathlib import Path

import pytest
from test_recipe_algorithms import INPUTS, VARIANTS

from federated._island.models import adapt
from federated._island.worker import Worker
from federated._site import dataset
from federated._site.consent.sent import tensor_contents
from federated._workload.training import ADJUSTED_CONTENTS, TrainingSpec
from federated.recipes import recipe_of
from federated.recipes.privacy import PrivateTrainer

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
CASES = [
    *VARIANTS,
    ("text", {"epsilon": 3}),
    # The site's file serves as the public one.
    *(
        (name, {"public_examples": "data.csv", "epsilon": epsilon})
        for name in ("chat", "text")
        for epsilon in (None, 3)
    ),
    ("chat", {"inputs": ["question"], "target": "answer", "redact": True}),
    ("chat", {"inputs": ["question"], "target": "answer", "public_examples": "data.csv", "epsilon": 3}),
    ("image", {"epsilon": 3}),
]


@pytest.mark.parametrize(("name", "variant"), CASES, ids=str)
def test_a_recipe_declares_the_contents_of_its_descriptor(server, desk, tmp_path, monkeypatch, name, variant):
    monkeypatch.chdir(tmp_path)
    options, file = INPUTS[name]()
    training = server.create(f"declared-{CASES.index((name, variant))}", name, **options | variant).training
    recipe = recipe_of(training, "salt")
    data, model = dataset.load(recipe, file, {})[1], adapt(recipe.build())
    task, declared = desk(model.read(model.travels()), hyperparameters={}, batch_size=32), {}
    if recipe.privacy:
        document, mechanism = Path(task.files["FED_TASK"]), {**recipe.privacy, "noise_multiplier": 3, "steps": 1}
        document.write_text(json.dumps({**json.loads(document.read_text()), "record_privacy": mechanism}))
    worker = Worker("north", model, (PrivateTrainer(recipe) if recipe.privacy else recipe).train, None, data)
    # Statistics are sent in the first round or in the last.
    for number in ("1", "8"):
        worker.do({**task.files, "FED_ROUND": number})
        declared |= task.result.get("fed_holds", {})
    # The adjusted fit needs several rounds, which test_adjusted_sessions.py runs.
    assert set(declared) == set(TrainingSpec.parse(training).contents) - set(ADJUSTED_CONTENTS)
    if not recipe.privacy:
        custom = type("Own", (type(recipe),), {"spec": TrainingSpec.parse({"recipe": "ward:Own"})})
        assert tensor_contents(object.__new__(custom)) == set(declared)
    if name == "regression":
        assert declared["hessian"] == min(file.read_text().count(label) for label in ("yes", "no"))
