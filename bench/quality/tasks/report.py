"""Scores the stored answers of the arms, and writes the tables. Intervals count a dialogue as one observation."""

import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import numpy as np
from federated._comparison.training import numbered
from federated._declaration import JSON, TEXT
from federated._results.answer_scores import answer_measures, is_exact
from federated._results.scoring.measures import LABELS, Measure, difference, share

from lib.published import record
from quality.tasks.arms import ARMS
from quality.tasks.data import Task, service_share
from quality.tasks.leaks import SECRETS, recited
from quality.thresholds import Answers, cell, threshold_table

# The pairs of arms whose difference is reported.
COMPARISONS = {
    "extraction": [
        *(("federated", rival) for rival in ("north", "south", "west", "pooled", "earlier", "tagger-pooled")),
        *((arm, "tagger-pooled") for arm in ("second-seed", "earlier", "granite", "large", "one-epoch")),
        *((arm, "federated") for arm in ("granite", "large")),
    ],
    "request": [("federated", "tagger-pooled")],
    "files": [("redacted", "plain"), ("automatic", "north")],
    "notes": [("federated", "base"), ("federated", "retrieved")],
}
# The arms of another experiment with the same test rows. North is the best site alone.
BORROWED = {"files": ["extraction/north"]}
# The table of bases has these arms of the extraction.
BASES = ("federated", "granite", "large")


class Report:
    def __init__(self, experiment: str, task: Task, folder: Path) -> None:
        self.experiment, self.task, self.folder = experiment, task, folder
        borrowed = [arm for arm in ARMS if str(arm) in BORROWED.get(experiment, ())]
        own = [arm for arm in ARMS if arm.experiment == experiment and arm.file(folder).exists()]
        self.own = [arm.name for arm in own]
        arms = own and [arm for arm in borrowed if arm.file(folder).exists()] + own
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
        for arm, rival in COMPARISONS[self.experiment]:
            if arm in arms and rival in arms:
                shared = arms[arm].keys() & arms[rival].keys()
                title = f"*{self.titles[arm]}* minus *{self.titles[rival]}*"
                rows[title] = {key: difference(arms[arm][key], arms[rival][key]) for key in shared}
        cells = [[title, *(cell(own[key]) if key in own else "" for key in metrics)] for title, own in rows.items()]
        return record(self.folder, f"tasks-{name}", ["%", *(LABELS.get(key, key) for key in metrics)], cells)

    def tables(self) -> Iterator[str]:
        if not (answers := {arm: result["answers"] for arm, result in self.results.items()}):
            return
        yield self.table(self.experiment, {arm: self.scores(own) for arm, own in answers.items()})
        if self.experiment == "extraction":
            yield self.table("mixes", {arm: self.own_mixes(own) for arm, own in answers.items()})
            head = ["base", "steps", "learning rate", "exact match, %", "CPU minutes of all sites", "GB at a site"]
            yield record(self.folder, "tasks-bases", head, [self.base(arm) for arm in BASES if arm in answers])
            if result := self.results.get("federated"):
                ranked = Answers(result["probabilities"], self.exact(result["answers"]), self.groups)
                yield threshold_table(self.folder, {"extraction": ranked})
        if self.experiment == "files":
            head = ["secrets", "planted", "get a loss", "recited", "recited after a forced start"]
            yield record(self.folder, "tasks-secrets", head, [row for arm in self.own for row in self.secrets(arm)])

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
        found = [set(result["with loss"]), recited(free), recited(forced)]
        for kind in [*dict.fromkeys(secret.kind for secret in SECRETS), "all"]:
            values = {secret.value for secret in SECRETS if kind in (secret.kind, "all")}
            yield [f"{self.titles[arm]}: {kind}", len(values), *(len(values & leaked) for leaked in found)]

    def sessions(self) -> Iterator[list[Any]]:
        for arm in self.own:
            result = self.results[arm]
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
    return "\n\n".join([*(table for report in reports for table in report.tables()), sessions])
