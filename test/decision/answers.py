"""Writes the sums of a site's score from its rows, as docs/dev/statistics.md specifies them."""

from collections import defaultdict

SCORE_SLOTS = 425
KIND_SLOTS = {"json": range(110, 122), "label": range(122, 134), "tool_call": range(134, 146),
              "text": (21, 31, 32, 40, 41, 42, 43, 50, 51, 52, 53, 54)}
TASK = {"options": {"inputs": ["text"], "target": "fields"}, "answer": {"kind": "json"}}


def offer(paths=(), metric="exact_match", **figures):
    """Return the summary of a site that has agreed to send scores."""
    terms = {"share": ["counts"], "pairs": True, "scores": {"metric": metric, "paths": list(paths)}}
    return {"terms": terms, **figures}


def rows_of(wins, losses, both_right=0, rows_a_person=1):
    """Return rows of a person, the result's score and the rival's."""
    scores = [(1, 0)] * wins + [(0, 1)] * losses + [(1, 1)] * both_right
    return [(number // rows_a_person, *pair) for number, pair in enumerate(scores)]


def score_sums(rows, fields=()):
    """Add up a site's rows. Each of the fields has the five counts of a path."""
    persons = defaultdict(list)
    for person, *scores in rows:
        persons[person].append(scores)
    sums = defaultdict(int, {100: 1, 76: 1})
    for own in persons.values():
        w, a, b = len(own), sum(a for a, _ in own), sum(b for _, b in own)
        totals = {70: 1, 71: w, 72: w * w, 73: a, 74: w * a, 75: a * a, 60: b, 61: w * b, 62: b * b, 63: a * b}
        totals |= {64: sum(a > b for a, b in own), 65: sum(a < b for a, b in own)}
        for slot, total in totals.items():
            sums[slot] += total
    for place, counts in enumerate(fields):
        sums.update(enumerate(counts, 105 + 5 * place))
    return dict(sums)


def sums_by_kind(kinds):
    """Add up the rows of each kind of answer, and all of them. No person has two kinds."""
    sums = score_sums([((kind, person), *scores) for kind, rows in kinds.items() for person, *scores in rows])
    for kind, rows in kinds.items():
        own = score_sums(rows)
        sums |= {slot: own[common] for slot, common in zip(KIND_SLOTS[kind], [*range(60, 66), *range(70, 76)])}
    return sums
