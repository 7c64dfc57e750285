"""Infers the recipe and drafts the options for Server.create(), which asks nothing."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .._util.text import one_line, say
from .._util.values import plain
from .._workload.training import descriptor_named

if TYPE_CHECKING:
    from ..recipes.drafts import Drafted


def drafted_workload(
    recipe: str | None,
    like: str | Path | None,
    ignore: Sequence[str] | None,
    answers: Mapping[str, str] | None,
    base: str | None,
    revision: str | None,
    has_epsilon: bool,
    options: Mapping[str, Any],
) -> tuple[str, Drafted]:
    """Return the recipe and its options, and print what was inferred."""
    from ..recipes.drafts import UNPROTECTED, Drafted, Drafter, DraftSample
    from ..recipes.inference import infer_recipe

    options, answers = plain(options), dict(answers or {})
    ignored = [ignore] if isinstance(ignore, str) else list(ignore or ())
    sample = None if like is None else DraftSample(Path(like), answers, ignored)
    if recipe is None:
        choice = infer_recipe(sample, options, base, revision)
        say(one_line(choice.note))
        recipe, answers = choice.recipe, {**choice.answers, **answers}
    if sample is None:
        return recipe, Drafted(dict(options), [])
    descriptor = descriptor_named(recipe)
    if descriptor.is_classifier and "target" in options:
        answers = {"label": str(options["target"]), **answers}
        options = {name: value for name, value in options.items() if name != "target"}
    base = descriptor.default_base if base is None else base
    drafted = Drafter(recipe, replace(sample, answers=answers), base, revision, has_epsilon).complete(options)
    say(*map(one_line, drafted.notes))
    # A task's draft stores no value of its sample.
    if has_epsilon and descriptor.has_predictor:
        say(UNPROTECTED)
    return recipe, drafted
