"""The sum of per-unit gradients, each clipped, as DP-SGD needs it. A unit is a row, a conversation or a person."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack
from functools import reduce
from typing import Any, NamedTuple

import torch
from torch import Tensor, nn

from .._compute.gradients import flattened, unflattened
from .computation import Replay
from .loop import Objective, backward

type Unit = Sequence[Any]
# The rows whose gradients are found in one pass. The norms take time that grows with the square of this.
ROWS_AT_ONCE = 256
WITHOUT_FLOAT64 = ("mps",)
# Norms in float32 are raised by this factor, so that rounding does not understate them.
ROUNDING_MARGIN = 1.001


class Descent(NamedTuple):
    """Holds a recipe's part in a round of DP-SGD. Sampling and noise are the same for all recipes."""

    parameters: list[Tensor]
    optimizer: torch.optim.Optimizer
    # Sums the clipped gradients of some units, for each of the parameters.
    clipped_sum: Callable[[Sequence[Unit]], list[Tensor]]


def clipped_sum(
    recipe: Objective,
    net: Any,
    units: Sequence[Unit],
    clip_norm: float,
    is_rowwise: bool,
    sums_losses: bool = False,
    replay: Replay | None = None,
) -> list[Tensor]:
    """Return one tensor for each trainable parameter.

    A unit's loss is the weighted mean of its examples' losses, or with `sums_losses` their weighted sum.

    `is_rowwise` promises that only linear layers are trained, each called once with one row for each example. Other
    models get one backward pass per unit, which is exact for any architecture and under gradient checkpointing.
    """
    parameters = trainable(net)
    # An adapter has hundreds of small tensors, and each operation on one has a fixed cost.
    total = torch.zeros_like(flattened(parameters), dtype=torch.float32)
    for part in parts(units, ROWS_AT_ONCE if is_rowwise and not sums_losses else 1):
        if len(part) > 1:
            found = by_hooks(recipe, net, part, clip_norm)
            total += as_vector(parameters, map(found.get, parameters))
        else:
            divisor = 1 if sums_losses else sum(map(recipe.example_weight, part[0]))
            gradient = unit_gradient(recipe, net, parameters, part[0], divisor, replay)
            factor = clip_factors(total_norm(gradient), clip_norm).float()
            total += gradient.nan_to_num_().mul_(factor)
    return unflattened(total, parameters)


def trainable(net: Any) -> list[Tensor]:
    return [parameter for parameter in net.parameters() if parameter.requires_grad]


def parts(units: Sequence[Unit], most_rows: int) -> Iterator[list[Unit]]:
    """Whole units with at most so many rows together. A larger unit is alone."""
    part: list[Unit] = []
    rows = 0
    for unit in units:
        if part and rows + len(unit) > most_rows:
            yield part
            part, rows = [], 0
        part.append(unit)
        rows += len(unit)
    if part:
        yield part


def clip_factors(norms: Tensor, clip_norm: float) -> Tensor:
    """A gradient that is not finite counts as zero, because a failed round would reveal its unit."""
    return (clip_norm / norms).clamp(max=1).nan_to_num(0)


def as_vector(parameters: Sequence[Tensor], gradients: Iterable[Tensor | None]) -> Tensor:
    """Join the parameters' gradients in a new vector, with zeros for those that have none."""
    pairs = zip(parameters, gradients, strict=True)
    return flattened([torch.zeros_like(parameter) if one is None else one for parameter, one in pairs]).float()


def unit_gradient(
    recipe: Objective, net: Any, parameters: Sequence[Tensor], unit: Unit, divisor: float, replay: Replay | None
) -> Tensor:
    def zero_grad() -> None:
        for parameter in parameters:
            parameter.grad = None

    backward(recipe, net, unit, divisor, zero_grad, replay)
    return as_vector(parameters, (parameter.grad for parameter in parameters))


def total_norm(gradient: Tensor) -> Tensor:
    """Return the norm on the gradient's device, because each transfer to the host stalls a GPU."""
    if gradient.device.type in WITHOUT_FLOAT64:
        return gradient.square().sum().sqrt() * ROUNDING_MARGIN
    norm: Tensor = gradient.double().norm()
    return norm


def by_hooks(recipe: Objective, net: Any, units: Sequence[Unit], clip_norm: float) -> dict[Tensor, Tensor]:
    """A row's gradient in a linear layer is the outer product of its input and of the gradient at its output.

    The norms follow from the inner products of these vectors, so no per-unit gradient is ever stored.
    """
    layers = [part for part in net.modules() if is_linear(part) and trainable(part)]
    calls: dict[nn.Module, tuple[Tensor, Tensor]] = {}

    def record(layer: nn.Module, given: tuple[Tensor, ...], output: Tensor) -> None:
        calls[layer] = (given[0].detach(), output)

    with ExitStack() as hooks:
        for layer in layers:
            hooks.enter_context(layer.register_forward_hook(record))
        losses = recipe.example_losses(net, [example for unit in units for example in unit])
    sizes = torch.tensor([len(unit) for unit in units], device=losses.device)
    owner = torch.repeat_interleave(sizes)
    at_outputs = torch.autograd.grad((losses / sizes[owner]).sum(), [calls[layer][1] for layer in layers])

    # Rows that cancel need float64, which not every GPU has.
    owner = owner.cpu() if owner.device.type in WITHOUT_FLOAT64 else owner
    pairs = {}
    for layer, gradient in zip(layers, at_outputs, strict=True):
        for parameter, given in zip((layer.weight, layer.bias), inputs_of(layer, calls[layer][0]), strict=True):
            if parameter is not None and parameter.requires_grad:
                pairs[parameter] = (gradient.to(owner.device).double(), given.to(owner.device).double())
    squares = reduce(torch.add, (row_squares(gradient, given, owner, len(units)) for gradient, given in pairs.values()))
    norms = owner.new_zeros(len(units), dtype=torch.double).index_add(0, owner, squares).clamp(min=0).sqrt()
    factors = clip_factors(norms, clip_norm)[owner, None]
    return {
        parameter: ((factors * gradient).nan_to_num().T @ given.nan_to_num())
        .view_as(parameter)
        .float()
        .to(parameter.device)
        for parameter, (gradient, given) in pairs.items()
    }


def is_linear(module: nn.Module) -> bool:
    return isinstance(module, nn.Linear) or hasattr(module, "linear_inputs")


def inputs_of(layer: Any, given: Tensor) -> tuple[Tensor, Tensor]:
    """Return the inputs of a layer's weight and bias. A plain bias is a weight whose input is always 1."""
    if isinstance(layer, nn.Linear):
        return given, given.new_ones(len(given), 1)
    inputs: tuple[Tensor, Tensor] = layer.linear_inputs(given)
    return inputs


def row_squares(gradient: Tensor, given: Tensor, owner: Tensor, units: int) -> Tensor:
    """The inner product of each row's gradient with the gradient of its whole unit."""
    own = gradient.square().sum(1) * given.square().sum(1)
    if units == len(owner):
        return own
    products = torch.where(owner[:, None] == owner, (gradient @ gradient.T) * (given @ given.T), 0)
    # Where a unit's rows cancel, rounding must not understate its norm.
    return products.sum(1) + 1e-10 * own
