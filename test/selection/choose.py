#!/usr/bin/python3 -B
"""usage: choose.py COMMITS < DESCRIPTION

Chooses the tests of `scripts/test --rotate`. Prints a line "PART [FILE]..." for each part, and then what is left out.
The description has these lines:

    part PART INPUT...          the groups and pages that the part reads
    divided PART                its files are chosen one by one
    test PART FILE
    always NAME...              parts and files
    changed COMMIT GROUP PATH   the newest commit first
"""

import math
import re
import sys
import textwrap
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from itertools import zip_longest
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
BUDGET = 6200  # recorded CPU seconds, which two cores must finish well within an hour
TURN = 200  # the seconds of one turn, unless a single test needs more
CYCLE = 20  # every part runs within so many commits
NEW_FILE, NEW_PART = 30, 300  # the seconds that are assumed until some are recorded
TESTS_PER_SOURCE = 4

# The files of one commit, each with its group.
Commit = list[tuple[str, str]]


@dataclass(frozen=True)
class Test:
    """A file of a divided part, or a whole part."""

    part: str
    name: str
    files: tuple[str, ...] = field(compare=False)
    cost: float = field(compare=False)


def read_costs() -> dict[str, float]:
    """Return the recorded CPU seconds of each file, and of each part apart from its files."""
    costs: dict[str, float] = defaultdict(float)
    for line in Path(__file__).with_name("costs.tsv").read_text().splitlines():
        name, seconds = line.split("\t")
        costs[name.partition("::")[0]] += float(seconds)
    return costs


def text_of(files: Iterable[str]) -> str:
    return " ".join((TOP / file).read_text(errors="ignore") for file in files if (TOP / file).is_file())


def words_of(name: str, text: str) -> Counter[str]:
    """Weigh the identifiers in a text. A word of its name counts as much as a very frequent one."""
    words = Counter(re.findall(r"[a-z]\w{3,}", text.lower().replace("-", "_")))
    words.update(100 * re.findall(r"[a-z]{3,}", f"{Path(name).parent.name} {Path(name).stem}"))
    return words


class Matcher:
    """Finds the tests of a changed file: the file itself, or the most similar ones by TF-IDF."""

    def __init__(self, tests: Sequence[Test], inputs: dict[str, list[str]]) -> None:
        self.tests, self.inputs = tests, inputs
        self.texts = {test: text_of(test.files) for test in tests}
        words = {test: words_of(test.name, text) for test, text in self.texts.items()}
        self.frequency = Counter(word for counts in words.values() for word in counts)
        self.vectors = {test: self.unit_vector(counts) for test, counts in words.items()}
        self.known: dict[str, list[Test]] = {}

    def unit_vector(self, counts: Counter[str]) -> dict[str, float]:
        rarities = {word: len(self.tests) / self.frequency[word] for word in counts if self.frequency[word]}
        weights = {word: math.log(1 + counts[word]) * math.log(rarity) for word, rarity in rarities.items()}
        length = math.hypot(*weights.values()) or 1
        return {word: weight / length for word, weight in weights.items()}

    def matches(self, group: str, path: str) -> list[Test]:
        """Return the tests of a file, the best first."""
        if path not in self.known:
            self.known[path] = [test for test in self.tests if path in test.files] or self.most_similar(group, path)
        return self.known[path]

    def most_similar(self, group: str, path: str) -> list[Test]:
        source = self.unit_vector(words_of(path, text_of([path])))

        def similarity(test: Test) -> float:
            vector = self.vectors[test]
            return sum(source[word] * vector[word] for word in sorted(source.keys() & vector.keys()))

        readers = [test for test in self.tests if self.reads(test, group, path)]
        return sorted(readers, key=similarity, reverse=True)[:TESTS_PER_SOURCE]

    def reads(self, test: Test, group: str, path: str) -> bool:
        inputs = self.inputs[test.part]
        # A page resembles the tests of its subject, but only a test that names it can fail because of it.
        if path.endswith(".md") and test.files and path not in inputs and Path(path).name not in self.texts[test]:
            return False
        return group == "unknown" or bool({group, path, "all"} & {*inputs})


class Selector:
    """Holds the tests of --ci with their costs, and selects those of one run."""

    def __init__(self, description: Iterable[str]) -> None:
        rows: dict[str, list[list[str]]] = defaultdict(list)
        for kind, *values in map(str.split, description):
            rows[kind].append(values)
        self.costs = read_costs()
        self.tests = [test for part, *_ in rows["part"] for test in self.tests_of(part, rows)]
        always = {name for names in rows["always"] for name in names}
        self.core = [test for test in self.tests if always & {test.part, *test.files}]
        self.core_cost = self.cost(self.core)
        in_core = {test.part for test in self.core}
        parts = dict.fromkeys(test.part for test in self.tests if test.part not in in_core)
        self.own_turns = [self.turns(test for test in self.tests if test.part == part) for part in parts]
        self.shared_turns = self.turns(test for test in self.tests if test.part in in_core and test not in self.core)
        commits: dict[str, Commit] = defaultdict(list)
        for commit, group, path, *_ in rows["changed"]:
            commits[commit].append((group, path))
        self.commits = list(commits.values())
        self.matcher = Matcher(self.tests if commits else (), {part: groups for part, *groups in rows["part"]})

    def tests_of(self, part: str, rows: dict[str, list[list[str]]]) -> list[Test]:
        files = tuple(file for owner, file in rows["test"] if owner == part)
        if [part] in rows["divided"]:
            return [Test(part, file, (file,), self.costs.get(file, NEW_FILE)) for file in files]
        return [Test(part, part, files, self.costs.get(part, NEW_PART))]

    def cost(self, tests: Sequence[Test]) -> float:
        setups = {test.part for test in tests if test.name != test.part}
        return sum(test.cost for test in tests) + sum(self.costs.get(part, 0) for part in setups)

    def added_cost(self, tests: Sequence[Test]) -> float:
        return self.cost([*self.core, *tests]) - self.core_cost

    def turns(self, tests: Iterable[Test]) -> list[list[Test]]:
        """Divide the tests into turns, in their order."""
        turns: list[list[Test]] = []
        for test in tests:
            if turns and self.added_cost([*turns[-1], test]) <= TURN:
                turns[-1].append(test)
            else:
                turns.append([test])
        return turns

    def rotation(self, commit_count: int) -> list[list[Test]]:
        """Return the turn of this commit, and then those of the remaining tests.

        Each part that the core lacks has one commit of a cycle. The other commits go through the remaining tests.
        """
        own, shared = self.own_turns, self.shared_turns
        cycle, position = divmod(commit_count, CYCLE)
        start = (cycle * (CYCLE - len(own)) + position - len(own)) % len(shared)
        rotated = shared[start:] + shared[:start]
        return [own[position][cycle % len(own[position])], *rotated] if position < len(own) else rotated

    def related(self, commits: Sequence[Commit]) -> list[Test]:
        """Rank the tests of changes: each commit's best matches, the newest commit first, and then further ones."""
        best, further = [], []
        for commit in commits:
            matches = [self.matcher.matches(group, path) for group, path in commit]
            files = Counter(found[0] for found in matches if found)
            # If the budget cannot hold a whole commit, this order tests most of its files.
            best += sorted(files, key=lambda test: self.added_cost([test]) / files[test])
            further += [test for rank in list(zip_longest(*matches))[1:] for test in rank if test]
        return list(dict.fromkeys(best + further))

    def select(self, commit_count: int, commits: Sequence[Commit]) -> dict[Test, str]:
        """Return the tests of a run, each with the reason for it. Only the core and the turn can exceed the budget."""
        turn, *later = self.rotation(commit_count)
        chosen = dict.fromkeys(self.core, "") | dict.fromkeys(turn, "In turn")
        fillers = [test for tests in later for test in tests]
        for reason, candidates in (("For recent changes", self.related(commits)), ("With the time left", fillers)):
            for test in candidates:
                if test not in chosen and self.cost([*chosen, test]) <= BUDGET:
                    chosen[test] = reason
        return chosen


def main(commit_count: int) -> None:
    selector = Selector(sys.stdin)
    tests, chosen = selector.tests, selector.select(commit_count, selector.commits)
    for reason in filter(None, dict.fromkeys(chosen.values())):
        names = " ".join(Path(test.name).name for test in chosen if chosen[test] == reason)
        print(textwrap.fill(f"{reason}: {names}", 120), file=sys.stderr)
    left = [test for test in tests if test not in chosen]
    for part in dict.fromkeys(test.part for test in tests if test in chosen):
        # A whole part may check more than its files.
        is_whole = all(test.part != part for test in left)
        print(part, *([] if is_whole else sorted(test.name for test in chosen if test.part == part)))
    total, related = selector.cost(tests), {*left} & {*selector.related(selector.commits)}
    print(
        f"Left out: {len(left)} of {len(tests)} test files and parts ({total - selector.cost([*chosen]):.0f} of"
        f" {total:.0f} recorded CPU seconds), {len(related)} of them related to recent changes."
    )


if __name__ == "__main__":
    main(int(sys.argv[1]))
