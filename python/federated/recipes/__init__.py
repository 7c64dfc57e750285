"""Built-in trainers: a site brings its data, and the workload says which recipe trains on it."""

from __future__ import annotations

import importlib
import logging
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, cast

from .._bases import describe
from .._read.sheet import FileLine, Row, Sheet
from .._read.split import Examples, split
from .._version import REQUIRES_FED
from .._workload.migrate import OLD_MAX_LENGTH, migrated_options
from .._workload.training import DESCRIPTORS, TrainingSpec, descriptor_named
from ..errors import NEEDED, FederatedError
from .context import SiteContext
from .hooks import RecipeHooks, has_example_losses

if TYPE_CHECKING:
    from .recipe import Recipe, steps
    from .table.schema import Schema
    from .trainer import RecipeTrainer
else:

    def __getattr__(name):
        # These import PyTorch, which a table's predictions do without.
        if name not in ("Recipe", "steps"):
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(importlib.import_module(".recipe", __name__), name)


__all__ = [
    "RECIPES",
    "Examples",
    "FileLine",
    "Recipe",
    "Row",
    "Sheet",
    "describe",
    "new_training",
    "recipe_of",
    "split",
    "steps",
]

# PEFT imports bitsandbytes, which then asks for an optional kernel that training does not use.
logging.getLogger("bitsandbytes.backends.cpu.ops").setLevel(logging.ERROR)

RECIPES = {name: revisions[-1].trainer for name, revisions in DESCRIPTORS.items()}
# The recipes whose models predict from a table's columns.
TABULAR = [name for name, known in DESCRIPTORS.items() if known[0].is_tabular]


def recipe_class(name: str, revision: int | None = None) -> type[RecipeHooks]:
    """Return the class of a built-in recipe or of `module:class`. Refuse one that is older than `revision`."""
    from .recipe import Recipe
    from .trainer import RecipeTrainer

    if name not in RECIPES and ":" not in name:
        raise FederatedError(f'there is no recipe "{name}"; use {", ".join(RECIPES)} or MODULE:CLASS')
    module, _, kind = RECIPES.get(name, name).partition(":")
    try:
        found = getattr(importlib.import_module(module, __name__), kind)
    except (ImportError, AttributeError, ValueError) as error:
        advice = f". {NEEDED}" if name in RECIPES else ""
        raise FederatedError(f'recipe "{name}" cannot be loaded: {error}{advice}') from None
    if not isinstance(found, type) or not issubclass(found, (Recipe, RecipeTrainer)):
        raise FederatedError(f'recipe "{name}" is not a subclass of federated.recipes.Recipe')
    lacking, base = set(found.__abstractmethods__), Recipe if issubclass(found, Recipe) else RecipeTrainer
    if not has_example_losses(found) and (found.train is base.train or found.evaluate is base.evaluate):
        lacking.add("example_losses")
    if lacking:
        raise FederatedError(f'recipe "{name}" does not define {", ".join(sorted(lacking))}')
    if revision is not None and revision > found.recipe_revision:
        raise FederatedError(
            f'the workload needs revision {revision} of the recipe "{name}", but revision {found.recipe_revision} is'
            f" installed: update {'fed' if name in RECIPES else 'that module'}"
        )
    return found


def built_in_trainer(name: str, training: Mapping[str, Any]) -> RecipeTrainer:
    """Construct a trainer that a descriptor names."""
    return cast("type[RecipeTrainer]", recipe_class(name))(training)


def recipe_of(training: Mapping[str, Any], split_salt: str | None = None) -> RecipeTrainer:
    """The recipe that a workload's `training` names. Without a `recipe_revision` it is revision 1."""
    from .custom import adapted

    spec = TrainingSpec.parse(training)
    # This refuses an unknown recipe or revision. The descriptor may name a variant.
    kind = recipe_class(spec.recipe, spec.revision)
    recipe = adapted(kind, training) if spec.is_custom else built_in_trainer(spec.trainer, training)
    recipe.split_salt = split_salt
    return recipe


def recipe_in(context: SiteContext, training: Mapping[str, Any]) -> RecipeTrainer:
    """Return a workload's recipe with all of a site's decisions."""
    recipe = recipe_of(training, context.split_salt)
    recipe.bind_context(context)
    return recipe


def schema_of(training: Mapping[str, Any]) -> Schema:
    """Return the part of a tabular recipe that predictions need."""
    spec = TrainingSpec.parse(training)
    spec.check_revision()
    module, _, kind = spec.descriptor.schema.partition(":")
    schema: Schema = getattr(importlib.import_module(module, __name__), kind)(training)
    return schema


def new_training(recipe: str, **options: Any) -> dict[str, Any]:
    """The `training` of a new workload with the newest revision of a recipe. A base model is added as "base"."""
    from .trainer import RecipeTrainer

    found = recipe_class(recipe)
    if migrated_options(options, found.options) != options:
        raise FederatedError(f'the option "{OLD_MAX_LENGTH}" has been removed; use max_length')
    stored = found.stored_options(options) if issubclass(found, RecipeTrainer) else options
    training = {
        "recipe": recipe,
        "recipe_revision": found.recipe_revision,
        "options": stored,
        "requires_fed": REQUIRES_FED,
    }
    if descriptor_named(recipe).adapts_chat_template:
        training["adapter"] = {}
    return training


def with_privacy(training: Mapping[str, Any], epsilon: Any, privacy: Mapping[str, Any]) -> dict[str, Any]:
    """The `training` of a new workload with record-level differential privacy."""
    from .privacy import new_terms

    recipe = recipe_of(training)
    if (spec := TrainingSpec.parse({**training, "privacy": privacy})).has_private_adapter:
        # This trainer has defaults of its own.
        recipe = built_in_trainer(spec.trainer, training)
    return {
        **training,
        "options": {**recipe.private_options, **training["options"]},
        "privacy": new_terms(recipe, epsilon, privacy),
    }
