"""The entries of docs/reference/python.md, made from the docstrings of the Python package.

The sources are parsed, not imported, so the package's dependencies are not needed.
"""

import ast
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

PACKAGE = Path(__file__).resolve().parents[1] / "python" / "federated"

# Many functions have these arguments, which the page explains once.
COMMON_ARGUMENTS = {
    ("workload", "The name of the workload."),
    ("workload", "A name for the workload."),
    ("host_id", "The name of the Island."),
    ("rounds", "The number of rounds."),
    ("island", "The name that the site's Island will have."),
    ("island", "The name of the Island that was invited."),
    ("ca", "The certificate of the coordinator's CA in PEM format, if that is a private CA."),
    ("reason", "A note that is stored with the session."),
    ("patience", "Early stopping: end the session after this many rounds without improvement."),
    ("dsn", "A PostgreSQL connection string."),
    ("url", "The coordinator's HTTPS address, instead of `dsn`."),
    ("run", "The session."),
    ("**config", "Keys of the session's config, such as `learning_rate=0.1`."),
}


def parse(module: str) -> list[ast.stmt]:
    return ast.parse((PACKAGE / f"{module.replace('.', '/')}.py").read_text()).body


def constant(module: str, name: str) -> Any:
    assignments = (node for node in parse(module) if isinstance(node, ast.Assign))
    return next(ast.literal_eval(node.value) for node in assignments if ast.unparse(node.targets[0]) == name)


def public_names() -> list[str]:
    return [*constant("__init__", "_PUBLIC"), *constant("__init__", "_MODULES")]


def members(module: str, name: str) -> list[ast.FunctionDef]:
    """The public methods and properties of a class, after those that it inherits within the package."""
    body = parse(module)
    node = next(node for node in body if isinstance(node, ast.ClassDef) and node.name == name)
    bases = {ast.unparse(base) for base in node.bases}
    local = [one.name for one in body if isinstance(one, ast.ClassDef) and one.name in bases]
    inherited = [member for base in local for member in members(module, base)] + [
        member
        for line in body
        if isinstance(line, ast.ImportFrom) and line.level
        for alias in line.names
        if alias.name in bases
        for member in members(".".join([*module.split(".")[: -line.level], line.module or ""]), alias.name)
    ]
    own = [one for one in node.body if isinstance(one, ast.FunctionDef) and not one.name.startswith("_")]
    return inherited + [one for one in own if f"{one.name}.setter" not in map(ast.unparse, one.decorator_list)]


def signature(name: str, function: ast.FunctionDef) -> str:
    for argument in ast.walk(function.args):
        if isinstance(argument, ast.arg):
            argument.annotation = None
    return f"{name}({re.sub(r'^self(, )?', '', ast.unparse(function.args))})".replace("'", '"')


def paragraphs(docstring: str) -> Iterator[str]:
    """Markdown for a docstring in Google's style. Args and Attributes become lists."""
    for block in docstring.split("\n\n"):
        title, _, body = block.partition(":\n    ")
        if title in ("Args", "Attributes"):
            rows = (" ".join(row.split()).split(": ", 1) for row in re.split(r"\n    (?! )", body))
            items = [f"- `{name}`: {text}" for name, text in rows if title != "Args" or (name, text) not in COMMON_ARGUMENTS]
            if title == "Attributes":
                yield "**Attributes:**"
            if items:
                yield "\n".join(items)
        elif title in ("Returns", "Raises"):
            yield f"**{title}:** {' '.join(body.split())}"
        else:
            yield " ".join(block.split())


def function_entry(name: str, function: ast.FunctionDef) -> list[str]:
    return [f"### {name}", f"`{signature(name, function)}`", *paragraphs(ast.get_docstring(function) or "")]


def class_entry(module: str, node: ast.ClassDef) -> list[str]:
    docstring, found = ast.get_docstring(node) or "", members(module, node.name)
    properties = [one for one in found if {"property", "cached_property"} & {*map(ast.unparse, one.decorator_list)}]
    # They continue the list of attributes, which ends the docstring.
    docstring += "".join(f"\n    {one.name}: {ast.get_docstring(one)}" for one in properties)
    entry = [f"### {node.name}"]
    # Users get the other classes from a function.
    if "\nArgs:" in docstring:
        init = next(one for one in node.body if isinstance(one, ast.FunctionDef) and one.name == "__init__")
        entry.append(f"`{signature(node.name, init)}`")
    methods = (function_entry(f"{node.name}.{one.name}", one) for one in found if one not in properties)
    return [*entry, *paragraphs(docstring), *(block for method in methods for block in method)]


def entries(name: str) -> list[str]:
    """Markdown blocks for a function, class or module that the package exports."""
    module = constant("__init__", "_PUBLIC").get(name)
    if module is None:
        exported = constant(name, "__all__")
        functions = (one for one in parse(name) if isinstance(one, ast.FunctionDef) and one.name in exported)
        return [block for one in functions for block in function_entry(f"{name}.{one.name}", one)]
    node = next(one for one in parse(module) if isinstance(one, (ast.FunctionDef, ast.ClassDef)) and one.name == name)
    return class_entry(module, node) if isinstance(node, ast.ClassDef) else function_entry(name, node)


def recipe_rows(methods: list[str]) -> list[list[str]]:
    """Return table rows for these methods of Recipe."""
    found = {one.name: one for one in members("recipes.hooks", "RecipeHooks")}
    return [[f"`{signature(name, found[name])}`", " ".join(paragraphs(ast.get_docstring(found[name]) or ""))] for name in methods]
