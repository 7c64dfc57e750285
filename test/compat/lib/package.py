#!/usr/bin/env python3
"""The public face of the Python package federated, as JSON: what programs import and call, and what a small federation
gives them. Its server is that of pg_config, its command fed that of FEDERATED_FED. With --commands it also lists
the options of the commands, which do not depend on the server.

Public are the names that the package exports and all of their members, unless they begin with an underscore. Released members
that completion no longer offers are listed in `_aliases`.
"""

import argparse
import contextlib
import importlib.machinery
import inspect
import json
import re
import sys
import types
import typing
from collections.abc import Callable
from importlib.abc import Loader, MetaPathFinder
from unittest.mock import MagicMock, patch

import federated
import numpy as np

# What the manual names of the package's modules.
BEYOND = ("flower.run", "flower.simulate", "writers.mlflow", "writers.tensorboard")

Face = dict[str, typing.Any]


class Flower(MetaPathFinder, Loader):
    """Stands in for the library, which takes long to install and of which the face has nothing."""

    def find_spec(self, name: str, *_: object) -> importlib.machinery.ModuleSpec | None:
        return importlib.machinery.ModuleSpec(name, self, is_package=True) if name.partition(".")[0] == "flwr" else None

    def exec_module(self, module: types.ModuleType) -> None:
        module.__dict__["__getattr__"] = lambda name: MagicMock()


def classes(kind: object) -> list[str]:
    """What a value of this type is for certain: its class and those above it, as far as programs can name them."""
    either = typing.get_args(kind) if typing.get_origin(kind) in (typing.Union, types.UnionType) else (kind,)
    above = [set(getattr(typing.get_origin(one) or one, "__mro__", ())) for one in either]
    known = set.intersection(*above) - {object, type(None), typing.Any, typing.Generic}
    return sorted(one.__name__ for one in known if one.__module__.partition(".")[0] != "federated" or one.__name__ in federated.__all__)


def signature(function: Callable[..., typing.Any]) -> Face:
    """An argument that has to be given has no default, and may get one."""
    arguments = inspect.signature(function).parameters.values()
    stars: dict[object, str] = {inspect.Parameter.VAR_POSITIONAL: "*", inspect.Parameter.VAR_KEYWORD: "**"}
    given = [one for one in arguments if one.kind not in stars]
    return {
        "arguments": {stars.get(one.kind, "") + one.name: None if one.default is one.empty else repr(one.default) for one in arguments},
        "order": {str(place): one.name for place, one in enumerate(given, 1) if one.kind is not one.KEYWORD_ONLY},
        "required": sum(one.default is one.empty for one in given),
    }


def function(called: Callable[..., typing.Any]) -> Face:
    names = {name: getattr(federated, name) for name in federated.__all__}
    return {**signature(called), "returns": classes(typing.get_type_hints(called, localns=names).get("return"))}


def members(kind: str, found: object) -> Face:
    """Methods, and attributes with their types, but for those that an older server does not know."""
    public = {}
    for name in (*dir(found), *getattr(found, "_aliases", ())):
        if not name.startswith("_"):
            with contextlib.suppress(federated.FederatedError):
                public[name] = getattr(found, name)
    return {
        f"{kind}.{name}": function(value) if inspect.isroutine(value) else {"is": classes(type(value))}
        for name, value in public.items()
        if not inspect.isbuiltin(value)
    }


def actions(command: str) -> dict[str, argparse.Action]:
    """Return the options of a command of fed, including the older names that its help omits."""
    parsers: list[argparse.ArgumentParser] = []
    with patch.object(argparse.ArgumentParser, "print_help", lambda parser: parsers.append(parser)), contextlib.suppress(SystemExit):
        importlib.import_module("federated.commands").run([*command.split(), "--help"])
    (parser,) = parsers
    return {name: action for action in parser._actions for name in action.option_strings}


def options(command: str) -> Face:
    kinds = {0: ["flag"], "?": ["flag", "value"]}
    return {name: kinds.get(action.nargs, ["value"]) for name, action in actions(command).items()}


def defaults(command: str) -> Face:
    """Return the defaults of a command's options. The parser lacks those that a site stores, but the help has them."""
    found = {}
    for name, action in actions(command).items():
        if action.default and action.default != argparse.SUPPRESS:
            found[name] = str(action.default)
        elif stated := re.search(r"\(default:? ([\d.]+)\)|(\w+) \(the default\)", action.help or ""):
            found[name] = stated[1] or stated[2]
    return found


def commands(describe: Callable[[str], Face]) -> Face:
    """Return the commands that are written in Python."""
    return {name: describe(name) for name in importlib.import_module("federated.commands").COMMANDS}


def train(weights: dict[str, typing.Any], task: federated.Task) -> dict[str, float]:
    """One number, which moves to that of the site."""
    face.update(members("Task", task))
    results["Task.document"] = task.document
    task.log(distance=loss(weights))
    weights["w"] = weights["w"] + task.learning_rate * (task.data.mean() - weights["w"])
    return {"loss": loss(weights)}


def loss(weights: dict[str, typing.Any]) -> float:
    return float(abs(2 - weights["w"][0]))


def start() -> dict[str, typing.Any]:
    return {"w": np.zeros(1, np.float32)}


face: Face = {}
results: Face = {}
sites = {"north": np.full(10, 1.0), "south": np.full(10, 3.0)}
run = federated.simulate("number", start(), train, sites=sites, rounds=3, evaluate=loss, held_out=loss, learning_rate=0.9, show=False)
server, best = run.server, run.best()
if run.status != "completed" or loss(best.load(start())) > 0.01:
    sys.exit(f"the session is {run.status}, and its best model is {best.load(start())}")

sys.meta_path.append(Flower())
for name in federated.__all__:
    exported = getattr(federated, name)
    face[name] = {"is": classes(exported)} if inspect.isclass(exported) else function(exported)
for name in BEYOND:
    module, _, called = name.partition(".")
    face[name] = function(getattr(getattr(federated, module), called))
face["Island"] |= signature(federated.Island)
for kind, thing in {"Island": federated.Island("north"), "Run": run, "Server": server, "Table": run.rounds, "Version": best}.items():
    face |= members(kind, thing)

results |= {
    "Run.contributions": run.contributions,
    "Run.document": run.document,
    "Run.history": run.history,
    "Run.rounds": run.rounds,
    "Server.compare": server.compare(run),
    "Server.islands": server.islands("number"),
    "Server.runs": server.runs(),
    "Version.facts": best.facts,
}
lists = {"python": face, "python-results": results}
if "--commands" in sys.argv:
    lists |= {"python-commands": commands(options), "python-defaults": commands(defaults)}
print(json.dumps(lists, default=str))
