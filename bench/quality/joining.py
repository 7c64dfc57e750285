"""Whether joining pays: each site alone, the joint model and the tuned model, on test rows of the site's own mix."""

import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import federated
import numpy as np
import pandas as pd
import torch
from federated._evaluate.held_out import comparison
from federated._evaluate.scores import Scores as ExampleScores
from federated._evaluate.training import Alone, recipe_trainer, weights_of
from federated._island.models.adapters import module_model
from federated.recipes import Examples, recipe_of

from quality import datasets
from quality.federation import PROMISED, examples_of
from quality.tables import Scores, drafted
from quality.text import recipe_for, without_redaction

ROUNDS = 10
# The number of seeds, in full and with --quick.
SEEDS = {"heart": (20, 1), "banking77": (3, 0)}
BANKING_ROWS = 500
# The power of the test is the share of so many samples of 100 test rows in which it finds the gain.
DRAWS = 200


def joint_weights(recipe: Any, net: Any, sites: dict[str, Examples], seed: int) -> Any:
    """Of the version that a workload publishes after a session with the promised config."""
    config: dict[str, Any] = {**PROMISED, "best_metric": "loss", "publish": "best"}
    run = federated.simulate("quality", net, recipe.train, sites=sites, evaluate=recipe.evaluate, rounds=ROUNDS, seed=seed, show=False, **config)
    try:
        model = module_model(run.best().load(net))
        return weights_of(model, model.travels())
    finally:
        run.server._coordinator.private_cluster.close()


def verdict_on(rows: Any, alone: Alone, joint: ExampleScores, tuned: ExampleScores) -> dict[str, Any]:
    """What fed status would report if these were the held-out rows."""
    part = Alone({}, {}, [scores.take(rows) for scores in alone.held_out], alone.validation)
    part.validation_groups = alone.validation_groups
    # The replica has only mean losses, so its distance from "alone" is taken from all rows.
    rounds = zip(part.held_out[1:], alone.held_out[1:], alone.replica_losses)
    part.replica_losses = [own.mean_losses + replica - whole.mean_losses for own, whole, replica in rounds]
    return comparison(part, joint.take(rows), tuned.take(rows), range(len(rows)))


def site_scores(trainer: Any, base: Any, joint: Any, held_out: int, random: np.random.Generator) -> dict[str, float]:
    """The trainer's held-out rows are the site's own, followed by its test rows."""
    tuned, tuning_rounds = trainer.tune(joint)
    alone = Alone.start(trainer, base)
    list(alone.train(trainer, ROUNDS + tuning_rounds, ROUNDS + tuning_rounds))
    models = alone, trainer.scores(joint), trainer.scores(tuned)
    own, test = np.split(np.arange(len(trainer.held_out_groups)), [held_out])
    tested, verdict = verdict_on(test, *models)["models"], verdict_on(own, *models)["verdict"]
    scores = {name: tested[name]["accuracy"] for name in ("alone", "joint", "tuned")}
    # As with --use tuned, the site's own held-out rows can reject the tuned model.
    if models[2].take(own).mean_losses[0] > models[1].take(own).mean_losses[0]:
        scores["tuned"] = scores["joint"]
    scores |= {"held-out rows": held_out, **{f'reads "{word}"': float(verdict == word) for word in ("paid", "cannot tell")}}
    if len(test) >= 500:
        verdicts = [verdict_on(random.choice(test, 100), *models)["verdict"] for _ in range(DRAWS)]
        scores["power at 100 rows"] = verdicts.count("paid") / DRAWS
    return scores


def measure_joining(name: str, folder: Path, seed: int) -> Scores:
    random = np.random.default_rng(seed)
    split = getattr(datasets, name)(folder, random)
    files: dict[str, pd.DataFrame] = split.sites
    if name == "heart":
        recipe = recipe_of(drafted(split))
    else:
        recipe = without_redaction(recipe_for(tuple(sorted(set(split.test[split.target])))))
        files = {site: rows.sample(BANKING_ROWS, random_state=random) for site, rows in files.items()}
    sites = {site: examples_of(recipe.training, rows, site) for site, rows in files.items()}
    torch.manual_seed(seed)
    model = module_model(recipe.build())
    base = weights_of(model, model.travels())
    joint = joint_weights(recipe, model.target, sites, seed)
    scores = {}
    with tempfile.TemporaryDirectory() as temporary:
        for site, data in sites.items():
            test = examples_of(recipe.training, split.site_tests[site], site)
            both = Examples(data.trained, [*data.held_out, *test.trained, *test.held_out], {}, groups=data.groups)
            trainer = recipe_trainer(recipe, model, both, PROMISED, site, Path(temporary))
            scores[site] = site_scores(trainer, base, joint, len(data.held_out), random)
    return {"mean of the sites": {key: float(np.mean([own[key] for own in scores.values()])) for key in scores[site]}, **scores}


def joining_requirements(name: str, means: Scores, is_quick: bool) -> Iterator[tuple[str, float, float]]:
    """What must hold: a description, the measured value and its lower bound. The last ones need all seeds."""
    mean = means["mean of the sites"]
    if name == "banking77":
        yield "the gain of the tuned model over training alone", mean["tuned"] - mean["alone"], 0.04
    else:
        yield 'the hospitals read "cannot tell"', mean['reads "cannot tell"'], 1
    if name == "banking77" and not is_quick:
        yield "the gain is found with 100 held-out rows", mean["power at 100 rows"], 0.8
    if name == "heart" and not is_quick:
        yield "no hospital's tuned model more than 1 point below training alone", min(own["tuned"] - own["alone"] for own in means.values()), -0.01
