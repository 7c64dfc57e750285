"""The training loop that all recipes share."""

from __future__ import annotations

import math
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import accumulate, islice, takewhile
from typing import Any, Protocol

import numpy as np
import torch

from .._bases.memory import free_memory, is_out_of_memory
from .._compute.graphs import release_graphs
from .._island.models.modules import report_step
from .._island.task import Task, state_of, view_of
from .._read.cells import Array
from .._read.split import ExampleArray, take
from .._util.progress import progress
from .._util.text import say, warn
from .checkpoint import Checkpoint
from .computation import Computation, Replay

# The share of a round's steps in which the learning rate rises. The optimizer starts anew in each round, and its first
# steps are erratic.
WARM_UP = 0.1
# Config keys with the values under which a round computes the plain mean of the updates.
EXACT_MEAN = {
    "aggregation": ("mean",),
    "server_optimizer": ("fed_avg",),
    "update_encoding": ("f32", "uint32"),
    "download_encoding": ("f32",),
    "dp_sigma": (),
    "buffer_size": (),
}


class Objective(Protocol):
    """What the loop needs of a recipe."""

    max_grad_norm: float
    anneals: bool

    @property
    def computation(self) -> Computation: ...
    @property
    def micro_batch_tokens(self) -> int: ...
    def example_losses(self, net: Any, examples: Sequence[Any]) -> torch.Tensor: ...
    def example_length(self, example: Any) -> int: ...
    def prepare_steps(self, net: Any, task: Task) -> None: ...
    def make_room(self, net: Any) -> bool: ...
    def example_weight(self, example: Any) -> float: ...
    def redrawn(self, examples: Sequence[Any]) -> Sequence[Any]: ...
    def make_optimizer(self, net: Any, learning_rate: float, examples: int) -> torch.optim.Optimizer: ...


def batches(examples: Sequence[Any], size: int) -> Iterator[list[Any]]:
    return (list(examples[begin : begin + size]) for begin in range(0, len(examples), size))


def is_exact_mean(task: Task) -> bool:
    return all(task.config.get(key) in (None, *values) for key, values in EXACT_MEAN.items())


def round_seed(task: Task) -> int:
    """Another seed for each Island and round, derived from the session's."""
    view = view_of(task)
    if view.seed is None:
        return int(torch.randint(2**32, ()))
    return zlib.crc32(f"{view.seed} {view.host_id} {task.round}".encode())


def local_steps(task: Task) -> int | None:
    # As an attribute, the name could also be that of a user's hyperparameter.
    return view_of(task).config.get("local_steps")


def step_count(task: Task) -> int:
    return local_steps(task) or int(task.local_epochs * math.ceil(len(task.data.trained) / task.batch_size))


def epoch_batches(task: Task, count: int) -> Iterator[Array]:
    # Not the global generator: the coordinator knows the seed, and a caller may draw noise from that one.
    generator = torch.Generator().manual_seed(round_seed(task))
    for _ in range(task.local_epochs):
        order = torch.randperm(count, generator=generator).numpy()
        yield from (order[begin : begin + task.batch_size] for begin in range(0, count, task.batch_size))


def continued_batches(task: Task, count: int) -> Iterator[Array]:
    """Yield a round's stretch of an endless cycle through the examples, in shuffled batches.

    The position follows from the round's number, so a restarted or repeated round needs no stored state. The cycle
    keeps its order: a stretch across two different orders could use an example more often than --max-epochs allows.
    """
    size, total = min(task.batch_size, count), step_count(task)
    view = view_of(task)
    seed = zlib.crc32(f"{view.seed or 0} {view.host_id}".encode())
    position = max(0, task.round - 1) * total * size % count
    cycle = np.roll(np.random.default_rng([seed, 0]).permutation(count), -position)
    generator = np.random.default_rng([seed, 1, task.round])
    epochs = (generator.permutation(cycle[:left]) for left in range(total * size, 0, -count))
    pending = next(epochs)
    for _ in range(total):
        if len(pending) < size:
            pending = np.concatenate([pending, next(epochs)])
        yield pending[:size]
        pending = pending[size:]


def trained_indexes(task: Task) -> Sequence[int]:
    """Return the indexes of the examples that a round trains on."""
    count = len(task.data.trained)
    if local_steps(task):
        return sorted({index for batch in continued_batches(task, count) for index in batch.tolist()})
    return range(count)


def steps(task: Task, done: int = 0) -> Iterator[Sequence[Any]]:
    """Yield a round's batches after the first `done`, shuffled by the session's seed, and show the time left."""
    data = task.data.trained
    label = state_of(task).progress_label or f"round {task.round}/{task.total_rounds}"
    order = (continued_batches if local_steps(task) else epoch_batches)(task, len(data))
    with progress(label, step_count(task), done, delay=0) as advance:
        for indexes in islice(order, done, None):
            yield take(data, indexes)
            advance(1)


def lengths_of(recipe: Objective, examples: Sequence[Any]) -> Array:
    if isinstance(examples, ExampleArray):
        return np.ones(len(examples), np.int32)
    return np.array([recipe.example_length(example) for example in examples])


def weights_of(recipe: Objective, examples: Sequence[Any]) -> Array:
    if isinstance(examples, ExampleArray):
        return np.ones(len(examples))
    return np.array([recipe.example_weight(example) for example in examples], float)


def count_within(lengths: Iterable[int], limit: float) -> int:
    """Return how many of the first lengths add up to at most the limit."""
    return sum(1 for _ in takewhile(lambda total: total <= limit, accumulate(lengths)))


def micro_batches(recipe: Objective, examples: Sequence[Any]) -> Iterator[Sequence[Any]]:
    """Parts with examples of similar length, which need little padding and a bounded amount of memory."""
    lengths = lengths_of(recipe, examples)
    order = np.argsort(-lengths, kind="stable")
    begin, budget = 0, recipe.computation.budget
    while begin < len(order):
        limit = int(min(recipe.micro_batch_tokens, budget.tokens))
        size = count_within(recipe.computation.packed_lengths(examples[index] for index in order[begin:]), limit)
        size = size or max(1, limit // lengths[order[begin]])
        if budget.answer_cost:
            costs = token_costs(recipe, take(examples, order[begin : begin + size]))
            size = max(1, int((costs.cumsum() <= budget.tokens).sum()))
        yield take(examples, order[begin : begin + size])
        begin += size


def computed_lengths(recipe: Objective, part: Sequence[Any]) -> Array:
    """Return the tokens that are computed for each example of a micro-batch, whether it is packed or padded."""
    packed = list(recipe.computation.packed_lengths(part))
    return np.array(packed) if len(packed) == len(part) else np.full(len(part), lengths_of(recipe, part).max())


def token_costs(recipe: Objective, part: Sequence[Any]) -> Array:
    """Return the share of the budget that each example of a micro-batch takes, with its padding and logits."""
    return np.asarray(computed_lengths(recipe, part) + recipe.computation.budget.answer_cost * weights_of(recipe, part))


def shrink_micro_batches(recipe: Objective, examples: Sequence[Any]) -> bool:
    """Halve the budget of a micro-batch, unless each has only one of these examples."""
    if costs := [token_costs(recipe, part).sum() for part in micro_batches(recipe, examples) if len(part) > 1]:
        recipe.computation.budget = recipe.computation.budget._replace(tokens=max(costs) // 2)
        warn("the device ran out of memory, so the step is repeated with smaller micro-batches")
    return bool(costs)


def within_memory[T](recipe: Objective, net: Any, examples: Any, compute: Callable[[], T]) -> T:
    """Return `compute()`, repeating it with smaller micro-batches of these examples while it runs out of memory."""
    recipe.computation.try_packing(net)
    while True:
        try:
            return compute()
        except RuntimeError as error:
            if not is_out_of_memory(error):
                raise
            if not (release_graphs() or shrink_micro_batches(recipe, examples) or recipe.make_room(net)):
                raise
        # Within the handler, the traceback would keep the failed attempt's tensors.
        free_memory()


def backward(
    recipe: Objective,
    net: Any,
    examples: Sequence[Any],
    divisor: float,
    zero_grad: Callable[[], None],
    replay: Replay | None = None,
) -> list[torch.Tensor]:
    """Compute the gradient of the weighted losses over `divisor`, and return the loss of each micro-batch."""

    def attempt() -> list[torch.Tensor]:
        # This also discards the gradients of a failed attempt, and of a round that was interrupted.
        zero_grad()
        losses = []
        for part in micro_batches(recipe, examples):
            if replay is None or (loss := replay(part, divisor)) is None:
                loss = weighted_loss(recipe, net, part)
                (loss / divisor).backward()
            losses.append(loss.detach())
        return losses

    return within_memory(recipe, net, examples, attempt)


def weighted_loss(recipe: Objective, net: Any, part: Sequence[Any]) -> torch.Tensor:
    """Return the weighted sum of the losses of a micro-batch."""
    losses = recipe.example_losses(net, part)
    if losses.shape != (len(part),):
        raise ValueError(f"example_losses() must return one loss for each example, not shape {tuple(losses.shape)}")
    return losses @ losses.new_tensor(weights_of(recipe, part))


def mean_loss(recipe: Objective, net: Any, examples: Sequence[Any]) -> float:
    def total() -> float:
        return sum(weighted_loss(recipe, net, part).item() for part in micro_batches(recipe, examples))

    return float(within_memory(recipe, net, examples, total) / float(weights_of(recipe, examples).sum()))


def learning_rate_factor(step: int, total: int, anneals: bool) -> float:
    warm_up = min(1.0, (step + 1) / max(1, round(WARM_UP * total)))
    return warm_up * (1 - step / total) if anneals else warm_up


def train_round(recipe: Objective, net: Any, task: Task) -> float:
    """Train the model in place for one round, from the task's checkpoint if it has one. Return the mean loss."""
    optimizer = recipe.make_optimizer(net, task.learning_rate, len(task.data.trained))
    rates = [group["lr"] for group in optimizer.param_groups]
    with torch.random.fork_rng({parameter.device for parameter in net.parameters() if parameter.is_cuda}):
        # For dropout.
        torch.manual_seed(round_seed(task) + 1)
        checkpoint = Checkpoint(state_of(task).checkpoint, net, optimizer)
        with checkpoint.resumed():
            loss = take_steps(recipe, net, task, checkpoint, rates)
    optimizer.zero_grad()
    return loss


def take_steps(recipe: Objective, net: Any, task: Task, checkpoint: Checkpoint, rates: Sequence[float]) -> float:
    """Take the round's remaining steps, and return its mean loss. `rates` has the peak rate of each parameter group."""
    data, total, optimizer = task.data.trained, step_count(task), checkpoint.optimizer
    parameters = [parameter for parameter in net.parameters() if parameter.requires_grad]
    weight = float(weights_of(recipe, data).sum())
    # The same divisor for every batch, so that the few examples of an epoch's last batch count no more than others.
    divisor = weight * min(1, task.batch_size / len(data))
    done, loss_sum, weight_sum, _ = checkpoint.position
    if done:
        say(f"{task.host_id} continues round {task.round} after step {done:,} of {total:,}.")
        # The saved steps had the term, and there may be no further one.
        state_of(task).heeds_term = True
    for _step in range(done):
        report_step(parameters)
    recipe.prepare_steps(net, task)
    replay = recipe.computation.begin_replays(net)
    # Nothing in a step reads from a GPU, so the next batch is drawn while the last one is still being computed.
    for step, batch in enumerate(steps(task, done), done):
        drawn = recipe.redrawn(batch)
        device = parameters[0].device
        losses = backward(recipe, net, drawn, divisor, optimizer.zero_grad, replay)
        if parameters[0].device != device:
            # The model has left a full GPU. Loading moves the optimizer's state to the parameters' device.
            optimizer.load_state_dict(optimizer.state_dict())
            loss_sum = float(loss_sum)
        for loss in losses:
            loss_sum = loss_sum + (loss.double() if loss.is_cuda else loss.item())
        weight_sum += float(weights_of(recipe, drawn).sum()) if local_steps(task) or drawn is not batch else 0
        torch.nn.utils.clip_grad_norm_(parameters, recipe.max_grad_norm)
        # After clipping, which would weaken the term whenever the data's gradient is large.
        if isinstance(proximal := task.proximal(net), torch.Tensor):
            proximal.backward()
        for group, rate in zip(optimizer.param_groups, rates, strict=True):
            group["lr"] = rate * learning_rate_factor(step, total, recipe.anneals)
        checkpoint.step(loss_sum, weight_sum)
        # PyTorch's hook counts only the steps of its own optimizers.
        if not isinstance(optimizer, torch.optim.Optimizer):
            report_step(parameters)
    return float(loss_sum) / (weight_sum or weight * task.local_epochs)
