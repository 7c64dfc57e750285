"""Migrates the folders of earlier releases to the present format. No other module knows their layout.

Each step can be repeated, and a folder's settings are replaced last, so an interrupted migration ends as an
undisturbed one does. Ledgers are never written.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from .._workload.declaration import JSON, LABEL
from .._workload.schema import parsed_schema
from .._workload.training import Input, TrainingSpec
from ..errors import FederatedError
from .folder import Folder, joined_folders, read_json, root, write_file
from .journal import Journal

# Versions 0.3.0 and 0.4.0 wrote no format, versions 0.5.0 to 0.11.0 wrote 2 or 3, and version 0.12.0 wrote 4.
FORMAT = 5
# The contents that a consent from before version 0.6.0 covers, as far as the site's other terms allow them.
FIRST_CONTENTS = (
    *("weights", "hessian", "class_means", "samples", "steps", "settings", "training_metrics"),
    *("metrics", "evaluated", "counts", "calibration", "noisy_accuracy", "noisy_evaluated"),
    *("validation", "folds", "site_results", "row_counts", "labels", "missing", "round_time", "tenant_count"),
    *("pseudonyms", "reason", "trainer_error"),
)
# Keys and entries of "agreed" that selected the behaviour of a release.
OBSOLETE_KEYS = (
    *("requires_fed", "tidies", "reading_rules", "split_rules", "split_max_length", "reads_values"),
    *("sends_all_metrics", "yes_accepts_changes"),
)
OBSOLETE_CONSENTS = ("tenant_labels", "loss_sums", "paired_sums")
TRAINED_SHARE = 0.9


class OldFolder(NamedTuple):
    """Holds the format that a folder has on disk, and its settings in the present format."""

    stored_format: int
    settings: dict[str, Any]


def migrate_folders() -> None:
    """Migrate all folders of this user, because sites share ledgers, caps and opt-outs.

    A failure is ignored, so that models stay usable on a full or read-only disk. Readers apply `migrated()` themselves.
    """
    if not old_folders():
        return
    with contextlib.suppress(OSError, ValueError), locked(root()):
        folders = old_folders()
        before_4 = {folder: old.settings for folder, old in folders.items() if old.stored_format < 4}
        store_session_caps(before_4.values())
        for folder in before_4:
            store_departure(folder)
        # A running site of an earlier release reads its neighbours too, and would decline its tasks if it could not.
        if not any(folder.is_running() for folder in folders):
            for folder, old in folders.items():
                store(folder.settings, old.settings)


def old_folders() -> dict[Folder, OldFolder]:
    """Return the migrated settings of each folder that still has an earlier format."""
    found = {}
    for folder in joined_folders():
        # A damaged file is reported by the command that needs it.
        with contextlib.suppress(OSError, ValueError, TypeError, LookupError, AttributeError):
            stored = json.loads(folder.settings.read_text())
            if (stored_format := stored.get("format", 1)) < FORMAT:
                found[folder] = OldFolder(stored_format, migrated(stored, Journal(folder.journal)))
    return found


@contextlib.contextmanager
def locked(path: Path) -> Iterator[None]:
    """Lock an existing file or folder."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        # NFS cannot lock a read-only descriptor. Two migrations still agree there, because they write the same bytes.
        with contextlib.suppress(OSError):
            fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def store(path: Path, value: object) -> None:
    for leftover in path.parent.glob(f"{path.name}.*.new"):
        leftover.unlink(missing_ok=True)
    write_file(path, json.dumps(value, indent=2) + "\n", is_durable=True)


def store_session_caps(sites: Iterable[Mapping[str, Any]]) -> None:
    """Store the shared caps that version 0.7.0 left implicit: it promised each site its --max-epsilon as the total."""
    lowest: dict[str, dict[str, float]] = {}
    for settings in sites:
        budget = settings.get("budget") or {}
        if epsilon := budget.get("session_epsilon"):
            caps = lowest.setdefault(TrainingSpec.parse(settings["training"]).privacy_unit, {})
            dataset = budget.get("dataset", "")
            caps[dataset] = min(epsilon, caps.get(dataset, epsilon))
    if not lowest:
        return
    file, ledger = root() / "session-budgets.json", root() / "session-ledger.jsonl"
    # Other writers of the caps hold the ledger's lock.
    with locked(ledger) if ledger.exists() else contextlib.nullcontext():
        stored = read_json(file)
        merged = stored | {unit: caps | stored.get(unit, {}) for unit, caps in lowest.items()}
        if merged != stored:
            store(file, merged)


def store_departure(folder: Folder) -> None:
    """Write the status of a site that left under version 0.3.0, which recorded that only in the journal."""
    if not folder.status.exists():
        events = Journal(folder.journal).events()
        if events and events[-1].get("event") == "left":
            store(folder.status, {"state": "left"})


def migrated(stored: Mapping[str, Any], journal: Journal) -> dict[str, Any]:
    """Return the content of a settings file in the present format. A present or newer one is returned as it is."""
    values = dict(stored)
    if values.get("format", 1) < 4:
        values = to_format_4(values, journal)
    if values["format"] < 5:
        values = to_format_5(values)
    return values


def migrated_invitation(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return the invitation of an interrupted enrollment. Up to version 0.12.0 it had no terms, so they are unknown."""
    return {"terms": None, **stored}


def to_format_5(old: Mapping[str, Any]) -> dict[str, Any]:
    """Turn off expected words at each site that redacts by field, because its consent screen did not name them."""
    spec = TrainingSpec.parse(old.get("training"))
    new = {**old, "format": 5}
    # Version 0.12.0 stored the term for every new site, but applied it only to free text. It still has no effect on
    # labels or with record-level privacy, but a workload's kind of answer and a site's requirements can change.
    # A site that does not redact keeps the term, because it learns less with redaction than it has agreed to.
    if has_redaction(old, spec) and (spec.answer or {}).get("kind") in (JSON, LABEL):
        new["learns_expected_words"] = False
    return new


def has_redaction(old: Mapping[str, Any], spec: TrainingSpec) -> bool:
    return bool(old.get("redact") or spec.options.get("redact"))


def to_format_4(stored: Mapping[str, Any], journal: Journal) -> dict[str, Any]:
    """Convert the settings of versions 0.3.0 to 0.11.0."""
    old = with_implicit_values(stored, journal)
    spec = TrainingSpec.parse(old.get("training"))
    new = {key: value for key, value in old.items() if key not in OBSOLETE_KEYS}
    new["format"] = 4
    new["pending_changes"] = list(pending_changes(old, spec))
    # A custom recipe may be a subclass of the chat recipe, which only its first reading shows.
    may_be_chat = spec.descriptor.generates_text or spec.is_custom
    new["has_obsolete_split"] = may_be_chat and old.get("split_rules") != "0.8.0"
    # Up to version 0.11.0, the encoding of a file was guessed, and an answer overrode its byte order mark.
    new["is_encoding_unchecked"] = True
    # Up to version 0.11.0, redaction taught a word only if five persons had it after the same word.
    new["learns_expected_words"] = not has_redaction(old, spec)
    new["agreed"] = [name for name in old["agreed"] if name not in OBSOLETE_CONSENTS]
    if spec.is_custom and "metrics" in old["agreed"] and "answer_scores" not in old["agreed"]:
        # A custom recipe could report these metrics before they were a content of their own.
        new["agreed"].append("answer_scores")
    may_read_documents = spec.descriptor.input is Input.TEXTS or spec.is_custom
    if may_read_documents and not old.get("tidies"):
        # Before version 0.6.0, a site was told that its PDF and Word documents are left out.
        new["answers"] = {"documents": "no", **old["answers"]}
    return new


def with_implicit_values(stored: Mapping[str, Any], journal: Journal) -> dict[str, Any]:
    """Add the values that a missing key stood for, wherever they differ from the defaults of `Settings`."""
    # Format 3 moved some keys under "guarded", so that versions 0.3.0 and 0.4.0 would fail.
    given = {**stored, **stored.get("guarded", {})}
    values = {key: value for key, value in given.items() if value is not None and key != "guarded"}
    if "format" in stored:
        # Version 0.5.0 did not record whether --share was given. Its defaults were counts alone, or had these two.
        share = set(values.get("share", ["counts"]))
        values.setdefault("chose_share", share != {"counts"} and not share >= {"validation", "cohort"})
    else:
        # Version 0.3.0 kept the summary only in the journal, and did no training between sessions.
        summaries = [line["told"] for line in journal.events() if "told" in line]
        values.setdefault("summary", summaries[-1] if summaries else {})
        values.setdefault("compare", False)
        # It had no salt, and 0.4.0 stored a null when such a site saw its consent screen, which names more metrics.
        values.setdefault("sends_all_metrics", "split_salt" in stored)
        values.setdefault("yes_accepts_changes", "split_salt" in values)
    summary = values.setdefault("summary", {})
    values.setdefault("answers", {})
    values.setdefault("layout", {})
    values.setdefault("agreed", FIRST_CONTENTS)
    # Programs at a site from before version 0.5.0 may read the merged model.
    values.setdefault("merges_4bit", True)
    values.setdefault("always_redacted", bool(TrainingSpec.parse(values.get("training")).options.get("redact")))
    if not values.get("timed_samples"):
        values["timed_samples"] = round(TRAINED_SHARE * (summary.get("examples", 0) - summary.get("left_out", 0)))
    return values


def pending_changes(old: Mapping[str, Any], spec: TrainingSpec) -> Iterator[str]:
    """Describe what the present release would learn, send or accept beyond a site's consent."""
    if spec.declaration and not old.get("reads_values"):
        # The site joined with version 0.9.0.
        if spec.answer:
            yield "it would write its cells in one way for all formats, so more rows may fit"
        if any(old.get(key) or spec.options.get(key) for key in ("redact", "mask")):
            yield "it would redact JSON answers and labels by field, and learn values that it has left out so far"
    if spec.declaration and old["summary"].get("left_out") != 0 and keeps_more_rows(spec.declaration.schema):
        yield "it may learn rows that it has left out so far, because their answer or one of its entries is null"
    # The screens of versions 0.4.0 to 0.6.0 said that label counts are sent only for all tenants together.
    if old.get("tenants") and "labels" in old["summary"] and not spec.privacy and "tenant_labels" not in old["agreed"]:
        yield "each tenant's label counts would be sent, which your earlier screen denied"
    if lacks_consent_to_pairs(old, spec):
        yield "it would send paired sums of its held-out losses, which your earlier screen did not name"
    if not old.get("sends_all_metrics", True):
        yield "it would send all metrics of the recipe"
    # Version 0.3.0 ignored --yes with --resume, so a restart script may have that option without meaning it.
    if not old.get("yes_accepts_changes", True):
        yield "from now on, fed join --resume --yes would also accept changes"


def keeps_more_rows(schema: str) -> bool:
    """Return whether a schema has valid answers that were left out up to version 0.11.0, which dropped their nulls."""
    # A schema that cannot be used is reported when the site reads its rows.
    with contextlib.suppress(FederatedError):
        return bool(schema) and parsed_schema(schema).needs_unnamed_nulls
    return False


def lacks_consent_to_pairs(old: Mapping[str, Any], spec: TrainingSpec) -> bool:
    """Return whether the site shares sums, but its screen did not name the paired ones, which came with 0.8.0."""
    is_always_noisy = bool(spec.privacy) or "record-noise" in old.get("bounds", {}).get("require", ())
    if is_always_noisy or "counts" not in old.get("share", ()) or "counts" not in old["agreed"]:
        return False
    if spec.descriptor.generates_text:
        return "loss_sums" not in old["agreed"]
    has_pairs = bool(old["summary"].get("sum_slots")) and not spec.descriptor.is_exact
    return has_pairs and "paired_sums" not in old["agreed"]
