"""What a site agrees to, and the changes after which it has to agree again."""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .. import _program
from .._client.display import one_line
from ..data.sheet import plain_name
from ..data.summary import by_cause
from ..errors import FederatedError
from .dataset import Reading, account, connection, is_query

if TYPE_CHECKING:
    from ..recipes import Recipe

# By how much the share of left-out rows, or of a column's missing cells, may rise above that at the last consent.
LEFT_OUT_RISE = 0.25
# The share of the usable examples at the last consent that must remain.
LEAST_REMAINING = 0.25


def refuse_unnamed(recipe: str, named: str | None) -> None:
    """Whoever made the workload does not choose what runs here: the site names a module, too."""
    if named is not None and named != recipe:
        raise FederatedError(f'the workload trains with the recipe "{one_line(recipe)}", and not with "{named}"')
    if named is None and ":" in recipe:
        raise FederatedError(
            f'the workload trains with "{one_line(recipe)}", which does not come with this package.'
            " If it is a program of yours, name it with --recipe MODULE:CLASS"
        )


def offer(invitation: dict[str, Any]) -> str:
    small = "a linear model" if invitation["training"].get("options", {}).get("hidden") == 0 else "a small network"
    base = invitation["training"].get("base", {}).get("name", small).rpartition("/")[2]
    return one_line(f"{invitation['workload']}, by {invitation['owner']}. Trains {base}, as {invitation['host_id']}.")


def refuse_forbidden(training: dict[str, Any], policy: str | Path | None) -> None:
    """What the data's owner allows of a workload. All other rules of a policy are for fed."""
    base = training.get("base")
    if base and not base.get("files") and "FEDERATED_BASE" not in os.environ and os.path.isdir(base["name"]):
        # With digests the creator already has the files. Without, this could be any private model of the site.
        raise FederatedError(
            f'the workload names the folder "{one_line(base["name"])}" of this machine as its base, without digests.'
            " To train on that model, name it yourself in FEDERATED_BASE"
        )
    if policy is None:
        return
    rules = rules_of(policy)
    for key, name in (("recipes", training["recipe"]), ("bases", training.get("base", {}).get("name"))):
        allowed = rules.get(key, [name])
        if name is not None and name not in allowed:
            given = one_line(name)
            raise FederatedError(f'the policy does not have "{given}" among its {key}: {", ".join(allowed)}')


def rules_of(policy: str | Path) -> dict[str, Any]:
    """Refuses a policy that fed would refuse."""
    try:
        rules = json.loads(Path(policy).read_text("utf-8-sig"))
    except OSError as error:
        raise FederatedError(f'--policy "{policy}" cannot be read: {error.strerror}') from None
    except ValueError as error:
        raise FederatedError(f'--policy "{policy}" is not JSON: {error}') from None
    if not isinstance(rules, dict):
        raise FederatedError(f'--policy "{policy}" is not a JSON object')
    # fed parses the policy first. It then ends, before it connects, because it cannot use the state directory.
    island = ["island", "run", "--host-id", "check", "--train", "false", "--state-dir", os.devnull]
    try:
        _program.run(*island, "--policy", str(policy))
    except FederatedError as error:
        if str(error).startswith(f"{policy}: "):
            raise FederatedError(f'--policy "{policy}"{str(error).removeprefix(str(policy))}') from None
    return rules


def definition(training: Mapping[str, Any]) -> dict[str, Any]:
    """The parts of a workload's `training` that decide what a model means. Any session can override the config."""
    base = training.get("base", {})
    return {
        "recipe": training.get("recipe"),
        "recipe revision": training.get("recipe_revision", 1),
        "base model": base.get("name"),
        "files of the base model": (base.get("revision"), base.get("files")),
        **{f"option {name}": value for name, value in training.get("options", {}).items()},
    }


def workload_change(settings: Mapping[str, Any], workload: Mapping[str, Any]) -> str | None:
    """How the coordinator's workload differs from the one that the site agreed to."""
    if is_replaced(settings, workload):
        return one_line(f'the workload "{settings["workload"]}" was deleted, and a new one has its name')
    agreed, now = definition(settings["training"]), definition(workload["training"] or {})
    changed = list(differences(agreed, now))
    if len(changed) > 3:
        changed[3:] = [f"and {len(changed) - 3:,} more"]
    return one_line(f'the workload "{settings["workload"]}" has changed ({"; ".join(changed)})') if changed else None


def differences(before: Mapping[str, Any], now: Mapping[str, Any], within: str = "") -> Iterator[str]:
    """For example: option columns, dose, range: from [0, 10] to [0, 20]."""
    for key in {**before, **now}:
        old, new, name = before.get(key), now.get(key), f"{within}{key}"
        if old == new:
            continue
        parts = by_name(old), by_name(new)
        if all(parts) and (inner := list(differences(*parts, within=f"{name}, "))):
            yield from inner
        elif all(parts):
            yield f"{name}: from {brief(list(parts[0]))} to {brief(list(parts[1]))}"
        elif key == "files of the base model":
            yield name
        else:
            yield f"{name}: from {brief(old)} to {brief(new)}"


def by_name(value: Any) -> dict[str, Any]:
    """The parts of an object, or of a list of named objects such as columns. Other values have none."""
    if isinstance(value, list) and all(isinstance(part, dict) and "name" in part for part in value):
        return {str(part["name"]): part for part in value}
    return value if isinstance(value, dict) else {}


def brief(value: Any) -> str:
    text = "unset" if value is None else json.dumps(value, ensure_ascii=False)
    return text if len(text) <= 80 else f"{text[:79]}…"


def connection_change(settings: Mapping[str, Any]) -> str | None:
    """With another role or database, the same query returns other people's rows."""
    now = connection(settings["file"])
    changed = "; ".join(differences(settings.get("connection", now), now)) if is_query(settings["file"]) else ""
    return one_line(f"the query's connection has changed ({changed})") if changed else None


def is_replaced(settings: Mapping[str, Any], workload: Mapping[str, Any]) -> bool:
    return bool(settings.get("workload_id", workload["id"]) != workload["id"])


def data_change(settings: Mapping[str, Any], summary: Mapping[str, Any], reading: Reading) -> str | None:
    """How the data differ too much from those that the site agreed to. Added and deleted rows are expected."""
    total, left_out = reading.counts["examples"], reading.counts["left_out"]
    before = summary.get("left_out", 0) / summary.get("examples", 1)
    if left_out / total > before + LEFT_OUT_RISE:
        cause = by_cause(reading.examples.left_out.items())[0]
        return one_line(f"{left_out:,} of {total:,} rows are left out, against {before:.0%} when you agreed ({cause})")
    if total - left_out < LEAST_REMAINING * usable(summary):
        return f"only {total - left_out:,} examples are usable, against {usable(summary):,} when you agreed"
    agreed = {plain_name(column) for column in settings.get("columns", reading.columns)}
    if new := [column for column in reading.columns if plain_name(column) not in agreed]:
        return one_line(f"columns would be used that you were not shown ({', '.join(new)})")
    if emptied := emptied_columns(settings.get("missing", {}), reading):
        return one_line(f"columns are mostly missing that were not when you agreed ({', '.join(emptied)})")
    return None


def usable(summary: Mapping[str, Any]) -> int:
    return int(summary.get("examples", 0) - summary.get("left_out", 0))


def emptied_columns(before: Mapping[str, float], reading: Reading) -> list[str]:
    """`before` has the shares of missing cells at the last consent. A column that is gone is missing in all rows."""
    now = {plain_name(column): 0.0 for column in reading.sheet.columns}
    now |= {plain_name(column): share for column, share in reading.missing.items()}
    return [name for name, share in before.items() if now.get(plain_name(name), 1) > max(0.5, share + LEFT_OUT_RISE)]


def sent_metrics(names: list[str], rules: Mapping[str, Any], held_out: int) -> str:
    """Those that the policy lets out."""
    names = [name for name in names if name in rules.get("metrics", names)]
    metrics = ", ".join(name for name in names if name != "num_examples") or "no metrics"
    return metrics + f", with the number of held-out examples ({held_out:,})" * ("num_examples" in names)


def show(
    recipe: Recipe, reading: Reading, policy: str | None, with_tensors: bool, say: Callable[[str], None]
) -> dict[str, Any]:
    """The consent screen, line by line. Returns the summary that the coordinator gets if the site agrees."""
    # PyTorch takes seconds to load.
    from .rehearsal import rehearse

    def lines(*texts: str) -> None:
        for text in texts:
            say(one_line(text))

    data, labels = reading.examples, reading.labels(recipe)
    lines(*account(reading.sheet, data))
    if len(labels) == 1:
        lines(f'All examples have the label "{next(iter(labels))}". The other sites must bring the others.')
    # The indent keeps the creator's and the data's text apart from ours.
    lines("The model will see:", *(f"    {line}" for line in recipe.show(data.trained[0]).split("\n")))
    found = rehearse(recipe, data)
    rules = rules_of(policy) if policy else {}
    metrics = sent_metrics(found.metrics, rules, len(data.held_out))
    lines(
        f"A round takes {duration(found.seconds)} here and {found.memory / 1e9:.1f} GB of memory.",
        *found.notes,
        f"Sent in each round: {size(found.size)} of weights, the number of training examples ({len(data):,}), the"
        f" number of steps, and {metrics}.",
        f"Sent once, when you agree: the number of examples{' of each label' if labels else ''}, how many were left"
        " out, the time above, and a new public key.",
        "Never sent: your data.",
    )
    if policy:
        lines(f"Your policy in {policy} applies: {json.dumps(rules, ensure_ascii=False)}")
    if with_tensors:
        lines(*(f"    {name}  {' x '.join(map(str, shape))}" for name, shape in found.tensors.items()))
    return reading.summary(recipe, found.seconds)


def duration(seconds: float) -> str:
    if seconds < 1.5:
        return "less than a second" if seconds < 1 else "about a second"
    return f"about {seconds:.0f} seconds" if seconds < 100 else f"about {seconds / 60:.0f} minutes"


def size(length: float) -> str:
    return f"{length / 1e6:.1f} MB" if length >= 1e5 else f"{length / 1e3:.1f} kB"
