"""Trains and answers with the tiny base on the chosen device, through the code that a site and fed ask use."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Any, cast

import torch

from ..._bases import Base
from ..._island.models import adapt
from ..._site.consent.dry_run import DryRunTask
from ..._site.consent.timing import timed
from ..._use.answerer import Answerer
from ..._use.exports.formats import open_model, unpack
from ...recipes import Examples, new_training, recipe_of
from ...recipes.clipping import trainable
from ...recipes.loop import backward, mean_loss
from ...recipes.memory import build
from ...recipes.protocol import RecipeProtocol
from .tiny_base import write_tiny_base

# They differ in length, so that packing and batching matter.
ANSWERS = {"Sky?": "blue", "Grass?": "green", "A ripe tomato?": "red", "Fresh snow?": "white"}
CONVERSATIONS = [
    [{"role": "user", "content": question}, {"role": "assistant", "content": answer}]
    for question, answer in ANSWERS.items()
]
# The model then knows each answer by a wide margin, so rounding cannot change one.
CONFIG = {"local_epochs": 24, "learning_rate": 0.005, "batch_size": len(ANSWERS), "seed": 0}
MAX_NEW_TOKENS = 8


@dataclass(frozen=True)
class Outcome:
    """Holds what a device has computed. The first loss and the gradients are those of the untrained adapter."""

    precision: str
    first_loss: float
    gradients: list[torch.Tensor]
    last_loss: float
    # The answers in one batch, and then the first one alone, which takes another path.
    answers: list[str]
    # The speed of a later round, and whether it replayed CUDA graphs.
    tokens_per_second: float
    has_graphs: bool
    # Why graphs were given up, in training or in answering.
    graph_failure: str | None = None

    @property
    def right_answers(self) -> int:
        expected = [*ANSWERS.values(), next(iter(ANSWERS.values()))]
        return sum(answer == right for answer, right in zip(self.answers, expected, strict=True))


def run_trial(folder: Path, stored_type: str) -> Outcome:
    """Run the trial in an empty folder, with a base that is stored in this type."""
    write_tiny_base(folder / "base", getattr(torch, stored_type))
    training = {**new_training("chat"), "base": {"name": str(folder / "base")}}
    recipe = recipe_of(training)
    net = build(recipe).train()
    precision = precision_of(recipe, net)
    randomize_adapter(net)
    recipe.prepare(net, CONVERSATIONS)
    tokens = sum(map(recipe.example_weight, CONVERSATIONS))
    first_loss = (
        float(sum(backward(recipe, net, CONVERSATIONS, tokens, net.zero_grad, recipe.computation.begin_replays(net))))
        / tokens
    )
    gradients = [cast(torch.Tensor, parameter.grad).to("cpu", torch.float32, copy=True) for parameter in trainable(net)]
    train(recipe, net, CONFIG)
    # This round checks the graphs again, now that the weights have changed.
    seconds = timed(train, recipe, net, {**CONFIG, "learning_rate": 0})
    speed = CONFIG["local_epochs"] * sum(map(recipe.example_length, CONVERSATIONS)) / seconds
    with torch.no_grad():
        last_loss = mean_loss(recipe, net.eval(), CONVERSATIONS)
    return Outcome(
        precision,
        first_loss,
        gradients,
        last_loss,
        answers_of(net, training, folder),
        speed,
        recipe.computation.has_graphs(net),
    )


def train(recipe: RecipeProtocol, net: Any, config: dict[str, Any]) -> None:
    task: Any = DryRunTask(Examples(CONVERSATIONS, [], {}), config, progress_label="training a tiny model")
    recipe.train(net, task)


def precision_of(recipe: RecipeProtocol, net: Any) -> str:
    weights = str(net.dtype).removeprefix("torch.")
    with recipe.autocast():
        is_mixed = weights == "float32" and torch.is_autocast_enabled(recipe.device)
    return "bfloat16 autocast" if is_mixed else weights


def randomize_adapter(net: Any) -> None:
    """Give every device the same adapter. LoRA starts with zeros, which would make half of the gradients zero."""
    generator = torch.Generator().manual_seed(0)
    for parameter in trainable(net):
        parameter.detach().copy_(0.03 * torch.randn(parameter.shape, generator=generator))


def answers_of(net: Any, training: dict[str, Any], folder: Path) -> list[str]:
    """Save the adapter, merge it into the base, and ask the questions."""
    adapt(net).save(folder / "model.safetensors")
    unpack(folder, training)
    answerer = Answerer(*open_model(folder, Base(training["base"]["name"], training=training)))
    questions = [conversation[:1] for conversation in CONVERSATIONS]
    batch = dict(answerer.answers(dict(enumerate(map(answerer.encode, questions))), MAX_NEW_TOKENS))
    return [*(str(batch[key]) for key in sorted(batch)), str(answerer.answer(questions[0], MAX_NEW_TOKENS))]
