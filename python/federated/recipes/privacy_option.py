"""Checks the option `privacy` of a new workload, before the creator reviews a draft or a base is downloaded."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from typing import Any

from .._workload.training import ADAPTER, TRAINS, descriptor_named
from ..errors import FederatedError

# A custom recipe can have further ones.
BUILT_IN_KEYS = ("delta", "sampling_rate", "steps", "learning_rate", "clip_norm")


def check_keys(privacy: Mapping[str, Any], keys: Collection[str]) -> None:
    if unknown := sorted(privacy.keys() - set(keys)):
        raise FederatedError(f'"privacy" has the unknown key "{unknown[0]}"; valid keys: {", ".join(keys)}')


def check_privacy_option(recipe: str, privacy: Mapping[str, Any], has_examples: bool) -> None:
    """Refuse an unknown key of a built-in recipe, and a request to train the adapter that cannot be met."""
    descriptor = descriptor_named(recipe)
    if TRAINS in privacy:
        if privacy[TRAINS] != ADAPTER:
            given = json.dumps(privacy[TRAINS])
            raise FederatedError(f'"{TRAINS}" of "privacy" is {given:.80}, but must be "{ADAPTER}"')
        if not descriptor.private_adapter_trainer:
            raise FederatedError(f'"{TRAINS}" of "privacy" works only with the recipe "chat", not with "{recipe}"')
        if not has_examples:
            raise FederatedError(
                f'"{TRAINS}" of "privacy" needs a version 1 that has learned the form of the answers;'
                " add --public-examples FILE, with ten or more examples that everybody may see"
            )
    if descriptor.trainer:
        check_keys(privacy, [*BUILT_IN_KEYS, TRAINS] if descriptor.private_adapter_trainer else BUILT_IN_KEYS)
