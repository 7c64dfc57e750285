"""Compares exported SQL functions with predict(), and a linear one with the same formula written by hand."""

import json
import sys
import warnings
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import psycopg
from federated._local.cluster import Cluster
from federated._use.exports.sql.script import sql_script
from federated._use.exports.sql.syntax import identifier, literal, number
from federated._use.predictors.table import TablePredictor

from lib.published import show
from quality import datasets
from quality.federation import examples_of, train
from quality.options import common_parser, start_run
from quality.sources import FOLDERS
from quality.tables import drafted

TABLES = ("heart", "adult", "concrete", "gusto", "taiwan", "motorcycle")
TOLERANCE = 1e-6
Database = psycopg.Connection[Any]


def trained(split: datasets.Split, hidden: int) -> TablePredictor:
    training = drafted(split)
    training["options"]["hidden"] = hidden
    predictor = TablePredictor(training)
    predictor.net = train(training, {name: examples_of(training, rows, name) for name, rows in split.sites.items()}, 0, rounds=2)
    return predictor


def load(database: Database, predictor: TablePredictor, rows: pd.DataFrame) -> None:
    """Create the function, and a table with the types that a site would choose."""
    columns = predictor.schema.input_columns
    types = ", ".join(f"{identifier(column.name)} {'text' if column.classes else 'float8'}" for column in columns)
    database.execute(f"DROP FUNCTION IF EXISTS model; DROP TABLE IF EXISTS tested; CREATE TABLE tested (line integer, {types})")
    database.execute(sql_script(predictor, "model", None, {}))
    with database.cursor().copy("COPY tested FROM STDIN") as copy:
        for line, row in enumerate(rows[predictor.schema.inputs].itertuples(index=False)):
            copy.write_row([line, *(None if cell in ("", "?", "NA") else cell.removesuffix(".0") for cell in row)])


def difference(database: Database, predictor: TablePredictor, rows: pd.DataFrame) -> float:
    """Return the largest difference from predict(), which is infinite if they refuse different rows."""
    name = predictor.class_names[-1] if predictor.class_names else None
    result = f"(r.probabilities -> {literal(name)})::float8" if name else "r.prediction"
    ours = np.array(database.execute(f"SELECT {result} FROM tested t, model(t) r ORDER BY line").fetchall(), float)[:, 0]
    theirs = predictor.predict(rows)[f"p({name})" if name else predictor.target].to_numpy(float)
    return float(np.nanmax(abs(ours - theirs))) if (np.isnan(ours) == np.isnan(theirs)).all() else np.inf


def microseconds(database: Database, query: str, rows: int) -> float:
    """Return the server's CPU time for a row, in the fastest of three runs."""
    database.execute(f"DROP TABLE IF EXISTS timed; CREATE UNLOGGED TABLE timed AS SELECT t.* FROM generate_series(0, {rows - 1}) n"
                     " JOIN tested t ON line = n % (SELECT count(*) FROM tested)")
    database.execute("VACUUM ANALYZE timed")
    clock, times = Path(f"/proc/{database.info.backend_pid}/schedstat"), []
    for _ in range(3):
        start = int(clock.read_text().split()[0])
        database.execute(query)
        times.append(int(clock.read_text().split()[0]) - start)
    return min(times) / 1000 / rows


def by_hand(predictor: TablePredictor) -> str:
    """Write the probability from the model's coefficients. It handles NULL, but checks and clamps nothing."""
    coefficients = (number(row["coefficient"]) for row in predictor.coefficients())
    terms = [next(coefficients)]
    for column in predictor.schema.input_columns:
        name = identifier(column.name)
        if column.classes:
            whens = " ".join(f"WHEN {literal(str(value))} THEN {next(coefficients) if index else 0}" for index, value in enumerate(column.values))
            terms.append(f"CASE {name} {whens} ELSE {next(coefficients)} END")
        else:
            terms.append(f"coalesce({next(coefficients)} * {name}, {next(coefficients)})")
    return f"1 / (1 + exp(-({' + '.join(terms)})))"


def measure(database: Database, split: datasets.Split, hidden: int, rows: int) -> dict[str, float]:
    load(database, predictor := trained(split, hidden), split.test)
    query = f"SELECT avg(r.{'probability' if predictor.class_names else 'prediction'}) FROM timed t, model(t) r"
    figures = {"largest difference": difference(database, predictor, split.test), "µs a row": microseconds(database, query, rows)}
    return figures if hidden else {**figures, "µs by hand": microseconds(database, f"SELECT avg({by_hand(predictor)}) FROM timed", rows)}


def main() -> int:
    given, results, cluster = start_run(common_parser(__doc__)), {}, Cluster()
    warnings.simplefilter("ignore", UserWarning)
    try:
        with psycopg.connect(cluster.dsn(), autocommit=True, options="-c max_parallel_workers_per_gather=0") as database:
            for name in TABLES[:1] if given.quick else TABLES:
                split = getattr(datasets, name)(given.data / FOLDERS.get(name, name), np.random.default_rng(0))
                results[datasets.TITLES[name]] = measure(database, split, 64, 5000)
                if name == "heart":
                    results["Heart Disease, linear"] = measure(database, split, 0, 10_000 if given.quick else 1_000_000)
    finally:
        cluster.close()
    show(given.results, "predict", results)
    (given.results / "predict.json").write_text(json.dumps(results, indent=2) + "\n")
    return int(any(figures["largest difference"] > TOLERANCE for figures in results.values()))


if __name__ == "__main__":
    sys.exit(main())
