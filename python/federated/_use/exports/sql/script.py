"""Writes the script that creates or replaces a model's function."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import replace

from ...._read import Sheet
from ...._util.text import shell_words
from ....errors import FederatedError
from ....recipes.table.cells import ABSENT
from ...predictors.table import TablePredictor
from .body import Body
from .syntax import NAME_BYTES, dollar_quoted, identifier, literal

SUFFIX = "_predict"
TITLE = "-- A model as a function for PostgreSQL."
SCRIPT = """\
{title} Load it with: psql -v ON_ERROR_STOP=1 -f FILE DATABASE
--
-- PUBLIC cannot execute the function; grant EXECUTE to the roles that need it.
-- Every role that can connect to the database can read the weights, because they are in pg_proc.
BEGIN;
SET LOCAL client_encoding = 'UTF8';

DO {guard};

CREATE OR REPLACE FUNCTION {function}
RETURNS TABLE ({columns})
LANGUAGE {language} STABLE PARALLEL SAFE ROWS 1
AS {body};

COMMENT ON FUNCTION {function} IS {comment};
REVOKE ALL ON FUNCTION {function} FROM PUBLIC;
COMMIT;
"""
GUARD = """\
BEGIN
  IF EXISTS (SELECT FROM pg_catalog.pg_proc p JOIN pg_catalog.pg_namespace n ON n.oid = p.pronamespace
             WHERE p.proname = {name} AND n.nspname = {schema}
               AND strpos(pg_catalog.obj_description(p.oid, 'pg_proc'), {mark}) IS DISTINCT FROM 1) THEN
    RAISE duplicate_function USING
      MESSAGE = format('function %I already exists, and is not an export of this workload or tenant', {name}),
      HINT = 'Export the model with another --name or --schema.';
  END IF;
END"""


def default_name(workload: str) -> str:
    """Return a function name that needs no quotes."""
    name = re.sub("[^a-z0-9]+", "_", workload.lower()).strip("_") or "model"
    return ("model_" * name[0].isdigit() + name)[: NAME_BYTES - len(SUFFIX)] + SUFFIX


def table_of(predictor: TablePredictor, answers: Mapping[str, str]) -> Sheet:
    """Return a sheet without rows that has the site's answers, and its name for each input."""
    sheet, inputs = Sheet([], [], {**predictor.site_answers, **answers}), dict[str, str]()
    for name in predictor.schema.inputs:
        sheet.found[name] = place = "" if sheet.answers.get(name) == ABSENT else sheet.answers.get(name, name)
        if not place and sheet.answers.get(name) != ABSENT:
            option = shell_words("--answer", f"{name}=COLUMN")
            raise FederatedError(f'the input "{name}" needs a column name; pass {option}')
        if place and (other := inputs.setdefault(identifier(place), name)) != name:
            raise FederatedError(
                f'the inputs "{other}" and "{name}" would be the same column, whose name has at most {NAME_BYTES}'
                " bytes; name another one with --answer INPUT=COLUMN"
            )
    return sheet


def sql_script(predictor: TablePredictor, name: str, schema: str | None, answers: Mapping[str, str]) -> str:
    """Return the script. `answers` add to the site's maps and column names."""
    for what, given in (("function", name), ("schema", schema)):
        if given is not None and not 0 < len(given.encode()) <= NAME_BYTES:
            raise FederatedError(f'the name of the {what} is "{given}", but must have 1 to {NAME_BYTES} bytes')
    sheet, origin = table_of(predictor, answers), predictor.origin
    body = Body(predictor.schema, predictor.formula, sheet)
    replace(sheet, answers=answers).refuse_unused_answers()
    # Later exports recognize this one by the mark, so it must never change.
    tenant = f" for tenant {json.dumps(origin['tenant'])}" if "tenant" in origin else ""
    mark = f"Federated model {json.dumps(origin.get('workload', ''))}{tenant},"
    comment = f"{mark} version {origin.get('version', 'unknown')}, digest {origin.get('digest', 'unknown')}."
    if origin.get("digest") == "tuned":
        comment += " It was tuned on local data, and has no privacy guarantee."
    place = "current_schema()" if schema is None else literal(schema)
    return SCRIPT.format(
        title=TITLE,
        guard=dollar_quoted(GUARD.format(name=literal(name), schema=place, mark=literal(mark))),
        function=".".join(identifier(part) for part in (schema, name) if part) + "(anyelement)",
        columns=", ".join(f"{result.name} {result.type}" for result in body.results()),
        language=body.language,
        body=dollar_quoted(body.text()),
        comment=literal(f"{comment} Predicts {predictor.target} from {', '.join(filter(None, body.places))}."),
    )
