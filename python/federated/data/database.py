"""A query on the site's own database."""

from __future__ import annotations

from collections.abc import Mapping

import psycopg
from psycopg.rows import dict_row

from ..errors import FederatedError
from .sheet import Row, Sheet


def query(sql: str, answers: Mapping[str, str]) -> Sheet:
    """Its rows. The database is the one that PGHOST, PGSERVICE, PGPASSFILE and the like name, and stays as it is."""
    try:
        with psycopg.connect(row_factory=dict_row) as connection:
            # Not with `options`, which would replace PGOPTIONS and with it a role or a setting for row security.
            connection.execute("SET default_transaction_read_only = on")
            connection.commit()
            rows = [Row(line, row) for line, row in enumerate(connection.execute(sql.encode()), 1)]
    except psycopg.Error as error:
        raise FederatedError(f"the query failed: {str(error).strip()}") from None
    return Sheet(list(rows[0].values) if rows else [], rows, answers)
