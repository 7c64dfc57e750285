#!/usr/bin/python3 -B
"""usage: replay.py < DESCRIPTION

Lets choose.py select the tests after each commit of the description, with today's tests and costs. Prints the figures
that test/scripts/selection checks, one "NAME NUMBER" on each line.
"""

import sys
from collections import Counter
from itertools import pairwise

from choose import CYCLE, TOP, Selector


def longest_wait(runs: list[set[str]], name: str) -> int:
    """Return the number of consecutive runs among which a part or test is sure to be."""
    turns = [-1, *(number for number, names in enumerate(runs) if name in names), len(runs)]
    return max(later - earlier for earlier, later in pairwise(turns))


def main() -> None:
    selector, figures, parts = Selector(sys.stdin), Counter[str](), []
    commits, test_files = selector.commits, {file for test in selector.tests for file in test.files}
    for age in reversed(range(len(commits))):
        # All earlier commits compete for the budget, as in a day of steady work.
        chosen = selector.select(len(commits) - age, commits[age:])
        parts.append({test.part for test in chosen})
        figures["highest_cost"] = max(figures["highest_cost"], round(selector.cost([*chosen])))
        for group, path in commits[age]:
            best = selector.matcher.matches(group, path)[:1] if (TOP / path).exists() else []
            # A match in the core would run anyway, and says nothing about the selection.
            if best and best[0] not in selector.core:
                kind = "changed_tests" if path in test_files else "sources"
                figures.update({kind: 1, f"{kind}_tested": best[0] in chosen})
    figures["commits"] = len(commits)
    figures["longest_wait_of_a_part"] = max(longest_wait(parts, test.part) for test in selector.tests)
    turns = [selector.rotation(count)[0] for count in range(20 * CYCLE)]
    names = [{test.name for test in turn} for turn in turns]
    others = (test for test in selector.tests if test not in selector.core)
    figures["longest_wait_of_a_test"] = max(longest_wait(names, test.name) for test in others)
    highest_turn = max(selector.cost([*selector.core, *turn]) for turn in turns)
    figures["highest_cost"] = max(figures["highest_cost"], round(highest_turn))
    for name, number in figures.items():
        print(name, number)


if __name__ == "__main__":
    main()
