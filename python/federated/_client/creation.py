"""Creates a workload in three steps, for Server.create() and the commands: draft, define, publish."""

from __future__ import annotations

import difflib
import json
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .._bases.contents import weights_of
from .._bases.memory import free_memory
from .._bases.vocabulary import require_tokenizer
from .._use.origins import PREFIX, origin_of
from .._util.text import one_line, say, shell_words
from .._util.values import plain
from .._workload.training import TrainingSpec, descriptor_named
from ..errors import FederatedError
from ..recipes import describe, new_training, recipe_of, with_privacy
from ..recipes.drafts import UNPROTECTED, Drafter, DraftSample, with_plain_group
from ..recipes.privacy_option import check_privacy_option
from .base_transfer.selection import for_creation
from .connections.coordinator import Coordinator
from .creator import Creator
from .option_change import CHANGEABLE_OPTIONS, why_fixed
from .stored_versions import StoredVersion

if TYPE_CHECKING:
    from ..recipes.protocol import RecipeProtocol
    from ..recipes.public import PublicExamples, Reader

# The limit of federated.check_workload_name().
MAX_NAME_LENGTH = 200


@dataclass(frozen=True)
class WorkloadDraft:
    """Holds what the creator has chosen or a sample has shown. Server.create() describes the fields."""

    # Empty until draft_workload() has inferred it.
    recipe: str
    options: Mapping[str, Any]
    base: str | None
    revision: str | None
    config: Mapping[str, Any]
    epsilon: float | None
    privacy: Mapping[str, Any] | None
    public_examples: Path | None = None
    # The part "answer" of a declared task's `training`.
    answer: Mapping[str, Any] | None = None


@dataclass(frozen=True)
class NewWorkload:
    """Holds a checked definition, of which the coordinator knows nothing yet."""

    name: str
    # The recipe as a site builds it. Its `training` is the definition.
    recipe: RecipeProtocol
    public_examples: PublicExamples | None
    # The row of the untrained workload that this one redefines, or an empty dict.
    existing: Mapping[str, Any]


def draft_workload(
    draft: WorkloadDraft,
    like: str | Path | None = None,
    ignore: Sequence[str] | None = None,
    public_examples: str | Path | None = None,
    answers: Mapping[str, str] | None = None,
) -> WorkloadDraft:
    """Complete a draft from the creator's files, and print what was inferred. The commands ask questions instead."""
    from ..recipes.inference import infer_recipe

    if like is None and ignore is not None:
        raise FederatedError('"ignore" applies only to a sample; pass like= too')
    if like is None and public_examples is None and answers is not None:
        raise FederatedError('"answers" applies only to a file; pass like= or public_examples= too')
    recipe, options, answers = draft.recipe, with_plain_group(draft.options), dict(answers or {})
    ignored = [ignore] if isinstance(ignore, str) else list(ignore or ())
    sample = None if like is None else DraftSample(Path(like), answers, ignored)
    if not recipe:
        choice = infer_recipe(sample, options, draft.base, draft.revision)
        say(one_line(choice.note))
        recipe, answers = choice.recipe, {**choice.answers, **answers}
    base = descriptor_named(recipe).default_base if draft.base is None else draft.base
    file = None if public_examples is None else Path(public_examples)
    draft = replace(draft, recipe=recipe, options=options, base=base, public_examples=file)
    return draft if sample is None else with_sample(draft, replace(sample, answers=answers))


def with_sample(draft: WorkloadDraft, sample: DraftSample) -> WorkloadDraft:
    descriptor, options, has_epsilon = descriptor_named(draft.recipe), dict(draft.options), draft.epsilon is not None
    if descriptor.is_classifier and "target" in options:
        sample = replace(sample, answers={"label": str(options.pop("target")), **sample.answers})
    drafted = Drafter(draft.recipe, sample, draft.base, draft.revision, has_epsilon).complete(options)
    say(*map(one_line, drafted.notes))
    # A task's draft stores no value of its sample.
    if has_epsilon and descriptor.has_predictor:
        say(UNPROTECTED)
    return replace(draft, options=drafted.options, answer=drafted.answer)


def define_workload(
    coordinator: Coordinator, name: str, draft: WorkloadDraft, review: Callable[[Reader], PublicExamples]
) -> NewWorkload:
    """Check a draft and resolve all that the sites must agree on. `review` reads the public examples, if any."""
    from ..recipes import creation, public

    existing, privacy, file = untrained_workload(coordinator, name), plain(draft.privacy or {}), draft.public_examples
    if file:
        public.check_request(draft.recipe, file)
    check_privacy_option(draft.recipe, privacy, file is not None)
    public.check_unchanged(existing, file is not None)
    training = new_training(draft.recipe, **plain(draft.options))
    creation.check_same_revision(training, existing)
    if draft.base is not None:
        training = with_base(training, draft.base, draft.revision, existing)
    training = creation.with_task(creation.with_adapter(training), draft.answer)
    examples = review(partial(public.PublicExamples, {**training, "privacy": draft.privacy}, file)) if file else None
    if examples:
        training = creation.with_public_examples(training, examples)
    if draft.epsilon is not None or draft.privacy is not None:
        training = with_privacy(training, plain(draft.epsilon), privacy)
    training = creation.with_defaults(training, draft.config)
    check_config_keys(coordinator, TrainingSpec.parse(training))
    return NewWorkload(name, recipe_of(training), examples, existing)


def publish_workload(creator: Creator, workload: NewWorkload) -> StoredVersion:
    """Build the first model, upload it, and store the definition with the facts about that version."""
    from ..recipes import creation

    net, examples = creation.tried_model(workload.recipe), workload.public_examples
    training = creation.with_weight_size(workload.recipe.training, net)
    if examples:
        examples.train(net)
    # The coordinator exports an upload unchanged, so this file must name its recipe itself, for fed ask and load().
    definition = {key: value for key, value in training.items() if key not in creation.ADVISORY_KEYS}
    version = creator.publish(workload.name, net, {PREFIX + "training": json.dumps(plain(definition))})
    if "base" in training:
        # An upload of the base may follow.
        del net
        free_memory()
    if examples:
        facts = {**examples.description, "version": version.number, "answers": examples.public_answers}
        training = {**training, "public_examples": facts}
    training = creation.with_required_version(training, workload.existing)
    creator.coordinator.call("set_training", workload_id=version.facts["workload_id"], training=training)
    return version


def check_workload_name(name: str) -> None:
    """Refuse a name at once. The coordinator sees it only after the draft, and after the base has been loaded."""
    if not 1 <= len(name) <= MAX_NAME_LENGTH:
        raise FederatedError(
            f"a workload's name must have between 1 and {MAX_NAME_LENGTH} characters, but has {len(name):,}"
        )


def untrained_workload(coordinator: Coordinator, name: str) -> dict[str, Any]:
    """Return the workload that a new one of this name would redefine, or an empty dict. Refuse one that is trained."""
    check_workload_name(name)
    if not (known := coordinator.rows("workloads", name=name)):
        return {}
    if not any(row["parent_id"] for row in coordinator.rows("versions", workload_id=known[0]["id"])):
        return known[0]
    # An untrained version would take the place of the current one.
    spec = TrainingSpec.parse(known[0].get("training"))
    message = f'workload "{name}" already has a trained model; choose another name'
    if options := [option for option in ("max_length", "system") if not why_fixed(spec, option)]:
        command = f"fed workload set {shell_words(name)} --option KEY=VALUE"
        message += f", or change its option {' or '.join(options)} with {command}"
    raise FederatedError(message)


def with_base(
    training: Mapping[str, Any], name: str, revision: str | None, existing: Mapping[str, Any]
) -> dict[str, Any]:
    base = for_creation(describe(name, revision), name, existing)
    require_tokenizer({**training, "base": base})
    origin = exported_version(name)
    return {**training, "base": {**base, "origin": origin} if origin else base}


def exported_version(base: str) -> dict[str, Any] | None:
    """Return the model version of which a base is the export, for the lineage."""
    origin = origin_of(weights[0]) if (weights := weights_of(Path(base))) else {}
    # A site's tuned model is no version, and has no digest.
    if not origin.get("workload") or not re.fullmatch("[0-9a-f]{64}", origin["digest"]):
        return None
    if not re.fullmatch("[1-9][0-9]*", origin["version"]):
        return None
    return {**origin, "version": int(origin["version"])}


def check_config_keys(coordinator: Coordinator, spec: TrainingSpec) -> None:
    """Refuse an unknown key before the base is loaded. The coordinator checks the values once the workload exists."""
    allowed = sorted(row["key"] for row in coordinator.rows("config_keys"))
    if unknown := sorted(spec.config.keys() - set(allowed)):
        key = unknown[0]
        if key in CHANGEABLE_OPTIONS and not why_fixed(spec, key):
            raise FederatedError(
                f'unknown config key "{key}"; it is an option of the recipe. Give it as --option {key}=VALUE, here or'
                " later with fed workload set"
            )
        hint = "".join(f'. Did you mean "{other}"?' for other in difflib.get_close_matches(key, allowed, 1))
        raise FederatedError(f'unknown config key "{key}"; valid keys: {", ".join(allowed)}{hint}')
    if spec.privacy and "local_steps" in spec.config:
        raise FederatedError("local_steps cannot be used with epsilon, whose accounting fixes the steps of a round")
