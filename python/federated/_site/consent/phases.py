"""States the peak memory of each phase of a site's work, and warns of those that will not fit."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from ..._bases.loading import answers_in_float32, device_memory, stored_weights
from ..._read.memory import size_text
from ...recipes.protocol import RecipeProtocol
from ..model.install import form_in_use
from ..settings import Settings
from .forms import detail

# A comparison keeps the initial, joint and tuned weights, and the last and the best of training alone, in RAM.
COMPARED_COPIES = 5
SMALLER = "Ask the workload's owner for a smaller base model, or for load_in_4bit"


class Phase(NamedTuple):
    name: str
    size: int
    device: str
    advice: str = SMALLER


def later_phases(
    recipe: RecipeProtocol, settings: Settings, peaks: Mapping[str, int], update: int, idle: int
) -> list[Phase]:
    """Estimate the phases after a session. `update` is the size of an update, and `idle` the RAM of the libraries."""
    counts, device, phases = stored_weights(recipe.folder), recipe.device, []
    in_float32 = 4 * sum(counts.values())
    stored = sum(count * (2 if "16" in dtype else 4) for dtype, count in counts.items())
    merging = idle + (in_float32 if recipe.spec.descriptor.has_head else stored)
    if (settings.compare or settings.use == "tuned") and not settings.validate_only:
        size = max(peaks.values()) + COMPARED_COPIES * update * (device == "cpu")
        phases.append(Phase("tuning and comparing", size, device, "Join with --compare no --use joint"))
    if settings.keeps_adapter:
        export = Phase("an optional merged export", merging, "cpu", "Export it on a larger machine")
        return [*phases, Phase("answering", max(peaks["loading"], peaks["evaluating"]), device), export]
    is_widened = recipe.spec.descriptor.has_head or answers_in_float32(sum(counts.values()))
    answering = (in_float32 if is_widened else stored) + idle * (device == "cpu")
    if form_in_use(settings, settings.training) == "merged":
        phases.append(Phase("installing", merging, "cpu"))
    return [*phases, Phase("answering", answering, device)]


def memory_notes(
    recipe: RecipeProtocol, settings: Settings, peaks: Mapping[str, int], update: int, idle: int
) -> Iterator[str]:
    def amount(phase: Phase) -> str:
        return size_text(phase.size) + " of RAM" * (phase.device != recipe.device)

    measured = [Phase(name, size, recipe.device) for name, size in peaks.items()]
    estimated = later_phases(recipe, settings, peaks, update, idle)
    for how, phases in (("measured", measured), ("estimated", estimated)):
        yield detail(f"Peak memory, {how}: {'; '.join(f'{phase.name} {amount(phase)}' for phase in phases)}.")
    for phase in (*measured, *estimated):
        if phase.size > (total := device_memory(phase.device)):
            owner = "this machine" if phase.device == "cpu" else "the GPU"
            yield f"Warning: {phase.name} needs {amount(phase)}, but {owner} has {size_text(total)}. {phase.advice}."
