"""Chooses the recipe revision of a new workload, so that its coordinator and its sites can run it."""

from __future__ import annotations

import warnings
from collections.abc import Mapping
from typing import Any

from .._version import is_older
from ..errors import FederatedError
from . import RELEASES, first_revision, is_of_0_3_0, new_training, recipe_class
from .recipe import renamed


def training_for(
    recipe: str,
    options: Mapping[str, Any],
    has_base: bool,
    wanted: int | None,
    existing: Mapping[str, Any],
    coordinator: str,
) -> tuple[dict[str, Any], str | None]:
    """Return a new workload's `training`, and the reason if it has to be in the format of version 0.3.0.

    `wanted` is the revision that the user chose, `existing` the untrained workload of that name or an empty mapping,
    and `coordinator` the coordinator's version.
    """
    newest = new_training(recipe, **options)
    before = existing["training"] if (existing.get("training") or {}).get("recipe") == recipe else {}
    kept = before.get("recipe_revision", 1) if before else None
    if wanted is not None:
        check_wanted(recipe, wanted, options, has_base)
        if RELEASES[recipe][wanted - 1] == "0.3.0":
            stored = renamed(options, recipe_class(recipe, 1).options)
            return {"recipe": recipe, "options": stored}, "the workload is to use revision 1 of its recipe"
        return at_revision(newest, wanted), None
    # A workload's tensors never change, and its sites have agreed to its preprocessing.
    if kept and has_base and (recipe, kept) in (("image", 1), ("text", 2)):
        if feature := missing_feature(recipe, kept, options, has_base):
            raise FederatedError(f'workload "{existing["name"]}" is older than {feature}; choose another name')
        return at_revision(newest, kept), None
    if kept == 1 < newest["recipe_revision"] and recipe != "image":
        reason = f'workload "{existing["name"]}" already uses revision 1 of its recipe'
        return first_revision(newest, options, reason), reason
    reason = f"the coordinator runs version {coordinator}"
    if is_older(coordinator, "0.4.0"):
        return first_revision(newest, options, reason), reason
    supported = sum(not is_older(coordinator, release) for release in RELEASES.get(recipe, ()))
    if supported in (0, newest["recipe_revision"]) or kept == newest["recipe_revision"]:
        return newest, None
    # These features concern only the sites, and have worked with an older coordinator since their release.
    if feature := missing_feature(recipe, supported, options, has_base):
        warnings.warn(f"{reason}, but sites need fed {newest['requires_fed']} for {feature}", stacklevel=3)
        return newest, None
    warnings.warn(f'{reason}, so the workload gets revision {supported} of the recipe "{recipe}"', stacklevel=3)
    return at_revision(newest, supported), None


def at_revision(training: Mapping[str, Any], revision: int) -> dict[str, Any]:
    return {**training, "recipe_revision": revision, "requires_fed": RELEASES[training["recipe"]][revision - 1]}


def required_coordinator(recipe: str, wanted: int | None) -> str:
    """Return the oldest coordinator that can run the chosen revision of a recipe, or any of its revisions."""
    if wanted is None:
        return RELEASES[recipe][0] if recipe in RELEASES else "0.3.0"
    if recipe not in RELEASES:
        raise FederatedError(f'only the revision of a built-in recipe can be chosen, not that of "{recipe}"')
    if type(wanted) is not int or not 1 <= wanted <= len(RELEASES[recipe]):
        known = ", ".join(f"{number} (fed {release})" for number, release in enumerate(RELEASES[recipe], 1))
        raise FederatedError(f'recipe "{recipe}" has no revision {wanted!r:.40}; valid revisions: {known}')
    return RELEASES[recipe][wanted - 1]


def check_wanted(recipe: str, revision: int, options: Mapping[str, Any], has_base: bool) -> None:
    if feature := missing_feature(recipe, revision, options, has_base):
        raise FederatedError(
            f'revision {revision} of the recipe "{recipe}" does not support {feature}; choose a newer revision'
        )


def missing_feature(recipe: str, revision: int, options: Mapping[str, Any], has_base: bool) -> str | None:
    """Name something in a workload's definition that the sites of a revision's release would refuse or ignore."""
    if revision == len(RELEASES[recipe]):
        return None
    older, newest = recipe_class(recipe, revision), recipe_class(recipe)
    options = renamed(options, older.options)
    if newer := (options.keys() & newest.options.keys()) - older.options.keys():
        return f'the option "{min(newer)}"'
    if recipe == "text" and not has_base:
        return "text without a base model"
    if RELEASES[recipe][revision - 1] == "0.3.0" and not is_of_0_3_0(recipe, options):
        return "options or column descriptions that version 0.3.0 lacks (use --option columns, not a draft)"
    columns = newest.stored_options(options).get("columns")
    if isinstance(columns, list) and any(isinstance(column, dict) and "scale" in column for column in columns):
        return 'the key "scale" of a column'
    return None
