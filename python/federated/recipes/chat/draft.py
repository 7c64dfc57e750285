"""Drafts the declaration of a chat workload from a sample, of which it stores no value."""

from __future__ import annotations

import math
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ..._bases.chat_template import takes_system
from ..._bases.loss_mask import Unlearnable
from ..._read import Sheet
from ..._read.column_names import field_name, hints_of
from ..._read.conversations.id_columns import fields_of
from ..._read.example import Example
from ..._read.person_columns import drafted_group_note, person_column
from ..._read.sheet import WARNING
from ..._read.summary import by_cause
from ..._read.values import KEY_PREFIX, cell_text
from ..._util.notes import briefly
from ..._util.text import shell_words, short_list
from ..._workload.answer_kinds import drafted_kind, kind_description
from ..._workload.declaration import JSON, LABEL, Declaration, input_names
from ..._workload.declared import key_text, read_declared, unnest
from ..._workload.message_cells import CONVERSATION_ADVICE, NEEDS_TEXT
from ..._workload.schema import schema_caveats, stored_text
from ..._workload.schema.rows import VIOLATION
from ...errors import FederatedError
from .. import new_training, recipe_of
from ..table.people import identifier_kind
from .declared import declared_examples, print_violations
from .loops import drafted_loops
from .redaction.trial import draft_notes
from .schema_draft import SchemaOffer, drafted_schema, null_notes

if TYPE_CHECKING:
    from .trainer import ChatTrainer

# The drafted max_length is the smallest power of two that fits this share of the sample.
COVERAGE = 0.99
MIN_LENGTH = 128
# Without a system message, most templates insert their maker's persona, whose names then appear in the answers.
NEUTRAL_SYSTEM = "Complete the task."
MAX_ID_LENGTH, MAX_ID_WORDS = 80, 6
PANDAS_INDEX = re.compile(r"__index_level_\d+__|__null_dask_index__|Unnamed: 0(\.\d+)*")
# reset_index() gives these names, which a real column may have too.
RESET_INDEX = ("index", "level_0")
# A serial number has at least five digits, and is neither a date nor an amount.
SERIAL = re.compile(
    r"(?!\d{4}-\d\d-\d\d|\d\d?[-/]\d\d?[-/]\d{2,4}$)(?=(\D*\d){5})[A-Za-z]{0,8}[-_ ]?\d[\dA-Za-z-]*( \d+)*"
)


@dataclass
class TaskDraft:
    options: dict[str, Any]
    notes: list[str]
    # One row as the model will see it.
    example: str
    # The memory that a site needs at this max_length.
    costs: list[str]
    # The part "answer" of the workload's `training`.
    answer: dict[str, Any]


@dataclass
class SampleTask:
    """Holds a sample as the drafted workload would read it."""

    sheet: Sheet
    options: dict[str, Any]
    task: Declaration
    recipe: ChatTrainer
    talks: dict[int, Example]
    # The number of tokens of each usable row, by line.
    lengths: dict[int, int]
    left_out_notes: list[str]
    loop_notes: Sequence[str]


def read_task(
    sample: Path,
    options: Mapping[str, Any],
    ignored: Sequence[str],
    base: Mapping[str, Any],
    answers: Mapping[str, str],
) -> SampleTask:
    """Complete a workload's options with its inputs, group, system message and max_length."""

    def recipe_with(chosen: Mapping[str, Any], answer: Mapping[str, Any] | None = None) -> Any:
        return recipe_of({**new_training("chat", **chosen), "base": base, "answer": answer})

    sheet = read_declared(sample, [str(options["target"]), *ignored], answers)
    options = with_columns(sheet, options, ignored)
    unused = [name for name in sheet.columns if name not in (*options["inputs"], options["target"])]
    if "group" not in options and (person := person_column(sheet, unused)):
        options["group"] = person
        sheet.notes.append(drafted_group_note(person))
    options |= default_system(recipe_with(options))
    task = drafted_kind(sheet, recipe_with(options).spec.declaration, options.get("group"))
    recipe = recipe_with(options, task.answer)
    talks, report = declared_examples(sheet, task)
    lengths, left_out = {}, report.left_out
    for line, talk in talks.items():
        try:
            lengths[line] = recipe.example_length(talk)
        except Unlearnable as reason:
            left_out[line] = str(reason)
    causes = by_cause([*left_out.items(), *((row.line, reason) for row, reason in sheet.rejected)])[:5]
    causes = [f"{cause}. {CONVERSATION_ADVICE}" if cause.endswith(NEEDS_TEXT) else cause for cause in causes]
    if not lengths:
        print_violations(sheet)
        raise FederatedError(f'no row of "{sample}" can be used: {causes[0]}')
    task, loop_notes = drafted_loops(recipe.encoding, task, talks)
    if "max_length" not in options:
        needed = max(MIN_LENGTH, sorted(lengths.values())[math.ceil(COVERAGE * len(lengths)) - 1])
        options["max_length"] = int(min(2 ** math.ceil(math.log2(needed)), recipe.encoding.context_length))
    notes = [f"Left out: {cause}" for cause in causes]
    return SampleTask(sheet, options, task, recipe_with(options, task.answer), talks, lengths, notes, loop_notes)


def draft(
    sample: Path,
    options: Mapping[str, Any],
    ignored: Sequence[str],
    base: Mapping[str, Any],
    answers: Mapping[str, str],
    has_epsilon: bool = False,
) -> TaskDraft:
    """Return the options of a workload that declares the sample's task, and describe that task."""
    read = read_task(sample, options, ignored, base, answers)
    sheet, task, recipe, lengths = read.sheet, read.task, read.recipe, read.lengths
    lines, limit = sorted(lengths, key=lengths.__getitem__), recipe.given["max_length"]
    fitting = sum(length <= min(limit, recipe.encoding.context_length) for length in lengths.values())
    group = read.options.get("group")
    used = {*task.columns, *(sheet.matches(group) if group else ())}
    unused = [name for name in sheet.columns if name not in used]
    notes = [
        f"Inputs: {', '.join(task.inputs)}. Answer: {task.target}.",
        *kind_description(task),
        *schema_caveats(task.schema),
        *null_notes(sheet, task, lines),
        *read.loop_notes,
        f"Columns not used: {short_list(unused)}." if unused else briefly("Columns not used: none."),
        f"max_length {limit} fits {fitting:,} of {len(lines):,} rows. The longest has {lengths[lines[-1]]:,} tokens.",
        *read.left_out_notes,
        *sheet.notes,
        *identifier_warnings(sheet, task.inputs),
        # With epsilon, noise replaces the rules whose cost these notes state.
        *(() if has_epsilon else draft_notes(recipe, task, sheet)),
    ]
    # A rather short row shows the form best.
    example = "\n".join(recipe.encoding.shown_lines(read.talks[lines[len(lines) // 4]]))
    return TaskDraft(read.options, notes, example, list(recipe.creation_notes()), task.answer)


def offered_schema(
    sample: Path,
    options: Mapping[str, Any],
    ignored: Sequence[str],
    base: Mapping[str, Any],
    answers: Mapping[str, str],
    kinds: Sequence[str] = (JSON, LABEL),
) -> SchemaOffer | None:
    """Draft a schema of the sample's answers. Return None if they are of none of these kinds."""
    read = read_task(sample, options, ignored, base, answers)
    if read.task.kind not in kinds:
        return None
    offer = drafted_schema(read.recipe, read.sheet, read.task, sorted(read.lengths))
    offer.notes += [*read.left_out_notes, *read.sheet.warnings]
    _, report = declared_examples(read.sheet, replace(read.task, schema=stored_text(offer.schema)))
    if count := sum(reason == VIOLATION for reason in report.left_out.values()):
        offer.notes.append(f"{WARNING}the schema would leave out {count:,} of the sample's {len(read.talks):,} rows.")
        offer.fits_sample = False
    return offer


def default_system(recipe: ChatTrainer) -> dict[str, str]:
    """Return the option that gives a new declared task its system message, unless its creator has chosen one."""
    if not recipe.spec.declaration or "system" in recipe.spec.options:
        return {}
    # A template without that role has no persona to displace, and would put the message before each input.
    return {"system": NEUTRAL_SYSTEM} if takes_system(recipe.tokenizer) else {}


def identifier_warnings(sheet: Sheet, inputs: Iterable[str]) -> Iterator[str]:
    """Warn of each input that may identify people. It stays, because a task may need it."""
    for name in inputs:
        if is_identifier(name, {cell_text(row.get(name)).strip() for _, row in sheet.rows} - {""}):
            yield (
                f'{WARNING}the input "{name}" looks like an identifier, which the model would read. Unless the task'
                f" needs it, leave it out with {shell_words('--ignore', name)}"
            )


def is_identifier(name: str, values: Collection[str]) -> bool:
    """Judge a column by the table recipe's hints, and by its values if no hint knows its name."""
    hints = hints_of(name)
    short = [value for value in values if len(value) <= MAX_ID_LENGTH and len(value.split()) <= MAX_ID_WORDS]
    if 2 * len(short) <= len(values):
        return False
    if "identifier" in hints or identifier_kind(short, 0.5):
        return True
    # The hints take "NHS number" for a quantity.
    is_explained = bool(hints & {"code", "date", "quantity", "count"}) and not field_name(name).endswith(" number")
    return not is_explained and 2 * sum(bool(SERIAL.fullmatch(value)) for value in short) > len(values)


def with_columns(sheet: Sheet, options: Mapping[str, Any], ignored: Sequence[str]) -> dict[str, Any]:
    """Add the inputs, by default all other columns in their order, and spell each name as the sample does."""

    def column(name: str) -> str:
        if not sheet.matches(name):
            fields = fields_of([row for _, row in sheet.head(1)])
            names = [field for field, _ in fields if field not in sheet.columns and not field.startswith(KEY_PREFIX)]
            raise FederatedError(f'there is no column "{name}"; the columns are {short_list(sheet.columns + names)}')
        return replace(sheet, answers={name: name}).answered(name)

    given = input_names(options["inputs"]) if "inputs" in options else ()
    others = [str(options["target"]), *ignored, *filter(None, [options.get("group")])]
    unnest(sheet, [*given, *others], has_kind=True)
    target, *unused = map(column, others)
    rest = [name for name in sheet.columns if name not in (target, *unused) and not is_bookkeeping(sheet, name)]
    if not (inputs := list(map(column, given)) or rest):
        raise FederatedError(
            f"no input is left among the columns {short_list(sheet.columns)}; name them with --option inputs=A,B"
        )
    if both := [name for name in map(column, ignored) if name in (*inputs, target)]:
        raise FederatedError(f'--ignore names "{both[0]}", which is the answer or one of the given inputs')
    return {**options, "inputs": inputs, "target": target}


def is_bookkeeping(sheet: Sheet, column: str) -> bool:
    """Return whether a column is empty, is pandas' index or is named as an ID. The draft lists it as unused."""
    texts = [key_text(row.get(column)) for _, row in sheet.rows]
    numbers_rows = column in RESET_INDEX and all(map(str.isdecimal, texts)) and len(set(texts)) == len(texts)
    is_index = numbers_rows or bool(PANDAS_INDEX.fullmatch(column))
    return not any(texts) or is_index or field_name(column).split()[-1:] == ["id"]
