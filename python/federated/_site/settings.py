"""A site's consent and choices, as stored in its settings.json.

A field that is declared with `option()` is set by that option of `fed join`, and kept until the option is given again.
A field that an earlier format would ignore at a site's cost needs a new format number. See migrate.py.
"""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, fields, is_dataclass, replace
from functools import cached_property
from pathlib import Path
from types import UnionType
from typing import Any, get_args, get_origin, get_type_hints

from .._evaluate.protection import Protection
from .._use.unmerged import can_stay_unmerged
from .._workload.declaration import LABEL
from .._workload.schema import parsed_schema
from .._workload.training import TrainingSpec
from ..errors import FederatedError
from .folder import Folder, write_json
from .journal import Journal
from .migrate import FORMAT, migrate_folders, migrated

# The values of --share.
SHARES = ("counts", "validation", "site-results", "cohort")
# Values of --require.
RECORD_NOISE, SECURE_AGGREGATION = "record-noise", "secure-aggregation"
OBSOLETE_SPLIT = (
    "its conversations were split by a rule that no longer exists, so this site is closed: to go on, ask the creator"
    " for an invitation to a new workload that has another name and starts from the original base model"
)


def option(name: str, default: Any = None) -> Any:
    return field(default=default, metadata={"option": name})


@dataclass(frozen=True)
class Bounds:
    """The limits of a site's consent. It declines sessions beyond them."""

    max_local_epochs: int | None = option("--max-epochs")
    require: Sequence[str] = option("--require", ())


@dataclass(frozen=True)
class Budget:
    """The site's choices for record-level privacy."""

    dataset: str = option("--dataset", "")
    # Set only until the site has agreed. It then moves to the file that all sites of this user share.
    max_epsilon: float | None = option("--max-epsilon")
    # That option in a workload without an epsilon: the most that its own sessions with dp_mode record may spend.
    session_epsilon: float | None = None
    # That option as it was last given in a workload with an epsilon: the most that this workload may spend.
    given_epsilon: float | None = None
    # The epsilon, from that option or the policy, that the site has accepted in place of a safeguard, or 0.
    agreed_epsilon: float | None = None


@dataclass(frozen=True)
class Tenancy:
    """How the data are divided by tenant."""

    # The hexadecimal key of the tenants' pseudonyms.
    key: str
    max_islands: int
    column: str = option("--by", "")
    list: str | None = option("--tenant-list")
    role: str | None = option("--tenant-role")
    setting: str | None = option("--tenant-setting")


@dataclass(frozen=True, kw_only=True)
class Baseline:
    """The data at the last consent. Later readings are compared with them."""

    # The counts of examples and labels. The other fields never leave the site.
    summary: Mapping[str, Any] = field(default_factory=dict)
    columns: Sequence[str] | None = None
    # The share of missing cells in each column.
    missing: Mapping[str, float] = field(default_factory=dict)
    # What was inferred from all conversations together, such as the scale of their ratings.
    decisions: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class Settings(Baseline):
    url: str
    workload: str
    # Unknown until the Island has seen the workload, because an invitation does not have it.
    workload_id: int | None = None
    training: Mapping[str, Any]
    # They come with the invitation and are never fetched again, so a coordinator cannot add to them.
    public_answers: Sequence[str] | None = None
    file: str = option("FILE", "")
    # A file with labelled rows that are only evaluated.
    test: str | None = option("--test")
    answers: Mapping[str, str] = field(default_factory=dict)
    # The PG* variables with which a query was run.
    connection: Mapping[str, str] | None = None
    split_salt: str | None = None
    # The Unix time at which the site agreed to group its rows by another column. Versions that it had trained by then
    # have seen rows that are now held out.
    split_changed_at: float | None = None
    # The extra time of a first round, and the number of training examples for which the site's times hold.
    startup_seconds: int = 0
    timed_samples: int = 0
    # The time in which two versions answer one held-out row of a declared task.
    seconds_a_test_row: float = 0.0
    policy: str | None = option("--policy")
    bounds: Bounds = Bounds()
    budget: Budget = Budget()
    compare: bool = option("--compare", True)
    use: str = option("--use", "joint")
    # The version that the site installs even if it is clearly worse on the site's rows.
    accept_version: int | None = option("--accept-version")
    on_version: str | None = option("--on-version")
    # Where fed join was run with that option. A service starts somewhere else.
    on_version_directory: str | None = option("DIRECTORY")
    # None if the site has neither chosen nor agreed to any, as with record-level privacy.
    share: Sequence[str] | None = option("--share")
    # False if `share` is only the default, which a policy that demands noise overrides.
    chose_share: bool = False
    # The contents of the gate's table that the last consent covers.
    agreed: Sequence[str] = ()
    # The rules of the policy that limited these contents then.
    agreed_limits: Mapping[str, Any] = field(default_factory=dict)
    validate_only: bool = option("--validate-only", False)
    max_evaluations: int = option("--max-evaluations", 100)
    device: str | None = option("--device")
    # The form of an installed chat model: "auto", "merged" or "peft". Joining sets "auto".
    install: str = option("--install", "merged")
    # Whether the site installs a merged model although its base is quantized, because its programs may read that.
    merges_4bit: bool = False
    min_class_rows: int = option("--min-class-rows", 3)
    min_rows_per_term: int = option("--min-rows-per-term", 3)
    # None if the site has not chosen whether it sends the sums that adjust a regression for site.
    adjust: bool | None = option("--adjust")
    # How a message log was read at the last consent, so that no later row regroups the others. None before a consent.
    layout: Mapping[str, str] | None = None
    # None until the site has chosen, or has started with the default. The workload can require redaction too.
    redact: bool | None = option("--redact")
    # Whether each consent so far has included redaction.
    always_redacted: bool = True
    # False if the site's consent covers only what five persons have, and nothing rare that the model nearly expects.
    learns_expected_words: bool = True
    redact_tuning: bool = option("--redact-tuning", True)
    mask: bool | None = option("--mask")
    mask_patterns: Sequence[str] = option("--mask-pattern", ())
    keep: Sequence[str] = option("--keep", ())
    # Whether each field that the schema proposes can contain personal details: "yes" or "no", by its path.
    personal: Mapping[str, str] = field(default_factory=dict)
    system: str | None = option("--system")
    tenants: Tenancy | None = None
    # A random token that changes with each consent, and so outdates the members' own baselines.
    consent: str | None = None
    # The purpose and end date that an invitation showed, until the coordinator has recorded the site's agreement.
    unsent_terms: Mapping[str, str | None] | None = None
    # The changes beyond the last consent. The site does not start until its owner has accepted them explicitly.
    pending_changes: Sequence[str] = ()
    # Whether the site's conversations were split by a rule that no longer exists.
    has_obsolete_split: bool = False
    # True until a reading has shown that the file still decodes to the rows that the site knows.
    is_encoding_unchecked: bool = False

    @cached_property
    def spec(self) -> TrainingSpec:
        return TrainingSpec.parse(self.training)

    @property
    def closed_reason(self) -> str | None:
        """Say why the site can never train this workload again, and how to go on. Return None if it can."""
        is_split_lost = self.has_obsolete_split and self.reads_conversations
        return self.spec.closed_reason or (OBSOLETE_SPLIT if is_split_lost else None)

    def with_training(self, training: Mapping[str, Any]) -> Settings:
        """Adopt another definition of the workload."""
        adopted = replace(self, training=training)
        if self.personal:
            # A field that is proposed again later, or whose values come from another column, needs a new answer.
            is_same = adopted.spec.options.get("target") == self.spec.options.get("target")
            kept = {path: self.personal[path] for path in adopted.proposed_fields if is_same and path in self.personal}
            adopted = replace(adopted, personal=kept)
        return adopted

    @property
    def has_record_privacy(self) -> bool:
        return bool(self.spec.privacy)

    @property
    def own_epsilon(self) -> float | None:
        """Return the --max-epsilon that this site was last given. It still holds if the workload gains an epsilon."""
        return (self.budget.given_epsilon if self.has_record_privacy else None) or self.budget.session_epsilon

    @property
    def lowers_workload_epsilon(self) -> bool:
        """Return whether that option leaves a workload with an epsilon less than all of it."""
        return self.has_record_privacy and (self.own_epsilon or math.inf) < self.spec.privacy["epsilon"]

    @property
    def requires_record_noise(self) -> bool:
        """Return whether the site declines sessions without record-level noise. A workload with epsilon has none."""
        return RECORD_NOISE in self.bounds.require and not self.has_record_privacy

    @property
    def is_always_noisy(self) -> bool:
        return self.has_record_privacy or self.requires_record_noise

    @property
    def promises_secure_aggregation(self) -> bool:
        return bool(self.training.get("config", {}).get("secure_aggregation"))

    @property
    def reads_conversations(self) -> bool:
        """Return whether the recipe is chat, or a subclass that reads as it does. Only their reader makes decisions."""
        return self.spec.descriptor.generates_text or bool(self.decisions)

    @property
    def could_drop_rare_words(self) -> bool:
        """Return whether the site trains a text classifier in sessions without record-level noise."""
        return self.spec.descriptor.classifies_texts and not self.is_always_noisy and not self.validate_only

    @property
    def drops_rare_words(self) -> bool:
        """Return whether a text classifier redacts. It does so unasked, and has none of a chat model's other terms."""
        return self.could_drop_rare_words and self.redact is not False

    @property
    def redacts(self) -> bool:
        """Return whether a chat model redacts."""
        return self.spec.descriptor.generates_text and bool(self.redact or self.spec.options.get("redact"))

    @property
    def is_redaction_undecided(self) -> bool:
        """Return whether the site has yet to choose. A workload's option `mask` is a minimum, and chooses nothing."""
        return self.spec.descriptor.generates_text and self.redact is None and self.mask is None and not self.redacts

    @property
    def redacts_by_default(self) -> bool:
        """Return whether the site has to settle redaction before it starts, since nothing else protects its text."""
        return self.is_redaction_undecided and not self.is_always_noisy and not self.validate_only

    @property
    def protection(self) -> Protection:
        return Protection.of(self.spec, self.redacts)

    @property
    def has_always_redacted(self) -> bool:
        """Return whether the site's training has never had rare phrases, as far as that is known."""
        return self.always_redacted and self.redacts and not self.is_always_noisy

    @property
    def masks(self) -> bool:
        """Return whether identifiers are replaced, which redaction includes."""
        is_chosen = bool(self.mask or self.spec.options.get("mask"))
        return self.redacts or (self.spec.descriptor.generates_text and is_chosen)

    @property
    def proposed_fields(self) -> Sequence[str]:
        """The paths that the workload's schema proposes as free of personal details."""
        task = self.spec.declaration
        return parsed_schema(task.schema).non_personal_paths if task and task.schema else ()

    @property
    def can_free_fields(self) -> bool:
        """Return whether the site trains by the rule that keeps a field's rare values out."""
        return self.redacts and not self.is_always_noisy and not self.validate_only

    @property
    def could_learn_expected_words(self) -> bool:
        """Return whether only the lack of consent keeps expected words out of the site's free text or JSON."""
        task = self.spec.declaration
        has_labels = task is not None and task.kind == LABEL
        return not has_labels and self.can_free_fields and not self.learns_expected_words

    @property
    def freed_fields(self) -> list[str]:
        """The proposed paths that the site has declared free of personal details."""
        if "no" not in self.personal.values() or not self.can_free_fields:
            return []
        return [path for path in self.proposed_fields if self.personal.get(path) == "no"]

    @property
    def adjusts(self) -> bool:
        """Return whether the site offers the sums that adjust for site. With --share none it must opt in."""
        by_default = bool(self.share) or not self.chose_share
        return self.spec.is_adjusted and (by_default if self.adjust is None else self.adjust)

    @property
    def keeps_adapter(self) -> bool:
        """Return whether the site answers with the adapter on its quantized base, instead of merging them."""
        return not self.merges_4bit and self.install != "peft" and can_stay_unmerged(self.training)

    @property
    def small_cells(self) -> tuple[int, int]:
        """The bounds that guard the Hessian of a regression. A site that only validates sends none."""
        return (0, 0) if self.validate_only else (self.min_class_rows, self.min_rows_per_term)


def options_of(record: Any) -> dict[str, Any]:
    """Return the values of a record's own fields by their options."""
    return {one.metadata["option"]: getattr(record, one.name) for one in fields(record) if one.metadata}


def with_options(record: Any, options: Mapping[str, Any]) -> Any:
    """Return a record with the options that are not None. An empty string restores the default."""
    changes = {}
    for one in fields(record):
        if is_dataclass(part := getattr(record, one.name)):
            changes[one.name] = with_options(part, options)
        elif (value := options.get(one.metadata.get("option", ""))) is not None:
            changes[one.name] = one.default if value == "" else value
    return replace(record, **changes)


def parse(kind: Any, value: Any, name: str = "the file") -> Any:
    """Check a JSON value against a type, and build the dataclasses in it. Unknown keys are ignored."""
    for one in get_args(kind) if isinstance(kind, UnionType) else [kind]:
        if isinstance(one, type) and is_dataclass(one) and isinstance(value, dict):
            types = get_type_hints(one)
            return one(**{key: parse(types[key], part, f'"{key}"') for key, part in value.items() if key in types})
        if get_origin(one) is Sequence and isinstance(value, list):
            return tuple(value)
        if get_origin(one) is not Sequence and isinstance(
            value, int | float if one is float else get_origin(one) or one
        ):
            return value
    raise ValueError(f"{name} has the wrong type: {json.dumps(value):.80}")


class NewerSettings(FederatedError):
    """Refuses the settings of a later release, and tells a command whether it can do without them."""

    def __init__(self, path: Path, values: Mapping[str, Any]) -> None:
        super().__init__(f'"{path}" was written by a newer version of fed; update fed')
        workload, training = values.get("workload"), values.get("training")
        # If the format has changed beyond recognition, the site may be of any kind.
        self.workload = workload if isinstance(workload, str) and isinstance(training, dict) else None
        self.may_have_epsilon = self.workload is None or bool(values["training"].get("privacy"))
        self.may_have_tenants = self.workload is None or bool(values.get("tenants"))


def settings_in(
    folders: Iterable[Folder], is_needed: Callable[[NewerSettings], bool]
) -> Iterator[tuple[Folder, Settings]]:
    """Yield the settings of each folder. One that is too new is skipped, or raises its error if it is needed."""
    migrate_folders()
    for folder in folders:
        try:
            yield folder, read_settings(folder.settings)
        except NewerSettings as newer:
            if is_needed(newer):
                raise


def read_settings(path: Path, **defaults: Any) -> Settings:
    """Read a settings file of the present or an earlier format. This changes nothing on disk."""
    try:
        values = migrated(json.loads(path.read_text()), Journal(path.with_name("journal")))
        if values["format"] > FORMAT:
            raise NewerSettings(path, values)
        settings: Settings = parse(Settings, {**defaults, **values})
    except (ValueError, TypeError, AttributeError) as error:
        raise FederatedError(f'"{path}" is damaged: {error}. Correct it, or restore it from a backup') from None
    return settings


def write_settings(path: Path, settings: Settings) -> None:
    values = asdict(settings, dict_factory=lambda items: {key: value for key, value in items if value is not None})
    write_json(path, {"format": FORMAT, **values})
