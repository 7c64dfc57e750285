"""Follows docs/examples/regression.md from the published TCGA-BRCA files to its table and its forest plot."""

import re
import subprocess
import sys

import pytest
from support.coordinator import token, url  # noqa: F401 - a fixture
from support.waiting import while_running
from test_hospitals import HEART, MANUAL, command_in
from test_join import fed, said

import federated
from federated._util import program

PAGE = MANUAL.with_name("regression.md")
FILES = [HEART.parent / "tables" / name for name in ("brca.csv.gz", "brca-split.csv.gz")]


@pytest.mark.skipif(not FILES[0].exists(), reason="FEDERATED_DATA names no folder with the TCGA-BRCA data")
def test_six_regions(cluster, url, tmp_path):  # noqa: F811
    def creator(start):
        words = [tmp_path / word if word.endswith((".csv", ".html")) else word for word in command_in(PAGE, start)]
        return said(fed(tmp_path, *words, "--dsn", cluster.dsn("alice")))

    subprocess.run([sys.executable, PAGE.parents[2] / "examples/survival/data.py", *FILES], cwd=tmp_path, check=True)
    assert "until died = yes, stratified by site, with 7 terms." in creator("workload create")
    admin, options = federated.connect(url=url, token=token(cluster, "root", "admin")), command_in(PAGE, "join")[3:5]
    codes = {file: admin.invite("brca", f"brca-{file.stem}") for file in tmp_path.glob("*.csv")}
    sites = [fed(tmp_path, "join", url, file, "--yes", *options, code=code) for file, code in codes.items()]
    try:
        while_running(sites, lambda: sum(row["ready"] for row in admin.islands("brca")) == 6)
        watched = program.run(*command_in(PAGE, "session start"), "--watch", "--dsn", cluster.dsn("alice"))
    finally:
        for site in sites:
            site.terminate()
            site.wait()
    table, _ = creator("ask"), creator("model report")
    assert table in PAGE.read_text() and "the fit converged" in watched
    plot = re.search("<svg.*?</svg>", (tmp_path / "report.html").read_text())[0]
    assert plot == (PAGE.parents[1] / "images/forest.svg").read_text().strip()
