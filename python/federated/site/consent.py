"""The consent screen, and the changes after which a site has to consent again."""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .._bases import files
from .._bases.loading import stored_weights
from .._data.sheet import plain_name
from .._data.summary import by_cause
from .._text import one_line
from ..errors import FederatedError
from . import budget, policy
from .dataset import Reading, account, connection, is_query

if TYPE_CHECKING:
    from ..recipes import Recipe
    from .rehearsal import Rehearsal

# By how much the share of left-out rows, or of a column's missing cells, may rise above that at the last consent.
LEFT_OUT_RISE = 0.25
# The share of the usable examples at the last consent that must remain.
LEAST_REMAINING = 0.25


def refuse_unnamed(recipe: str, named: str | None) -> None:
    """A recipe that is not built in runs only if the site names it too."""
    if named is not None and named != recipe:
        raise FederatedError(f'the workload uses the recipe "{one_line(recipe)}", not "{named}"')
    if named is None and ":" in recipe:
        raise FederatedError(
            f'the workload trains with the recipe "{one_line(recipe)}", which is not built in.'
            " If you have installed this recipe and trust it, pass --recipe MODULE:CLASS"
        )


def offer(invitation: dict[str, Any]) -> str:
    """The first line of the consent screen. It precedes the download of the base."""
    training = invitation["training"]
    small = "a linear model" if training.get("options", {}).get("hidden") == 0 else "a small network"
    task = f'fine-tunes "{training["base"]["name"]}"' if "base" in training else f"trains {small}"
    return screen_line(
        f'Workload "{invitation["workload"]}" (owner: {invitation["owner"]}) {task}.'
        f" You join as {invitation['host_id']}."
    )


def screen_line(text: str) -> str:
    """Without runs of spaces either, with which a creator's text could wrap into a line that looks like ours."""
    return " ".join(one_line(text).split())


def refuse_forbidden(training: dict[str, Any], policy_file: str | Path | None) -> None:
    """Checks the workload's recipe and base. fed enforces all other rules of a policy."""
    base = training.get("base")
    if base and not base.get("files") and "FEDERATED_BASE" not in os.environ and os.path.isdir(base["name"]):
        # With digests the creator already has the files. Without, this could be any private model of the site.
        raise FederatedError(
            f'the workload specifies the local folder "{one_line(base["name"])}" as its base model, without digests to'
            " verify it. To train on that model anyway, set FEDERATED_BASE to the folder"
        )
    if policy_file is None:
        return
    rules = policy.read(policy_file)
    for key, name in (("recipes", training["recipe"]), ("bases", training.get("base", {}).get("name"))):
        allowed = rules.get(key, [name])
        if name is not None and name not in allowed:
            given = one_line(name)
            raise FederatedError(f'your policy does not allow "{given}"; allowed {key}: {", ".join(allowed)}')


def definition(training: Mapping[str, Any]) -> dict[str, Any]:
    """The parts of a workload's `training` that decide what a model means. Any session can override the config."""
    base = training.get("base", {})
    return {
        "recipe": training.get("recipe"),
        "recipe revision": training.get("recipe_revision", 1),
        "record-level privacy": training.get("privacy"),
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
        return one_line(
            f"{left_out:,} of {total:,} rows are left out, compared with {before:.0%} when you agreed ({cause})"
        )
    if total - left_out < LEAST_REMAINING * usable(summary):
        return f"only {total - left_out:,} examples are usable, compared with {usable(summary):,} when you agreed"
    agreed = {plain_name(column) for column in settings.get("columns", reading.columns)}
    if new := [column for column in reading.columns if plain_name(column) not in agreed]:
        return one_line(f"training would use columns that you have not agreed to ({', '.join(new)})")
    if emptied := emptied_columns(settings.get("missing", {}), reading):
        return one_line(f"some columns have become mostly empty since you agreed ({', '.join(emptied)})")
    return None


def usable(summary: Mapping[str, Any]) -> int:
    return int(summary.get("examples", 0) - summary.get("left_out", 0))


def emptied_columns(before: Mapping[str, float], reading: Reading) -> list[str]:
    """`before` has the shares of missing cells at the last consent. A column that is gone is missing in all rows."""
    now = {plain_name(column): 0.0 for column in reading.sheet.columns}
    now |= {plain_name(column): share for column, share in reading.missing.items()}
    return [name for name, share in before.items() if now.get(plain_name(name), 1) > max(0.5, share + LEFT_OUT_RISE)]


def show(
    recipe: Recipe,
    reading: Reading,
    host_id: str,
    settings: Mapping[str, Any],
    with_tensors: bool,
    say: Callable[[str], None],
    rehearse: Callable[[], Rehearsal],
) -> float:
    """The consent screen, line by line. Returns the seconds that a round takes."""

    def lines(*texts: str) -> None:
        for text in texts:
            say(one_line(text))

    data, labels, rules = reading.examples, reading.labels(recipe), policy.in_force(settings)
    if "base" in recipe.training:
        lines(base_line(recipe.training["base"], recipe.folder))
    lines(*account(reading.sheet, data))
    if len(labels) == 1:
        lines(
            f'All examples have the label "{next(iter(labels))}".'
            " The model can learn the other labels only from other sites."
        )
    # The indent keeps the creator's and the data's text apart from ours.
    lines("The model will see:", *indented(recipe.show(data.trained[0]).split("\n")))
    found = rehearse()
    lines(
        f"A round takes {duration(found.seconds)} on this machine and uses {found.memory / 1e9:.1f} GB of memory.",
        *found.notes,
    )
    lines(*sent(recipe, reading, found, rules))
    lines("Your rows are not sent, but the weights are computed from them:", *indented(exposure(recipe, rules)))
    lines("Guaranteed in every session:", *indented([*budget.describe(host_id, settings), *guarantees(recipe, rules)]))
    if settings["policy"]:
        own = json.dumps(policy.read(settings["policy"]), ensure_ascii=False)
        lines(f"Your policy in {settings['policy']} applies: {own}")
    lines(
        "Your consent covers all later sessions of this workload, with any number of rounds, until you run fed leave."
    )
    if with_tensors:
        lines("Tensors:", *indented(f"{name}  {' x '.join(map(str, shape))}" for name, shape in found.tensors.items()))
    return found.seconds


def indented(texts: Iterable[str]) -> Iterator[str]:
    return (f"    {text}" for text in texts)


def base_line(base: Mapping[str, Any], folder: Path) -> str:
    """Describes the files that will be loaded, because the workload's own description could say anything."""
    if files.is_of_hub(folder) and not os.path.isdir(base["name"]) and "FEDERATED_BASE" not in os.environ:
        publisher = base["name"].rpartition("/")[0] or "not stated"
        origin = f"from the Hugging Face Hub, publisher {publisher}, revision {folder.name[:12]}"
    else:
        origin = f"from your folder {folder.resolve()}, publisher and revision unknown"
    terms = files.terms(folder)
    license_name = terms.get("license_name") or terms.get("license") or "not stated"
    length = sum(path.stat().st_size for path in files.weights_of(folder))
    unpinned = "" if base.get("files") else " The workload has no digests of its files, so they are not verified."
    return screen_line(
        f'Base model: "{base["name"]}" {origin}; license {license_name:.80};'
        f" {sum(stored_weights(folder).values()):,} parameters, {size(length)}.{unpinned}"
    )


def sent(recipe: Recipe, reading: Reading, found: Rehearsal, rules: Mapping[str, Any]) -> Iterator[str]:
    """Everything that leaves the site."""
    if recipe.privacy:
        yield f"Sent in each round: {size(found.size)} of weights, trained with noise, and the fixed number of steps."
        if recipe.class_names:
            yield "Sent after the last round: the held-out accuracy and the size of the held-out set, both with noise."
        yield "Not sent: the number of examples, the counts of labels, and any other metric."
    else:
        yield from sent_without_noise(reading, found, rules, bool(reading.labels(recipe)))
    yield "Also sent: a new public key, the keys of other sites that you verify, and the reason for declining a task."


def sent_without_noise(reading: Reading, found: Rehearsal, rules: Mapping[str, Any], has_labels: bool) -> Iterator[str]:
    data = reading.examples
    yield (
        f"Sent in each round: {size(found.size)} of weights, the number of training examples ({len(data):,}), the"
        f" number of steps, and {sent_metrics(found.metrics, rules, len(data.held_out))}."
    )
    of_labels = " of each label" if has_labels else ""
    yield (
        f"Sent when you agree or switch to another file: the number of examples{of_labels}, how many were left out,"
        " and the round time shown above."
    )


def sent_metrics(names: list[str], rules: Mapping[str, Any], held_out: int) -> str:
    """Those that the policy lets out."""
    names = [name for name in names if name in rules.get("metrics", names)]
    metrics = ", ".join(name for name in names if name != "num_examples") or "no metrics"
    return metrics + f", with the number of held-out examples ({held_out:,})" * ("num_examples" in names)


def exposure(recipe: Recipe, rules: Mapping[str, Any]) -> Iterator[str]:
    """Who can learn what from the things that are sent."""
    if "secure_aggregation" in rules.get("require", ()):
        yield "The coordinator's administrators can read the sum of the sites' updates, but not yours alone."
    else:
        updates = "your noisy updates" if recipe.privacy else "your updates"
        yield f"The coordinator's administrators can read {updates}, unless a session uses secure aggregation."
        if rules.get("min_cohort", 1) < 2:
            yield "You may be the only site in a session. In that case, the session's model reveals your update."
    seen = "how long your rounds take, and what you report" if recipe.privacy else "your counts and metrics"
    yield f"A session's creator and the coordinator's administrators and viewers can see {seen}."
    yield "The model is shared with the workload's owner, a session's creator, the administrators and the other sites."
    if recipe.privacy:
        yield f"Models can memorise. The noise limits what anybody can learn about one {recipe.privacy['unit']}."
    else:
        yield "Models can memorise: anyone who has the model may be able to extract training examples from it."


def guarantees(recipe: Recipe, rules: Mapping[str, Any]) -> Iterator[str]:
    """The protections that fed enforces on this machine, and how to get those that it does not."""
    if recipe.privacy:
        yield "Noise: yes. This machine adds the noise and declines any round that would exceed your budget."
    elif limit := rules.get("max_local_epochs"):
        yield f"Local epochs: at most {limit:g} in a round (--max-epochs)."
    else:
        yield "Local epochs: no limit (--max-epochs sets one)."
    if "secure_aggregation" in rules.get("require", ()):
        yield "Secure aggregation: yes. It hides your update, but does not protect the model."
    else:
        yield "Secure aggregation: not guaranteed; each session decides (--require secure-aggregation enforces it)."
    if not recipe.privacy:
        yield f"Noise: {noise_guarantee(rules)}."


def noise_guarantee(rules: Mapping[str, Any]) -> str:
    required = rules.get("require", ())
    amounts = [
        text.format(rules[key])
        for key, text in (
            ("min_noise_multiplier", "a multiplier of at least {:g}"),
            ("lifetime_epsilon", "epsilon {:g} in all"),
        )
        if key in rules
    ]
    if not amounts and not {"differential_privacy", "local_differential_privacy"} & set(required):
        return "not guaranteed; each session decides (--require noise enforces it)"
    amount = " and ".join(amounts) or "no minimum (min_noise_multiplier in --policy sets one)"
    # Secure aggregation allows only the noise that the Islands add together.
    is_checked = "differential_privacy" in required or "min_noise_multiplier" in rules
    is_added_here = "local_differential_privacy" in required or ("secure_aggregation" in required and is_checked)
    adder = (
        "This machine adds noise"
        if is_added_here
        else "A session may leave it to the coordinator, which you must trust"
    )
    return f"yes, for your site as a whole, with {amount}. {adder}"


def duration(seconds: float) -> str:
    if seconds < 1.5:
        return "less than a second" if seconds < 1 else "about a second"
    return f"about {seconds:.0f} seconds" if seconds < 100 else f"about {seconds / 60:.0f} minutes"


def size(length: float) -> str:
    if length >= 1e9:
        return f"{length / 1e9:.1f} GB"
    return f"{length / 1e6:.1f} MB" if length >= 1e5 else f"{length / 1e3:.1f} kB"
