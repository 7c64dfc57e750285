"""A plugin of pytest that runs the files named by --whole, and of all others the cheap tests that need no server."""

from pathlib import Path

import pytest

COSTS = Path(__file__).with_name("costs.tsv")


def pytest_addoption(parser):
    parser.addoption("--whole", action="append", metavar="FILE", help="run this file whole; default: all files")


def cheap_tests(items, recorded):
    """Yield the tests that are not costly, and use neither the server nor a fixture whose setup made a test costly."""
    is_costly = {}
    for item in items:
        file = f"python/tests/{item.path.name}"
        costly = file not in recorded or f"{file}::{item.originalname}" in recorded
        definitions = [found[-1] for found in item._fixtureinfo.name2fixturedefs.values()]
        # A module's fixture was recorded as part of its first test.
        inherited = [is_costly.setdefault(one, costly) for one in definitions if one.scope == "module"]
        if not (costly or any(inherited) or "cluster" in item.fixturenames):
            yield item


# It comes after -m, so that it sees the tests that were recorded.
@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    if whole := {Path(file).name for file in config.getoption("whole") or ()}:
        recorded = {line.partition("\t")[0] for line in COSTS.read_text().splitlines()}
        kept = {*cheap_tests(items, recorded), *(item for item in items if item.path.name in whole)}
        config.hook.pytest_deselected(items=[item for item in items if item not in kept])
        items[:] = [item for item in items if item in kept]
