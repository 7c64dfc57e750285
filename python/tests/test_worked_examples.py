"""Runs two pages of docs/examples/: finance.md in the shell that README.md sets up, and documents.md's script."""

import gzip
import json
import lzma
import os
import re
from contextlib import closing
from pathlib import Path

import pandas as pd
import pytest
from support.coordinator import TREE, free_port, own_home  # noqa: F401 - a fixture
from support.guides import bash, watched, workspace  # noqa: F401 - a fixture
from test_serve import manual

from federated._local.fed_serve.trial import TrialCoordinator
from federated._read.text_files import CONTENT, read_texts

TAIWAN = Path(os.environ.get("FEDERATED_DATA", "/nowhere"), "tables/taiwan.csv.gz").absolute()


def blocks(page: str) -> str:
    return "".join(re.findall(r"test_worked_examples.py -->\n```sh\n(.*?)```", (TREE / page).read_text(), re.DOTALL))


@pytest.mark.slow
@pytest.mark.skipif(not TAIWAN.exists(), reason="FEDERATED_DATA names no folder with the Taiwan credit data")
def test_lenders_score_in_sql_as_well_as_a_pooled_model() -> None:
    from sklearn.ensemble import HistGradientBoostingClassifier
    from sklearn.metrics import roc_auc_score

    Path("data.csv").write_bytes(gzip.decompress(TAIWAN.read_bytes()))
    connect = manual("export PGHOST", "examples/README.md").splitlines()[1]
    page = watched(blocks("docs/examples/finance.md")).replace("--watch", "--watch --rounds 2")
    # The comparison with training alone would take longer than the session.
    page = page.replace("$site.code --yes", "$site.code --yes --compare no")
    export = "psql lender --csv -c 'SELECT * FROM customers NATURAL JOIN scores' >scores.csv"
    with closing(TrialCoordinator(Path("trial"), "127.0.0.1", free_port(), "127.0.0.1")) as trial:
        # A long temporary path moves the socket out of the trial's folder.
        connect = connect.replace("$PWD/trial/socket", str(trial.socket))
        output = bash(f"{connect}\n{page}{export}".replace("7432", str(trial.port)))
    assert "band | count | predicted | observed" in output

    scored = pd.read_csv("scores.csv", index_col="id")
    pooled = pd.concat(pd.read_csv(f"{name}.csv", index_col="id") for name in ("starter", "classic", "premium"))
    assert (len(pooled), len(scored)) == (16000, 4000) and pooled.index.intersection(scored.index).empty
    outcomes = pooled.pop("defaulted")
    baseline = HistGradientBoostingClassifier(random_state=0).fit(pooled, outcomes)
    expected = roc_auc_score(scored["defaulted"], baseline.predict_proba(scored[pooled.columns])[:, 1])
    assert roc_auc_score(scored["defaulted"], scored["risk"]) > expected - 0.03


@pytest.mark.parametrize("file", ["CUADv1.json", "cuad.jsonl.xz"])
def test_contracts_keep_their_labels(file: str) -> None:
    clauses = ("Audit Rights", "Cap On Liability", "Insurance")
    published, rows = [], []
    for number in range(14):
        text, present = f"§ {number}", clauses[number % 3]
        questions = [{"id": f"A__B__{one}", "answers": [{"text": text}] if one == present else []} for one in clauses]
        published.append({"paragraphs": [{"context": text, "qas": questions}]})
        rows.append(json.dumps({"text": text, **dict.fromkeys(clauses, "No"), present: "Yes"}))
    Path("CUADv1.json").write_text(json.dumps({"data": published}))
    Path("cuad.jsonl.xz").write_bytes(lzma.compress("\n".join(rows).encode()))

    bash(blocks("docs/examples/documents.md").replace("CUADv1.json", file))
    assert Path("ash/contracts.csv").read_text().endswith("ce\nfiles/10.pdf,no,yes,no\nfiles/13.docx,no,yes,no\n")
    assert [row[CONTENT] for _, row in read_texts(Path("ash/contracts.csv"), (), {}).rows] == ["§ 10", "§ 13"]
    assert (len(list(Path().glob("new/*"))), len(list(Path().glob("*/files/*")))) == (10, 4)
