"""Tells a site and a creator what redaction leaves of each field. The text may be a log, so it quotes no secret."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from enum import Enum, auto

from ..._read.sheet import WARNING
from ..._util.notes import NoteCode, aligned_rows, briefly, coded, with_text
from ..._util.text import short_list, shortened
from ..._workload.field_paths import path_of
from ..detectors.identifiers import KINDS
from ..free_text.phrases import MIN_SOURCES
from ..free_text.rule import LOW_SHARE
from .evidence import EvidenceLoss, Observation, evidence_loss
from .scalars import Scalar
from .views import FieldExample, View

MAX_FIELDS, MAX_VALUES, MAX_LENGTH, MAX_TENANTS = 40, 200, 60, 10
MAX_BRIEF_VALUES = 12
SHARES = "Share of each field's values that is learned:"
LOST = f"{WARNING}redaction keeps most values of these fields out of the training:"
UNCERTAIN = f"{WARNING}the model may only learn to guess these fields:"
CODES = "These frequent codes are learned as they are:"
LISTED = "These keys and values are learned only because the schema lists them:"
RARE_KEYS, EMPTY = "other fields", "empty "
CODE = re.compile(r"(?=\S*\d)\S{3,}")


class Fate(Enum):
    """Says how a value is learned, or why it is not."""

    REAL = auto()
    MADE_UP = auto()
    # The value is rare, and has a loss in the steps in which the model nearly expects it.
    EXPECTED = auto()
    # The value has a loss, but may depend on a hidden number, does depend on a hidden part, or describes one.
    UNCERTAIN = auto()
    NO_EVIDENCE = auto()
    NO_SUBJECT = auto()
    NO_SURROGATE = auto()
    RARE = auto()
    RARE_KEY = auto()
    SECRET = auto()
    CODE = auto()
    # The value has a loss, but no other one of its field has.
    ONLY = auto()


LEARNED = (Fate.REAL, Fate.MADE_UP, Fate.EXPECTED)
GUESSED = (Fate.UNCERTAIN, Fate.NO_EVIDENCE, Fate.NO_SUBJECT)
SHARE_NAMES = {
    Fate.REAL: "real",
    Fate.MADE_UP: "replaced by made-up values",
    Fate.EXPECTED: "if expected",
    **dict.fromkeys(GUESSED, "uncertain"),
}
SHOW_TERMS = (
    "A term such as a shop or a drug stays visible with --keep TEXT, or if a JSON answer copies it into a field that"
    ' the schema marks with "x-personal": false and the site frees.'
)
CAUSES = {
    Fate.UNCERTAIN: (
        "They are taught beside a hidden number, on which they may depend. A quantity stays visible if a JSON answer"
        " copies it into a field that the task's schema types as a number, or if only the input has it, with a unit"
        " such as mg or EUR."
    ),
    Fate.NO_EVIDENCE: (
        f"Their values follow from parts of the inputs that redaction hides. {SHOW_TERMS} For a date of birth or"
        ' another identifier, add what decides to the input, such as "aged 17 years".'
    ),
    Fate.NO_SUBJECT: f"They are taught only beside a placeholder for the text that they describe. {SHOW_TERMS}",
    Fate.NO_SURROGATE: (
        "No other value keeps the schema's bounds and the order of the copied numbers. The workload's owner can widen"
        ' the bounds, or list the values under "enum".'
    ),
    Fate.RARE: (
        "Fewer than {least} {unit} have each value, and it is not copied from the input. The workload's owner can list"
        ' such values under "enum" in the task\'s schema, or a site can exempt one with --keep TEXT.'
    ),
    Fate.RARE_KEY: (
        "Their keys are not learned, because they are rare or look like secrets. The workload's owner can name rare"
        " keys in the task's schema, or a site can exempt one with --keep TEXT."
    ),
    Fate.SECRET: (
        "Their values look like secrets or IDs, and get no surrogate. A site can exempt a harmless one with"
        " --keep TEXT."
    ),
    Fate.CODE: (
        "Their values look like identifiers, and get no surrogate. The workload's owner can list harmless codes under"
        ' "enum" in the task\'s schema, or a site can exempt one with --keep TEXT.'
    ),
}
# The same causes and their remedies, for the table on a brief screen.
BRIEF_CAUSES = {
    Fate.UNCERTAIN: ("may depend on a hidden number", "give the number a unit, or a numeric field"),
    Fate.NO_EVIDENCE: ("follows from hidden input", "show that input with --keep TEXT"),
    Fate.NO_SUBJECT: ("describes hidden input", "show that input with --keep TEXT"),
    Fate.NO_SURROGATE: ("no made-up value fits", "widen the schema's bounds"),
    Fate.RARE: ("rare values", 'list them under "enum" in the schema, or --keep TEXT'),
    Fate.RARE_KEY: ("rare keys", "name them in the schema, or --keep TEXT"),
    Fate.SECRET: ("look like secrets", "exempt harmless ones with --keep TEXT"),
    Fate.CODE: ("look like identifiers", 'list them under "enum" in the schema, or --keep TEXT'),
}


def fate_of(value: Scalar, example: FieldExample, views: Sequence[View], unlikely: Collection[Scalar]) -> Fate:
    """Judge a key or value by itself. A placeholder teaches the model no value, nor does a loss above the limit."""
    if value in unlikely:
        return Fate.RARE
    if value in example.real:
        learned = Fate.EXPECTED if example.limited.get(value) else Fate.REAL
        if value in example.judged.copied:
            return learned
        if example.describes_hidden(value):
            return Fate.NO_SUBJECT
        return Fate.UNCERTAIN if example.hides_number else learned
    if value in example.replaced:
        if any(value in view.learned for view in views):
            return Fate.MADE_UP
        return Fate.SECRET if value in example.row.secret else Fate.NO_SURROGATE
    if value in example.row.secret or value in example.judged.secrets:
        return Fate.SECRET
    if value not in example.judged.allowed or value in example.judged.limited:
        return Fate.RARE
    return Fate.CODE if example.teaches_placeholders else Fate.SECRET


class FieldShares:
    """Counts what becomes of the values of each field."""

    def __init__(self) -> None:
        self.fates = defaultdict[str, Counter[Fate]](Counter)
        self.taught = defaultdict[str, set[str]](set)
        # The uncopied values of each field, and how many of those that count as real stand beside a hidden part.
        self.observations, self.exposed = defaultdict[str, list[Observation]](list), Counter[str]()

    def add(
        self,
        example: FieldExample,
        views: Sequence[View],
        is_known: Callable[[Scalar], bool],
        unlikely: Collection[Scalar] = (),
    ) -> None:
        keys = {one.steps: one for one in example.row.scalars if one.is_key}
        uncopied = defaultdict[str, set[str]](set)
        for value in example.row.values:
            own = [keys[steps] for end in range(len(value.steps)) if (steps := value.steps[: end + 1]) in keys]
            has_keys = all(key not in unlikely and any(key in view.learned for view in views) for key in own)
            # A rare key may be a person's name, so no path with one is shown.
            is_named = all(key in example.real and key not in example.limited and is_known(key) for key in own)
            name = name_of(value) if is_named else RARE_KEYS
            fate = fate_of(value, example, views, unlikely) if has_keys else Fate.RARE_KEY
            if fate in LEARNED and any(key in example.limited for key in own):
                fate = Fate.EXPECTED
            self.fates[name][fate] += 1
            if fate in SHARE_NAMES:
                self.taught[name].add(value.folded)
            if fate in (Fate.REAL, *GUESSED) and value not in example.judged.copied:
                uncopied[name].add(value.folded)
                self.exposed[name] += fate is Fate.REAL and bool(example.hidden_input)
        for name, values in uncopied.items():
            self.observations[name].append(Observation(frozenset(values), example.shown_input, example.hidden_input))

    def losses(self) -> dict[str, EvidenceLoss]:
        """Measure the fields that would pass for real, although a part of their inputs is hidden."""
        found = {name: evidence_loss(self.observations[name]) for name in +self.exposed}
        return {name: loss for name, loss in found.items() if loss}

    def by_field(self, without_evidence: Collection[str]) -> dict[str, Counter[Fate]]:
        """Return the counts, the largest field first. A model that is taught a single answer always gives that."""
        found = {}
        for name, fates in sorted(self.fates.items(), key=lambda item: -item[1].total()):
            starts = tuple(name.removeprefix(EMPTY) + sign for sign in "[.") if name.startswith(EMPTY) else ()
            related = [name, *(other for other in self.fates if other.startswith(starts))]
            together = sum((self.fates[one] for one in related), Counter[Fate]())
            taught = sum(len(self.taught[one]) for one in related)
            found[name] = Counter(fates)
            if name in without_evidence:
                found[name].update({Fate.REAL: -self.exposed[name], Fate.NO_EVIDENCE: self.exposed[name]})
            if taught == 1 and not together[Fate.MADE_UP] and together.keys() & CAUSES.keys() - set(GUESSED):
                found[name][Fate.ONLY] = sum(found[name].pop(fate, 0) for fate in (Fate.REAL, *GUESSED))
        return found

    def notes(self, unit: str) -> Iterator[str]:
        """List the shares of each field, and warn of those that lose most of their values."""
        losses = self.losses()
        fields, lost = self.by_field(losses), defaultdict[tuple[Fate, bool], list[str]](list)
        problems = list[tuple[str, Counter[Fate], Fate]]()
        for name, fates in fields.items():
            # The items of a list are blamed for its empty form.
            beside = fields.get(EMPTY + name.rpartition("[]")[0], Counter())[Fate.ONLY]
            total, causes = fates.total() + beside, [fate for fate, _ in fates.most_common() if fate in CAUSES]
            shown = "those with a rare key" if name == RARE_KEYS else shortened(name, MAX_LENGTH)
            if loss := losses.get(name):
                measured = f"predictable in {loss.after:.0%} of the rows instead of {loss.before:.0%}"
                lost[Fate.NO_EVIDENCE, False].append(f"{shown} ({measured})")
                problems.append((shown, fates, Fate.NO_EVIDENCE))
            is_low = total >= MIN_SOURCES and learned_count(fates) < LOW_SHARE * total
            if is_low and causes and causes[0] is not Fate.NO_EVIDENCE:
                lost[causes[0], bool(fates[Fate.ONLY] or beside)].append(shown)
                problems.append((shown, fates, causes[0]))
        if parts := [f"{shortened(name, MAX_LENGTH)} {shares_text(fates)}" for name, fates in fields.items()]:
            yield briefly(f"{SHARES} {short_list(parts, limit=MAX_FIELDS)}.", *problem_table(problems))
        for (cause, has_one_answer), names in lost.items():
            start = UNCERTAIN if cause in GUESSED else LOST
            effect = " The model would always give their empty or commonest answer." if has_one_answer else ""
            reason = CAUSES[cause].format(least=MIN_SOURCES, unit=unit)
            text = f"{start} {short_list(names, limit=MAX_FIELDS)}.{effect} {reason}"
            yield briefly(coded(NoteCode.LOST_FIELDS, text))


def problem_table(problems: Sequence[tuple[str, Counter[Fate], Fate]]) -> Iterator[str]:
    """Yield a row for each field that has a warning. A brief screen has this table instead of shares and warnings."""
    if not problems:
        return
    rows = [(name, percent(learned_count(fates) / fates.total()), *BRIEF_CAUSES[why]) for name, fates, why in problems]
    yield f"{WARNING}with redaction, the model learns these fields poorly:"
    yield from aligned_rows([("field", "learned", "cause", "remedy"), *rows[:MAX_FIELDS]], "  ")
    if len(rows) > MAX_FIELDS:
        yield f"  and {len(rows) - MAX_FIELDS:,} more"


def learned_count(fates: Counter[Fate]) -> int:
    return sum(fates[fate] for fate in LEARNED)


def name_of(scalar: Scalar) -> str:
    """Name a value by its path, and a label by its column. An empty list must not pass for the list's items."""
    path = path_of(scalar.steps) or scalar.field
    return EMPTY + path if scalar.is_literal and scalar.text in ("[]", "{}") else path


def shares_text(fates: Counter[Fate]) -> str:
    """State the learned share, and its parts unless all values are lost."""
    parts = Counter[str]()
    for fate in (fate for fate in Fate if fates[fate]):
        parts[SHARE_NAMES.get(fate, "lost")] += fates[fate]
    learned = percent(learned_count(fates) / fates.total())
    if len(parts) == 1:
        return learned if "lost" in parts else f"{learned} ({next(iter(parts))})"
    return f"{learned} ({', '.join(f'{percent(count / fates.total())} {name}' for name, count in parts.items())})"


def percent(share: float) -> str:
    """Write 0% and 100% only if they are exact."""
    return f"{min(0.99, max(0.01, share)) if 0 < share < 1 else share:.0%}"


def listed_notes(values: Collection[str]) -> Iterator[str]:
    if values:
        yield briefly(f"{LISTED} {', '.join(sorted(shortened(one, MAX_LENGTH) for one in values))}.")


def value_notes(values: Iterable[str], freed_codes: Iterable[str]) -> Iterator[str]:
    """List what can reach other sites, so that a site can notice a shared secret that nothing marks."""
    shown = {one[:MAX_LENGTH] for one in values if one.strip()}
    if codes := {*filter(CODE.fullmatch, shown), *freed_codes}:
        yield f"{CODES} {short_list(sorted(codes), limit=MAX_VALUES)}."
    if others := sorted(shown - codes):
        advice = "If one is a secret, add --redact-pattern."
        yield briefly(
            f"{'Other' if codes else 'These'} frequent values are learned as they are:"
            f" {short_list(others, limit=MAX_VALUES)}. {advice}",
            f"Learned as they are: {short_list(others, limit=MAX_BRIEF_VALUES)}. {advice}",
        )


def qualified(notes: Iterable[str], start: str, qualifier: str) -> list[str]:
    """Return the notes that have this start, each with words that say where it applies."""
    lines = (line for line in notes if line.startswith(start))
    texts = (with_text(line, line.replace(start, f"{start[:-1]}, {qualifier}:", 1)) for line in lines)
    # The table of problems would not say where it applies, so a brief screen has the warnings instead.
    return [briefly(text, str(text)) if text.startswith(WARNING) or start == CODES else briefly(text) for text in texts]


def tenant_notes(notes: Mapping[str, Sequence[str]]) -> Iterator[str]:
    """Repeat the codes and lost fields from the notes of further tenants, because a screen has only one tenant's."""
    for start in (CODES, LISTED, LOST, UNCERTAIN):
        found = [own for name, note in notes.items() if (own := qualified(note, start, f'for tenant "{name:.80}"'))]
        yield from (line for own in found[:MAX_TENANTS] for line in own)
        if len(found) > MAX_TENANTS:
            yield f"The same holds for other codes or fields of {len(found) - MAX_TENANTS:,} more tenants."


def private_session_notes(notes: Sequence[str]) -> Iterator[str]:
    """Repeat the shares and lost fields of a reading for record-level privacy, beside those of other sessions."""
    for start in (SHARES, LISTED, LOST, UNCERTAIN):
        yield from qualified(notes, start, "in sessions with dp_mode record")


def is_about_shares(line: str) -> bool:
    return line.startswith((SHARES, LOST, UNCERTAIN))


def rule_notes(is_label: bool, has_schema: bool, unit: str, has_limit: bool) -> Iterator[str]:
    pronoun = "it" if is_label else "them"
    condition = f"{'' if has_limit else 'only '}if at least {MIN_SOURCES} {unit} have {pronoun}"
    if has_schema:
        condition += f", or the schema lists {pronoun}"
    if is_label:
        yield briefly(f"A label is learned {condition}.")
    elif has_limit:
        yield briefly(
            "A rare name, number or date that the input contains is replaced by a made-up one in both, which teaches"
            f" the model to copy it. Other keys and values are learned {condition}, or in a step in which the model"
            " nearly expects them. A row with both kinds has two views. The example shows one, so it can leave out a"
            " value that is learned."
        )
    else:
        yield briefly(
            "A rare value that the input contains is replaced by a made-up one in both, which teaches the model to copy"
            f" it. Other keys and values are learned {condition}. If a row has both kinds, a step may learn only one,"
            " so the example can leave out a value that is learned."
        )
    if unit == "rows":
        yield briefly(
            "Rows are counted, because no column is known to identify persons. To name one, add --answer person=NAME.",
            "If a person can have several rows, add --answer person=COLUMN.",
        )
    yield briefly(
        "Contact details, account numbers, dates of birth, credentials and IDs are never learned as they are, if fed"
        " recognises them."
    )
    guessable = " or that is easy to guess" if has_limit else ""
    # A brief screen says this in its line on who gets the model.
    yield briefly(
        f"{WARNING}redaction is no guarantee. Other sites can get a value that {MIN_SOURCES} {unit} have{guessable}."
        " Record-level privacy replaces this rule with noise."
    )


def identifier_notes(kinds: Counter[str], keep: Collection[str]) -> Iterator[str]:
    counts = ", ".join(f"{name}: {kinds[kind]:,}" for kind, name in KINDS.items() if kinds[kind])
    text = f"Redacted before training: rare names and identifiers{f' ({counts})' if counts else ''}."
    brief = f"Rare names and identifiers{f' ({counts})' if counts else ''} are replaced by made-up values."
    yield briefly(coded(NoteCode.IDENTIFIERS_REPLACED, text), brief)
    if keep:
        yield f"{WARNING}these strings are kept, and reach all sites through the model: {', '.join(keep)}."
