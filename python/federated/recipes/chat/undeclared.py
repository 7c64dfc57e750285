"""Makes the examples of a workload without a declared task, from conversations in any layout or from documents."""

from __future__ import annotations

import re
from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from ..._bases.loss_mask import Unlearnable
from ..._protect.detectors.site_patterns import slow_rows
from ..._read import Sheet
from ..._read.conversations.formats import conversations
from ..._read.conversations.id_columns import candidates, columns_of
from ..._read.conversations.messages import learned, problem
from ..._read.conversations.misreading import misreading_warnings
from ..._read.conversations.units import PERSON, stored_unit
from ..._read.example import Example, Report
from ..._read.file_sheet import FileSheet
from ..._read.findings import Findings
from ..._read.sheet import GROUP
from ..._read.split import Examples, RowSources, with_lines
from ..._read.text_files import CONTENT
from ...errors import FederatedError
from ..persons import person_key
from .encoding import TooLong
from .examples import ExampleMaker, Rows
from .report import notes_on
from .sources.conversations import ConversationFinder
from .sources.customers import with_customers, with_persons

GREETING = "Conversations whose opening greeting is skipped, because the base model's chat template does not allow it"
CUT = "Conversations that are too long, and keep only the answers that fit"

# The places at which to cut a document, best first. Digits around a space may be one phone number, which masking must
# see whole.
BOUNDARIES = (r"\n\s*\n", r"(?<=[^\W\d][.!?])\s|(?<=\u3002)", r"\n", r"(?<!\d)\s(?!\d)", r"\s", "")
# A longer text is cut without counting its tokens.
MAX_CHARACTERS = 100_000


class UndeclaredExampleMaker(ExampleMaker):
    def from_documents(self, sheet: FileSheet) -> Examples:
        """Split whole documents into the two sides, and then each document into passages."""
        if self.recipe.privacy and not self.recipe.protects_persons:
            raise FederatedError("with epsilon, documents need a workload with --group path, which protects each one")

        def is_too_long(text: str) -> bool:
            self.encoding.cache.clear()
            return isinstance(self.encoding_problem([{"role": "text", "content": text}]), TooLong)

        def passages(texts: Sequence[str], groups: Sequence[Any]) -> tuple[list[Example], list[Any]]:
            pairs = [(one, group) for text, group in zip(texts, groups, strict=True) for one in parts[text]]
            return [one for one, _ in pairs], [group for _, group in pairs]

        texts = {line: row[CONTENT] for line, row in sheet.rows if row[CONTENT]}
        left_out = {line: "no text" for line, _ in sheet.rows if line not in texts}
        left_out |= slow_rows(self.context.mask_patterns, texts.items())
        texts = {line: text for line, text in texts.items() if line not in left_out}
        data = self.recipe.hold_out(sheet, texts, left_out)
        parts = {}
        for line, row in (row for row in sheet.rows if row.line in texts):
            document = Example(line, [], person=person_key(row.get(sheet.found.get(GROUP, ""))))
            own = passages_of(texts[line], is_too_long)
            parts[texts[line]] = [replace(document, messages=[{"role": "text", "content": text}]) for text in own]
        data.trained, data.groups = passages(data.trained, data.groups)
        data.held_out, data.held_out_groups = passages(data.held_out, data.held_out_groups)
        data = with_lines(data, [one.line for one in (*data.held_out, *data.trained)])
        data, protection = self.redactor.protect(sheet, data)
        protection.findings.record_in(sheet)
        note = f"The documents are learned as {sum(map(len, parts.values())):,} passages."
        return replace(data, notes=[note, *protection.notes])

    def read(self, sheet: Sheet) -> tuple[Rows, Report]:
        recipe, layout = self.recipe, self.context.layout
        if recipe.is_built_in:
            # A sheet is read again for a session with privacy, and a column that seems taken would be passed over.
            sheet.found.clear()
        person = recipe.group_column(sheet) if recipe.protects_persons else None
        rows, left_out = conversations(
            sheet, person, bool(recipe.privacy), layout, expects_noise=self.context.expects_noise
        )
        if layout is None:
            sheet.refuse_unused_answers(sheet.refusals)
        return rows, Report(left_out)

    def identify(self, sheet: Sheet, rows: Rows, group: str | None) -> tuple[Rows, RowSources, Findings]:
        """Give the rows their keys and persons, and find their conversations."""
        spec = self.recipe.spec
        findings = Findings({key: sheet.found.get(key, "") for key in ("conversation", PERSON) if key in sheet.answers})
        if not rows:
            return rows, RowSources(), findings
        columns = columns_of(sheet, rows)
        unused = candidates(sheet, columns)
        if "role" in sheet.found:
            sources = RowSources(conversation_key=stored_unit(sheet.layout))
        else:
            finder = ConversationFinder(sheet, rows, columns, unused, self.context, bool(spec.privacy))
            rows, sources, on_units = finder.find()
            # A person includes their conversations, so nobody needs to settle those.
            findings += replace(on_units, notes=[], doubts=[]) if spec.privacy_unit == "person" else on_units
        rows, on_persons = with_persons(rows, group, self.context, sheet, columns)
        sources, on_customers = with_customers(sources, self.context, sheet, columns, unused)
        return rows, sources, findings + on_persons + on_customers

    def fitted(self, messages: list[Any]) -> tuple[list[Any], list[str]]:
        """Return as much of a conversation as the base can learn, and the remarks on what it has lost."""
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

    def describe(self, sheet: Sheet, rows: Rows, remarks: Counter[str]) -> Report:
        reads_authors = self.redactor.drops_rare_phrases and sheet.answers.get("author") != "none"
        talks = [example.messages for example in rows.values()]
        return notes_on(sheet, talks, self.encoding.encoder, remarks, reads_authors)

    def warnings(self, sheet: Sheet, rows: Rows, held_lines: Sequence[int]) -> Iterable[str | None]:
        # A custom recipe may use further columns, and cannot declare a task.
        return misreading_warnings(sheet, rows, set(held_lines)) if self.recipe.is_built_in else ()


def without_greeting(messages: list[Any]) -> list[Any] | None:
    """Drop the answers before the first question, as some templates require. Return None if there are none."""
    roles = [part.get("role") if isinstance(part, dict) else None for part in messages]
    first = roles.index("user") if "user" in roles else 0
    if "assistant" not in roles[:first]:
        return None
    kept = [part for index, part in enumerate(messages) if index >= first or roles[index] != "assistant"]
    tools = {"tools": messages[0]["tools"]} if roles[0] and "tools" in messages[0] else {}
    return [{**kept[0], **tools}, *kept[1:]] if tools else kept


def passages_of(text: str, is_too_long: Callable[[str], bool]) -> Iterator[str]:
    """Divide a document into passages that fit the model's length."""
    if len(text) < 4 or (len(text) <= MAX_CHARACTERS and not is_too_long(text)):
        yield text
        return
    for pattern in BOUNDARIES:
        if cuts := [match.end() for match in re.compile(pattern).finditer(text, len(text) // 4, 3 * len(text) // 4)]:
            break
    cut = min(cuts, key=lambda place: abs(2 * place - len(text)))
    for part in (text[:cut].rstrip(), text[cut:].lstrip()):
        yield from passages_of(part, is_too_long)
