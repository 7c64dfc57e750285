"""Makes two extractions whose values are neither all copied nor all frequent, which is hard for redaction."""

import csv
import json
import lzma
import random
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from federated._workload.declaration import Declaration

from quality.tasks.data import SEED, Row, Task

CHILDREN = {"yes": "family friendly", "no": "adults only"}


def venue_facts(facts: str) -> str:
    """Join four of E2E's attributes in one string. Price and rating keep the data set's normal spelling."""
    given = dict(re.findall(r"(\w[\w ]*)\[(.*?)\]", facts))
    tags = [*(given.get(name) for name in ("eatType", "food", "area")), CHILDREN.get(given.get("familyFriendly", ""))]
    answer = {
        "name": given["name"],
        "tags": ", ".join(filter(None, tags)),
        "price": given.get("priceRange"),
        "rating": given.get("customer rating"),
        "near": given.get("near"),
    }
    return json.dumps({key: value for key, value in answer.items() if value}, ensure_ascii=False, sort_keys=True)


def venues(data: Path, site_rows: int, test_rows: int) -> Task:
    """Reverse E2E: a sentence is the input, and its facts are the answer. Each set of facts has one sentence."""
    sentences: dict[str, str] = {}
    for name in ("devset", "testset_w_refs"):
        with lzma.open(data / "e2e" / f"{name}.csv.xz", "rt", encoding="utf-8", newline="") as file:
            sentences |= {row["mr"]: row["ref"] for row in csv.DictReader(file)}
    drawn = random.Random(SEED).sample(sorted(sentences), site_rows + test_rows)
    rows: list[Row] = [{"id": f"v{at}", "sentence": sentences[one], "facts": venue_facts(one)} for at, one in enumerate(drawn)]
    declaration = Declaration(("sentence",), "facts", "Extract the facts as JSON.")
    return Task(declaration, "id", 96, {"site": rows[test_rows:]}, rows[:test_rows])


def normalised_turns(dialogue: dict[str, Any]) -> Iterator[Row]:
    """Yield the user's turns with their slots in canonical form. A date would need today's, so it stays as spelled."""
    for turn in dialogue["turns"]:
        frame = turn["frames"][0]
        informs = (action for action in frame["actions"] if action["act"] == "INFORM")
        slots = {one["slot"]: one["values" if "date" in one["slot"] else "canonical_values"][0] for one in informs}
        if turn["speaker"] == "USER" and slots:
            yield {
                "dialogue_id": dialogue["dialogue_id"],
                "service": frame["service"],
                "utterance": turn["utterance"],
                "slots": json.dumps(slots, sort_keys=True),
            }


def many_keys(data: Path, site_rows: int, test_rows: int) -> Task:
    """Take one turn from each dialogue of all of Schema-Guided Dialogue's services, which name their slots differently."""
    files, draw = sorted((data / "dialogues").glob("*.json.xz")), random.Random(SEED)
    turns = ([*normalised_turns(one)] for file in files for one in json.loads(lzma.decompress(file.read_bytes())))
    rows = draw.sample([draw.choice(own) for own in turns if own], site_rows + test_rows)
    declaration = Declaration(("service", "utterance"), "slots", "Extract the slots as JSON.", 256)
    return Task(declaration, "dialogue_id", 96, {"site": rows[test_rows:]}, rows[:test_rows])
