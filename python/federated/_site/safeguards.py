"""Names the release that first applies each safeguard of a site, so that its folder can exclude the earlier ones.

Each field of the settings belongs to a safeguard or is in NO_SAFEGUARD. test/upgrade/test_safeguards.py checks that.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from .._data.sheet import GROUP
from ..errors import FederatedError
from .consent import policy, units
from .gate import Gate
from .migrate import EARLIER_CONTENTS
from .settings import RECORD_NOISE, Bounds, Settings


@dataclass(frozen=True)
class Safeguard:
    name: str
    # Earlier releases ignore the safeguard, or apply only a part of it.
    release: str
    fields: tuple[str, ...]
    is_in_force: Callable[[Settings], object]


def withholds(figure: str, settings: Settings) -> bool:
    return figure in settings.summary and "cohort" not in (settings.share or ())


def withholds_labels(settings: Settings) -> bool:
    """Return False for a consent from before --share, which covers label counts."""
    return settings.share is not None and not settings.has_record_privacy and withholds("labels", settings)


def limits_metrics(settings: Settings) -> bool:
    return bool(settings.agreed_limits or policy.limits_of(policy.in_force(settings)))


def limits_policy_epsilon(settings: Settings) -> bool:
    return settings.budget.agreed_epsilon is not None and policy.exceeds_approval(settings, policy.in_force(settings))


def overrides_share(settings: Settings) -> bool:
    """Return whether the gate holds back what `share` lists, as it does for a site that demands noise."""
    return bool(settings.share and not settings.has_record_privacy and {*settings.share} - {*Gate(settings).shared})


def lacks_consent(settings: Settings) -> bool:
    """Return whether only the lack of consent holds back a content that version 0.5.0 sends."""
    missing = set(EARLIER_CONTENTS) - set(settings.agreed)
    return bool(missing and missing & Gate(settings, is_proposal=True).contents.keys())


def has_small_cells(settings: Settings) -> bool:
    return settings.spec.descriptor.is_exact and not settings.validate_only


def counts_persons(settings: Settings) -> bool:
    """Return whether a group column decides which cells of a regression, or bins of an evaluation, are too small."""
    has_groups = bool(settings.answers.get(GROUP) or settings.spec.options.get("group"))
    sends_bins = "counts" in (settings.share or ()) and "sum_slots" in settings.summary
    return has_groups and (has_small_cells(settings) or sends_bins)


def has_other_rules(settings: Settings) -> bool:
    """Return whether version 0.7.0 would read or split the site's conversations differently."""
    return settings.reads_conversations and {settings.reading_rules, settings.split_rules} != {"0.7.0"}


def redacts_by_field(settings: Settings) -> bool:
    """Return whether version 0.9.0 would learn placeholders, or count fewer of the columns that identify persons."""
    return settings.reads_values and settings.masks and settings.spec.declaration is not None


SAFEGUARDS = (
    # A site that has seen no consent screen since version 0.3.0 was not promised this.
    Safeguard(
        "consent to changes",
        "0.4.0",
        ("summary", "columns", "missing", "connection", "workload_id", "consent", "sends_all_metrics"),
        lambda site: site.sends_all_metrics,
    ),
    Safeguard("bounds", "0.4.0", ("bounds.max_local_epochs", "bounds.require"), lambda site: site.bounds != Bounds()),
    # Version 0.4.0 does not add up the workloads whose data may overlap.
    Safeguard(
        "record-level privacy",
        "0.5.0",
        ("training", "budget.dataset", "budget.max_epsilon"),
        lambda site: site.has_record_privacy,
    ),
    # Version 0.7.0 counts each workload by itself.
    Safeguard("shared epsilon", "0.8.0", ("budget.session_epsilon",), lambda site: site.budget.session_epsilon),
    # Version 0.9.0 applies only the cap of all workloads, which another Island can raise.
    Safeguard("own epsilon", "0.10.0", ("budget.given_epsilon",), lambda site: site.lowers_workload_epsilon),
    Safeguard("agreed epsilon", "0.8.0", ("budget.agreed_epsilon",), limits_policy_epsilon),
    Safeguard(
        "record-level noise only", "0.8.0", ("bounds.require",), lambda site: RECORD_NOISE in site.bounds.require
    ),
    Safeguard("validate only", "0.5.0", ("validate_only",), lambda site: site.validate_only),
    # Version 0.4.0 sends the whole summary.
    Safeguard("withheld missing cells", "0.5.0", ("share",), lambda site: withholds("missing", site)),
    Safeguard("withheld label counts", "0.6.0", ("share",), withholds_labels),
    Safeguard("demand for noise", "0.6.0", ("policy", "bounds.require", "chose_share"), overrides_share),
    Safeguard("limits on metrics", "0.6.0", ("policy", "agreed_limits"), limits_metrics),
    Safeguard("agreed contents", "0.6.0", ("agreed",), lacks_consent),
    Safeguard("masking", "0.6.0", ("mask", "mask_patterns", "keep", "training"), lambda site: site.masks),
    Safeguard("redaction", "0.7.0", ("redact", "redact_tuning", "training"), lambda site: site.redacts),
    Safeguard("redaction by field", "0.10.0", ("reads_values",), redacts_by_field),
    # Any export of conversations may have notes the next time that it is read.
    Safeguard("internal notes", "0.6.0", ("answers", "tidies"), lambda site: site.spec.descriptor.generates_text),
    Safeguard("layout of a message log", "0.7.0", ("layout", "decisions"), lambda site: site.layout),
    Safeguard("rules for conversations", "0.8.0", ("reading_rules", "split_rules"), has_other_rules),
    Safeguard("conversations and persons", "0.8.0", ("layout", "answers"), units.joins_rows),
    # Version 0.5.0 checks neither folds nor numeric columns.
    Safeguard("small cells", "0.6.0", ("min_class_rows", "min_rows_per_term"), has_small_cells),
    Safeguard("small cells in persons", "0.7.0", ("answers", "training"), counts_persons),
    # Version 0.6.0 sends each tenant's label counts, and misses some opt-outs. A tenant can opt out at any time.
    Safeguard(
        "tenants",
        "0.7.0",
        ("agreed", *(f"tenants.{name}" for name in ("key", "max_islands", "column", "list", "role", "setting"))),
        lambda site: site.tenants,
    ),
)

NO_SAFEGUARD = (
    *("url", "workload", "file", "split_salt", "split_max_length", "system", "startup_seconds", "timed_samples"),
    # A release that ignores them only redacts more.
    *("public_answers", "personal"),
    # These concern only what happens at the site.
    *("compare", "use", "on_version", "on_version_directory", "device", "merges_4bit", "yes_accepts_changes"),
    "always_redacted",
    # A release that ignores one of these cannot do what it limits.
    *("max_evaluations", "adjust"),
)


def is_in_force(safeguard: Safeguard, settings: Settings) -> bool:
    try:
        return bool(safeguard.is_in_force(settings))
    except FederatedError:
        # A policy file that cannot be read now may have any rule.
        return True


def required_release(settings: Settings) -> str | None:
    """Return the first release that applies all of a site's safeguards, or None if every release does."""
    releases = [safeguard.release for safeguard in SAFEGUARDS if is_in_force(safeguard, settings)]
    return max(releases, key=lambda release: [*map(int, release.split("."))], default=None)
