"""Generated conversations for scripts/demo --chat: three sites and a test set. python data.py FOLDER"""

import csv
import random
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

SITES = ("north", "south", "west")
Rows = list[dict[str, Any]]
DESKS = ["games", "science", "sound"]


def packages(sections: list[str], draw: random.Random) -> dict[str, list[tuple[str, str]]]:
    """Names and descriptions of Debian's packages by section, which their maintainers wrote."""
    found: dict[str, dict[str, str]] = {section: {} for section in sections}
    listed = subprocess.run(["apt-cache", "dumpavail"], capture_output=True, text=True, check=True).stdout
    for stanza in listed.split("\n\n"):
        fields = dict(re.findall(r"^(Package|Section|Description): (.*)$", stanza, re.MULTILINE))
        text = fields.get("Description", "")
        if fields.get("Section") in found and 3 < len(text.split()) < 10 and "-" not in fields["Package"]:
            found[fields["Section"]][text] = fields["Package"]
    if not all(found.values()):
        raise SystemExit("apt has no package lists; run apt-get update")
    return {section: draw.sample(sorted((name, text) for text, name in known.items()), 100) for section, known in found.items()}


def chat(seed: int, each: int = 12) -> dict[str, Rows]:
    """Which desk has a program? Each site has other programs, of all desks.

    A site with a single desk would teach the model to name that desk whatever the question is.
    """
    draw = random.Random(seed)
    found: dict[str, Rows] = {name: [] for name in (*SITES, "test")}
    for section, known in packages(DESKS, draw).items():
        # Time goes by tokens.
        short = draw.sample(sorted(known, key=lambda one: len(" ".join(one)))[: each + 8], each + 8)
        talks = [
            {"prompt": f"Where do I get {name} ({text})?", "completion": f"From our {section} desk: apt install {name}"}
            for name, text in short
        ]
        for place, site in enumerate(SITES):
            found[site] += talks[place : each : len(SITES)]
        found["test"] += talks[each:]
    return found


if __name__ == "__main__":
    Path(sys.argv[1]).mkdir(parents=True, exist_ok=True)
    for name, rows in chat(seed=1).items():
        with open(Path(sys.argv[1], f"{name}.csv"), "w", newline="") as file:
            lines = csv.DictWriter(file, rows[0])
            lines.writeheader()
            lines.writerows(rows)
