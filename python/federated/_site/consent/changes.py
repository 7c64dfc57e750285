"""The changes of workload, data and settings after which a site has to consent again."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from itertools import takewhile
from typing import Any

from ..._read.sheet import BAD_ANSWER, FILTER, ONLY_NOTES, plain_name
from ..._read.summary import by_cause
from ..._util.text import one_line
from ..._workload.schema import schema_changes
from ..._workload.training import TrainingSpec
from ...errors import FederatedError
from ..dataset import Reading, is_query, query_connection
from ..settings import Baseline, Settings, options_of
from . import offers, policy, wording

# By how much the share of left-out rows, or of a column's missing cells, may rise above that at the last consent.
LEFT_OUT_RISE = 0.25
# The share of the usable examples at the last consent that must remain.
LEAST_REMAINING = 0.25


def definition(training: Mapping[str, Any]) -> dict[str, Any]:
    """Return the parts of a workload's `training` that decide what a model means. A session can override the config."""
    spec = TrainingSpec.parse(training)
    return {
        "recipe": spec.recipe or None,
        "recipe revision": spec.revision,
        "record-level privacy": spec.privacy or None,
        "base model": spec.base.get("name"),
        "files of the base model": (spec.base.get("revision"), spec.base.get("files")),
        **({"adapter": spec.adapter} if spec.adapter else {}),
        **({"public examples": spec.public_examples} if spec.public_examples else {}),
        **({"answer": spec.answer} if spec.answer else {}),
        **{f"option {name}": value for name, value in spec.options.items()},
    }


def is_replaced(settings: Settings, workload: Mapping[str, Any]) -> bool:
    return settings.workload_id not in (None, workload["id"])


def workload_change(settings: Settings, workload: Mapping[str, Any], limit: int | None = 3) -> str | None:
    """Describe how the workload differs from the one that the site agreed to, with at most `limit` details."""
    if is_replaced(settings, workload):
        return one_line(f'the workload "{settings.workload}" was deleted, and a new one has its name')
    agreed, now = (definition(one or {}) for one in (settings.training, workload["training"]))
    changed = list(differences(agreed, now))
    if limit is not None and len(changed) > limit:
        changed[limit:] = [f"and {len(changed) - limit:,} more"]
    return one_line(f'the workload "{settings.workload}" has changed ({"; ".join(changed)})') if changed else None


def differences(before: Mapping[str, Any], now: Mapping[str, Any], within: str = "") -> Iterator[str]:
    """Yield texts such as: option columns, dose, range: from [0, 10] to [0, 20]."""
    for key in {**before, **now}:
        old, new, name = before.get(key), now.get(key), f"{within}{key}"
        if old == new:
            continue
        parts = by_name(old), by_name(new)
        if key == "option schema" and (fields := field_changes(old, new)):
            yield from fields
        elif all(parts) and (inner := list(differences(*parts, within=f"{name}, "))):
            yield from inner
        elif all(parts):
            yield f"{name}: from {brief(list(parts[0]))} to {brief(list(parts[1]))}"
        elif key == "files of the base model":
            yield name
        else:
            old, new = from_first_difference(old, new)
            yield f"{name}: from {brief(old)} to {brief(new)}"


def field_changes(old: Any, new: Any) -> list[str]:
    """Describe a changed schema by its fields. A custom recipe's option of that name may be something else."""
    with suppress(FederatedError):
        if isinstance(new, str) and isinstance(old or "", str):
            return [f"the schema {text}" for text in schema_changes(old or "", new)]
    return []


def from_first_difference(old: Any, new: Any) -> tuple[Any, Any]:
    """Drop a long common start of two texts, such as system messages, whose difference brief() would cut off."""
    if not isinstance(old, str) or not isinstance(new, str):
        return old, new
    shared = len(list(takewhile(lambda pair: pair[0] == pair[1], zip(old, new, strict=False))))
    return (f"…{old[shared - 20 :]}", f"…{new[shared - 20 :]}") if shared > 60 else (old, new)


def by_name(value: Any) -> dict[str, Any]:
    """Return the parts of an object, or of a list of named objects such as columns. Other values have none."""
    if isinstance(value, list) and all(isinstance(part, dict) and "name" in part for part in value):
        return {str(part["name"]): part for part in value}
    return value if isinstance(value, dict) else {}


def brief(value: Any) -> str:
    text = "unset" if value is None else json.dumps(value, ensure_ascii=False)
    return text if len(text) <= 80 else f"{text[:79]}…"


def source_changes(saved: Settings, now: Settings) -> list[str]:
    """Describe the changes of settings and environment with which the same file would give other rows."""
    found = {}
    if is_query(now.file) and saved.connection is not None:
        found["the query's connection"] = differences(saved.connection, query_connection(now.file))
    if saved.tenants and now.tenants:
        found["the division by tenant"] = differences(options_of(saved.tenants), options_of(now.tenants))
    details = {what: "; ".join(parts) for what, parts in found.items()}
    return [one_line(f"{what} has changed ({text})") for what, text in details.items() if text]


def sharing_changes(saved: Settings, now: Settings) -> list[str]:
    """Describe what the site would newly send. Sending less needs no consent."""
    shared = () if saved.has_record_privacy else saved.share or ()
    added = [what for what in now.share or () if what not in shared and not now.has_record_privacy]
    added += ["weight updates"] * (saved.validate_only and not now.validate_only)
    if now.test and not saved.test:
        added.append("results on the rows of a test file")
    has_lower_bound = now.min_class_rows < saved.min_class_rows or now.min_rows_per_term < saved.min_rows_per_term
    added += ["sums over fewer rows"] * has_lower_bound
    adjusts_more = now.adjusts and (not saved.adjusts or (now.adjust and not saved.adjust))
    added += ["sums that adjust for site"] * bool(adjusts_more)
    masks_less = not now.masks or set(now.keep) - set(saved.keep) or set(saved.mask_patterns) - set(now.mask_patterns)
    if saved.masks and masks_less:
        added.append(f"strings that it has {'redacted' if saved.redacts else 'masked'} so far")
    elif saved.redacts and not now.redacts:
        added.append("rare phrases")
    elif saved.drops_rare_words and now.redact is False:
        added.append("rare words")
    if saved.redacts and (freed := [path for path in now.freed_fields if path not in saved.freed_fields]):
        added.append(f"the rare values of {' and '.join(freed)}")
    if now.redacts and now.learns_expected_words and not saved.learns_expected_words:
        added.append(offers.EXPECTED_WORDS)
    if saved.requires_record_noise and not now.is_always_noisy:
        added.append("updates and figures without record-level noise")
    return ([f"it would share more ({', '.join(added)})"] if added else []) + epsilon_changes(saved, now)


def epsilon_changes(saved: Settings, now: Settings) -> list[str]:
    """Describe the safeguards that a new or higher --max-epsilon gives up."""
    before = saved.budget.session_epsilon or saved.budget.agreed_epsilon or 0
    if (now.budget.session_epsilon or 0) <= before:
        return []
    rules = policy.in_force(now)
    if not (epsilon := policy.replacing_epsilon(now, rules)):
        return []
    lost = wording.given_up(now, policy.demands_noise(rules))
    return [f"in sessions with dp_mode record, an epsilon of up to {epsilon:g} would replace {lost}"]


def data_changes(baseline: Baseline, reading: Reading) -> list[str]:
    """Describe how the data differ too much from those that the site agreed to. Added and deleted rows are expected."""
    total, left_out, summary, found = reading.counts["examples"], reading.counts["left_out"], baseline.summary, []
    # Notes and bad answers are left out on purpose.
    left_out -= sum(reason in (BAD_ANSWER, ONLY_NOTES) for reason in reading.examples.left_out.values())
    before = summary.get("left_out", 0) / summary.get("examples", 1)
    if left_out / total > before + LEFT_OUT_RISE:
        cause = by_cause(reading.examples.left_out.items())[0]
        found += [f"{left_out:,} of {total:,} rows are left out, compared with {before:.0%} when you agreed ({cause})"]
    if total - left_out < LEAST_REMAINING * usable(summary):
        found += [f"only {total - left_out:,} examples are usable, compared with {usable(summary):,} when you agreed"]
    agreed = set(map(plain_name, reading.columns if baseline.columns is None else baseline.columns))
    agreed |= {plain_name(column) for key, column in reading.sheet.found.items() if key.startswith(FILTER)}
    if new := [column for column in reading.columns if plain_name(column) not in agreed]:
        found += [f"training would use columns that you have not agreed to ({', '.join(new)})"]
    if emptied := emptied_columns(baseline.missing, reading):
        found += [f"some columns have become mostly empty since you agreed ({', '.join(emptied)})"]
    return list(map(one_line, found))


def usable(summary: Mapping[str, Any]) -> int:
    return int(summary.get("examples", 0) - summary.get("left_out", 0))


def emptied_columns(before: Mapping[str, float], reading: Reading) -> list[str]:
    """Compare the shares of missing cells with those of the last consent. A column that is gone counts as empty."""
    now = {plain_name(column): 0.0 for column in reading.sheet.columns}
    now |= {plain_name(column): share for column, share in reading.missing.items()}
    return [name for name, share in before.items() if now.get(plain_name(name), 1) > max(0.5, share + LEFT_OUT_RISE)]
