"""fed status: what the Islands that joined from here do, in sentences."""

from __future__ import annotations

import contextlib
import json
import os
import re
from collections.abc import Iterator, Mapping
from typing import Any

from .._client.display import confidence, metric_words
from .._connections.coordinator import Coordinator
from .._tables import Table
from .._text import one_line
from ..errors import FederatedError
from ..site import budget, comparing, consent, evaluation, membership
from ..site.dataset import is_query
from ..site.following import lag
from ..site.home import Home, State, homes
from ..site.models import kept
from ..site.tenants import report as tenants
from ..site.tenants.homes import find, tenant_homes
from .options import Parser, warn_ignored

OVER = {"completed": "completed", "failed": "failed", "cancelled": "was cancelled"}
LABELS = {
    "accuracy": "accuracy",
    "majority_accuracy": "majority-class baseline",
    "auc": "AUC",
    "recall": "recall",
    "precision": "precision",
    "mae": "MAE",
    "r2": "R²",
}
# A larger confusion matrix does not fit a terminal.
MATRIX_CLASSES, MATRIX_WIDTH = 8, 96
# In a session's reason. Only the workload's creator can follow this advice.
ROLLBACK = re.compile(r"[.;] (SELECT )?federated_rollback\(.*?\) makes version \d+ current( again)?")


def command(arguments: list[str]) -> int:
    asked = Parser("status", "Shows the Islands that have joined from this machine.", ["[ISLAND]... [OPTION]..."])
    asked.add_argument("islands", metavar="ISLAND", nargs="*", help="name of an Island (default: all of them)")
    asked.add_argument("--json", action="store_true", help="print JSON, one document per line")
    asked.add_argument("--tenants", action="store_true", help="list the tenants of a site that has joined with --by")
    asked.add_argument("--tenant", metavar="ID", help="show only this tenant")
    given = asked.parse_args(arguments)
    found = [Home(name) for name in given.islands] or list(homes())
    if given.tenant is not None:
        warn_ignored(given, "with --tenant", "--tenants")
        tenant = find(found, given.tenant)
        (facts,) = tenants.facts_of(tenant.site, tenant)
        print(json.dumps(facts) if given.json else "\n".join(map(one_line, tenants.describe(tenant, facts))))
    elif given.tenants:
        if not (sites := [home for home in found if home.has_tenants]):
            raise FederatedError("--tenants needs a site that has joined with --by")
        rows = [facts for home in sites for facts in tenants.facts_of(home)]
        print(json.dumps(rows) if given.json else "\n".join(tenants.table(rows)))
    elif given.json:
        print(json.dumps([as_json(home) for home in found]))
    elif not found:
        print("No Island has joined from this machine. Start with fed join ADDRESS FILE.")
    else:
        print(*(line for home in found for line in report(home)), sep="\n")
    return 0


def report(home: Home) -> Iterator[str]:
    yield from map(one_line, describe(home))
    if home.has_tenants:
        yield from map(one_line, tenants.overview(tenants.facts_of(home)))
    else:
        yield from map(one_line, budget.describe(home.host_id, home.settings))
    yield from own_evaluation(home)
    yield from map(one_line, comparing.describe(home))


def own_evaluation(home: Home) -> Iterator[str]:
    model = kept(home.models)
    if not model or "held_out" not in model:
        return
    if (found := evaluation.current(home, renew=True)) is None:
        yield f"Your data have changed since version {model['version']} was evaluated on them."
        return
    if is_query(home.settings["file"]):
        yield f"These results are for the rows that your query returned when version {model['version']} was installed:"
    yield from map(one_line, held_out(model["version"], found))
    if weakness := evaluation.weakness(found, model.get("previous", {})):
        yield f"Warning: {weakness}."


def as_json(home: Home) -> dict[str, Any]:
    model = kept(home.models) or {}
    return {
        "host_id": home.host_id,
        "workload": home.settings["workload"],
        "url": home.settings["url"],
        "state": home.state.value,
        "running": home.runs(),
        "version": model.get("version"),
        "folder": model.get("folder"),
        "comparison": comparing.shareable(home),
        "privacy": None if home.has_tenants else budget.account(home.host_id, home.settings),
        "messages": list(report(home)),
    }


def describe(home: Home) -> Iterator[str]:
    with contextlib.ExitStack() as stack:
        yield from describe_site(home, stack)


def describe_site(home: Home, stack: contextlib.ExitStack) -> Iterator[str]:
    """The Island's state and last session, then its model, then any problem."""
    status, model, name = home.status, kept(home.models), home.settings["workload"]
    outdated, is_current, pending = status.get("outdated"), False, None
    problems, no_model = problems_of(home), "It has no model yet."
    if home.state is State.LEFT:
        yield f'{home.host_id} has left "{name}". To rejoin, run fed join --resume {home.host_id}.'
        if problem := membership.finish_leaving(home):
            yield f"The coordinator has not been notified yet: {problem}."
    else:
        try:
            way = home.coordinator()
            stack.enter_context(home.reading(way))
            workload = membership.workload_of(home, way)
            version = version_of(way, workload, model) if workload else {}
            sessions = [row for row in way.rows("sessions") if row["workload"] == name]
            notes = [] if home.has_tenants else membership.exclusion(way, sessions)
        except FederatedError as error:
            yield f"{state_of(home, status.get('reason'))} The coordinator is unreachable: {error}."
        else:
            change = consent.workload_change(home.settings, workload) if workload else None
            if workload and not change:
                forget_workload_change(home)
            reason = change or home.status.get("reason")
            source = version.get("session_id") if model else None
            continues = bool(workload) and home.runs() and not reason and "problem" not in problems
            yield f"{state_of(home, reason)} {last_session(home, sessions, source, continues)}"
            yield from notes + (membership.key_status(home, way, workload) if workload else [])
            if workload is None:
                yield f'The workload "{name}" no longer exists on the coordinator.'
            elif model:
                outdated = change or lag(way, workload, model)
                is_current = not outdated
                if outdated and continues and "install_problem" not in problems:
                    pending = workload["current_version"]
            elif version.get("parent_id") and not change and "install_problem" not in problems:
                when = "is on its way" if home.runs() else "will be installed when the Island starts"
                no_model = f"Its first model, version {version['version']}, {when}."
    if model is None:
        yield no_model
    else:
        which = ", the current one" * is_current + ", tuned here" * ("joint" in model)
        yield f"This Island is using version {model['version']}{which}: {model['use']}."
        if "joint" in model:
            yield f"The tuned model has no privacy guarantee; do not share it. The joint model is in {model['joint']}."
        if previous := model.get("previous"):
            yield f"The previous model, version {previous['version']}, is in {previous['folder']}."
        if pending:
            yield f"The current version, {pending}, is about to be installed."
        elif outdated:
            yield f"Warning: this model is out of date: {outdated}."
    yield from (f"Problem: {problem.rstrip('.')}." for problem in problems.values())


def problems_of(home: Home) -> dict[str, str]:
    """The Island itself notices a missing file only at its next session."""
    kinds = ("problem", "install_problem", *["comparison_problem"] * comparing.is_pending(home))
    found = {key: text for key, text in home.status.items() if key in kinds}
    file = home.settings.get("file")
    if file and home.state is not State.LEFT and not os.access(file, os.R_OK):
        found.setdefault("problem", f'the file "{file}" cannot be read')
    elif "there is no file" in found.get("problem", ""):
        del found["problem"]
    return found


def forget_workload_change(home: Home) -> None:
    """An Island that has stopped for a change does not see that it was undone."""
    if home.status.get("reason", "").startswith('the workload "') and not home.runs():
        home.enter(State.JOINED, outdated=None)


def version_of(way: Coordinator, workload: Mapping[str, Any], model: Mapping[str, Any] | None) -> dict[str, Any]:
    """The version in use, or else the current one. Empty if the site may not read it."""
    number = model["version"] if model else workload["current_version"]
    return {} if number is None else next(iter(way.rows("versions", workload_id=workload["id"], version=number)), {})


def state_of(home: Home, needs_consent: str | None) -> str:
    name, resume = home.settings["workload"], f"fed join --resume {home.host_id}"
    if needs_consent:
        return f'{home.host_id} needs new consent for "{name}": {needs_consent}. Review it with {resume}.'
    if not home.runs():
        return f'{home.host_id} takes part in "{name}" and is stopped; start it with {resume}.'
    return f'{home.host_id} takes part in "{name}" and is {"training" if home.state is State.TRAINING else "running"}.'


def last_session(home: Home, sessions: list[dict[str, Any]], source: int | None, continues: bool) -> str:
    """`source` is the session whose result the site uses."""
    latest = max(sessions, key=lambda row: str(row["created_at"]), default=None)
    is_idle = latest is None or latest["status"] in OVER
    outlook = " The Island joins the next one automatically." * (continues and is_idle)
    if latest is None:
        return f"No session has started yet.{outlook}"
    sent = sum(one.updates_sent() for one in (home, *tenant_homes(home)))
    is_noisy = "privacy" in home.settings["training"]
    return f"{progress(latest, latest['id'] == source, is_noisy)}{outlook} Updates sent so far: {sent}."


def held_out(version: int, report: Mapping[str, Any]) -> Iterator[str]:
    """The site's own evaluation of its model."""
    if "error" in report:
        yield f"Version {version} could not be evaluated here: {report['error']}"
        return
    # The rows of a group are not independent, so the interval counts each group once.
    count, groups = report["examples"], report.get("groups", report["examples"])
    metrics = {**report["metrics"], "num_examples": groups}
    shown = ", ".join(
        f"{label} {metrics[name]:.3g}{confidence(metrics, name)}" for name, label in LABELS.items() if name in metrics
    )
    grouped = f" in {groups:,} group{'s' * (groups != 1)}" * (groups < count)
    yield f"Version {version} on your {count:,} held-out row{'s' * (count != 1)}{grouped}: {shown}."
    if "confusion" not in report:
        return
    names = report["classes"]
    if len(names) > MATRIX_CLASSES:
        yield from commonest_errors(names, report["confusion"])
        return
    yield from (f"    {line}" for line in confusion_matrix(names, report["confusion"]))
    if report["positive"] is not None and metrics.get("recall", 1) < 0.5:
        yield (
            f'The model misses most cases of "{report["positive"]}".'
            " To raise recall, use fed ask --threshold with a value below 0.5."
        )


def confusion_matrix(names: list[str], confusion: list[list[int]]) -> list[str]:
    """The columns are numbered if their names make it too wide."""

    def lines(corner: str, rows: list[str], columns: list[str]) -> list[str]:
        cells = (dict(zip(columns, counts, strict=True)) for counts in confusion)
        return str(Table({corner: row, **counts} for row, counts in zip(rows, cells, strict=True))).splitlines()

    named = lines("", [f"actual {name}" for name in names], [f"predicted {name}" for name in names])
    if len(named[0]) <= MATRIX_WIDTH:
        return named
    numbers = [f"({number})" for number in range(1, len(names) + 1)]
    return lines("predicted", [f"actual {number} {name}" for number, name in zip(numbers, names, strict=True)], numbers)


def commonest_errors(names: list[str], confusion: list[list[int]]) -> Iterator[str]:
    errors = [(count, actual, other) for actual, row in enumerate(confusion) for other, count in enumerate(row)]
    for count, actual, other in sorted((one for one in errors if one[0] and one[1] != one[2]), reverse=True)[:5]:
        yield f'    "{names[actual]}" was predicted as "{names[other]}": {count:,} of {sum(confusion[actual]):,}'


def progress(session: dict[str, Any], is_in_use: bool, is_noisy: bool = False) -> str:
    """Which session, and how well."""
    measured = metric_words(session["evaluation"] or {}, is_noisy=is_noisy)
    whose = "the model" if is_in_use else "that session's model, which is not in use here"
    result = f" Metrics of {whose}: {measured}." if measured else ""
    if session["status"] in OVER:
        reason = f": {ROLLBACK.sub('', session['reason'])}" if session["reason"] else ""
        return f'The last session, "{session["name"]}", {OVER[session["status"]]}{reason}.{result}'
    done, total = session["rounds_done"], session["total_rounds"]
    return f'Session "{session["name"]}" is {session["status"]}: {done} of {total} rounds done.{result}'
