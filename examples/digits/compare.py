#!/usr/bin/env python3
"""Compare algorithms on ten Islands with non-IID digits, and Byzantine-robust aggregation under attack.

`compare.py drift` trains with each algorithm and prints the accuracy on held-out images round by
round. `compare.py attack` has two of ten Islands send what they learnt times -10. Server and Islands
are the real ones. Needs the Python package of this repository.
"""

import argparse
import dataclasses
import pathlib
import sys

import federated
import numpy as np

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "lib"))

import data
import mlp
import parts
import trainer

ISLANDS = 10
HOSTILE = ("island-c", "island-h")
DRIFT = {
    "fed_avg": {},
    "fed_prox": {"proximal_mu": 0.1},
    "scaffold": {},
    "fed_dyn": {"dyn_alpha": 0.1},
    "fed_adam": {"server_learning_rate": 0.03, "server_tau": 0.01},
    "fed_buff": {"buffer_size": 5},
}
ATTACK = {
    "mean": {},
    "median": {},
    "trimmed_mean": {"trim_fraction": 0.2},
    "norm_bound": {},
    "geometric_median": {"median_iterations": 10},
    "centered_clipping": {},
    "krum": {"krum_f": 2},
    "multi_krum": {"krum_f": 2},
    "bulyan": {"krum_f": 1},
    "fltrust": {"trusted_island": "island-a"},
}


def deal(seed, evenly):
    """Return {host id: (images, labels)} and the held-out images with their labels."""
    images, labels = data.load_images()
    dealt, test = data.deal(labels, ISLANDS, seed)
    if evenly:
        dealt = np.array_split(np.random.default_rng(seed).permutation(np.concatenate(dealt)), ISLANDS)
    sites = {parts.island_name(i): (images[part], labels[part]) for i, part in enumerate(dealt)}
    return sites, (images[test], labels[test])


def train(weights, task):
    """Train as the example's trainer does; a hostile Island turns what it learnt around."""
    hyper = trainer.Hyper.from_config({**task.config, "correction": None})
    if task.correction:
        hyper = dataclasses.replace(hyper, correction=task.correction)
    rng = trainer.task_rng(task.document, task.host_id)
    trained, loss = mlp.train(task.received, *task.data, hyper, rng)
    for name, value in trained.items():
        learnt = value - task.received[name]
        weights[name] = task.received[name] + (-10 if task.host_id in task.hostile else 1) * learnt
    steps = hyper.local_epochs * -(-len(task.data[1]) // hyper.batch_size)
    return {"loss": min(loss, 1e6), "local_steps": steps}


def accuracies(sites, test, rounds, seed, hostile=(), **config):
    """Return the accuracy of the model after each round, from the untrained one on."""
    run = federated.simulate(
        "digits",
        {name: value.copy() for name, value in mlp.initial(seed).items()},
        train,
        sites=sites,
        rounds=rounds,
        held_out=lambda weights: {"accuracy": mlp.evaluate(weights, *test)["accuracy"]},
        seed=seed,
        batch_size=16,
        keep_versions="all",
        make_current="always",
        contribution=False,
        hyperparameters={"hostile": list(hostile)},
        show=False,
        **config,
    )
    return [row["held_out_accuracy"] for row in run.rounds]


def compare_drift(options):
    """Print a row for each algorithm: the accuracy after some of the rounds."""
    shown = sorted({max(1, options.rounds * part // 6) for part in (1, 2, 3, 6)})
    print("| algorithm |", " | ".join(f"round {number}" for number in shown), "|")
    for name in options.only or DRIFT:
        found = []
        for seed in range(1, options.seeds + 1):
            sites, test = deal(seed, evenly=False)
            settings = {"local_epochs": 10, "learning_rate": 0.1, **DRIFT[name]}
            found.append(accuracies(sites, test, options.rounds, seed, algorithm=name, **settings))
        print(f"| {name} |", " | ".join(f"{np.mean([f[number] for f in found]):.3f}" for number in shown), "|", flush=True)


def compare_attack(options):
    """Print a row for each rule: the accuracy without and with hostile Islands."""
    print("| rule | all honest | 2 of 10 malicious |")
    for name in options.only or ATTACK:
        found = {(): [], HOSTILE: []}
        for seed in range(1, options.seeds + 1):
            sites, test = deal(seed, evenly=True)
            for hostile, last in found.items():
                settings = {"local_epochs": 5, "learning_rate": 0.1, "aggregation": name, **ATTACK[name]}
                last.append(accuracies(sites, test, options.rounds, seed, hostile, **settings)[-1])
        print(f"| {name} |", " | ".join(f"{np.mean(last):.3f}" for last in found.values()), "|", flush=True)


def main():
    """Run one of the two comparisons."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("what", choices=("drift", "attack"))
    parser.add_argument("--rounds", type=int, default=30)
    parser.add_argument("--seeds", type=int, default=3, help="repetitions with different data and initial weights (default 3)")
    parser.add_argument("--only", nargs="+", choices=(*DRIFT, *ATTACK), help="run only these algorithms or aggregation rules")
    options = parser.parse_args()
    {"drift": compare_drift, "attack": compare_attack}[options.what](options)


if __name__ == "__main__":
    main()
