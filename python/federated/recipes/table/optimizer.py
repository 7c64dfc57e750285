"""AdamW for a table's network."""

from __future__ import annotations

from typing import Any

import torch
from torch.optim.adamw import adamw

# The devices for which PyTorch has a fused kernel in every supported version.
FUSED_DEVICES = ("cpu", "cuda")


class FunctionalAdamW:
    """Takes the steps of `torch.optim.AdamW`, through PyTorch's functional interface.

    PyTorch's optimizer classes import its compiler, which takes longer than reading a million rows.
    """

    def __init__(self, groups: list[dict[str, Any]], lr: float, eps: float) -> None:
        self.param_groups = [{"lr": lr, "eps": eps, **group} for group in groups]
        for group in self.param_groups:
            parameters = group["params"]
            group["moments"] = [[torch.zeros_like(one) for one in parameters] for _ in range(2)]
            group["steps"] = [torch.zeros((), dtype=torch.float32, device=one.device) for one in parameters]

    def state_dict(self) -> dict[str, list[torch.Tensor]]:
        lists = (tensors for group in self.param_groups for tensors in (*group["moments"], group["steps"]))
        return {"state": [tensor for tensors in lists for tensor in tensors]}

    def load_state_dict(self, saved: dict[str, list[torch.Tensor]]) -> None:
        for tensor, value in zip(self.state_dict()["state"], saved["state"], strict=True):
            tensor.copy_(value)

    def zero_grad(self) -> None:
        for group in self.param_groups:
            for parameter in group["params"]:
                parameter.grad = None

    def step(self) -> None:
        for group in self.param_groups:
            parameters, (means, squares) = group["params"], group["moments"]
            with torch.no_grad():
                adamw(
                    parameters, [one.grad for one in parameters], means, squares, [], group["steps"],
                    lr=group["lr"], eps=group["eps"], weight_decay=group["weight_decay"], beta1=0.9, beta2=0.999,
                    fused=parameters[0].device.type in FUSED_DEVICES, amsgrad=False, maximize=False,
                )  # fmt: skip
