"""Repeat the session of fleet.spec.ts as FedAvg in numpy, and compare the models: plain_loop.py FOLDER PLAN."""

import json
import sys
from pathlib import Path
from types import SimpleNamespace

import numpy as np

sys.path += [f"{sys.argv[1]}/examples/{name}" for name in ("lib", "digits")]

import mlp
import safetensors_io
import trainer

Weights = dict[str, np.ndarray]
folder, plan = Path(sys.argv[1]), json.loads(sys.argv[2])
base = safetensors_io.read(folder / "base.safetensors")
hyper = trainer.Hyper.from_config(plan["config"])
SAMPLE_CAP = 200  # of the example's device tokens


def train(weights: Weights, part: str, round_number: int) -> tuple[Weights, int]:
    """Return an Island's trained weights and counted samples. The first two Islands run fed."""
    if part in plan["parts"][:2]:
        data = np.load(folder / f"data/{part}.npz")
        rng = trainer.task_rng({"config": plan["config"], "round": round_number}, part)
        return mlp.train(weights, data["train_inputs"], data["train_labels"], hyper, rng)[0], len(data["train_labels"])
    drawings = [d for n, d in enumerate(json.loads((folder / f"data/{part}.json").read_text())) if n % 5 != 4]
    images, labels = np.array([d["pixels"] for d in drawings], np.float32), np.array([d["label"] for d in drawings])
    unshuffled = SimpleNamespace(permutation=np.arange)
    return mlp.train(weights, images, labels, hyper, unshuffled)[0], min(len(labels), SAMPLE_CAP)


def fed_avg(cohorts: list[list[str]]) -> Weights:
    weights = base
    for number, cohort in enumerate(cohorts, 1):
        models, samples = zip(*[train(weights, part, number) for part in cohort], strict=True)
        weights = {name: np.average([m[name] for m in models], 0, samples).astype(np.float32) for name in base}
    return weights


def distance(a: Weights, b: Weights) -> float:
    return float(np.sqrt(sum(np.square(a[name] - b[name]).sum() for name in base)))


results = {
    "federated": safetensors_io.read(folder / "result.safetensors"),
    "same_cohorts": fed_avg(plan["cohorts"]),
    "all_online": fed_avg([plan["parts"]] * len(plan["cohorts"])),
}
test = np.load(folder / "data/test.npz")
figures = {name: mlp.evaluate(model, test["inputs"], test["labels"])["accuracy"] for name, model in results.items()}
reference = results["same_cohorts"]
print(json.dumps({**figures, "relative_distance": distance(results["federated"], reference) / distance(base, reference)}))
