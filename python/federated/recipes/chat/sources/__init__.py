"""Finds the conversation and the person behind each row, for the split, for clipping and for redaction's counts."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from ...._data import Sheet
from ...._data.conversations.formats import Talk
from ...._data.conversations.id_columns import IdColumn, candidates, columns_of
from ...._data.conversations.units import PERSON, stored_unit
from ...examples import RowSources
from ...recipe import Recipe
from .conversations import ConversationFinder
from .customers import rows_per_person, split_by_person, with_counted_columns


def find_sources(recipe: Recipe, sheet: Sheet, talks: Mapping[int, Talk]) -> RowSources:
    """Return the sources of the rows, record the choices in the layout, and set the origins for the split."""
    context = recipe._site_context
    recipe.group_column(sheet)
    sheet.found.update({key: sheet.found.get(key, "") for key in ("conversation", PERSON) if key in sheet.answers})
    if not talks:
        return RowSources()
    columns = columns_of(sheet, talks)
    unused = candidates(sheet, columns)
    if "role" in sheet.found:
        sources = RowSources(conversation_key=stored_unit(sheet.layout))
    else:
        # A person includes their conversations, so nobody needs to settle those.
        view = replace(sheet, notes=[], doubts=[]) if recipe._spec.privacy_unit == "person" else sheet
        sources = ConversationFinder(view, talks, columns, unused, context, bool(recipe._spec.privacy)).sources()
    return with_customers(sources, recipe, sheet, talks, columns, unused)


def with_customers(
    sources: RowSources,
    recipe: Recipe,
    sheet: Sheet,
    talks: Mapping[int, Talk],
    columns: Mapping[str, IdColumn],
    unused: list[IdColumn],
) -> RowSources:
    """Add the persons behind the rows to their conversations."""
    context = recipe._site_context
    if recipe.group_column(sheet) is None:
        split_by_person(sheet, talks, columns, context.layout)
    others = [one for one in unused if one.name != sources.conversation_key]
    if context.redacts:
        sources = with_counted_columns(sources, sheet, columns, others, context.layout)
    return replace(
        sources,
        customer_columns=[one.name for one in others if one.names_customers and one.repeats],
        rows_per_person=rows_per_person(sheet, columns, others),
    )
