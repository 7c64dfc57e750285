"""The package's imports and its public API."""

from __future__ import annotations

import ast
import importlib
import importlib.util
import inspect
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from graphlib import TopologicalSorter
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from support.coordinator import TREE

import federated
from federated._version import VERSION
from federated._workload.training import DESCRIPTORS

ROOT = Path(federated.__file__).parent
# From the bottom up, as in ARCHITECTURE.md. Parts of one layer do not import each other.
LAYERS = (
    "errors _version",
    "_util",
    "_read",
    "_workload",
    "_bases",
    "_compute",
    "_island _protect",
    "recipes",
    "_evaluate",
    "_use",
    "_client",
    "_site",
    "_local _model_server",
    "_commands flower writers",
    "commands",
)


def files() -> dict[str, Path]:
    """Each module of the package by name."""
    found = {}
    for path in ROOT.rglob("*.py"):
        parts = path.relative_to(ROOT.parent).with_suffix("").parts
        found[".".join(parts[:-1] if parts[-1] == "__init__" else parts)] = path
    return {name: path for name, path in found.items() if not name.startswith("federated.template")}


def imports(name: str, path: Path, modules: dict[str, Path]) -> Iterator[str]:
    """Modules of the package that one names, also for its types or within a function."""
    package = name if path.name == "__init__.py" else name.rpartition(".")[0]
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names if alias.name in modules)
        elif isinstance(node, ast.ImportFrom):
            base = importlib.util.resolve_name("." * node.level + (node.module or ""), package)
            inner = [f"{base}.{alias.name}" for alias in node.names]
            yield from (found if found in modules else base for found in inner if base in modules)


def test_no_module_needs_itself() -> None:
    modules = files()
    needs = {name: {*imports(name, path, modules)} for name, path in modules.items() if name != "federated"}
    assert needs["federated._client.session"] >= {"federated._client.stored_versions", "federated._client.display"}
    # Raises CycleError, which names the circle.
    TopologicalSorter(needs).prepare()


def part_of(module: str) -> str:
    return module.split(".")[1]


def test_packages_import_only_from_lower_layers() -> None:
    modules = {name: path for name, path in files().items() if name != "federated"}
    layer = {part: number for number, parts in enumerate(LAYERS) for part in parts.split()}
    assert {*map(part_of, modules)} == layer.keys()
    upward = [
        f"{name} imports {other}"
        for name, path in modules.items()
        for other in imports(name, path, {**modules, "federated": ROOT})
        if other == "federated" or (part_of(other) != part_of(name) and layer[part_of(other)] >= layer[part_of(name)])
    ]
    assert upward == []


def test_the_readers_of_conversations_do_without_pytorch() -> None:
    readers = [name for name in files() if name.startswith("federated._read.conversations.")]
    subprocess.run(
        [sys.executable, "-c", f"import sys, {', '.join(readers)}; sys.exit('torch' in sys.modules)"], check=True
    )


def test_only_documented_packages_are_public() -> None:
    assert {part for parts in LAYERS for part in parts.split() if part[0] != "_"} == {
        "commands",
        "errors",
        "flower",
        "recipes",
        "writers",
    }


def test_no_message_advises_installing_this_package_from_pypi() -> None:
    advice = re.compile(r"(pipx? install|pip_command\()( -\S+)*[ \\'\"]*fed(erated)?(?![\w-])")
    assert advice.search("pip install -U 'federated[qlora]'") and advice.search('pip_command("federated")')
    assert [str(path) for path in ROOT.rglob("*.py") if advice.search(path.read_text())] == []


def test_only_the_migration_names_a_release() -> None:
    """All other code sees today's data, so a release's number there is a sign of a second set of rules."""
    minors = "|".join(str(minor) for minor in range(1, int(VERSION.split(".")[1]) + 1))
    release = re.compile(rf"(?<![\d.])0([._])({minors})\1\d+(?!\.?\d)")
    assert release.search("before 0.9.0.") and release.search("is_of_0_3_0") and not release.search("127.0.1.1")
    found = [
        f"{path.relative_to(ROOT)}:{number}"
        for path in (*ROOT.rglob("*.py"), *ROOT.rglob("*.sql"))
        if path not in (ROOT / "_site/migrate.py", ROOT / "_workload/migrate.py", ROOT / "_version.py")
        for number, line in enumerate(path.read_text().splitlines(), 1)
        if release.search(line)
    ]
    assert found == []


def test_no_two_classes_share_a_name() -> None:
    nodes = (node for path in files().values() for node in ast.walk(ast.parse(path.read_text())))
    names = Counter(node.name for node in nodes if isinstance(node, ast.ClassDef))
    assert [name for name, count in names.items() if count > 1] == []


def is_recipe_identity(node: ast.AST) -> bool:
    """Return whether an expression reads a recipe's name or revision."""
    attribute, key = r"(.*[._])?(recipe(_name|_revision)?|spec\.revision)", r".*(\[|\.get\()'recipe(_revision)?'.*"
    return bool(
        re.fullmatch(f"{attribute}|{key}", ast.unparse(node.value if isinstance(node, ast.NamedExpr) else node))
    )


def recipe_comparisons(source: str) -> Iterator[str]:
    """Yield the comparisons that involve a recipe's name or revision, except tests for None."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Match) and is_recipe_identity(node.subject):
            yield f"match {ast.unparse(node.subject)}"
        elif isinstance(node, ast.Compare) and not isinstance(node.ops[0], ast.Is | ast.IsNot):
            sides = [one for side in (node.left, *node.comparators) for one in getattr(side, "elts", [side])]
            names = {*map(repr, DESCRIPTORS), "DESCRIPTORS", "RECIPES", "TABULAR"}
            if any(is_recipe_identity(side) or ast.unparse(side) in names for side in sides):
                yield ast.unparse(node)


@pytest.mark.parametrize(
    "source",
    ["name in ('image', 'text')", "name in TABULAR", "spec.revision > 1", "training.get('recipe_revision', 1) > 2"],
)
def test_a_comparison_of_recipes_is_detected(source: str) -> None:
    assert list(recipe_comparisons(source)) == [source]


def test_only_recipes_and_descriptors_compare_names_and_revisions() -> None:
    # In a conversation, "text" is a role and a column.
    exempt = ("recipes", "_workload.training", "_read.conversations", "_bases.loss_mask")
    found = {
        f"{name.removeprefix('federated.')}: {comparison}"
        for name, path in files().items()
        if not name.removeprefix("federated.").startswith(exempt)
        for comparison in recipe_comparisons(path.read_text())
    }
    # These ask whether a recipe is custom, or is the one that the site has named. None singles out a built-in recipe.
    allowed = {
        "_commands.invite: ':' in self.recipe",
        "_site.consent.policy: ':' in recipe",
        "_site.consent.policy: named != recipe",
        "_site.joining.negotiation: stored.spec.recipe != site.settings.spec.recipe",
    }
    assert found - allowed == set(), "ask the recipe's descriptor instead"


def foreign_writes(source: str) -> Iterator[str]:
    """Yield the attributes that are assigned to any object but self."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store):
            if ast.unparse(node.value) != "self":
                yield ast.unparse(node)
        elif isinstance(node, ast.Call) and (call := re.match(r"setattr\((.+?), '(\w+)'", ast.unparse(node))):
            yield f"{call[1]}.{call[2]}"


def sources_outside_recipes() -> dict[str, str]:
    return {name: path.read_text() for name, path in files().items() if not name.startswith("federated.recipes")}


def test_only_recipes_assign_their_state() -> None:
    assert [*foreign_writes("a.b.c, self.d = 1, 2\nsetattr(a, 'c', 1)")] == ["a.c", "a.b.c"]
    found = [
        f"{name}: {target}"
        for name, source in sources_outside_recipes().items()
        for target in foreign_writes(source)
        if re.search(r"recipe\.(?!(split_salt|cache_file|folder)$)|\.(site_context|redactor|computation)\b", target)
    ]
    assert found == [], "add a field to SiteContext instead"


def test_other_packages_know_neither_a_users_recipe_nor_its_adapter() -> None:
    modules, hidden = files(), ("recipe", "chat.recipe", "custom")
    found = [
        f"{name} imports {other}"
        for name in sources_outside_recipes()
        if name != "federated"
        for other in imports(name, modules[name], modules)
        if other.removeprefix("federated.recipes.") in hidden
    ]
    assert found == [], "add a member to RecipeProtocol instead"


def public(thing: object) -> list[str]:
    return [name for name in dir(thing) if not name.startswith("_")]


def described(thing: object, section: str) -> list[str]:
    """The names under a heading of the docstring."""
    body = (inspect.getdoc(thing) or "").partition(f"\n{section}:\n")[2].partition("\n\n")[0]
    return re.findall(r"^    \**(\w+): \S", body, re.MULTILINE)


def test_the_package_offers_only_its_public_names() -> None:
    assert public(federated) == sorted([*federated.__all__, "flower", "writers"])
    assert federated.__version__ == VERSION
    nodes = ast.walk(ast.parse((ROOT / "__init__.py").read_text()))
    imported = {one.asname: node.module for node in nodes if isinstance(node, ast.ImportFrom) for one in node.names}
    for_editors = {name: module for name, module in imported.items() if name}
    assert for_editors == {**federated._PUBLIC, "flower": None, "writers": None}


@pytest.mark.parametrize("name", ["federated.recipes:Recipe", "federated.recipes.chat:Chat"])
def test_a_recipe_offers_only_what_the_manual_shows(name: str) -> None:
    pytest.importorskip("peft")
    page = (TREE / "docs/dev/adding.md").read_text().partition("\n## A recipe\n")[2].partition("\n## ")[0]
    module, _, kind = name.partition(":")
    members = public(getattr(importlib.import_module(module), kind))
    assert [one for one in members if not re.search(rf"(`|def |self\.|    ){one}\b", page)] == []


def test_a_run_offers_only_what_users_call() -> None:
    run = federated.Run(None, SimpleNamespace(id="id"))
    offered = "best cancel comparison contributions document expected_seconds follow history id last name notices pause"
    assert public(run) == [*offered.split(), "resume", "rounds", "server", "status", "wait"]


@pytest.mark.parametrize("name", public(federated))
def test_docstrings_describe_every_parameter_and_attribute(name: str) -> None:
    if name == "flower":
        pytest.importorskip("flwr")
    thing = getattr(federated, name)
    parts: list[Any] = [thing]
    if inspect.ismodule(thing):
        parts = [part for member in thing.__all__ if inspect.isfunction(part := getattr(thing, member))]
    elif inspect.isclass(thing) and not issubclass(thing, Exception):
        parts += [getattr(thing, member) for member in public(thing)]
        nodes = ast.walk(ast.parse("".join(map(inspect.getsource, thing.__mro__[:-1]))))
        stored = (node for node in nodes if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store))
        attributes = {node.attr for node in stored if ast.unparse(node.value) == "self" and node.attr[0] != "_"}
        assert attributes == set(described(thing, "Attributes"))
    for part in parts:
        assert part.__doc__, part
        # Users construct no other class.
        if inspect.isfunction(part) or part is federated.Island:
            assert described(part, "Args") == [one for one in inspect.signature(part).parameters if one != "self"], part


def test_the_command_of_installed_services_runs() -> None:
    command = [sys.executable, "-m", "federated.commands", "leave", "--help"]
    assert subprocess.check_output(command, text=True).startswith("usage: fed leave")
