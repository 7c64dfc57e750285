"""Keeps the import paths and attribute names of released versions working after they have moved."""

from __future__ import annotations

import importlib
import sys
from collections.abc import Sequence
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import TYPE_CHECKING, ClassVar

# A released path, and the modules that now hold its names.
MOVED = {
    "cluster": ["_simulation.cluster"],
    "coordinator": ["_connections.coordinator"],
    "display": ["_client.display"],
    "federation": ["_simulation.federation"],
    "island": ["_island.island"],
    "joining": ["site"],
    "joining.home": ["site.home"],
    "joining.invitation": ["site.invitation"],
    "joining.rehearsal": ["site.rehearsal"],
    "judge": ["_client.judge"],
    "modules": ["models.adapters", "models.modules"],
    "run": ["_client.run"],
    "server": ["_client.server"],
    "simulation": ["_simulation.simulate"],
    "sites": ["_simulation.sites"],
    "tables": ["_client.tables"],
    "task": ["_island.task"],
    "trainers": ["models.trainers"],
    "values": ["_values"],
    "versions": ["_client.versions"],
    "web": ["_connections.web"],
    "worker": ["_island.worker"],
}


class MovedModules(MetaPathFinder, Loader):
    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        package, _, inner = name.partition(".")
        return ModuleSpec(name, self) if package == __package__ and inner in MOVED else None

    def exec_module(self, module: ModuleType) -> None:
        places = [importlib.import_module(f".{new}", __package__) for new in MOVED[module.__name__.partition(".")[2]]]
        if len(places) == 1:
            # The same module object, so that patching a constant through the old path still takes effect.
            sys.modules[module.__name__] = places[0]
            return
        for place in places:
            vars(module).update({name: value for name, value in vars(place).items() if not name.startswith("__")})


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
