"""Wraps PyTorch modules."""

from __future__ import annotations

import copy
import json
import math
import warnings
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import torch
from numpy.typing import NDArray
from safetensors.torch import load_file, save_file
from torch.optim.optimizer import register_optimizer_step_post_hook

from ..._util.values import is_a
from ..._workload.training import ADJUSTED_TENSOR
from ...errors import ModelError
from .model import Arrays, Model, require, some

step_counters: list[Callable[[list[torch.Tensor], torch.optim.Optimizer | None], None]] = []


def report_step(parameters: list[torch.Tensor], optimizer: torch.optim.Optimizer | None = None) -> None:
    """Count a step on these parameters. FedNova and SCAFFOLD need the number of local steps."""
    for count in step_counters.copy():
        count(parameters, optimizer)


def highest_rate(optimizer: torch.optim.Optimizer) -> float | None:
    """Return the highest learning rate of the parameter groups, or None if the optimizer chooses its own."""
    rates: list[Any] = [group.get("lr") for group in optimizer.param_groups if group["params"]]
    return max((float(rate) for rate in rates if hasattr(rate, "__float__")), default=None)


def kind_of(optimizer: torch.optim.Optimizer) -> str:
    if not isinstance(optimizer, torch.optim.SGD):
        return type(optimizer).__name__
    return "SGD with momentum" if any(group["momentum"] for group in optimizer.param_groups) else "SGD"


def count_step(optimizer: torch.optim.Optimizer, *_: Any) -> None:
    if step_counters:
        parameters = [parameter for group in optimizer.param_groups for parameter in group["params"]]
        report_step(parameters, optimizer)


# Register once: PyTorch's hooks are global, and adding or removing one breaks an optimizer step in another thread.
register_optimizer_step_post_hook(count_step)


def bare(module: torch.nn.Module) -> torch.nn.Module:
    """Unwrap a module from torch.compile() and the data-parallel wrappers."""
    while True:
        inner = getattr(module, "_orig_mod", None)
        if inner is None and isinstance(module, (torch.nn.DataParallel, torch.nn.parallel.DistributedDataParallel)):
            inner = module.module
        if not isinstance(inner, torch.nn.Module):
            return module
        module = inner


def plain_name(name: str) -> str:
    """Remove the prefix that torch.compile() inserts into the tensor names of a separately compiled submodule."""
    return name if name == ADJUSTED_TENSOR else name.replace("_orig_mod.", "")


def without_twins(tensors: Mapping[str, torch.Tensor]) -> dict[str, torch.Tensor]:
    """Keep only the first name of tied weights, which are one tensor with several names."""
    seen = set()
    kept = {}
    for name, tensor in tensors.items():
        key = (tensor.data_ptr(), tensor.shape, tensor.stride(), tensor.device)
        if tensor.numel() == 0 or key not in seen:
            kept[name] = tensor
        seen.add(key)
    return kept


def is_statistic(name: str) -> bool:
    """Return whether the tensor is a running statistic, as in batch normalisation. The coordinator uses this rule."""
    return name.endswith(("running_mean", "running_var"))


class ModuleModel(Model):
    """A PyTorch module. Frozen tensors, and tensors that the workload does not have, are not sent."""

    target: torch.nn.Module

    def __init__(self, module: torch.nn.Module) -> None:
        self.target = module
        self.received: list[tuple[torch.nn.Parameter, torch.Tensor, torch.Tensor | None]] = []
        self.warned = False
        self.resting: list[torch.nn.Parameter] = []
        # The learning rates of the last round's steps, and whether any step had a gradient.
        self.step_rates: set[float | None] = set()
        self.optimizers: set[str] = set()
        self.had_gradient = False

    @property
    def module(self) -> Any:
        return bare(self.target)

    def tensors(self) -> dict[str, torch.Tensor]:
        """Return all tensors that a workload can contain, under the workload's names."""
        state = self.module.state_dict()
        return {plain_name(name): value for name, value in state.items() if isinstance(value, torch.Tensor)}

    def own_name(self, name: str) -> str:
        """Return the key in `tensors()` for a stored tensor name, which may have the prefix of a wrapper."""
        return plain_name(name)

    def take(self, values: Mapping[str, torch.Tensor]) -> None:
        """Assign new values to tensors, keyed as in `tensors()`."""
        names = {plain_name(name): name for name in self.module.state_dict()}
        self.module.load_state_dict({names[name]: value for name, value in values.items()}, strict=False)

    def load(self, values: Mapping[str, NDArray[Any]]) -> None:
        values = {self.own_name(name): value for name, value in values.items()}
        tensors = self.tensors()
        require(values, {name: tuple(tensor.shape) for name, tensor in tensors.items()})
        self.warn_of_strangers(values, tensors)
        self.take({name: torch.from_numpy(value) for name, value in values.items()})
        with torch.no_grad():
            for name, buffer in self.module.named_buffers():
                # A server optimizer with momentum, or noise, can make a variance negative.
                if name.endswith("running_var"):
                    buffer.clamp_(min=0)

    def restore(self, path: Path, received: Collection[str] = ()) -> None:
        values = {self.own_name(name): value for name, value in load_file(path).items() if name not in received}
        tensors = self.tensors()
        require(values, {name: tuple(tensor.shape) for name, tensor in tensors.items()})
        self.take(values)
        covered = {tensors[name].data_ptr() for name in {*values, *map(self.own_name, received)} & tensors.keys()}
        kept = self.kept()
        missing = [name for name in kept if tensors[name].numel() and tensors[name].data_ptr() not in covered]
        if missing:
            warnings.warn(
                f"these tensors are not in the workload and keep their current values: {some(missing)}", stacklevel=2
            )

    def for_site(self, data: Any) -> Model:
        return type(self)(copy.deepcopy(self.target, {id(part): part for part in self.shared()}))

    def shared(self) -> list[torch.nn.Parameter]:
        """Return the parameters that simulated sites can share, because no site changes them."""
        return []

    def warn_of_strangers(self, values: Mapping[str, Any], tensors: Mapping[str, torch.Tensor]) -> None:
        """Warn once about trainable parameters that the workload does not have, because they are never sent."""
        shared = {tensors[name].data_ptr() for name in values}
        local_only = [
            plain_name(name)
            for name, parameter in self.module.named_parameters()
            if parameter.requires_grad and parameter.data_ptr() not in shared
        ]
        if local_only and not self.warned:
            warnings.warn(
                f"these parameters are not in the workload, so they are trained only locally: {some(local_only)}",
                stacklevel=2,
            )
        self.warned = True

    def read(self, names: Iterable[str]) -> Arrays:
        tensors = self.tensors()
        selected = {name: tensors[self.own_name(name)] for name in names if self.own_name(name) in tensors}
        return {name: tensor.detach().to("cpu", torch.float32).numpy() for name, tensor in selected.items()}

    def lacks(self, names: Iterable[str]) -> bool:
        return getattr(self.module, "_needs_frozen_tensors", False)

    def kept(self) -> dict[str, torch.Tensor]:
        """Return the tensors that belong in a workload's file."""
        return self.tensors()

    def travels(self) -> set[str]:
        """Return the names of the tensors that training changes: trainable parameters and running statistics."""
        parameters = self.module.named_parameters(remove_duplicate=False)
        frozen = {plain_name(name) for name, parameter in parameters if not parameter.requires_grad}
        return {
            name
            for name, tensor in self.tensors().items()
            if name not in frozen and tensor.is_floating_point() and bool(tensor.isfinite().all())
        }

    def metadata(self) -> dict[str, str]:
        """Return the metadata that the model's library needs to load it from an exported folder."""
        if not is_a(self.module, "transformers", "PreTrainedModel"):
            return {"format": "pt"}
        config = {**json.loads(self.module.config.to_json_string()), "architectures": [type(self.module).__name__]}
        return {"format": "pt", "transformers_config": json.dumps(config, indent=2)}

    def save(self, path: Path) -> list[str] | None:
        tensors = without_twins(self.kept())
        trainable = self.travels() & set(tensors)
        if not trainable:
            raise ModelError("the model has nothing to train: none of its parameters has requires_grad=True")
        metadata = {**self.metadata(), "order": json.dumps(list(tensors))}
        save_file({name: tensor.detach().cpu().contiguous() for name, tensor in tensors.items()}, path, metadata)
        floats = {name for name, tensor in tensors.items() if tensor.is_floating_point()}
        return None if trainable == floats else sorted(trainable)

    def measure(self, function: Callable[..., Any], *arguments: Any) -> Any:
        self.target.eval()
        with torch.no_grad():
            return function(self.target, *arguments)

    def begin_training(self) -> None:
        self.target.train()

    def rest(self, names: Iterable[str]) -> None:
        for parameter in self.resting:
            parameter.requires_grad_(True)
        tensors = self.tensors()
        pointers = {tensors[self.own_name(name)].data_ptr() for name in names}
        self.resting = [p for p in self.target.parameters() if p.requires_grad and p.data_ptr() in pointers]
        for parameter in self.resting:
            parameter.requires_grad_(False)
            parameter.grad = None

    def remember(self, corrections: Arrays) -> None:
        tensors = self.tensors()
        by_pointer = {
            tensors[self.own_name(name)].data_ptr(): torch.from_numpy(value) for name, value in corrections.items()
        }
        # The tensors that rested in the previous round are still frozen, but this round may train them.
        resting = set(map(id, self.resting))
        self.received = [
            (p, p.detach().clone(), by_pointer[p.data_ptr()].to(p) if p.data_ptr() in by_pointer else None)
            for p in self.target.parameters()
            if p.requires_grad or id(p) in resting
        ]

    def pull(self, mu: float) -> Any:
        # The model may have moved to the CPU since it received these tensors.
        distance = sum(((one - start.to(one.device)) ** 2).sum() for one, start, _ in self.received)
        drift = sum((one * added.to(one.device)).sum() for one, _, added in self.received if added is not None)
        return 0.5 * mu * distance + drift

    def buffers(self, names: Iterable[str]) -> set[str]:
        tensors, pointers = self.tensors(), {buffer.data_ptr() for buffer in self.module.buffers()}
        return {name for name in names if tensors[self.own_name(name)].data_ptr() in pointers}

    def deviation_from_sgd(self, rate: float) -> str | None:
        if others := self.optimizers - {"SGD"}:
            return min(others)
        rates = [used for used in self.step_rates if used is not None]
        farthest = max(rates, key=lambda used: abs(used - rate), default=rate)
        return None if math.isclose(farthest, rate, rel_tol=0.01) else f"the rate {farthest:g}"

    def why_unchanged(self, received: Arrays, trained: Arrays) -> str | None:
        tensors = self.tensors()
        # Running statistics change without an optimizer, and loading rounds the weights to the model's dtype.
        for name in [name for name in trained if not is_statistic(name)] or trained:
            loaded = torch.from_numpy(received[name]).to(tensors[self.own_name(name)].dtype)
            if not torch.equal(loaded.float(), torch.from_numpy(trained[name])):
                return None
        if not self.step_rates:
            return "no optimizer step reached it, so check that the optimizer uses this model's parameters"
        if self.step_rates == {0}:
            return "the learning rate was 0 in every step, as at the start of a warm-up or after the end of a schedule"
        if not self.had_gradient:
            return "no parameter had a gradient, so check that backward() is called on a loss of this model"
        return "the gradients were 0, or the steps were too small for the precision of the weights"

    @contextmanager
    def counting_steps(self) -> Iterator[list[int]]:
        """Count the steps of the most often updated parameter, because optimizers may each train a part."""
        ids = {id(parameter) for parameter in self.target.parameters()}
        steps: list[int] = []
        updates: Counter[int] = Counter()
        self.step_rates, self.optimizers, self.had_gradient = set(), set(), False

        def count(parameters: list[torch.Tensor], optimizer: torch.optim.Optimizer | None) -> None:
            own = [parameter for parameter in parameters if id(parameter) in ids]
            if not own:
                return
            updates.update(set(map(id, own)))
            if max(updates.values()) > len(steps):
                steps.append(1)
            self.step_rates.add(None if optimizer is None else highest_rate(optimizer))
            if optimizer is not None:
                self.optimizers.add(kind_of(optimizer))
            self.had_gradient = self.had_gradient or any(parameter.grad is not None for parameter in own)

        step_counters.append(count)
        try:
            yield steps
        finally:
            step_counters.remove(count)
