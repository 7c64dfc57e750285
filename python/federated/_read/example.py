"""Defines the one type that a chat model's row has from the file to its tokens, and the report of each step."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, overload

from .findings import Findings

Message = dict[str, Any]


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class Example(Sequence[Message]):
    """Holds a row, or the rows of one conversation. A step that changes it returns a copy.

    The manual promises a user's recipe that it is an immutable sequence of its messages.
    """

    # The line in the file. A conversation of several rows has that of its first.
    line: int
    messages: list[Message]
    # A declared task's inputs and then its answer, by their declared names, as the unprotected messages spell them.
    cells: Mapping[str, str] = field(default_factory=dict)
    # The held-out split hashes this, unless the row has a group. It is a stored format.
    key: Sequence[str] = ()
    # The ID in the group column, or else in the column that the site has named for persons. Empty if there is none.
    person: str = ""
    # Record-level privacy samples and clips the examples of one conversation together. None if this one is alone.
    conversation: Hashable = None
    # The messages before a helpdesk's rules cleaned them. Keys come from these, so no change in cleaning moves a row.
    raw: Sequence[Any] = ()
    # In a message log, the lines of the customer's messages.
    customer_lines: Sequence[int] = ()

    # Only a protected example has the remaining fields.
    unprotected: Example | None = None
    # The surrogates and placeholders in the messages, as they are spelled.
    replacements: frozenset[str] = frozenset()
    # The token sequences, if the protection decides which tokens get a loss.
    tokens: Sequence[Any] | None = None
    # For each sequence, the token positions of the words whose loss is limited.
    limited: Sequence[Sequence[range]] = ()
    # If true, these words are not taught even if the model in training expects them.
    bars_limited: bool = False
    # The identifiers in the answer that are learned as they are, because they are frequent or public.
    freed_codes: Collection[str] = ()
    # Whether the answer has a placeholder that the input lacks. No model's answer to this row counts as right.
    hides_value: bool = False
    # The protection that draws this example anew for each training step.
    protection: Any = None

    @classmethod
    def of(cls, messages: Sequence[Message]) -> Example:
        """Return an example as it is, or make one of a plain list of messages, which has no line in a file."""
        return messages if isinstance(messages, Example) else cls(0, list(messages))

    @property
    def original(self) -> Example:
        """The example before any protection."""
        return self if self.unprotected is None else self.unprotected

    def protected(self, messages: list[Message], tokens: Sequence[Any] | None = None, **fields: Any) -> Example:
        """Return a copy with other messages, which remembers the original. Earlier tokens do not apply to them."""
        return replace(self, messages=messages, unprotected=self.original, tokens=tokens, **fields)

    @overload
    def __getitem__(self, index: int) -> Message: ...

    @overload
    def __getitem__(self, index: slice) -> list[Message]: ...

    def __getitem__(self, index: int | slice) -> Message | list[Message]:
        return self.messages[index]

    def __iter__(self) -> Iterator[Message]:
        return iter(self.messages)

    def __len__(self) -> int:
        return len(self.messages)

    def __eq__(self, other: object) -> bool:
        return self.messages == (other.messages if isinstance(other, Example) else other)

    def __repr__(self) -> str:
        """Show only the messages, because the other fields of a protected example have its unredacted texts."""
        return f"Example({self.messages!r})"


@dataclass
class Report:
    """Says why a step left out each line, what the consent screen should note, and what it found in the sheet."""

    left_out: dict[int, str] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)
    findings: Findings = field(default_factory=Findings)
