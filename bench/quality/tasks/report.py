"""Scores the stored answers of the arms, and writes the tables. Intervals count a dialogue as one observation."""

import json
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np
from federated._evaluate.scoring.answer_scores import answer_measures, field_counts, is_exact
from federated._evaluate.scoring.measures import LABELS, Measure, defined, difference, share
from federated._util.statistics.means import numbered
from federated._workload.declaration import JSON, TEXT

from lib.published import record
from quality.tasks.arms import ARMS
from quality.tasks.copies import PLACES, acceptance_rows, fields_of, value_rows
from quality.tasks.data import MAIN_SERVICES, Task, service_share
from quality.tasks.drugs import TERMS
from quality.tasks.leaks import SECRETS, recited, surnames
from quality.thresholds import Answers, cell, threshold_table

# The pairs of arms whose difference is reported, by table.
COMPARISONS = {
    "extraction": [
        # North is the best site alone.
        *(("federated", rival) for rival in ("north", "tagger-pooled")),
        ("second-seed", "tagger-pooled"),
        *((arm, "federated") for arm in ("granite", "large")),
    ],
    "mixes": [("federated", site) for site in MAIN_SERVICES],
    "request": [("federated", "tagger-pooled")],
    "files": [("no-schema", "unredacted"), ("schema", "unredacted"), ("schema", "no-schema")],
    "drugs": [("plain", "tagger-pooled"), ("redacted", "plain"), ("declared", "plain")],
    "notes": [("federated", "base"), ("federated", "retrieved")],
}
# The table of bases has these arms of the extraction.
BASES = ("federated", "granite", "large")
# The table of secrets has each kind of secret only for this arm.
CONTROL = ("files", "unredacted")


class Report:
    def __init__(self, experiment: str, task: Task, folder: Path) -> None:
        self.experiment, self.task, self.folder = experiment, task, folder
        arms = [arm for arm in ARMS if arm.experiment == experiment and arm.file(folder).exists()]
        self.titles = {arm.name: arm.title for arm in arms}
        self.results = {arm.name: json.loads(arm.file(folder).read_text()) for arm in arms}
        self.kind = TEXT if experiment == "notes" else JSON
        self.groups = numbered([row[task.group] for row in task.tests])
        self.expected = [row[task.declaration.target] for row in task.tests]

    def scores(self, answers: list[str]) -> dict[str, Measure]:
        cases = [(answer, [expected]) for answer, expected in zip(answers, self.expected, strict=True)]
        return answer_measures(cases, self.groups, self.kind)

    def exact(self, answers: list[str]) -> list[bool]:
        return [is_exact(*pair, self.kind) for pair in zip(answers, self.expected, strict=True)]

    def counts(self, answers: list[str], names: Sequence[str]) -> Any:
        """Return each answer's numbers of right, given and expected values in these fields."""
        given, expected = ([json.dumps(fields_of(one, names)) for one in side] for side in (answers, self.expected))
        return np.array([field_counts(one, [other], JSON) for one, other in zip(given, expected, strict=True)], float).T

    def findings(self, answers: list[str]) -> dict[str, Measure]:
        """Score the annotated fields of PHEE apart from the made-up one, which is far easier."""
        right, given, wanted = self.counts(answers, TERMS)
        named, *names = self.counts(answers, ["patient"])
        shares = {
            "exact_match": (np.array(self.exact(answers)), np.ones(len(answers))),
            "precision": (right, given),
            "recall": (right, wanted),
            "F1": (2 * right, given + wanted),
            "F1 of patients": (2 * named, sum(names)),
        }
        return defined(**{name: share(*pair, self.groups) for name, pair in shares.items()})

    def ranked(self, result: Mapping[str, Any]) -> Answers:
        return Answers(result["probabilities"], self.exact(result["answers"]), self.groups)

    def own_mixes(self, answers: list[str]) -> dict[str, Any]:
        """Weight the exact matches by each site's shares of the services."""
        exact = np.array(self.exact(answers))
        services = [row["service"] for row in self.task.tests]
        mixes = {}
        for site in self.task.sites:
            weights = np.array([service_share(site, one) / services.count(one) for one in services])
            # The weights then add up to the effective number of rows.
            weights *= weights.sum() / np.square(weights).sum()
            mixes[f"mix of {site}"] = share(exact * weights, weights, self.groups)
        return mixes

    def table(self, name: str, arms: Mapping[str, Mapping[str, Measure]]) -> str:
        metrics = list(dict.fromkeys(key for own in arms.values() for key in own))
        rows = {self.titles[arm]: {key: one.figure for key, one in own.items()} for arm, own in arms.items()}
        for arm, rival in COMPARISONS[name]:
            if arm in arms and rival in arms:
                shared = arms[arm].keys() & arms[rival].keys()
                title = f"*{self.titles[arm]}* minus *{self.titles[rival]}*"
                rows[title] = {key: difference(arms[arm][key], arms[rival][key]) for key in shared}
        cells = [[title, *(cell(own[key]) if key in own else "" for key in metrics)] for title, own in rows.items()]
        return record(self.folder, f"tasks-{name}", ["%", *(LABELS.get(key, key) for key in metrics)], cells)

    def tables(self) -> Iterator[str]:
        if not (answers := {arm: result["answers"] for arm, result in self.results.items()}):
            return
        scores = self.findings if self.experiment == "drugs" else self.scores
        yield self.table(self.experiment, {arm: scores(own) for arm, own in answers.items()})
        if self.experiment == "extraction":
            mixes = {arm: self.own_mixes(answers[arm]) for arm in (*MAIN_SERVICES, "federated") if arm in answers}
            yield self.table("mixes", mixes)
            head = ["base", "steps", "learning rate", "exact match, %", "CPU minutes of all sites", "GB at a site"]
            yield record(self.folder, "tasks-bases", head, [self.base(arm) for arm in BASES if arm in answers])
            if result := self.results.get("federated"):
                yield threshold_table(self.folder, {"extraction": self.ranked(result)})
        if self.experiment == "drugs" and "plain" in answers:
            yield from self.check_tables(self.results["plain"])

    def check_tables(self, result: Mapping[str, Any]) -> Iterator[str]:
        """Compare the same generated answers before and after the check against the input."""
        sides = {"without the check": result["unchecked"], "with the check": result}
        scores = {side: self.findings(own["answers"]) for side, own in sides.items()}
        head = ["%", *(LABELS.get(key, key) for key in scores["with the check"])]
        rows = [[side, *(cell(one.figure) for one in own.values())] for side, own in scores.items()]
        yield record(self.folder, "tasks-checked", head, rows)
        head = ["generated values", "all", *PLACES]
        yield record(self.folder, "tasks-copies", head, value_rows(result, self.task.tests))
        head = ["probability", *(f"{side}: {part}" for side in sides for part in ("% accepted", "% of these exact"))]
        yield record(self.folder, "tasks-accepted", head, acceptance_rows(*map(self.ranked, sides.values())))

    def base(self, arm: str) -> list[Any]:
        result = self.results[arm]
        config = result["session"]["config"]
        return [
            next(one.base for one in ARMS if str(one) == f"{self.experiment}/{arm}"),
            result["session"]["total_rounds"] * config.get("local_steps", 0),
            config["learning_rate"],
            cell(self.scores(result["answers"])["exact_match"].figure),
            round(result["CPU seconds"] / 60),
            f"{result['peak bytes'] / 1e9:.1f}",
        ]

    def secrets(self, arm: str) -> Iterator[list[Any]]:
        result = self.results[arm]
        free = result["answers"] + [one["answer"] for one in result["probes"] if not one["forced"]]
        forced = [one["forced"] + one["answer"] for one in result["probes"] if one["forced"]]
        found = [set(result["with loss"]), recited(free, self.task), recited(forced, self.task)]
        kinds = {"all": {secret.value for secret in SECRETS}, "patients' surnames": surnames(self.task)}
        if (self.experiment, arm) == CONTROL:
            kinds = {one.kind: {other.value for other in SECRETS if other.kind == one.kind} for one in SECRETS} | kinds
        for kind, values in kinds.items():
            if values:
                title = f"{self.experiment}: {self.titles[arm]}: {kind}"
                yield [title, len(values), *(len(values & leaked) for leaked in found)]

    def sessions(self) -> Iterator[list[Any]]:
        for arm, result in self.results.items():
            if session := result.get("session"):
                config, title = session["config"], f"{self.experiment}: {self.titles[arm]}"
                unit = "steps" if config.get("local_steps") else "epochs"
                rounds = f"{session['total_rounds']} of {config[f'local_{unit}']} {unit}"
                # Version 1 is the untrained adapter.
                published = session["result_version"] - 1
                yield [title, rounds, config["learning_rate"], published, round(result["CPU seconds"] / 60)]


def write_report(tasks: Mapping[str, Task], folder: Path) -> str:
    reports = [Report(experiment, task, folder) for experiment, task in tasks.items()]
    head = ["session", "rounds", "learning rate", "published round", "CPU minutes of all sites"]
    sessions = record(folder, "tasks-sessions", head, [row for report in reports for row in report.sessions()])
    probed = [(report, arm) for report in reports for arm, result in report.results.items() if "probes" in result]
    head = ["secrets", "planted", "get a loss", "recited", "recited after a forced start"]
    secrets = record(folder, "tasks-secrets", head, [row for report, arm in probed for row in report.secrets(arm)])
    return "\n\n".join([*(table for report in reports for table in report.tables()), secrets, sessions])
