"""The coordinator refuses a new definition exactly if its recipe would build other tensors."""

from pathlib import Path
from typing import Any

import chat_bases
import old_revisions
import pytest
import test_image
import test_text

import federated
from federated.recipes import recipe_of

AGE, SEX = {"range": [0, 100]}, {"values": ["f", "m"]}
COLUMNS = {"age": AGE, "days": AGE, "sex": SEX, "ill": {"values": ["no", "yes"]}}
TABLE = {"columns": COLUMNS, "target": "ill"}
LABELS = {"labels": ["a", "b"]}
OTHER_COLUMNS = [
    {"columns": COLUMNS | change}
    for change in ({"age": {"range": [0, 120]}}, {"dose": AGE}, {"sex": {"values": ["f", "m", "x"]}}, {"sex": AGE})
]
OTHER_TABLES = [*OTHER_COLUMNS, {"columns": COLUMNS | {"ill": {"values": [0, 1, 2]}}}, {"hidden": 0}, {"hidden": 5}]
OTHER_LABELS = [{"labels": ["x", "y"]}, {"labels": ["a", "b", "c"]}]
OTHER_HEADS = [*OTHER_LABELS, {"rank": 0}, {"rank": 2}, {"multi_label": True}]
CASES: dict[str, tuple[dict[str, Any], list[Any]]] = {
    "table": (TABLE, [*OTHER_TABLES, {"columns": COLUMNS | {"note": {"ignore": "text"}}}, {"target": "age"}]),
    "table private": (TABLE | {"epsilon": 3}, [*OTHER_TABLES, {"calibrate": False}]),
    "table 1": (TABLE, OTHER_TABLES),
    "table 2": (TABLE, OTHER_TABLES),
    "regression": (TABLE, OTHER_COLUMNS),
    "regression cox": (TABLE | {"time": "days"}, OTHER_COLUMNS),
    "regression poisson": (TABLE | {"target": "age", "exposure": "days"}, OTHER_COLUMNS),
    "text ngrams": (LABELS, [*OTHER_LABELS, {"multi_label": True}]),
    "text": (LABELS | {"base": "bert"}, OTHER_HEADS),
    "text private": (LABELS | {"base": "bert", "epsilon": 3}, OTHER_LABELS),
    "text lora": (LABELS | {"base": "bert", "rank": 4, "target_modules": "query"}, OTHER_HEADS),
    "text 1": (LABELS | {"base": "bert"}, [*OTHER_LABELS, {"rank": 2}]),
    "image": (LABELS | {"base": "dinov2"}, OTHER_HEADS),
    "chat": ({"base": "chat"}, [{"rank": 2}, {"max_length": 32}]),
}


def write_base(folder: Path, name: str) -> str:
    if name == "chat":
        return str(chat_bases.write_base(folder, None))
    return str((test_text if name == "bert" else test_image).write_base(folder, name))


def shapes(training: dict[str, Any]) -> dict[str, Any]:
    return {name: tensor.shape for name, tensor in old_revisions.network(training).state_dict().items()}


def is_accepted(server: federated.Server, workload: str, training: dict[str, Any]) -> bool:
    try:
        server._coordinator.call(
            "set_training", workload_id=server._coordinator.workload_id(workload), training=training
        )
    except federated.FederatedError as error:
        assert "does not fit the tensors" in str(error)
        return False
    return True


@pytest.mark.parametrize("case", CASES)
def test_a_change_is_accepted_if_the_tensors_stay(server: federated.Server, case: str, tmp_path: Path) -> None:
    (arguments, changes), name = CASES[case], f"definition of {case}"
    if "base" in arguments:
        arguments = arguments | {"base": write_base(tmp_path, arguments["base"])}
    recipe, _, variant = case.partition(" ")
    if variant.isdigit():
        first = old_revisions.create(server, name, recipe, int(variant), **arguments).training
        others = [first | {"options": first["options"] | change} for change in changes]
    else:
        first = server.create(name, recipe, **arguments).training
        others = [first | {"options": recipe_of(first).stored_options(first["options"] | change)} for change in changes]
    if "target_modules" in arguments:
        others += [first | {"adapter": {"target_modules": names}} for names in (["query"], ["query", "key"], ["key"])]
    expected = shapes(first)
    fits = [shapes(other) == expected for other in others]
    assert set(fits) == {True, False}
    assert [is_accepted(server, name, other) for other in others] == fits


def test_a_detour_does_not_admit_a_misfit(server: federated.Server) -> None:
    first = server.create("detour", "text", **LABELS).training
    assert not is_accepted(server, "detour", {"recipe": "chat"})
    assert is_accepted(server, "detour", {"recipe": "own:Recipe"})
    assert not is_accepted(server, "detour", first | {"options": OTHER_LABELS[1]})
    assert is_accepted(server, "detour", first)


def test_a_regression_takes_no_third_class(server: federated.Server) -> None:
    first = server.create("third class", "regression", **TABLE).training
    first["options"]["columns"][-1]["values"].append("transferred")
    assert not is_accepted(server, "third class", first)
