"""The options of fed join that say how data are divided by tenant."""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ..._data.tenants import PLACEHOLDER
from ..._text import one_line
from ...errors import FederatedError
from .. import budget
from ..consent import differences
from ..dataset import is_query

# By their keys in the settings.
OPTIONS = {"column": "--by", "list": "--tenant-list", "role": "--tenant-role", "setting": "--tenant-setting"}


def invited(settings: Mapping[str, Any], max_islands: int | None) -> dict[str, Any]:
    """The settings for an invitation. A site that joins again keeps its key, and so its tenants' host ids."""
    if max_islands is None:
        return {key: value for key, value in settings.items() if key != "tenants"}
    tenants = {"key": secrets.token_hex(32), **settings.get("tenants", {}), "max_islands": max_islands}
    return {**settings, "tenants": tenants}


def with_options(settings: Mapping[str, Any], given: Mapping[str, str | None]) -> dict[str, Any]:
    """`given` has the keys of OPTIONS. An empty value removes the saved one."""
    changed = {key: value for key, value in given.items() if value is not None}
    if "tenants" not in settings:
        if changed:
            raise FederatedError(
                f"{OPTIONS[next(iter(changed))]} needs an invitation for many Islands."
                " Ask an administrator of the coordinator for one: fed workload invite WORKLOAD NAME --max-islands N"
            )
        return dict(settings)
    if changed.get("list"):
        changed["list"] = str(Path(changed["list"]).resolve())
    how = {key: value for key, value in {**settings["tenants"], **changed}.items() if value}
    if "column" not in how:
        raise FederatedError("the invitation is for many Islands; name the column of your tenants with --by COLUMN")
    before = settings["tenants"].get("column", how["column"])
    if how["column"] != before and budget.tenants_have_spent(settings):
        raise FederatedError(
            f'--by cannot change from "{before}" to "{how["column"]}": the tenants have spent privacy under their IDs,'
            " and new IDs would give the same rows a new budget"
        )
    for key in ("role", "setting"):
        if key in how and not is_query(settings["file"]):
            raise FederatedError(f"{OPTIONS[key]} needs a query in a .sql file")
    if "role" in how and PLACEHOLDER not in how["role"] and "setting" not in how:
        raise FederatedError(
            f'--tenant-role is "{how["role"]}", but needs {PLACEHOLDER} for the tenant\'s ID, such as'
            f" tenant_{PLACEHOLDER}. For one role that all tenants share, add --tenant-setting"
        )
    return {**settings, "tenants": how}


def change(before: Mapping[str, Any], now: Mapping[str, Any]) -> str | None:
    """With other options, other rows are trained on."""
    old, new = ({name: one.get("tenants", {}).get(key) for key, name in OPTIONS.items()} for one in (before, now))
    changed = "; ".join(differences(old, new))
    return one_line(f"the division by tenant has changed ({changed})") if changed else None
