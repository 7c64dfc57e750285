"""Forecasts the time and the memory of a language model's simulation, from a few timed steps on this machine."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from statistics import fmean
from typing import TYPE_CHECKING, Any, cast

from ..._bases.loading import device_memory, device_name
from ..._bases.memory import recording_peak, resident_memory
from ..._compute.generation.running import batch_limits
from ..._evaluate.baselines import Baselines, concatenated
from ..._evaluate.comparison import POOLED, alone_name
from ..._evaluate.memorisation import forgetting
from ..._evaluate.training import SAMPLE
from ..._evaluate.verdict import FEDERATED
from ..._site.consent.dry_run import DryRunTask
from ..._site.consent.timing import time_gpu_pass, timed, typical_batch
from ..._use.answerer import Answerer
from ..._util.text import duration, size_text
from ...recipes import Examples
from .chat import MAX_NEW_TOKENS
from .effort import effort_of, pooled_config
from .timeline import CHECKING, SAVING, SESSION, TUNING, answering_stage, training_stage

if TYPE_CHECKING:
    from ..._compute.model import LanguageModel
    from ...recipes.chat.trainer import ChatTrainer

TIMED_ROWS, TIMED_TOKENS = 8, 6
# The seconds that a round spends on transfers and waiting, and the bytes per second of loading or writing a model.
ROUND_OVERHEAD, LOADING_SPEED = 1.0, 3e8
# Tuning takes two to ten rounds with those of its twin, and a site alone then trains for one to five more.
TUNING_ROUNDS, EXTRA_ROUNDS = 5, 2
# The memory of a site's process besides its model: as a fork, and with imports of its own.
FORK_BYTES, PROCESS_BYTES = 2e8, 6e8


@dataclass(frozen=True)
class Speed:
    """Holds the seconds of one example: in a site's batch, in the pooled model's, and without gradients."""

    training: float
    pooled_training: float
    evaluation: float
    # The seconds of generating one token for each row of a batch, and the number of those rows.
    decoding: float
    batch_rows: int
    # The bytes of the model, and those that training adds.
    weights: int
    activations: int


def measure_speed(
    baselines: Baselines, sites: Sequence[Examples], lengths: Sequence[tuple[int, int]], has_baselines: bool
) -> Speed:
    """Time the model that will train the baselines. `lengths` has the tokens of each test prompt and its answer."""
    recipe, net, data = baselines.recipe, baselines.model.target, concatenated(sites)
    config, weights, peaks = baselines.plan.config, sum(one.nbytes for one in net.parameters()), dict[str, int]()

    def example_seconds(run: Callable[[Sequence[Any]], object], size: int, pass_size: int | None = None) -> float:
        if recipe.computation.has_graphs(net):
            found = time_gpu_pass(recipe, run, data.trained, size)
            return (len(sites) * found.fixed + found.epoch) / len(data)
        batch, scale = typical_batch(recipe, data.trained, size, pass_size)
        return scale * timed(run, batch) / len(data)

    def training_seconds(own: Mapping[str, Any]) -> float:
        return example_seconds(partial(train_epoch, baselines, own["batch_size"]), own["batch_size"])

    with recording_peak(recipe.device, peaks, "idle"):
        baselines.model.load(baselines.initial)
    with recording_peak(recipe.device, peaks, "training"):
        # The longest examples need the most memory. The first step also loads what the later ones need.
        size = config["batch_size"]
        train_epoch(baselines, size, sorted(data.trained, key=recipe.example_length)[-size:])
    training = training_seconds(config)
    if not has_baselines:
        return Speed(training, training, training / 2, 0, 1, weights, peaks["training"] - peaks["idle"])
    pooled = training_seconds(pooled_config(config, map(len, sites)))
    evaluation = example_seconds(partial(baselines.test, {}), TIMED_ROWS, len(data))
    max_rows, max_tokens = batch_limits(cast("LanguageModel", net))
    rows = max(1, min(max_rows, int(max_tokens / fmean(map(sum, lengths or [(max_tokens, 0)])))))
    baselines.model.load(baselines.initial)
    decoding = decoding_seconds(cast("ChatTrainer", recipe), net, rows)
    return Speed(training, pooled, evaluation, decoding, rows, weights, peaks["training"] - peaks["idle"])


def train_epoch(baselines: Baselines, batch_size: int, examples: Sequence[Any]) -> None:
    config = {"batch_size": batch_size, "learning_rate": baselines.plan.config["learning_rate"], "local_epochs": 1}
    task: Any = DryRunTask(Examples(examples, [], {}), config)
    baselines.model.begin_training()
    baselines.recipe.train(baselines.model.target, task)


def decoding_seconds(recipe: ChatTrainer, net: Any, rows: int) -> float:
    """Time one step of generation. The prompts are short, because an evaluation has timed the reading."""
    answerer = Answerer(net, recipe.tokenizer, recipe.spec.declaration)
    prompts = {row: recipe.encoding.encoder.ids(f"{row + 1} and")[-2:] for row in range(rows)}
    # The first call tries whether the model can be batched. A GPU also captures the graphs of both kinds of step.
    dict(answerer.answers(prompts, 1 if recipe.device == "cpu" else 2))
    return timed(lambda: dict(answerer.answers(prompts, TIMED_TOKENS))) / TIMED_TOKENS


@dataclass(frozen=True)
class Forecast:
    """Holds what the time of each stage depends on."""

    speed: Speed
    sites: Mapping[str, Examples]
    rounds: int
    # The config of the baselines, and whether they are evaluated after each round.
    config: Mapping[str, Any]
    keeps_best: bool
    # The seconds of the session that the coordinator expects from the sites' own timing, if they may report it.
    session_seconds: float | None
    # The number of test examples, which is 0 without a comparison, and the tokens of each prompt that gets an answer.
    test_rows: int
    lengths: Sequence[tuple[int, int]]
    shares_base: bool = True
    takes_turns: bool = False
    # Whether the model is tested for forgetting.
    has_quiz: bool = True
    # The share of the planned training that is done, for the forecast of a shorter run.
    share: float = 1

    def round_seconds(self, data: Examples, config: Mapping[str, Any], seconds: float, evaluates: bool) -> float:
        training = self.share * effort_of(config, len(data)).examples * seconds
        return training + (len(data.held_out) * self.speed.evaluation if evaluates else 0)

    def session_stages(self) -> dict[str, float]:
        rounds = (self.round_seconds(data, self.config, self.speed.training, True) for data in self.sites.values())
        session = self.share * self.session_seconds if self.session_seconds else self.rounds * sum(rounds)
        loading = self.speed.weights / LOADING_SPEED
        if self.takes_turns:
            # The coordinator has the time of one site, and expects all to train at once.
            session *= len(self.sites) if self.session_seconds else 1
            session += 0 if self.shares_base else self.rounds * len(self.sites) * loading
        return {SESSION: session + self.rounds * ROUND_OVERHEAD, SAVING: 1 + 3 * loading}

    def baseline_stages(self) -> dict[str, float]:
        """Return the training of each baseline. Conversations are also tuned at each site."""
        speed, extra = self.speed, 0 if self.lengths else EXTRA_ROUNDS
        rounds = {
            training_stage(alone_name(site)): self.round_seconds(data, self.config, speed.training, self.keeps_best)
            for site, data in self.sites.items()
        }
        stages = {} if self.lengths else {TUNING: TUNING_ROUNDS * sum(rounds.values())}
        stages |= {stage: (self.rounds + extra) * seconds for stage, seconds in rounds.items()}
        data = concatenated(list(self.sites.values()))
        config = pooled_config(self.config, map(len, self.sites.values()))
        pooled = self.round_seconds(data, config, speed.pooled_training, self.keeps_best)
        return stages | {training_stage(POOLED): self.rounds * pooled}

    def test_seconds(self) -> float:
        """Return the time of one model's loss and answers. Each site's longest answer ends in a nearly empty batch."""
        answers = [tokens for _, tokens in self.lengths]
        steps = sum(answers) / self.speed.batch_rows + len(self.sites) * max(answers, default=0) / 2
        prompt_share = 1 - sum(answers) / max(1, sum(map(sum, self.lengths)))
        return (self.test_rows + prompt_share * len(answers)) * self.speed.evaluation + steps * self.speed.decoding

    def stages(self) -> dict[str, float]:
        """Return the seconds of all stages, in their order."""
        stages = self.session_stages()
        if not self.test_rows:
            return stages
        test, evaluation = self.test_seconds(), self.speed.evaluation
        checked, tokens = min(SAMPLE, sum(map(len, self.sites.values()))), MAX_NEW_TOKENS
        if self.has_quiz:
            checked, tokens = checked + len(forgetting.QUESTIONS), tokens + forgetting.MAX_NEW_TOKENS
        stages[answering_stage(FEDERATED)] = test + self.test_rows * evaluation
        stages[CHECKING] = 2 * checked * evaluation + tokens * self.speed.decoding
        tests = {training_stage(name): answering_stage(name) for name in (*map(alone_name, self.sites), POOLED)}
        for stage, seconds in self.baseline_stages().items():
            stages |= {stage: seconds, **({tests[stage]: test} if stage in tests else {})}
        return stages

    def parts(self) -> dict[str, float]:
        """Return the seconds of the session, of the baselines' training, of the tests, and of all three."""
        total, session = sum(self.stages().values()), sum(self.session_stages().values())
        baselines = sum(self.baseline_stages().values()) if self.test_rows else 0
        return {"session": session, "baselines": baselines, "tests": total - session - baselines, "total": total}

    def memory(self, device: str) -> float:
        """Return the peak on the device: while the sites train, or while the model is merged."""
        speed, sites = self.speed, len(self.sites)
        models = (1 if self.takes_turns else sites) * (speed.activations + (0 if self.shares_base else speed.weights))
        if device != "cpu":
            return models
        processes = sites * (FORK_BYTES if self.shares_base else PROCESS_BYTES)
        # Without sharing, this process frees its own model for the session.
        own = resident_memory() - (0 if self.shares_base else speed.weights)
        return own + max(models + processes, speed.weights)

    def shortcuts(self) -> list[tuple[float, str, str]]:
        """Return the seconds with each setting that would shorten the run, the setting and its price, fastest first."""
        found = [(self.parts()["session"], "--compare no", "gives no verdict")] if self.test_rows else []
        steps = max(effort_of(self.config, len(data)).steps for data in self.sites.values())
        # With auto_settings, fewer rounds would only be longer ones.
        if self.config.get("auto_settings") and steps > 1:
            shorter = replace(self, share=math.ceil(steps / 2) / steps)
            found.append((shorter.parts()["total"], f"--config local_steps={math.ceil(steps / 2)}", "trains less"))
        elif self.rounds > 1:
            rounds = self.rounds // 2
            shorter = replace(self, rounds=rounds, session_seconds=(self.session_seconds or 0) * rounds / self.rounds)
            found.append((shorter.parts()["total"], f"--rounds {rounds}", "trains less"))
        return sorted(found)

    def lines(self, device: str, memory: float) -> Iterator[str]:
        parts, models = self.parts(), len(self.sites) + 2
        yield f"This should take {duration(parts['total'])} on {device_name(device)}:"
        yield f"  the session: {duration(parts['session'])}"
        if self.test_rows:
            tests = f"{len(self.lengths):,} answers from each of {models} models" if self.lengths else "the tests"
            yield f"  the baselines, each site alone and all data pooled: {duration(parts['baselines'])}"
            yield f"  {tests}: {duration(parts['tests'])}"
        yield f"  memory: about {size_text(memory)} of {size_text(device_memory(device))}"
        for place, (seconds, setting, price) in enumerate(self.shortcuts()):
            effect = "would shorten it to" if place else "would shorten it most, to"
            yield f"{setting} {effect} {duration(seconds)}, but {price}."
