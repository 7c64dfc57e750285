"""Measures the recipe text from public examples, on the rows of the benchmark finetune. A second start continues."""

import json
import tempfile
from collections.abc import Iterator
from pathlib import Path
from statistics import fmean
from typing import Any

import federated
import numpy as np
import pandas as pd
from federated.recipes import recipe_of
from federated.recipes.public import PublicExamples

from lib.published import record
from quality import finetune_plan as plan
from quality.federation import examples_of
from quality.options import common_parser, start_run
from quality.privacy import train_privately
from quality.public_starts import SEEDS, public_tickets
from quality.stored import log, store
from quality.text import ENCODER, ROUNDS, recipe_for, without_redaction

EPSILONS = (1, 8)
NONE, REAL = "none", "two queries of each intent"


def frame(tickets: list[list[str]]) -> pd.DataFrame:
    return pd.DataFrame([(text, json.loads(answer)["intent"]) for text, answer in tickets], columns=["text", "label"])


def starts(folder: Path, sizes: plan.Sizes) -> Iterator[tuple[str, int, pd.DataFrame | None]]:
    """Yield the name, the seed and the public examples of each run."""
    for seed in SEEDS:
        yield REAL, seed, frame(public_tickets(folder, sizes, seed))
        yield NONE, seed, None
    real, random = frame(public_tickets(folder, sizes, 1)), np.random.default_rng(1)
    labels = sorted(set(real["label"]))
    yield "the same, without a fifth of the intents", 1, real[~real["label"].isin(labels[::5])]
    yield "the intents' names", 1, pd.DataFrame({"text": [name.replace("_", " ") for name in labels], "label": labels})
    codes = [f"code {number}" for number in random.permutation(1000)[: len(labels)]]
    yield "meaningless codes", 1, pd.DataFrame({"text": codes, "label": labels})


class Benchmark:
    def __init__(self, folder: Path, sizes: plan.Sizes) -> None:
        sites, tests = plan.tickets(folder, "triage", sizes)
        self.sites = {name: frame(own) for name, own in sites.items()}
        self.labels = sorted(set(frame(public_tickets(folder, sizes, 1))["label"]))
        self.plain = recipe_for(tuple(self.labels))
        self.test = [(text, self.labels.index(label)) for own in tests.values() for text, label in frame(own).values]
        trained = [(text, 0) for own in self.sites.values() for text in own["text"]]
        self.plain.prepare(self.plain.build(), [*self.test, *trained])

    def accuracy(self, net: Any) -> float:
        return 100 * float(self.plain.report(net, self.test)["metrics"]["accuracy"])

    def without_noise(self, file: Path | None) -> dict[str, float]:
        public = PublicExamples(self.plain.training, file, {}) if file else None
        recipe: Any = without_redaction(recipe_of({**self.plain.training, "public_examples": public and public.description}))
        recipe.embeddings, net = self.plain.embeddings, recipe.build()
        if public:
            public.train(net)
        first = self.accuracy(net)
        sites = {name: examples_of(recipe.training, rows, name) for name, rows in self.sites.items()}
        run: Any = federated.simulate(
            "text", net, recipe.train, sites=sites, rounds=ROUNDS, show=False, **recipe.config
        )
        try:
            return {"version 1": first, "without noise": self.accuracy(run.last().load(net).eval())}
        finally:
            run.server._coordinator.private_cluster.close()

    def measure(self, rows: pd.DataFrame | None) -> dict[str, float]:
        with tempfile.TemporaryDirectory() as folder:
            file = None
            if rows is not None:
                rows.to_csv(file := Path(folder, "public.csv"), index=False)
            found = self.without_noise(file)
            workload: Any = {"recipe": "text", "base": ENCODER, "labels": self.labels, "public_examples": file}
            for epsilon in EPSILONS:
                result = train_privately(self.sites, ROUNDS, self.plain.embeddings, epsilon=epsilon, **workload)
                found[f"epsilon {epsilon}"] = self.accuracy(result.net)
        return found


def main() -> None:
    given = start_run(common_parser(__doc__))
    sizes = plan.Sizes(300, 30, secrets=0) if given.quick else plan.Sizes(secrets=0)
    file = given.results / f"public-text-{sizes.queries}.json"
    results = json.loads(file.read_text()) if file.exists() else {}
    benchmark = Benchmark(given.data, sizes)
    for name, seed, rows in list(starts(given.data, sizes))[: 1 if given.quick else None]:
        if str(seed) not in results.setdefault(name, {}):
            results[name][str(seed)] = found = benchmark.measure(rows)
            log(f"{name}, seed {seed}: {found}")
            store(file, results)
    columns = list(results[REAL]["1"])
    lines = [
        [name, len(runs), *(f"{fmean(run[column] for run in runs.values()):.1f}" for column in columns)]
        for name, runs in results.items()
    ]
    print(record(given.results, "public-text", ["public examples", "runs", *columns], lines))


if __name__ == "__main__":
    main()
