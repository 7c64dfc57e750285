"""Completes the `training` of a new workload, and tries the base before any site has to."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any, cast

import torch

from .._bases.layers import ALL_LINEAR
from .._bases.memory import is_out_of_memory
from .._bases.weight_size import weight_rms
from .._util.progress import progress
from .._util.text import one_line, warn
from .._util.values import checked_config, plain
from .._workload.declaration import TEXT
from .._workload.schema import parsed_schema
from .._workload.training import TrainingSpec, descriptor_of
from ..errors import FederatedError
from . import recipe_of
from .lora import requested_targets
from .memory import build
from .protocol import RecipeProtocol
from .public import PublicExamples

if TYPE_CHECKING:
    from .chat.trainer import ChatTrainer

# A change of these keys of `training` does not change what a site's fed must be able to do.
ADVISORY_KEYS = ("config", "given_keys", "metric_bounds", "requires_fed", "weight_rms")


def check_same_revision(training: Mapping[str, Any], existing: Mapping[str, Any]) -> None:
    """Refuse to move an `existing` workload to another revision of its recipe, which has other tensors or inputs."""
    stored, new = TrainingSpec.parse(existing.get("training")), TrainingSpec.parse(training)
    if not new.is_custom and stored.recipe == new.recipe and stored.revision != new.revision:
        raise FederatedError(
            f'workload "{existing["name"]}" already exists with revision {stored.revision} of the recipe'
            f' "{new.recipe}", but a new workload gets revision {new.revision}; choose another name'
        )


def with_required_version(training: Mapping[str, Any], existing: Mapping[str, Any]) -> dict[str, Any]:
    """Keep "requires_fed" if an `existing` workload is only created again, so that its sites stay eligible."""
    stored = existing.get("training") or {}
    if any(stored.get(key) != plain(training.get(key)) for key in {*stored, *training} - {*ADVISORY_KEYS}):
        return dict(training)
    if "requires_fed" in stored:
        return {**training, "requires_fed": stored["requires_fed"]}
    return without(training, "requires_fed")


def without(mapping: Mapping[str, Any], key: str) -> dict[str, Any]:
    return {name: value for name, value in mapping.items() if name != key}


def with_adapter(training: Mapping[str, Any]) -> dict[str, Any]:
    """Add the layers and the end token that suit the base, so that every site builds the same adapter."""
    training = without(training, "adapter")
    recipe = recipe_of(training)
    if not recipe.is_built_in or "target_modules" not in recipe.options:
        return training
    if requested_targets(recipe.given["target_modules"]) in ([], [ALL_LINEAR]):
        # The part "adapter" records this choice.
        training = {**training, "options": without(training["options"], "target_modules")}
    elif not recipe.given["rank"]:
        raise FederatedError('the option "target_modules" needs an adapter; set the option "rank" to at least 1')
    adapter = recipe.resolved_adapter()
    return {**training, "adapter": adapter} if adapter else training


def with_task(training: Mapping[str, Any], answer: Mapping[str, Any] | None) -> dict[str, Any]:
    """Add a declared task's drafted answer, and its system message, which a later default must not change."""
    if not TrainingSpec.parse(training).declaration:
        return dict(training)
    from .chat.draft import default_system

    training = {
        **training,
        "options": {**training["options"], **default_system(cast("ChatTrainer", recipe_of(training)))},
    }
    return {**training, "answer": answer} if answer else training


def with_public_examples(training: Mapping[str, Any], examples: PublicExamples) -> dict[str, Any]:
    """Name the examples, which also show the kind of answer if no sample has."""
    training = {**training, "public_examples": examples.description}
    answer = examples.recipe.spec.answer
    return {**training, "answer": answer} if answer else training


def with_defaults(training: Mapping[str, Any], config: Mapping[str, Any]) -> dict[str, Any]:
    """Add the resolved options and the sessions' config. Both depend on all other parts, so this comes last."""
    spec = TrainingSpec.parse(training)
    if spec.descriptor.is_exact:
        training = {**training, "adjusted": True}
    if (task := spec.declaration) and task.schema and not task.kind:
        # Neither a sample nor public examples have shown the kind of answer.
        training = {**training, "answer": replace(task, kind=parsed_schema(task.schema).kind or TEXT).answer}
    recipe = recipe_of(training)
    inputs = {"inputs": list(task.inputs)} if task else {}
    options = {**training["options"], **inputs, **recipe.resolved_options()}
    return {**training, "options": options, **session_defaults(recipe, config)}


def session_defaults(recipe: RecipeProtocol, config: Mapping[str, Any]) -> dict[str, Any]:
    """Return the parts of `training` from which the coordinator plans a session."""
    defaults = checked_config(config if recipe.privacy else {**recipe.config, **config})
    is_chosen = defaults.keys() & {"best_metric", "best_goal", "target"}
    if not recipe.privacy and recipe.spec.is_custom and recipe.has_example_losses and not is_chosen:
        defaults["best_metric"] = "loss"
    # auto_settings would replace a given setting that equals the recipe's default.
    keys = [key for key in ("local_epochs", "learning_rate") if key in config]
    given = [key for key in keys if config[key] == recipe.config.get(key)]
    optional = {"given_keys": given, "metric_bounds": None if recipe.privacy else recipe.metric_bounds()}
    return {"config": defaults, **{key: value for key, value in optional.items() if value}}


def with_weight_size(training: Mapping[str, Any], net: Any) -> dict[str, Any]:
    """Add the size of a chat base's weights, by which auto_settings chooses a rate. Sites ignore the key."""
    if descriptor_of(training).generates_text and (size := weight_rms(net)):
        # Further digits would depend on the device and its precision.
        return {**training, "weight_rms": float(f"{size:.2g}")}
    return dict(training)


def creation_notes(recipe: RecipeProtocol) -> Iterator[str]:
    """Yield the notes that a creator should read before the base model is loaded."""
    yield from recipe.creation_notes()
    if (task := recipe.spec.declaration) and not task.kind:
        yield (
            "Without --like, the kind of answer is not known. All sites read cells as their file's format spells them,"
            " so the same rows can teach different answers."
        )


def check_limits(recipe: RecipeProtocol) -> None:
    """Refuse a max_length or system message with which no example fits, and warn of a limit beyond the base's."""
    trainer, limit = cast(Any, recipe), recipe.given["max_length"]
    if not recipe.spec.descriptor.generates_text:
        context = trainer.tokenizer.model_max_length
    else:
        task, context = recipe.spec.declaration, trainer.encoding.context_length
        prompt = task.prompt(["a"] * len(task.inputs)) if task else [{"role": "user", "content": "a"}]
        if problem := trainer.encoding.length_problem([*prompt, {"role": "assistant", "content": "a"}]):
            raise FederatedError(f"with these options, even the shortest example would be left out: {problem}")
    if context < limit:
        warn(f"max_length is {limit}, but the base model takes at most {context} tokens")


def tried_model(recipe: RecipeProtocol) -> Any:
    """Build a workload's first model. Refuse a base on which a built-in recipe cannot compute a gradient."""
    if not recipe.is_built_in or "base" not in recipe.training:
        return build(recipe)
    try:
        net = build(recipe)
        with progress("trying the base model"):
            try_gradient(recipe, net)
    except FederatedError:
        raise
    except Exception as error:
        # An architecture that the libraries support only in part fails with any exception.
        reason = one_line(f"{type(error).__name__}: {error!s:.300}").rstrip(".")
        raise FederatedError(
            f'the recipe "{recipe.spec.recipe}" cannot train the base model "{recipe.spec.base["name"]}": {reason}.'
            " Choose another base model, or leave out the option target_modules if you have set it"
        ) from error
    return net


def try_gradient(recipe: RecipeProtocol, net: Any) -> None:
    if not (examples := recipe.trial_examples()):
        return
    trained = [parameter for parameter in net.parameters() if parameter.requires_grad]
    try:
        with torch.enable_grad():
            loss = recipe.example_losses(net, examples).sum()
            gradients = torch.autograd.grad(loss, trained, allow_unused=True)
    except RuntimeError as error:
        # The sites may have more memory than the creator.
        if is_out_of_memory(error):
            return
        raise
    if not all(value.isfinite().all() for value in (loss, *gradients) if value is not None):
        raise ArithmeticError("its loss or gradient on a short example is not finite")
