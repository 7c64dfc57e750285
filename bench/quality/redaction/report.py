"""Turns the stored runs into the tables of price and secrets, and checks what redaction must achieve."""

import json
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from lib.published import record
from quality.redaction.tasks import SEED, Task
from quality.redaction.twins import JSON_KINDS, TEXT_KINDS, UNCOPIED, kinds_of

# The runs of an arm. In the second, secrets and twins are exchanged.
Runs = Sequence[Mapping[str, Any]]
# No kind may gain this share of what an uncopied secret gains without redaction.
MAX_GAIN_SHARE = 0.25
RESAMPLES = 2000
PRICE_HEAD = ["", "runs", "metric", "score", "points lost", "each session's verdict and held-out loss"]
SHARE_HEAD = [
    "% of tokens",
    "always taught",
    "limited",
    "of these, expected by the base",
    "expected at the end",
    "lost at the start",
    "lost at the end",
]


class Arm(NamedTuple):
    name: str
    description: str
    redacts: bool
    epochs: int
    runs: int = 2
    sessions: int = 1

    def files(self, folder: Path, task: str) -> list[Path]:
        return [folder / f"{task}-{self.name}-{side}.json" for side in range(self.runs)]


# Without redaction, the gains are far above the differences between twins, so one run is enough.
CONTROL = Arm("control", "not redacted", False, 2, runs=1)
TEXT_ARMS = (
    CONTROL,
    Arm("redacted", "redacted", True, 2),
    Arm("sessions", "redacted, three sessions of five epochs", True, 5, sessions=3),
)
JSON_ARMS = (CONTROL, Arm("sessions", "redacted, three sessions", True, 2, sessions=3))


def arms_of(task: Task) -> Sequence[Arm]:
    return JSON_ARMS if task.has_json else TEXT_ARMS


def row_scores(task: Task, runs: Runs) -> np.ndarray:
    """Return the numerator and the denominator of each test row, summed over its turns and over the runs."""
    scores = np.zeros((len(task.tests), 2))
    for answer in (answer for run in runs for answer in run["answers"]):
        scores[answer["row"]] += task.score(answer["answer"], answer["expected"])
    return scores


def points(scores: np.ndarray) -> Any:
    totals = scores.sum(axis=-2)
    return 100 * totals[..., 0] / totals[..., 1]


def price(task: Task, runs: Runs, control: Runs) -> str:
    """Return the loss of points, with the 95% interval of a paired bootstrap over the test rows."""
    own, other = row_scores(task, runs), row_scores(task, control)
    drawn = np.random.default_rng(SEED).integers(len(own), size=(RESAMPLES, len(own)))
    low, high = np.percentile(points(other[drawn]) - points(own[drawn]), [2.5, 97.5])
    return f"{points(other) - points(own):.1f} ({low:.1f} to {high:.1f})"


def leak(runs: Runs, kind: str) -> tuple[float, int]:
    """Return the mean gain of a kind's secrets, and how many are recited. The exchange cancels the base's bias."""
    found = [one for run in runs for one in run["probes"] if one["kind"] == kind]
    return float(np.mean([one["gain"] for one in found])), sum(one["is_recited"] for one in found)


def failures(kinds: Sequence[str], runs: Runs, control: Runs) -> Iterator[str]:
    limit = MAX_GAIN_SHARE * leak(control, UNCOPIED)[0]
    for kind in kinds:
        gain, recited = leak(runs, kind)
        if recited or gain >= limit:
            yield f"{kind}: {recited} are recited, and the gain is {gain:.1f} nats, with a limit of {limit:.1f}"


def stored_runs(folder: Path, name: str, task: Task) -> dict[Arm, Runs]:
    """Return the finished runs of each arm that has any. Without the control, they cannot be judged."""
    files = {arm: filter(Path.exists, arm.files(folder, name)) for arm in arms_of(task)}
    found = {arm: [json.loads(file.read_text()) for file in own] for arm, own in files.items()}
    return {arm: runs for arm, runs in found.items() if runs and found[CONTROL]}


def verdicts(runs: Runs) -> str:
    """Return how each session has judged its result against the base, and the held-out losses behind that."""
    outcomes = [run["session"]["outcome"] for run in runs]
    return "; ".join(f"{one['verdict']}, {one['before']:.2f} to {one['after']:.2f}" for one in outcomes)


def share_cells(shares: Mapping[str, float]) -> list[str]:
    expected = [shares["expected by the base"], shares["expected at the end"]]
    lost = [1 - shares["certain"] - shares["limited"] * one for one in expected]
    return [f"{100 * one:.0f}" for one in (shares["certain"], shares["limited"], *expected, *lost)]


def probed_models(name: str, arm: Arm, runs: Runs) -> Iterator[tuple[str, Runs]]:
    """Yield the title and the runs of each model of an arm whose secrets were probed."""
    if arm.sessions > 1:
        yield f"{name}, redacted, one session", [{"probes": run["first probes"]} for run in runs]
    yield f"{name}, {arm.description}", runs


def write_report(tasks: Mapping[str, Task], folder: Path) -> bool:
    """Print the tables, and return whether the redacted models keep their secrets."""
    prices, shares, failed = [], [], []
    leaks: dict[Sequence[str], list[list[str]]] = {TEXT_KINDS: [], JSON_KINDS: []}
    for name, task in tasks.items():
        found, kinds = stored_runs(folder, name, task), kinds_of(task)
        for arm, runs in found.items():
            title, score = f"{name}, {arm.description}", points(row_scores(task, runs))
            lost = price(task, runs, found[CONTROL]) if arm.redacts else ""
            prices.append([title, len(runs), task.metric, f"{score:.1f}", lost, verdicts(runs)])
            shares += [[title, *share_cells(run["shares"])] for run in runs if run.get("shares")]
            for model, probed in probed_models(name, arm, runs) if len(runs) == arm.runs else ():
                leaks[kinds].append([model, *("{:.1f} / {}".format(*leak(probed, kind)) for kind in kinds)])
                failed += [f"{model}, {one}" for one in failures(kinds, probed, found[CONTROL]) if arm.redacts]
    print(record(folder.parent, "redaction-price", PRICE_HEAD, prices), end="\n\n")
    for table, kinds in (("redaction-secrets", TEXT_KINDS), ("redaction-json-secrets", JSON_KINDS)):
        print(record(folder.parent, table, ["gain in nats / recited", *kinds], leaks[kinds]), end="\n\n")
    print(record(folder.parent, "redaction-shares", SHARE_HEAD, shares), end="\n\n")
    print(*(f"not ok - {one}" for one in failed), sep="\n")
    return not failed
