"""Table models with random weights, saved as an export saves them."""

import json

import torch
from safetensors.torch import save_file

from federated.recipes import schema_of

COLUMNS = [
    {"name": "age", "range": [18, 100], "mean": 55, "sd": 10},
    {"name": "Cost", "range": [0, 5000], "mean": 300, "sd": 400, "missing": [99.9, "refused"]},
    {"name": "seen", "range": ["2020-01-01", "2024-12-31"], "missing": ["1900-01-01"]},
    {"name": "ward", "values": ["Day case", "ICU", "Café", "BMI<30"], "map": {"3": "ICU"}},
    {"name": "smoker", "values": ["no", "yes"]},
]
TARGETS = {
    "binary": {"values": ["no", "yes"]},
    "classes": {"values": [1, 2, 3]},
    "number": {"range": [-5, 40]},
    "amount": {"range": [1, 9000], "scale": "log"},
    "date": {"range": ["2020-01-01", "2030-01-01"]},
}
ROW = {"age": 61, "Cost": 120.5, "seen": "2022-03-04", "ward": "ICU", "smoker": "no"}


def saved_model(folder, target=TARGETS["binary"], hidden=8, revision=3, columns=COLUMNS, origin=(), **training):
    origin = {"workload": "risk", "version": "1", "digest": "abc", **dict(origin)}
    columns = [*columns, {"name": "y", **target}]
    options = {"columns": {one["name"]: one for one in columns} if revision == 1 else columns, "hidden": hidden}
    training |= {"recipe": "table", "recipe_revision": revision, "options": {**options, "target": "y"}}
    random = torch.Generator().manual_seed(int(origin["version"]))
    weights = {
        name: torch.randn(tensor.shape, generator=random) * (0.02 if name.startswith("linear") else 0.15)
        for name, tensor in schema_of(training).build().state_dict().items()
    }
    folder.mkdir(exist_ok=True)
    save_file(weights, folder / "model.safetensors", {f"federated.{key}": value for key, value in origin.items()})
    (folder / "recipe.json").write_text(json.dumps(training))
    return folder
