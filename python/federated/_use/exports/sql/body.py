"""Writes the body of the function, which reads the cells, computes the scores and returns the result.

A linear model is a query, which PostgreSQL inlines into its caller. A network is PL/pgSQL, so that its many weights are
parsed once for a connection and not once for a query.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import batched
from typing import NamedTuple

import numpy as np

from ...._read import Sheet
from ...._read.cells import Array
from ....recipes.table.formula import MAX_EXPONENT, Formula, Term
from ....recipes.table.schema import Schema
from .cells import UNKNOWN, CellSource, NumberInput, SqlInput, input_class, json_source, typed_source
from .syntax import array, case, identifier, literal, number, truncated

# With more terms, planning an inlined query costs more than it saves.
MAX_INLINED_TERMS = 200
# SQL functions take at most 100 arguments.
PAIRS_PER_CALL = 50
REQUIRE_COLUMNS = """\
  FOREACH needed IN ARRAY ARRAY[{}]::text[] LOOP
    IF NOT cells ? needed THEN
      RAISE undefined_column USING MESSAGE = format('the model needs the column %I', needed),
        HINT = 'If it has another name, export the model with --answer INPUT=COLUMN.';
    END IF;
  END LOOP;"""


class Variable(NamedTuple):
    name: str
    type: str
    value: str


def exp(exponent: str) -> str:
    return f"exp(least(greatest({exponent}, -{MAX_EXPONENT}), {MAX_EXPONENT}))"


def by_class(term: Term) -> Array:
    """Return a row of units for an unknown class, a missing one, and each known one."""
    return np.vstack([term.missing, term.missing, term.values])


class Lines(NamedTuple):
    """Describes a number's term as `intercepts + slopes * distance`, with a row for each piece between its edges."""

    distance: str
    edges: Array
    intercepts: Array
    slopes: Array


def lines_of(cell: NumberInput, term: Term) -> Lines:
    # The distance from a number other than 0 is never so small that a product underflows, which is an error.
    origin = cell.low or cell.high
    knots = cell.low + (np.asarray(term.knots) + 1) / 2 * (cell.high - cell.low) - origin
    slopes = np.diff(term.values, axis=0) / np.diff(knots)[:, None]
    intercepts = term.values[:-1] - slopes * knots[:-1, None]
    return Lines(f"({cell.clamped()} - {number(origin)})", knots[1:-1], intercepts, slopes)


def linear_term(cell: SqlInput, term: Term, unit: int) -> str:
    if not isinstance(cell, NumberInput):
        return f"{array(by_class(term)[:, unit], UNKNOWN)}[{cell.name}]"
    lines = lines_of(cell, term)
    line = f"{number(lines.intercepts[0, unit])} + {number(lines.slopes[0, unit])} * {lines.distance}"
    return case([(cell.is_missing, number(term.missing[unit]))], line)


def indexed_term(cell: SqlInput, term: Term) -> tuple[list[Variable], str]:
    """Return the variables that locate a cell's weights, and what the cell adds to the unit with the index `unit`."""
    units, start, distance = len(term.missing), f"{cell.name}_start", f"{cell.name}_distance"
    if not isinstance(cell, NumberInput):
        row = f"({cell.name} - ({UNKNOWN}))"
        return [Variable(start, "integer", f"{units} * {row}")], f"{array(by_class(term).flat)}[{start} + unit]"
    lines = lines_of(cell, term)
    row = case([(cell.is_missing, 0)], f"1 + width_bucket({distance}, {array(lines.edges)})" if len(lines.edges) else 1)
    intercepts, slopes = array([*term.missing, *lines.intercepts.flat]), array([*np.zeros(units), *lines.slopes.flat])
    variables = [Variable(distance, "float8", lines.distance), Variable(start, "integer", f"{units} * {row}")]
    return variables, f"{intercepts}[{start} + unit] + {slopes}[{start} + unit] * {distance}"


class Body:
    """Writes a model as SQL. `sheet.found` has the table's name for each input, or "" if it has no such column."""

    def __init__(self, schema: Schema, formula: Formula, sheet: Sheet) -> None:
        if formula.response == "softmax":
            # Scores relative to the first class save its sum.
            identity = np.eye(len(formula.output))
            formula = formula.transformed(identity[1:] - identity[0])
        self.schema, self.formula = schema, formula
        self.is_query = not formula.output.size and len(formula.terms) * len(formula.bias) <= MAX_INLINED_TERMS
        self.language = "sql" if self.is_query else "plpgsql"
        self.places = [sheet.found[name] for name in schema.inputs]
        self.inputs = [
            input_class(column)(schema, column, sheet, self.source(index), f"x{index}")
            for index, column in enumerate(schema.input_columns)
        ]
        self.scores = [f"score{k}" if self.is_query else f"scores[{k + 1}]" for k in range(len(formula.output))]

    def source(self, index: int) -> CellSource:
        if not self.places[index]:
            return CellSource("NULL::text", [])
        return typed_source(f"cell{index}") if self.is_query else json_source("cells", self.places[index])

    def values(self) -> list[Variable]:
        return [Variable(cell.name, cell.type, cell.value()) for cell in self.inputs]

    def refusal(self) -> Variable:
        empty = (" AND ".join(cell.is_missing for cell in self.inputs), "'all inputs are missing'")
        return Variable("refusal", "text", case([*(one for cell in self.inputs for one in cell.refusals()), empty]))

    def softmax(self) -> Iterator[Variable]:
        if self.formula.response == "softmax":
            yield Variable("top", "float8", f"greatest(0, {', '.join(self.scores)})")
            yield Variable("total", "float8", " + ".join(exp(f"{score} - top") for score in ["0", *self.scores]))

    def class_results(self) -> list[Variable]:
        classes = list(zip(["0", *self.scores], map(literal, self.schema.class_names), strict=True))
        pairs = [f"{name}, {exp(f'{score} - top')} / total" for score, name in classes]
        calls = map(", ".join, batched(pairs, PAIRS_PER_CALL, strict=False))
        return [
            Variable("prediction", "text", case(classes, subject="top")),
            Variable("probability", "float8", "1 / total"),
            Variable("probabilities", "jsonb", " || ".join(f"jsonb_build_object({call})" for call in calls)),
        ]

    def number_results(self) -> list[Variable]:
        value = exp(self.scores[0]) if self.formula.response == "exp" else self.scores[0]
        value = "least(greatest({}, {}), {})".format(value, *map(number, self.formula.bounds))
        if self.schema.target_column.is_date:
            days = f"least(greatest({value} - 1, 0), date '9999-12-31' - date '0001-01-01')::integer"
            prediction = Variable("prediction", "date", f"date '0001-01-01' + {days}")
        else:
            prediction = Variable("prediction", "float8", value)
        return [prediction]

    def results(self) -> list[Variable]:
        """Return the function's result columns."""
        results = self.class_results() if self.formula.response == "softmax" else self.number_results()
        caveats = [
            [("true" if value is None else f"{self.inputs[column].name} = {value + 1}", literal(text))]
            for text, column, value in self.formula.caveats
        ]
        remarks = ",\n    ".join(map(case, [*(cell.remarks() for cell in self.inputs), *caveats]))
        return [
            *(result._replace(value=case([("refusal IS NULL", result.value)])) for result in results),
            Variable("note", "text", f"coalesce(refusal, nullif(array_to_string(ARRAY[{remarks}], '; '), ''))"),
        ]

    def text(self) -> str:
        return self.query() if self.is_query else self.block()

    def query(self) -> str:
        scores = []
        for unit, name in enumerate(self.scores):
            terms = (linear_term(cell, term, unit) for cell, term in zip(self.inputs, self.formula.terms, strict=True))
            scores.append(Variable(name, "float8", "\n    + ".join([number(self.formula.bias[unit]), *terms])))
        # If the table lacked a column, ($1).name would call the function of that name, and the alias would be the row.
        alias = next(name for n in range(len(self.places) + 1) if (name := f"input{n}") not in self.places)
        cells = ", ".join(f"{identifier(place)} AS cell{index}" for index, place in enumerate(self.places) if place)
        query = f"SELECT {cells} FROM (SELECT ($1).*) {alias}"
        for step in (self.values(), [self.refusal(), *scores]):
            # OFFSET 0 keeps the planner from repeating an expression wherever its name is used.
            query = f"SELECT *,{select_list(step)}\nFROM ({query}) step OFFSET 0"
        for variable in self.softmax():
            query = f"SELECT *,{select_list([variable])}\nFROM ({query}) step" + " OFFSET 0" * (len(scores) > 1)
        return f"SELECT{select_list(self.results())}\nFROM ({query}) step"

    def block(self) -> str:
        terms = [indexed_term(cell, term) for cell, term in zip(self.inputs, self.formula.terms, strict=True)]
        before = [*self.values(), self.refusal(), *(variable for variables, _ in terms for variable in variables)]
        after, count = list(self.softmax()), len(self.scores)
        # The first units are the scores themselves, and the others add to them.
        outputs = zip(self.scores, self.formula.output, strict=True)
        added = [
            f"      {score} := {score} + {array(row, count + 1)}[unit] * sum;" for score, row in outputs if row.size
        ]
        lines = [
            # PL/pgSQL would remember the types of a row's fields, and fail once a connection passes other ones.
            "DECLARE\n  cells jsonb := to_jsonb($1);\n  needed text;\n  sum float8;\n  scores float8[];",
            *(f"  {variable.name} {variable.type};" for variable in [*before, *after]),
            "BEGIN",
            REQUIRE_COLUMNS.format(", ".join(literal(truncated(place)) for place in self.places if place)),
            *assignments(before),
            f"  FOR unit IN 1..{len(self.formula.bias)} LOOP",
            "\n      + ".join([f"    sum := {array(self.formula.bias)}[unit]", *(term for _, term in terms)]) + ";",
            f"    IF unit <= {count} THEN\n      scores[unit] := sum;\n    ELSIF sum > 0 THEN",
            *added,
            "    END IF;\n  END LOOP;",
            *assignments([*after, *self.results()]),
            "  RETURN NEXT;\nEND",
        ]
        return "\n".join(lines)


def select_list(variables: Iterable[Variable]) -> str:
    return ",".join(f"\n  {variable.value} AS {variable.name}" for variable in variables)


def assignments(variables: Sequence[Variable]) -> list[str]:
    return [f"  {variable.name} := {variable.value};" for variable in variables]
