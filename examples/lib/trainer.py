"""What `fed island run --train` expects of a trainer, for any network of the examples.

Environment in: FED_MODEL (safetensors), FED_TASK (JSON: round, config), FED_HOST_ID, and FED_CORRECTION
(safetensors) in sessions with SCAFFOLD or FedDyn.
Files out: FED_UPDATE (safetensors of the trained weights), FED_RESULT (JSON: num_samples, metrics).
The received model is evaluated on the Island's own validation data first, then trained on; a task
of kind "evaluate" stops after the evaluation. Without record-level privacy, the same task gives the
same bytes again. With --worker, one process serves all tasks of `fed island run --worker`.
"""

import argparse
import dataclasses
import json
import math
import os
import sys
import zlib

import numpy as np

import safetensors_io


@dataclasses.dataclass(frozen=True)
class Hyper:
    """What the session asks of local training."""

    local_epochs: int = 1
    learning_rate: float = 0.1
    batch_size: int = 32
    proximal_mu: float = 0.0
    input_noise: float = 0.0
    # by name of the tensor: what to add to its gradients; None: nothing
    correction: dict | None = None
    optimizer: str = "sgd"

    @classmethod
    def from_config(cls, config):
        """Take what this trainer knows from a session's config and its free `hyperparameters`."""
        given = {**config, **(config.get("hyperparameters") or {})}
        known = {field.name: field.type for field in dataclasses.fields(cls) if field.name != "correction"}
        return cls(**{name: kind(given[name]) for name, kind in known.items() if given.get(name) is not None})


def task_rng(task, host_id):
    """Return the random generator of this task: by session seed, Island and round."""
    seed = int(task["config"].get("seed") or 0) % 2**64
    return np.random.default_rng([seed, zlib.crc32(host_id.encode()), task["round"]])


def checked(metrics):
    """Return `metrics`, or end the trainer if training has diverged: NaN must not leave the Island."""
    if not all(np.isfinite(value) for value in metrics.values()):
        raise SystemExit(f"training diverged: {metrics}; a smaller learning_rate may help")
    return metrics


def plain_task(network, task, weights, data, hyper, environ):
    """Evaluate the received model, then train it; return the result."""
    held = data["validation_inputs"], data["validation_labels"]
    result = {"num_samples": len(held[1])}
    if task.get("evaluate", True):
        result["evaluation"] = checked({**network.evaluate(weights, *held), "num_examples": len(held[1])})
    if task["kind"] == "train":
        inputs, labels = data["train_inputs"], data["train_labels"]
        if "FED_CORRECTION" in environ:  # the corrections of SCAFFOLD and FedDyn assume plain SGD
            correction = safetensors_io.read(environ["FED_CORRECTION"])
            hyper = dataclasses.replace(hyper, correction=correction, optimizer="sgd")
        rng = task_rng(task, environ["FED_HOST_ID"])
        trained, loss = network.train(weights, inputs, labels, hyper, rng)
        steps = hyper.local_epochs * math.ceil(len(labels) / hyper.batch_size)  # FedNova and SCAFFOLD ask for them
        result.update(num_samples=len(labels), update="weights", training=checked({"loss": loss, "local_steps": steps}))
        safetensors_io.write(environ["FED_UPDATE"], trained)
    return result


def private_task(dp_sgd, task, weights, data, hyper, environ):
    """Train or evaluate with record-level privacy; return a result that confirms the terms."""
    terms = task["record_privacy"]
    if dp_sgd is None or terms["unit"] != "row" or "FED_CORRECTION" in environ:
        raise SystemExit("only digits/train.py has DP-SGD: for the unit row, and without SCAFFOLD or FedDyn")
    result = {"num_samples": 1, "record_privacy": terms}
    if task["kind"] == "train":
        trained = dp_sgd.train(weights, data["train_inputs"], data["train_labels"], hyper, terms)
        safetensors_io.write(environ["FED_UPDATE"], trained)
    else:
        result["evaluation"] = dp_sgd.evaluate(weights, data["validation_inputs"], data["validation_labels"], terms)
    return result


def run(network, data_path, environ, optimizer="sgd", dp_sgd=None):
    """Do the task that `environ` describes with the Island's data file; return the result."""
    with open(environ["FED_TASK"], encoding="utf-8") as file:
        task = json.load(file)
    weights = safetensors_io.read(environ["FED_MODEL"])
    hyper = Hyper.from_config({"optimizer": optimizer, **task["config"]})
    with np.load(data_path) as data:
        if task.get("record_privacy"):
            result = private_task(dp_sgd, task, weights, data, hyper, environ)
        else:
            result = plain_task(network, task, weights, data, hyper, environ)
    with open(environ["FED_RESULT"], "w", encoding="utf-8") as file:
        json.dump(result, file)
    return result


def main(network, dp_sgd=None):
    """Do the task of `fed island run --train`, or all tasks of `fed island run --worker`."""
    parser = argparse.ArgumentParser(description="Train one round for `fed island run --train`.")
    parser.add_argument("--data", required=True, help="the Island's .npz file, made by data.py of its example")
    parser.add_argument("--optimizer", choices=network.OPTIMIZERS, default="sgd", help="local optimizer (default sgd)")
    parser.add_argument("--worker", action="store_true", help="read tasks from the standard input until it closes")
    options = parser.parse_args()
    if not options.worker:
        print(json.dumps(run(network, options.data, os.environ, options.optimizer, dp_sgd)))
        return
    for line in sys.stdin:
        run(network, options.data, json.loads(line), options.optimizer, dp_sgd)
        print(json.dumps({"fed": "done"}), flush=True)
