"""Keeps the import paths and attribute names of released versions working after they have moved."""

from __future__ import annotations

import importlib
import sys
from importlib.machinery import ModuleSpec

# Every fed command imports this module, and typing and importlib.abc would take longer than the command itself.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence
    from importlib.abc import Loader
    from types import CodeType, ModuleType
    from typing import ClassVar
else:
    Loader = object

# These packages, with all their modules, now begin with an underscore.
MADE_PRIVATE = ("bases", "commands", "data", "models", "results")
# Any other released path, and the modules that now hold its names.
MOVED = {
    "cluster": "_simulation.cluster",
    "commands.service": "_site.service",
    "coordinator": "_connections.coordinator",
    "data.grids": "_data.header _data.separated _data.workbooks",
    "display": "_client.display",
    "federation": "_simulation.federation",
    "island": "_island.island",
    "joining": "",
    "joining.home": "_site.released _site.status",
    "joining.invitation": "_site.invitation _site.released",
    "joining.rehearsal": "_site.consent.dry_run",
    "judge": "_client.judge",
    "modules": "_models.adapters _models.modules",
    "new": "_commands.new",
    "recipes.chat.authors": "_data.conversations.helpdesk recipes.chat.redaction.authors",
    "recipes.chat.cleaning": "_data.conversations.cleaning",
    "recipes.chat.copies": "recipes.chat.redaction.copies",
    "recipes.chat.forgetting": "recipes.chat.memorisation.forgetting",
    "recipes.chat.formats": "_data.conversations.formats",
    "recipes.chat.grouping": "_data.conversations.grouping",
    "recipes.chat.helpdesk": "_data.conversations.helpdesk",
    "recipes.chat.layout": "_data.conversations.layout",
    "recipes.chat.links": "_data.conversations.links",
    "recipes.chat.mail": "_data.conversations.mail",
    "recipes.chat.masking": "recipes.chat.redaction.masking",
    "recipes.chat.messages": "_data.conversations.messages",
    "recipes.chat.notes": "_data.conversations.notes",
    "recipes.chat.order": "_data.conversations.order",
    "recipes.chat.phrases": "recipes.chat.redaction.phrases",
    "recipes.chat.probes": "recipes.chat.memorisation.probes",
    "recipes.chat.prompts": "_data.conversations.prompts",
    "recipes.chat.quotes": "_data.conversations.quotes",
    "recipes.chat.recital": "recipes.chat.memorisation.recital",
    "recipes.chat.sides": "_data.conversations.sides",
    "recipes.chat.signatures": "_data.conversations.signatures",
    "recipes.chat.speakers": "_data.conversations.speakers",
    "recipes.chat.surrogates": "recipes.chat.redaction.surrogates",
    "recipes.chat.thread_ids": "_data.conversations.thread_ids",
    "run": "_client.run",
    "server": "_client.server",
    "simulation": "_simulation.simulate",
    "site": "",
    "site.budget": "_site.budget.accounts _site.budget.caps _site.budget.describe _site.budget.ledger",
    "site.comparing": "_site.model.compare",
    "site.consent": "_site.consent.changes _site.consent.policy _site.consent.screen",
    "site.dataset": "_site.dataset",
    "site.evaluation": "_site.model.evaluate",
    "site.following": "_site.model.follow _site.model.lookup",
    "site.home": "_site.released _site.status",
    "site.invitation": "_site.invitation _site.released",
    "site.local_training": "_site.model.tune",
    "site.membership": "_site.enrollment _site.keys _site.lifecycle",
    "site.models": "_site.model.evaluate _site.model.install",
    "site.policy": "_site.consent.policy",
    "site.rehearsal": "_site.consent.dry_run",
    "site.running": "_site.runner",
    "site.service": "_site.service",
    "site.tenants": "",
    "site.tenants.choices": "_site.options",
    "site.tenants.homes": "_site.tenants.members",
    "site.tenants.provider": "_site.tenants.data",
    "site.tenants.report": "_site.tenants.report",
    "site.turns": "_site.shared_model",
    "sites": "_simulation.sites",
    "tables": "_tables",
    "task": "_models.task",
    "trainers": "_models.trainers",
    "values": "_values",
    "versions": "_client.versions",
    "web": "_connections.web",
    "worker": "_island.worker",
}
# Released names that are different now, by their new module.
RENAMED = {
    "_simulation.simulate": {"Site": "SimulatedSite"},
    "_simulation.sites": {"Site": "SimulatedSite"},
    "_site.consent.dry_run": {"Rehearsal": "DryRun", "Trial": "DryRunTask", "rehearse": "dry_run"},
    "_site.budget.ledger": {"ledger": "path"},
    "_site.invitation": {"address": "normalize_address", "authority": "fetch_ca", "digest": "code_digest"},
    "_site.model.install": {"kept": "installed", "write": "write_model"},
}


def new_paths(old: str) -> list[str] | None:
    """Return the modules that replace a released path, or None if there was no such path."""
    if old in MOVED:
        return MOVED[old].split()
    if old.partition(".")[0] not in MADE_PRIVATE:
        return None
    from importlib.util import find_spec

    return [f"_{old}"] if find_spec(f"._{old}", __package__) else None


class MovedModules(Loader):
    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        package, _, old = name.partition(".")
        new = new_paths(old) if package == __package__ else None
        return None if new is None else ModuleSpec(name, self, loader_state=new, is_package=not new)

    def create_module(self, spec: ModuleSpec) -> None:
        """Ask for the default module object."""

    def exec_module(self, module: ModuleType) -> None:
        assert module.__spec__ is not None
        for path in (paths := module.__spec__.loader_state):
            new = importlib.import_module(f".{path}", __package__)
            vars(new).update({old: getattr(new, name) for old, name in RENAMED.get(path, {}).items()})
            if len(paths) == 1:
                # The same module object, so that patching a constant through the old path still takes effect.
                sys.modules[module.__name__] = new
            else:
                vars(module).update({name: value for name, value in vars(new).items() if not name.startswith("__")})

    def get_code(self, name: str) -> CodeType:
        """Serve `python -m`, which the systemd units of released versions use."""
        new = f"{__package__}.{(new_paths(name.partition('.')[2]) or [])[0]}"
        return compile(f"import runpy; runpy.run_module({new!r}, run_name='__main__')", name, "exec")


def install() -> None:
    # First in the list, or the default finder would load a second copy of a module inside a moved package.
    sys.meta_path.insert(0, MovedModules())


class Aliased:
    """Forwards each released name in `_aliases` to the member `_name`, without offering it for completion."""

    _aliases: ClassVar[tuple[str, ...]] = ()

    # A type checker that saw __getattr__ would accept every misspelled attribute.
    if not TYPE_CHECKING:

        def __getattr__(self, name):
            return object.__getattribute__(self, self._unaliased(name))

        def __setattr__(self, name, value):
            object.__setattr__(self, self._unaliased(name), value)

        def __delattr__(self, name):
            object.__delattr__(self, self._unaliased(name))

    def _unaliased(self, name: str) -> str:
        return f"_{name}" if name in self._aliases else name
