"""simulate(compare=True): whether joining pays for each site, with any model and training function."""

from __future__ import annotations

import contextlib
import sys
import tempfile
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np

from ..._client.session import Session
from ..._evaluate.audit import audit, memorisation_note
from ..._evaluate.held_out import compare_folds, tuned_fold
from ..._evaluate.report import table, verdict
from ..._evaluate.scores import Scores
from ..._evaluate.training import DEFAULTS, Alone, LocalTask, LocalTrainer, recipe_trainer, weights_of
from ..._island.models.files import load_arrays
from ..._island.models.model import Arrays
from ..._island.models.rates import DEFAULT_RATE, schedule_in
from ..._island.task import numbers
from ..._island.worker import takes_task
from ..._util.values import count, is_a
from ...errors import FederatedError
from .datasets import Split, has_columns, take
from .sites import SimulatedSite

type ExampleScorer = Callable[[Any, Any], Scores]
NO_LOSS = (
    'compare=True needs the loss of each example: let evaluate(net, task) return the mean "loss" on task.data,'
    " or pass a PyTorch module and examples of the form (x, y)"
)
# Training at one site has no proximal term, and its tasks have a rate that is already scheduled.
OVERRIDES = {"proximal_mu": 0, "warmup_rounds": 0, "learning_rate_schedule": "constant"}


def by_logits(net: Any, examples: Any) -> Scores:
    """Takes net(x) for logits if y is a class, and otherwise for a prediction of y."""
    import torch

    loader = torch.utils.data.DataLoader
    if has_columns(examples):
        examples = torch.utils.data.TensorDataset(*map(torch.as_tensor, examples))
    is_loader = isinstance(examples, loader)
    batches = loader(examples.dataset, 256, collate_fn=examples.collate_fn) if is_loader else loader(examples, 256)
    device = next(net.parameters()).device
    outputs, truth = (torch.cat(part) for part in zip(*((net(x.to(device)).cpu(), y) for x, y in batches), strict=True))
    if outputs.numel() != truth.numel():
        return Scores.of_logits(outputs, truth.flatten())
    if outputs.numel() == len(truth) and set(truth.unique().tolist()) <= {0, 1}:
        return Scores.of_logits(torch.nn.functional.pad(outputs.reshape(-1, 1), (1, 0)), truth.flatten().long())
    return Scores.of_losses((outputs.reshape(truth.shape) - truth).square().reshape(len(truth), -1).mean(1).float())


def by_evaluate(
    site: SimulatedSite, data: Split, config: dict[str, Any], folder: Path, net: Any, examples: Any
) -> Scores:
    """Calls the user's function on one example at a time."""
    assert site.evaluate is not None
    found = []
    for row in range(count(examples)):
        task = LocalTask(data.wrap(take(examples, [row])), config, {}, 1, 1, site.host_id, folder)
        found.append(numbers(site.evaluate(net, task), site.evaluate, also_infinite=True))
    return Scores.of_losses([one["loss"] for one in found], correct=[one.get("accuracy", np.nan) for one in found])


def by_trainer(trainer: Any, examples: Any) -> Scores:
    """The loss of a Hugging Face Trainer on one example at a time."""
    from ..._island.models.copies import prepared

    examples, net = prepared(trainer, examples), trainer.model.eval()
    batches = (next(iter(trainer.get_test_dataloader(take(examples, [row])))) for row in range(len(examples)))
    return Scores.of_losses([float(trainer.prediction_step(net, batch, True)[0]) for batch in batches])


def scorer(site: SimulatedSite, data: Split, config: dict[str, Any], folder: Path) -> ExampleScorer:
    """The user's own loss decides. Logits are faster and allow calibration, so they are used if they give the same."""
    if is_a(site.model.target, "transformers", "Trainer"):
        return by_trainer
    sample = take(data.trained, range(min(16, count(data.trained))))
    own: ExampleScorer = partial(by_evaluate, site, data, config, folder)
    logits = losses = None
    if is_a(site.model.target, "torch.nn", "Module"):
        with contextlib.suppress(Exception):
            logits = site.model.measure(by_logits, sample).losses[:, 0]
    if site.evaluate is not None and takes_task(site.evaluate):
        try:
            losses = site.model.measure(own, sample).losses[:, 0]
        except Exception as error:
            if logits is None:
                raise FederatedError(NO_LOSS) from error
    if logits is None and losses is None:
        raise FederatedError(NO_LOSS)
    return by_logits if losses is None or (logits is not None and np.allclose(logits, losses, 1e-3, 1e-5)) else own


def trainer_of(
    site: SimulatedSite, data: Split, config: Mapping[str, Any], folder: Path, rounds: int = 1
) -> LocalTrainer:
    """Raises if the site's model cannot be compared."""
    recipe: Any = getattr(site.train, "__self__", None)
    if is_a(recipe, "federated.recipes.protocol", "RecipeProtocol") and recipe.has_example_losses:
        return recipe_trainer(recipe, site.model, data.data, config, site.host_id, folder, rounds)
    if any(is_a(site.model.target, "flwr.client", name) for name in ("NumPyClient", "Client", "ClientApp")):
        raise FederatedError("compare=True cannot be used with a Flower client, because its data is not accessible")

    def train(net: Any, task: Any) -> None:
        if is_a(net, "transformers", "Trainer"):
            from ..._island.models.copies import prepared

            net.train_dataset = prepared(net, task.data)
            # The Trainer's own schedule applies as it did in the session.
            task.total_rounds = rounds
            if config["learning_rate"] == DEFAULT_RATE != task.learning_rate:
                # The session's default stands for the Trainer's own rate.
                task.config["learning_rate"] *= net.args.learning_rate / DEFAULT_RATE
            if "learning_rate_schedule" not in config:
                task.config = {key: value for key, value in task.config.items() if key != "learning_rate_schedule"}
        site.prepare(task)
        site.train(net, task)

    local = {**config, **OVERRIDES}
    score = scorer(site, data, local, folder)
    return LocalTrainer(
        site.model,
        train,
        local,
        site.host_id,
        folder,
        range(count(data.trained)),
        range(count(data.held_out)),
        lambda rows: data.wrap(take(data.trained, rows)),
        lambda net, rows: score(net, take(data.trained, rows)),
        lambda net: score(net, data.held_out),
        schedule_in(config),
        rounds,
    )


def check_sites(sites: list[SimulatedSite], splits: Mapping[str, Split], config: Mapping[str, Any]) -> None:
    """Finds a mistake before the session has taken its time."""
    with tempfile.TemporaryDirectory() as folder:
        for site in sites:
            trainer_of(site, splits[site.host_id], {**DEFAULTS, **config}, Path(folder))


def compare_sites(
    session: Session, sites: list[SimulatedSite], splits: Mapping[str, Split]
) -> dict[str, dict[str, Any]]:
    """Prints the table of each site, and returns the reports."""
    config, rows, reports = session.document["config"], session.rounds, {}
    rounds, planned = max(1, len(rows) - 1), session.document["total_rounds"]
    print(
        "training a local baseline and fine-tuning the joint model at each site; this takes as long as"
        f" {3 * rounds + 6} rounds",
        file=sys.stderr,
    )
    with tempfile.TemporaryDirectory() as temporary:
        versions = {"base": session.version(rows[0]["version_id"]), "joint": session.best()}
        files = [version.save(Path(temporary, f"{name}.safetensors")) for name, version in versions.items()]
        names = list(load_arrays(files[0]))
        for number, site in enumerate(sites):
            site.model.rest(())
            base, joint = (restored(site, file, names) for file in files)
            trainer = trainer_of(site, splits[site.host_id], config, Path(temporary, str(number)), planned)
            report = reports[site.host_id] = compare_site(trainer, base, joint, rounds, config.get("patience"))
            print(*table(f"{site.host_id}, on its", report), sep="\n")
            print(verdict(report), memorisation_note(report["memorisation"]), "", sep="\n", flush=True)
    return reports


def restored(site: SimulatedSite, file: Path, names: list[str]) -> Arrays:
    site.model.restore(file)
    return weights_of(site.model, names)


def compare_site(
    trainer: LocalTrainer, base: Arrays, joint: Arrays, rounds: int, patience: int | None
) -> dict[str, Any]:
    def train_alone(trainer: LocalTrainer, tuning: int) -> Alone:
        alone = Alone.start(trainer, base)
        list(alone.train(trainer, rounds + tuning, (patience or rounds) + tuning))
        return alone

    scores = trainer.scores(joint)
    if len(scores.losses) > 1 and np.ptp(scores.losses[:, 0]) == 0 and scores.losses[0, 0] != 0:
        raise FederatedError("compare=True got the same loss for every example; evaluate() must use task.data")
    report = compare_folds([tuned_fold(trainer, joint)], train_alone)
    return {**report, "memorisation": audit(trainer, joint, scores)}
