"""The Python interface that each release documented, compared with that of this version by griffe."""

from __future__ import annotations

import ast
import importlib
import json
import os
import sys
from collections.abc import Collection, Iterable, Iterator
from functools import cache
from pathlib import Path

import pytest
import releases

# Griffe has an environment of its own, so that the large one with PyTorch need not change with it.
sys.path += map(str, Path(os.environ["FEDERATED_GRIFFE"]).glob("lib/python3*/site-packages"))
import griffe

TREE = Path(__file__).parents[2]
RELEASES = [releases.RELEASES / version for version in releases.installed("python/federated")]
# The manual imports from these modules, so their __all__ counts too.
MODULES = ("data", "flower", "recipes", "writers")
RECIPE_NAMES = {f"recipes.{name}" for name in ("FileLine", "Recipe", "Row", "Sheet", "split", "steps")}
# Each release's manual also has these names.
NAMES = {
    "0.4.0": {"__version__", "data.sheet.FileLine"},
    "0.5.0": {"__version__", *RECIPE_NAMES},
    "0.6.0": {"__version__", *RECIPE_NAMES},
    "0.7.0": {"__version__", *RECIPE_NAMES},
    "0.8.0": {"__version__", "recipes.chat.Chat", *RECIPE_NAMES},
    "0.9.0": {"__version__", "recipes.chat.Chat", *RECIPE_NAMES},
    "0.10.0": {"__version__", "recipes.chat.Chat", *RECIPE_NAMES},
}

each_release = pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.name)


@cache
def load(name: str, folder: Path) -> griffe.Module:
    return griffe.load(name, search_paths=[folder], try_relative_path=False, allow_inspection=False)


def documented(release: Path, package: griffe.Module) -> set[str]:
    """Return the names that a release documents. Its frozen list has __all__, which griffe cannot evaluate."""
    frozen = json.loads((TREE / "test/compat/released" / release.name / "python.json").read_text())
    names = {name for name in frozen if "." not in name or name.partition(".")[0] in MODULES}
    names |= {f"{module}.{name}" for module in MODULES if module in package.members for name in package[module].exports or ()}
    return names | NAMES.get(release.name, set())


def resolved(member: griffe.Object | griffe.Alias) -> griffe.Object:
    return member.final_target if member.is_alias else member


def default_of(member: griffe.Object) -> list[object]:
    """Return the value of a class attribute in a list, or an empty list unless it is a literal."""
    try:
        return [ast.literal_eval(str(member.value))] if "class-attribute" in member.labels else []
    except (ValueError, SyntaxError):
        return []


def changes(name: str, old: griffe.Object, new: griffe.Object, aliases: Collection[str] = ()) -> Iterator[str]:
    """Yield a line for each change of a definition that can break a program."""
    if old.is_class and new.is_class:
        # Griffe's own walk skips a member that has moved to a base class, and it does not know our aliases.
        for key, member in old.all_members.items():
            successor = new.all_members.get(f"_{key}" if key in aliases else key)
            if member.is_public and successor is None:
                yield f"{name}.{key}: was removed"
            elif member.is_public:
                yield from changes(f"{name}.{key}", resolved(member), resolved(successor))
    elif old.is_attribute and new.is_attribute:
        if (before := default_of(old)) and (after := default_of(new)) and before != after:
            yield f"{name}: default was changed ({old.value} -> {new.value})"
    else:
        pair = griffe.Module("old"), griffe.Module("new")
        pair[0].members["name"], pair[1].members["name"] = old, new
        old.public = True
        for breakage in griffe.find_breaking_changes(*pair):
            yield f"{name}: {breakage.kind.value} ({breakage.old_value} -> {breakage.new_value})"


def breaks(names: Iterable[str], old: griffe.Module, new: griffe.Module) -> Iterator[str]:
    """Yield the changes of these names. Each is imported, because griffe sees neither moved modules nor a module's __getattr__."""
    for name in sorted(names):
        module, _, attribute = f"{new.name}.{name}".rpartition(".")
        try:
            found = getattr(importlib.import_module(module), attribute)
        except (ImportError, AttributeError):
            yield f"{name}: was removed"
            continue
        if not (released := resolved(old[name])).is_attribute:
            definition = resolved(new.modules_collection[f"{found.__module__}.{found.__qualname__}"])
            yield from changes(name, released, definition, getattr(found, "_aliases", ()))


@each_release
def test_documented_names_are_kept(release: Path) -> None:
    old = load("federated", release / "python")
    found = list(breaks(documented(release, old), old, load("federated", TREE / "python")))
    assert not found, "\n".join(found)


def test_released_modules_still_import() -> None:
    files = {path.relative_to(release / "python") for release in RELEASES for path in release.glob("python/federated/**/*.py")}
    modules = {".".join(path.with_suffix("").parts).removesuffix(".__init__") for path in files}
    missing = set()
    # The files in template are programs that fed new copies.
    for module in sorted(one for one in modules if "._" not in one and not one.startswith("federated.template.")):
        try:
            importlib.import_module(module)
        except ImportError:
            missing.add(module)
    assert not missing


SAMPLE = """
def connect(dsn, *, retries=3): ...

class Run:
    anneals = False
    def __init__(self): self.rounds = []
    def wait(self, show=True): ...
"""
ALIASED = "    _aliases = ('wait',)\n    def _wait("
FORWARDED = "def __getattr__(name): return {'connect': _connect}[name]\ndef _connect("


@pytest.mark.parametrize(
    ("before", "after", "reported"),
    [
        ("def connect(", "def open(", "connect: was removed"),
        ("def wait(", "def join(", "Run.wait: was removed"),
        ("self.rounds", "self._rounds", "Run.rounds: was removed"),
        ("show=True", "display=True", "Run.wait: Parameter was removed"),
        ("retries=3", "retries=4", "connect: Parameter default was changed"),
        ("retries=3", "retries=3, url", "connect: Parameter was added as required"),
        ("anneals = False", "anneals = True", "Run.anneals: default was changed"),
        ("retries=3", "retries=3, url=None", None),
        ("self.rounds = []", "self.rounds = list()", None),
        ("    def wait(", ALIASED, None),
        ("    def wait(self, show=True", f"{ALIASED}self, show=False", "Parameter default was changed"),
        ("class Run:", "class Base:\n    def wait(self): ...\nclass Run(Base): ...\nclass Other:", "Run.wait: Parameter was removed"),
        ("def connect(", FORWARDED, None),
        ("def connect(dsn", f"{FORWARDED}conninfo", "Parameter was removed"),
    ],
)
def test_a_break_is_reported(before: str, after: str, reported: str | None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for folder, source in (("old", SAMPLE), ("new", SAMPLE.replace(before, after))):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "sample.py").write_text(source)
    monkeypatch.syspath_prepend(tmp_path / "new")
    sys.modules.pop("sample", None)
    found = list(breaks(["connect", "Run"], load("sample", tmp_path / "old"), load("sample", tmp_path / "new")))
    assert any(reported in line for line in found) if reported else not found, found
