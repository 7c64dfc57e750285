"""Compares the manual's table of downgrades with the safeguards that set a folder's requires_fed."""

import os
import re
from pathlib import Path

from federated._site.safeguards import SAFEGUARDS

PAGE = Path(os.environ.get("FEDERATED_TREE", Path(__file__).parents[2]), "docs/reference/upgrades.md")
# The words by which the table describes each safeguard.
WORDS = {
    "consent to changes": "has seen a consent screen",
    "bounds": "has bounds",
    "record-level privacy": "has record-level privacy",
    "shared epsilon": "`--max-epsilon` in a workload without an epsilon",
    "own epsilon": "`--max-epsilon` below its workload's",
    "agreed epsilon": "higher epsilon than it has approved",
    "record-level noise only": "`--require record-noise`",
    "validate only": "only validates",
    "withheld missing cells": "withholds its counts of missing cells",
    "withheld label counts": "withholds its label counts",
    "demand for noise": "a demand for noise",
    "limits on metrics": "limits on metrics",
    "agreed contents": "or its consent",
    "masking": "trains `chat`",
    "redaction": "redacts",
    "redaction by field": "redacts a declared task",
    "internal notes": "trains `chat`",
    "layout of a message log": "the layout of a message log",
    "rules for conversations": "has accepted [its reading]",
    "conversations and persons": "what identifies a conversation or a person",
    "small cells": "or `regression`",
    "small cells in persons": "has a group column",
    "tenants": "has tenants",
}


def test_the_table_has_each_safeguard_in_the_row_of_its_release():
    section = PAGE.read_text().partition("\n## Downgrade a site\n")[2]
    rows = {release: site for site, release in re.findall(r"^\| (.*?) \| (\d+\.\d+\.\d+) \|", section, re.M)}
    assert set(WORDS) == {safeguard.name for safeguard in SAFEGUARDS}
    assert set(rows) == {safeguard.release for safeguard in SAFEGUARDS}
    assert [safeguard.name for safeguard in SAFEGUARDS if WORDS[safeguard.name] not in rows[safeguard.release]] == []
