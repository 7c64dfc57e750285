"""Changes a site's files as a hospital would, and checks what the site has used, without the product's fingerprints."""

import csv
import json
import random
import re
from itertools import combinations, count
from pathlib import Path
from typing import NamedTuple

import numpy as np
from PIL import Image

LABELS = ["no", "yes"]
COLUMNS = {"columns": {"serial": {"range": [0, 1000]}, "label": {"values": LABELS}}, "target": "label"}
# The site logs the examples that each task gets.
SPY = """
import json, federated._site.data as d, pathlib
begin = d.SiteData.begin_turn
def spying(self, worker, task):
    if has_begun := begin(self, worker, task):
        def show(one):
            if hasattr(one, "original"):
                return repr(one.original)
            return self.recipe.show(one) if isinstance(one[0], list) else getattr(one[0], "name", one[0])
        sides = [[show(one) for one in side] for side in (worker.data.trained, worker.data.held_out)]
        with open(self.site.folder.path / "spied", "a") as file:
            print(json.dumps([task["FED_SESSION"], *sides]), file=file)
    return has_begun
d.SiteData.begin_turn = spying
"""


class Row(NamedTuple):
    serial: int
    person: int


def cells(recipe, row, folder):
    """Return a row's cells. Its serial number is the first number in whatever the recipe makes of them."""
    label = LABELS[random.Random(row.serial).random() < 0.5]
    if recipe == "chat":
        return {"question": f"Parcel {row.serial}?", "answer": f"It is {label}."}
    if recipe == "image":
        if not (file := folder / f"{row.serial}.png").exists():
            Image.fromarray(np.random.default_rng(row.serial).integers(256, size=(32, 32, 3), dtype="u1")).save(file)
        return {"path": file.name, "label": label}
    return (
        {"text": f"Note {row.serial}", "label": label} if recipe == "text" else {"serial": row.serial, "label": label}
    )


class Ward:
    """Holds the truth about a site's training file and its test file."""

    def __init__(self, folder, recipe, seed, persons, has_ids, tested=0):
        self.folder, self.recipe, self.has_ids = Path(folder), recipe, has_ids
        self.folder.mkdir(exist_ok=True)
        self.random, self.ids, self.persons = random.Random(seed), count(1), {}
        self.serials = iter(self.random.sample(range(1, 1000), 999))
        self.file, self.test_file = self.folder / "rows.csv", self.folder / "test.csv"
        self.rows, self.tests = self.arrivals(persons), self.arrivals(tested)
        self.write()

    def row_of(self, person):
        self.persons[serial := next(self.serials)] = person
        return Row(serial, person)

    def arrivals(self, persons):
        new = [next(self.ids) for _ in range(persons)]
        return [self.row_of(person) for person in new for _ in range(self.random.randint(1, 2) if self.has_ids else 1)]

    def take(self, persons):
        chosen = self.random.sample(sorted({row.person for row in self.rows}), persons)
        taken = [row for row in self.rows if row.person in chosen]
        self.rows = [row for row in self.rows if row not in taken]
        return taken

    def add(self, persons=1):
        self.rows += self.arrivals(persons)

    def remove(self, persons=1):
        self.take(persons)

    def correct(self, persons=1):
        corrected = [self.row_of(row.person) for row in self.take(persons)]
        self.rows += corrected

    def revisit(self, persons=1):
        taken = self.take(persons)
        self.rows += taken + [self.row_of(person) for person in {row.person for row in taken} if self.has_ids]

    def move(self, persons=1):
        self.tests += self.take(persons)

    def add_test(self, persons=1):
        self.tests += self.arrivals(persons)

    def write(self):
        self.random.shuffle(self.rows)
        for file, rows in ((self.file, self.rows), (self.test_file, self.tests)):
            ids = [{"patient_id": f"P{row.person}"} if self.has_ids else {} for row in rows]
            records = [cells(self.recipe, row, self.folder) | own for row, own in zip(rows, ids, strict=True)]
            with file.open("w") as stream:
                csv.writer(stream).writerows([*records[:1], *(record.values() for record in records)])

    def serials_in(self, shown):
        return frozenset(round(float(re.search(r"\d[\d.]*\d|\d", text.replace(",", ""))[0])) for text in shown)

    def used(self, home, session):
        """Return the serial numbers of a session's training rows and held-out rows, which all of its tasks share."""
        lines = map(json.loads, (home / "spied").read_text().splitlines())
        tasks = [tuple(map(self.serials_in, sides)) for own, *sides in lines if own == str(session)]
        assert len({trained | held_out for trained, held_out in tasks}) == 1
        return tasks[0]

    def check(self, releases):
        """Check the rules on all releases so far. Each is a pair of training and held-out rows."""
        trained, held_out = releases[-1]
        assert trained | held_out <= {row.serial for row in (*self.rows, *self.tests)}, "a removed row is used"
        assert trained.isdisjoint(row.serial for row in self.tests), "a test row is trained on"
        before = {serial for earlier, _ in releases for serial in earlier}
        own = self.persons.get if self.has_ids else int
        assert set(map(own, before)).isdisjoint(map(own, held_out)), "a trained person is held out"
        parts = [(one, other, one | other) for one, other in releases]
        for first, second in combinations(parts, 2):
            for one, other in zip(first, second, strict=True):
                differing = {self.persons[serial] for serial in one ^ other}
                assert not one or not other or not 0 < len(differing) < 5, f"two releases differ by {differing}"
