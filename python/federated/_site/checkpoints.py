"""Names the checkpoint of a member's round, and deletes it when nothing can continue from it."""

from __future__ import annotations

import hashlib
import json
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .._client.connections.coordinator import OVER, Coordinator
from .._island.task import Task, state_of
from .._island.worker import Train
from .._version import VERSION
from .dataset import Reading, file_digest
from .folder import Folder
from .settings import Settings
from .site import Site

if TYPE_CHECKING:
    from ..recipes.protocol import RecipeProtocol

# The options that change the examples without needing a new consent.
EXAMPLE_OPTIONS = ("answers", "system", "masks", "redact", "redacts", "mask_patterns", "keep", "freed_fields")


def supports(recipe: RecipeProtocol) -> bool:
    # A custom recipe may have state of which a checkpoint knows nothing.
    return recipe.is_built_in and not recipe.privacy


def resumable(train: Train, settings: Settings, folder: Folder, reading: Reading, files: Mapping[str, str]) -> Train:
    """Return `train` with a checkpoint, which only the same task on the same examples will find."""

    def train_with_checkpoint(net: Any, task: Task) -> Any:
        inputs = [file_digest(Path(files[name])) for name in ("FED_MODEL", "FED_CORRECTION") if name in files]
        examples = [reading.digest, settings.consent, *(getattr(settings, name) for name in EXAMPLE_OPTIONS)]
        key = json.dumps(
            [VERSION, task.session, task.round, task.config, task.active, inputs, examples], sort_keys=True
        )
        state_of(task).checkpoint = folder.checkpoint / hashlib.sha256(key.encode()).hexdigest()
        return train(net, task)

    return train_with_checkpoint


def has_any(site: Site) -> bool:
    return site.folder.checkpoint.exists() or any(site.folder.path.glob("tenants/*/checkpoint"))


def remove(folder: Folder) -> None:
    shutil.rmtree(folder.checkpoint, ignore_errors=True)


def remove_obsolete(site: Site, coordinator: Coordinator) -> None:
    """Delete the checkpoints of a session that has ended, and of tenants that have left."""
    if not has_any(site):
        return
    sessions = coordinator.rows("sessions", workload=site.settings.workload)
    is_active = any(session["status"] not in OVER for session in sessions)
    continuing = {member.host_id for member in site.members.active() if is_active}
    for member in site.members.known():
        if member.host_id not in continuing:
            remove(member.folder)
