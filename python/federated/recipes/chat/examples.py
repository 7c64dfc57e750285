"""Makes a chat model's examples from a site's rows: reads them, fits them to the base, splits and protects them."""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Sequence
from typing import Any

from ..._data import Sheet
from ..._data.conversations import missing_ids
from ..._data.conversations.formats import Talk, conversations
from ..._data.conversations.messages import learned, problem, with_system
from ..._data.conversations.misreading import warn_of_misreading
from ..._data.file_sheet import FileSheet
from ..._data.text_files import CONTENT
from ..._notes import join_notes
from ...errors import FederatedError
from ..examples import RowSources
from ..privacy import as_part_of
from ..recipe import Examples
from .encoding import ChatEncoding, TooLong
from .mask import Unlearnable
from .passages import passages_of
from .redaction.redactor import Redactor
from .report import notes_on, system_notes
from .sources import find_sources
from .sources.sides import drop_trained_conversations

GREETING = "Conversations whose opening greeting is skipped, because the base model's chat template does not allow it"
CUT = "Conversations that are too long, and keep only the answers that fit"
# The length of a conversation is checked after this many answers, and again whenever their number has doubled.
FIRST_ANSWERS = 16


class ExampleMaker:
    def __init__(self, recipe: ChatEncoding, redactor: Redactor) -> None:
        self.recipe, self.redactor, self.context = recipe, redactor, recipe._site_context

    def from_documents(self, sheet: FileSheet) -> Examples:
        """Split whole documents into the two sides, and then each document into passages."""
        if self.recipe.privacy and not self.recipe.protects_persons:
            raise FederatedError("with epsilon, documents need a workload with --group path, which protects each one")

        def talk(text: str) -> list[Any]:
            return [{"role": "text", "content": text}]

        def is_too_long(text: str) -> bool:
            self.recipe.encoded.clear()
            return isinstance(self.encoding_problem(talk(text)), TooLong)

        texts = {line: row[CONTENT] for line, row in sheet.rows if row[CONTENT]}
        parts = {text: [*map(talk, passages_of(text, is_too_long))] for text in texts.values()}
        whole = self.recipe.hold_out(sheet, texts, {line: "no text" for line, _ in sheet.rows if line not in texts})
        line_of = {text: line for line, text in texts.items()}
        lines = [line_of[text] for text in whole.trained for _ in parts[text]]
        sides = (whole.trained, whole.groups), (whole.held_out, whole.held_out_groups)
        whole.trained, whole.held_out = (
            [self.redactor.stored(one) for text in side for one in parts[text]] for side, _ in sides
        )
        whole.groups, whole.held_out_groups = (
            [group for text, group in zip(*side, strict=True) for _ in parts[text]] for side in sides
        )
        talks = [one for own in parts.values() for one in own]
        notes = [f"The documents are learned as {len(talks):,} passages."]
        notes += self.redactor.identifier_notes(talks, self.recipe.is_built_in)
        whole.note = join_notes([*notes, *self.redactor.count_phrases(self.recipe, sheet, whole, lines)])
        return whole

    def from_conversations(self, sheet: Sheet) -> Examples:
        recipe, redactor = self.recipe, self.redactor
        read, left_out = self.read(sheet)
        sources = self.sources(sheet, read)
        units = sources.conversations if recipe.privacy and not recipe.protects_persons else {}
        # Such rows could belong to any conversation.
        left_out |= {line: missing_ids.REASON for line, key in units.items() if key == ""}
        read = {line: talk for line, talk in read.items() if line not in left_out}
        recipe.encoded.clear()
        found, remarks = {}, Counter[str]()
        for line, talk in read.items():
            try:
                messages, changes = self.fitted(talk)
            except Unlearnable as reason:
                left_out[line] = str(reason)
                continue
            found[line] = messages
            remarks.update(changes)
        talks = {line: read[line] for line in found}
        examples, line_of = recipe.hold_out(sheet, talks, left_out), {id(talk): line for line, talk in talks.items()}
        lines, held_lines = ([line_of[id(talk)] for talk in side] for side in (examples.trained, examples.held_out))
        stored = {line: redactor.stored(found[line]) for line in (*lines, *held_lines)}
        stored |= {line: as_part_of(units[line], stored[line]) for line in units.keys() & stored.keys()}
        examples.trained, examples.held_out = ([stored[line] for line in side] for side in (lines, held_lines))
        examples.sources = sources
        notes = self.notes(sheet, list(found.values()), remarks)
        notes += system_notes(read.values()) if self.context.system else ()
        examples.note = join_notes([*notes, *self.protect(sheet, examples, lines, found)])
        if not recipe.protects_persons:
            # A session that chooses record-level privacy evaluates no chat model.
            is_evaluated = not recipe.privacy or bool(recipe._spec.privacy)
            drop_trained_conversations(sheet, examples, lines, held_lines, is_evaluated)
        self.warn(sheet, {line: read[line] for line in stored if line not in examples.left_out}, held_lines)
        return examples

    def protect(self, sheet: Sheet, examples: Examples, lines: list[int], found: dict[int, list[Any]]) -> list[str]:
        """Prepare the redaction of the examples, and return the consent screen's lines on it."""
        notes = list(self.redactor.identifier_notes(found.values(), self.recipe.is_built_in))
        return notes + self.redactor.count_phrases(self.recipe, sheet, examples, lines)

    def sources(self, sheet: Sheet, talks: dict[int, Talk]) -> RowSources:
        return find_sources(self.recipe, sheet, talks)

    def notes(self, sheet: Sheet, talks: list[list[Any]], remarks: Counter[str]) -> list[str]:
        reads_authors = self.redactor.drops_rare_phrases and sheet.answers.get("author") != "none"
        return list(notes_on(sheet, talks, self.recipe.encoder, remarks, reads_authors))

    def warn(self, sheet: Sheet, talks: dict[int, Talk], held_lines: Sequence[int]) -> None:
        # A custom recipe may use further columns, and cannot declare a task.
        if self.recipe.is_built_in:
            warn_of_misreading(sheet, talks, set(held_lines))

    def read(self, sheet: Sheet) -> tuple[dict[int, Talk], dict[int, str]]:
        recipe, layout = self.recipe, self.context.layout
        if recipe.is_built_in:
            # A sheet is read again for a session with privacy, and a column that seems taken would be passed over.
            sheet.found.clear()
        person = recipe.group_column(sheet) if recipe.protects_persons else None
        read, left_out = conversations(
            sheet, person, bool(recipe.privacy), layout, expects_noise=self.context.expects_noise
        )
        if layout is None:
            sheet.refuse_unused_answers(sheet.refusals)
        return read, left_out

    def fitted(self, talk: Sequence[Any]) -> tuple[list[Any], list[str]]:
        """Return as much of a conversation as the base can learn, and the remarks on what it has lost."""
        messages = with_system(list(talk), self.context.system)
        if why := problem(messages):
            raise Unlearnable(why)
        forms = [(messages, list[str]())]
        forms += [(shorter, [GREETING])] if (shorter := without_greeting(messages)) else []
        reasons = []
        for form, remarks in forms:
            reasons.append(self.encoding_problem(form))
            if not reasons[-1]:
                return form, remarks
        for (form, remarks), reason in zip(forms, reasons, strict=True):
            ends = learned(form) if isinstance(reason, TooLong) else []
            if count := bisect_left(ends, True, key=lambda end: bool(self.encoding_problem(form[: end + 1]))):
                return form[: ends[count - 1] + 1], [*remarks, CUT]
        raise Unlearnable(str(reasons[0]))

    def encoding_problem(self, messages: list[Any]) -> str | None:
        """Explain why the base cannot learn a conversation, either as it is or with its surrogates."""
        # Each answer has a prompt of its own, so encoding all of a long conversation would take quadratic time.
        ends, count = learned(messages), FIRST_ANSWERS
        while count < len(ends):
            reason = self.recipe.length_problem(messages[: ends[count - 1] + 1])
            if isinstance(reason, TooLong):
                return TooLong.of(reason.length, reason.limit, is_partial=True)
            if reason:
                return reason
            count *= 2
        if (reason := self.recipe.length_problem(messages)) or not self.context.masks:
            return reason
        return self.recipe.length_problem(self.redactor.stored(messages))


def without_greeting(messages: list[Any]) -> list[Any] | None:
    """Drop the answers before the first question, as some templates require. Return None if there are none."""
    roles = [part.get("role") if isinstance(part, dict) else None for part in messages]
    first = roles.index("user") if "user" in roles else 0
    if "assistant" not in roles[:first]:
        return None
    kept = [part for index, part in enumerate(messages) if index >= first or roles[index] != "assistant"]
    tools = {"tools": messages[0]["tools"]} if roles[0] and "tools" in messages[0] else {}
    return [{**kept[0], **tools}, *kept[1:]] if tools else kept
