"""Debian's packages: a line that describes each, and the section that it is in. Every Debian machine has them."""

import random
import subprocess

SECTIONS = ("admin", "fonts", "games", "graphics", "math", "net", "science", "sound", "text")
# A site holds mostly three sections and a little of the others.
SITES = ("north", "south", "west")
Rows = list[tuple[str, int]]


def available() -> dict[str, list[str]]:
    """Descriptions by section, each once, from the lists that apt has."""
    found: dict[str, set[str]] = {section: set() for section in SECTIONS}
    listed = subprocess.run(["apt-cache", "dumpavail"], capture_output=True, text=True, check=True).stdout
    for stanza in listed.split("\n\n"):
        fields = dict(line.split(": ", 1) for line in stanza.splitlines() if ": " in line and line[0] != " ")
        section = fields.get("Section", "").removeprefix("contrib/").removeprefix("non-free/")
        if section in found and len(fields.get("Description", "").split()) > 2:
            found[section].add(fields["Description"])
    if not all(found.values()):
        raise SystemExit("apt has no package lists; run apt-get update")
    return {section: sorted(texts) for section, texts in found.items()}


def deal(each: int, test: int, seed: int) -> tuple[dict[str, Rows], Rows]:
    """`each` descriptions of every section for the sites together, and `test` for none of them."""
    draw = random.Random(seed)
    sites: dict[str, Rows] = {site: [] for site in SITES}
    held: Rows = []
    for label, texts in enumerate(available().values()):
        chosen = draw.sample(texts, each + test)
        held += [(text, label) for text in chosen[:test]]
        for text in chosen[test:]:
            home = SITES[label % len(SITES)]
            sites[home if draw.random() < 0.6 else draw.choice(SITES)].append((text, label))
    return sites, held
