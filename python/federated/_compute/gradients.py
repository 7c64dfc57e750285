"""Treats the hundreds of small tensors of an adapter as one vector, which takes a GPU one kernel instead of each."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

import torch
from torch import Tensor
from torch.nn import Module


class Closure(torch.nn.Module):
    """Runs any function as a model's forward pass, so that `functional_call` can replace the weights around it."""

    def __init__(self, net: Module) -> None:
        super().__init__()
        self.net = net

    def forward(self, function: Callable[[], Tensor]) -> Tensor:
        return function()


def flattened(tensors: Sequence[Tensor]) -> Tensor:
    return torch.cat([tensor.flatten() for tensor in tensors])


def unflattened(vector: Tensor, like: Sequence[Tensor]) -> list[Tensor]:
    parts = vector.split([tensor.numel() for tensor in like])
    return [part.view_as(tensor) for part, tensor in zip(parts, like, strict=True)]


class FlatGradient:
    """Holds the gradient of the trained parameters for the latest micro-batch, and its sum for the step."""

    def __init__(self, parameters: Mapping[str, Tensor]) -> None:
        self.names, self.parameters = list(parameters), list(parameters.values())
        self.latest = torch.zeros_like(flattened(self.parameters))
        self.total = torch.zeros_like(self.latest)
        self.views = unflattened(self.total, self.parameters)
        # An optimizer skips a parameter without a gradient, but would decay one whose gradient is zero.
        self.is_used = [True] * len(self.parameters)

    def compute(self, net: Module, token_losses: Callable[[], Tensor], dtype: torch.dtype) -> Tensor:
        """Write the gradient of the sum of the losses to `latest`, and return them. The weights act in `dtype`."""
        with torch.no_grad():
            vector = flattened(self.parameters).to(dtype)
            weights = [part.detach().requires_grad_() for part in unflattened(vector, self.parameters)]
        named = {f"net.{name}": weight for name, weight in zip(self.names, weights, strict=True)}
        losses: Tensor = torch.func.functional_call(Closure(net), named, (token_losses,), tie_weights=False)
        found = torch.autograd.grad(losses.sum(), weights, allow_unused=True)
        self.is_used = [gradient is not None for gradient in found]
        pairs = zip(found, weights, strict=True)
        self.latest.copy_(flattened([torch.zeros_like(weight) if one is None else one for one, weight in pairs]))
        return losses.detach()

    def accumulate(self, factor: float) -> None:
        """Add `latest` to the parameters' gradients, as a backward pass would."""
        first = self.is_used.index(True)
        if self.parameters[first].grad is not self.views[first]:
            self.total.zero_()
            for parameter, view, is_used in zip(self.parameters, self.views, self.is_used, strict=True):
                if is_used:
                    # An earlier micro-batch may have taken the ordinary path.
                    parameter.grad = view if parameter.grad is None else view.copy_(parameter.grad)
        self.total.add_(self.latest, alpha=factor)
