#!/usr/bin/python3 -B
"""usage: choose.py COMMITS < DESCRIPTION

Chooses the tests of `scripts/test --rotate`. Prints a line "PART [FILE]..." for each part, and then what is left out.
The description has these lines:

    part PART INPUT...    the groups and pages that the part reads
    divided PART          its files are chosen one by one
    test PART FILE
    always NAME...        parts and files
    changed GROUP PATH    the newest change first
"""

import math
import re
import sys
import textwrap
from collections import Counter, defaultdict
from dataclasses import dataclass
from itertools import accumulate, zip_longest
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
BUDGET = 5700  # recorded CPU seconds, which two cores must finish well within an hour
TURN = 250  # the seconds by which a commit advances the rotation, and which changes leave to it
NEW_FILE, NEW_PART = 30, 300  # the seconds that are assumed until some are recorded
TESTS_PER_SOURCE = 4


@dataclass(frozen=True)
class Test:
    """A file of a divided part, or a whole part."""

    part: str
    name: str
    files: tuple[str, ...]
    cost: float


def read_costs() -> dict[str, float]:
    """Return the recorded CPU seconds of each file, and of each part apart from its files."""
    costs: dict[str, float] = defaultdict(float)
    for line in Path(__file__).with_name("costs.tsv").read_text().splitlines():
        name, seconds = line.split("\t")
        costs[name.partition("::")[0]] += float(seconds)
    return costs


def words_of(name: str, files: tuple[str, ...]) -> Counter[str]:
    """Weigh the identifiers in these files. A word of the name counts as much as a very frequent one."""
    text = " ".join((TOP / file).read_text(errors="ignore") for file in files if (TOP / file).is_file())
    words = Counter(re.findall(r"[a-z]\w{3,}", text.lower().replace("-", "_")))
    words.update(100 * re.findall(r"[a-z]{3,}", f"{Path(name).parent.name} {Path(name).stem}"))
    return words


def related_tests(changes: list[list[str]], tests: list[Test], inputs: dict[str, list[str]]) -> list[Test]:
    """Return the changed tests, then each changed source's most similar test by TF-IDF, then its second, and so on."""
    words = {test: words_of(test.name, test.files) for test in tests}
    frequency = Counter(word for counts in words.values() for word in counts)

    def unit_vector(counts: Counter[str]) -> dict[str, float]:
        weights = {w: math.log(1 + n) * math.log(len(tests) / frequency[w]) for w, n in counts.items() if frequency[w]}
        length = math.hypot(*weights.values()) or 1
        return {word: weight / length for word, weight in weights.items()}

    vectors = {test: unit_vector(counts) for test, counts in words.items()}
    changed, rankings = [], []
    for group, path in dict.fromkeys(map(tuple, changes)):
        if own := [test for test in tests if path in test.files]:
            changed += own
            continue
        source = unit_vector(words_of(path, (path,)))
        readers = [test for test in tests if group == "unknown" or {group, path, "all"} & {*inputs[test.part]}]
        readers.sort(key=lambda test: -sum(weight * vectors[test].get(word, 0) for word, weight in source.items()))
        rankings.append(readers[:TESTS_PER_SOURCE])
    return changed + [test for rank in zip_longest(*rankings) for test in rank if test]


def in_turn(tests: list[Test], commits: int) -> list[Test]:
    """Rotate the tests, so that consecutive commits begin one turn apart."""
    ends = list(accumulate(test.cost for test in tests))
    first = sum(end <= commits * TURN % (ends[-1] or 1) for end in ends)
    return tests[first:] + tests[:first]


def list_tests(rows: dict[str, list[list[str]]], costs: dict[str, float]) -> list[Test]:
    tests = []
    for part, *_ in rows["part"]:
        files = tuple(file for owner, file in rows["test"] if owner == part)
        if [part] in rows["divided"]:
            tests += [Test(part, file, (file,), costs.get(file, NEW_FILE)) for file in files]
        else:
            tests.append(Test(part, part, files, costs.get(part, NEW_PART)))
    return tests


def main(commits: int) -> None:
    rows: dict[str, list[list[str]]] = defaultdict(list)
    for kind, *values in map(str.split, sys.stdin):
        rows[kind].append(values)
    costs, inputs = read_costs(), {part: groups for part, *groups in rows["part"]}
    tests, always = list_tests(rows, costs), {name for names in rows["always"] for name in names}
    chosen = [test for test in tests if always & {test.part, *test.files}]

    def cost(selection: list[Test]) -> float:
        setups = {test.part for test in selection if test.name != test.part}
        return sum(test.cost for test in selection) + sum(costs.get(part, 0) for part in setups)

    def choose(reason: str, candidates: list[Test], limit: float) -> None:
        before = len(chosen)
        for test in candidates:
            if test not in chosen and cost([*chosen, test]) <= limit:
                chosen.append(test)
        if names := " ".join(Path(test.name).name for test in chosen[before:]):
            print(textwrap.fill(f"{reason}: {names}", 120), file=sys.stderr)

    related = related_tests(rows["changed"], tests, inputs) if rows["changed"] else []
    others = in_turn([test for test in tests if test not in chosen] or tests, commits)
    choose("For recent changes", related, BUDGET - TURN)
    choose("In turn", others, BUDGET)
    left = [test for test in tests if test not in chosen]
    for part in dict.fromkeys(test.part for test in tests if test in chosen):
        # A whole part may check more than its files.
        is_whole = all(test.part != part for test in left)
        print(part, *([] if is_whole else sorted(test.name for test in chosen if test.part == part)))
    print(
        f"Left out: {len(left)} of {len(tests)} test files and parts ({cost(tests) - cost(chosen):.0f} of"
        f" {cost(tests):.0f} recorded CPU seconds), {len({*left} & {*related})} of them related to recent changes."
    )


if __name__ == "__main__":
    main(int(sys.argv[1]))
