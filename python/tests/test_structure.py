"""How the package's files hang together, and that the names of earlier versions are where they were."""

from __future__ import annotations

import ast
import importlib
import importlib.util
from collections.abc import Iterator
from graphlib import TopologicalSorter
from pathlib import Path

import pytest

import federated
from federated._moved import MOVED

ROOT = Path(federated.__file__).parent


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
    assert needs["federated._client.run"] >= {"federated._client.versions", "federated._client.display"}
    # Raises CycleError, which names the circle.
    TopologicalSorter(needs).prepare()


@pytest.mark.parametrize(
    ("module", "names"),
    [
        ("", "FederatedError Island ModelError Run Server SessionError Task Version connect simulate flower writers"),
        (".cluster", "Cluster"),
        (".errors", "FederatedError ModelError SessionError"),
        (".flower", "FlowerModel run simulate"),
        (".island", "Evaluate Island Train Worker"),
        (".models", "ArrayModel Arrays Model adapt"),
        (".modules", "AdapterModel ModuleModel module_model"),
        (".run", "Judge Run"),
        (".server", "Server connect"),
        (".simulation", "Federation Site simulate"),
        (".tables", "Table"),
        (".task", "Task"),
        (".trainers", "TrainerModel"),
        (".versions", "Version"),
        (".writers", "mlflow tensorboard"),
    ],
)
def test_names_of_0_2_0(module: str, names: str) -> None:
    for library in {"flower": ["flwr"], "modules": ["torch"], "trainers": ["transformers"]}.get(module[1:], []):
        pytest.importorskip(library)
    found = importlib.import_module(f"federated{module}")
    assert [name for name in names.split() if not hasattr(found, name)] == []


@pytest.mark.parametrize(
    ("module", "names"),
    [
        ("home", "Home homes root"),
        ("invitation", "address authority certificate_file digest look"),
        ("rehearsal", "Rehearsal Trial rehearse"),
    ],
)
def test_names_of_0_3_0(module: str, names: str) -> None:
    if module == "rehearsal":
        pytest.importorskip("torch")
    found = importlib.import_module(f"federated.joining.{module}")
    assert [name for name in names.split() if not hasattr(found, name)] == []


@pytest.mark.parametrize("old", sorted(set(MOVED) - {"modules", "trainers", "joining.rehearsal"}))
def test_an_old_path_is_the_module_itself(old: str) -> None:
    assert importlib.import_module(f"federated.{old}") is importlib.import_module(f"federated.{MOVED[old][0]}")
