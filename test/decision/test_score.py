"""These tests play sessions of a chat model whose sites send a score, with and without masks."""

import contextlib
import json
import os
import random
import subprocess
import termios
import unittest

import numpy
from psycopg import errors

from answers import SCORE_SLOTS, TASK, offer, rows_of, score_sums, sums_by_kind
from coordinator import shared_coordinator, weights
from federation import Player, safetensors

SITES = (21, 22, 23)
CHAT = {"recipe": "chat", "recipe_revision": 2, "config": {"heartbeat_timeout": 86400}, **TASK}
MASKED = {"secure_aggregation": True, "secagg_mode": "semi_honest", "secagg_sample_cap": 1000}
PATHS = ["date", "guests[].name", "time"]
FIELDS = [(20, 0, 1, 0, 0), (12, 3, 0, 2, 1), (9, 0, 0, 0, 0)]
BETTER, WORSE, UNCLEAR = rows_of(10, 2, 12, rows_a_person=2), rows_of(2, 10, 12), rows_of(5, 4, 12)
RISING, FALLING = [1.0, 1.1], [1.0, 0.9]


class Site(Player):
    """A site without rows sends no score."""

    rows, fields = None, FIELDS

    def sums(self, task):
        if task["score_against"] and self.rows:
            return sums_by_kind(self.rows) if isinstance(self.rows, dict) else score_sums(self.rows, self.fields)
        if task["secagg"]:
            rng = random.Random(self.number)
            return {100: 1} | {slot: rng.randrange(10**9) for slot in [*range(60, 66), *range(70, 76), 105, 111]}
        return {100: 1}

    def plain(self, task, island):
        vectors, aux = super().plain(task, island)
        words = numpy.zeros(island.params.aux_len - len(aux), numpy.uint32)
        for slot, total in self.sums(task).items():
            if slot < 100:
                words[12 * slot + 4 : 12 * slot + 6] = total % 2**24, total // 2**24
            elif 1100 + slot < len(words):
                words[1100 + slot] = total
        return vectors, numpy.concatenate([aux, words])

    def submit(self, task, loss, sums):
        metrics = json.dumps({"evaluation": {"loss": loss, "num_examples": 15}, "sums": sums})
        if task["kind"] == "train":
            return self.call("federated_submit_update", task["round_id"], self.delta(task).tobytes(), 100, metrics)
        return self.call("federated_submit_evaluation", task["round_id"], 100, metrics)

    def answer(self, task, loss):
        if task["secagg"]:
            self.metrics = {"evaluation.loss": loss}
            self.act(task)
        else:
            answer = self.submit(task, loss, self.sums(task))
            assert answer["status"] == "accepted", answer


class ScoreTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.coordinator = shared_coordinator()
        cls.coordinator.admit(SITES, Site)
        cls.sites = [cls.coordinator.players[number] for number in SITES]

    def setUp(self):
        self.create(CHAT, offer(PATHS))

    def create(self, training, summary):
        self.coordinator.workloads += 1
        self.name = f"task-{self.coordinator.workloads}"
        self.workload = self.call("create_workload", self.name)
        self.call("import_model", self.workload, safetensors(weights(1)))
        self.call("set_training", self.workload, training)
        self.state(*[summary] * 3)
        for site in self.sites:
            site.samples, site.fields = 100, FIELDS
            site.call("federated_accept_workload", self.workload, site.samples)

    def call(self, function, *arguments):
        return self.coordinator.call("owner", function, *arguments)

    def state(self, *summaries):
        for site, summary in zip(self.sites, summaries, strict=True):
            site.call("federated_heartbeat", json.dumps({"data": {self.name: summary}}))

    def start(self, rows, rounds=1, **config):
        for site, own in zip(self.sites, rows, strict=True):
            site.rows = own
        self.asked = []
        self.session = self.call("start_session", "score", self.workload, rounds, {"min_participants": 3, **config})

    def tasks(self):
        self.coordinator.drive(self.session)
        return [(site, task) for site in self.sites if (task := site.task(self.session))]

    def play(self, losses, until=None):
        """Play to the end, or up to a kind of task. The losses are those of the base and of each round."""
        while (tasks := self.tasks()) and tasks[0][1]["kind"] != until:
            for site, task in tasks:
                depth = self.coordinator.value("SELECT -min(depth) FROM federated_lineage(%s)", task["version_id"])
                site.answer(task, losses[depth])
            self.asked.append((task["version"], task["score_against"]))
        return self.call("session", self.session)

    def run_session(self, rows, losses, **config):
        self.start(rows, len(losses) - 1, **config)
        return self.play(losses)["outcome"]

    def plan(self, **config):
        return self.call("plan_session", self.workload, 2, config)

    def few_rows(self, **config):
        return [text for text in self.plan(**config)["notices"] if "test rows" in text]

    def test_a_hidden_field_is_named_and_counts_say_which_sites_they_cover(self):
        hidden = (0,) * 5
        for site in self.sites:
            site.fields = [*FIELDS[:2], hidden]
        self.sites[0].fields = [FIELDS[0], hidden, hidden]
        score = self.run_session([BETTER] * 3, RISING)["judgement"]["score"]
        self.assertEqual((score["rows"], score["wins"], score["losses"]), (72, 30, 6))
        self.assertEqual(score["hidden_paths"], {"guests[].name": 1, "time": 3})
        self.assertEqual([row[:2] for row in score["tables"][1]["rows"]],
                         [["guests[].name (2 of 3 sites)", "24 of 36"], ["date", "60 of 60"]])
        env = {**os.environ, "PGUSER": "owner"}
        shown = subprocess.run(["fed", "session", "show", str(self.session)], env=env, capture_output=True, text=True)
        self.assertIn("Hidden: time, guests[].name at 1 of 3 sites.", " ".join(shown.stderr.split()))
        self.assertIn("Hidden: time", self.call("model_card", self.call("find_version", self.workload)))

    def test_better_answers_outweigh_a_higher_loss(self):
        outcome = self.run_session([BETTER] * 3, RISING)
        self.assertEqual(self.asked, [(1, None), (2, 1)])
        self.assertEqual([outcome[key] for key in ("code", "verdict", "metric")], ["accepted", "better", "exact_match"])
        judgement = outcome["judgement"]
        self.assertEqual((judgement["code"], judgement["test"], judgement["tone"]), ("better", "score", "good"))
        self.assertEqual(judgement["figure"]["value"], 66 / 72)
        self.assertEqual(judgement["score"]["paths"][0], dict(
            path="guests[].name", expected=54, given=45, right=36, missing=9, invented=0, wrong=6, not_in_input=3))
        self.assertEqual(set(map(json.dumps, self.coordinator.shown_judgements(self.session))), {json.dumps(judgement)})
        env = {**os.environ, "PGUSER": "owner"}
        shown = subprocess.run(["fed", "session", "show", str(self.session)], env=env, capture_output=True, text=True)
        self.assertIn(ENDING, shown.stderr)
        self.assertIn("fed model export", shown.stderr)
        version = self.call("find_version", self.workload)
        self.assertIn("| `guests[].name` | 36 of 54 | 9 | 0 | 6 | 3 |", self.call("model_card", version))
        self.call("delete_session", self.session)
        self.assertEqual(self.call("statement", version)["judgement"]["score"], judgement["score"])

    def shown(self, *command):
        """Return what fed prints on a wide terminal. In a pipe, a list has no verdicts."""
        screen, terminal = os.openpty()
        termios.tcsetwinsize(terminal, (24, 200))
        output = b""
        with subprocess.Popen(["fed", *command], env={**os.environ, "PGUSER": "owner"}, stdout=terminal):
            os.close(terminal)
            # Linux reports the end of a terminal's output as an error.
            with contextlib.suppress(OSError):
                while part := os.read(screen, 4096):
                    output += part
        os.close(screen)
        return " ".join(output.decode().split())

    def test_a_score_without_a_verdict_is_shown_beside_that_of_the_loss(self):
        self.state(*[offer(["intent"])] * 3)
        for site in self.sites:
            site.fields = [(20, 0, 0, 0, 0), (4, 30, 2, 6, 0)]
        score = self.run_session([[(person, 0, 0) for person in range(20)]] * 3, FALLING)["judgement"]["score"]
        self.assertEqual([one["path"] for one in score["paths"]], ["other fields", "intent"])
        self.assertEqual((score["field_precision"], score["field_recall"]), (24 / 32, 24 / 60))
        self.assertIn("may need more training", score["note"])
        self.assertNotIn("--test", score["note"])
        self.assertIn("exact match 0.000, loss 0.900", self.shown("model", "list", self.name))
        self.assertIn("Exact match stayed at 0.000 on 60 test rows", self.shown("workload", "show", self.name))

    def test_more_rows_are_advised_only_if_they_are_lacking(self):
        for rows, persons, is_advised in [
            ([UNCLEAR] * 3, 21, True),
            ([rows_of(0, 0, 20)] * 3, 20, False),
            ([rows_of(51, 50, 99)] * 3, 200, False),
            ([BETTER, None, None], 12, False),
            ([BETTER, None, None], 9, True),
        ]:
            with self.subTest(persons):
                self.state(offer(), *[offer(test_persons=persons)] * 2)
                score = self.run_session(rows, FALLING, make_current="never")["judgement"]["score"]
                self.assertEqual("--test FILE" in score["note"], is_advised, score["note"])

    def use_conversations(self):
        self.create({key: value for key, value in CHAT.items() if key not in TASK}, offer(metric="by_kind"))

    def test_conversations_are_decided_by_answers_that_are_right_or_wrong(self):
        gain, loss = rows_of(30, 0), rows_of(0, 6)
        for kinds, metric, obstacle in [
            ({"label": gain}, "accuracy", None),
            ({"json": gain, "tool_call": UNCLEAR}, "exact_match", None),
            ({"json": gain, "text": rows_of(0, 0, 29)}, "mean_score", None),
            ({"json": gain, "text": gain}, "mean_score", "free_text"),
            ({"text": gain}, "rouge_l", "free_text"),
            ({"json": gain, "tool_call": loss}, "exact_match", "kinds_disagree"),
        ]:
            with self.subTest(list(kinds)):
                self.use_conversations()
                outcome = self.run_session([kinds] * 3, RISING)
                score = outcome["judgement"]["score"]
                self.assertEqual((score["metric"], score.get("obstacle")), (metric, obstacle))
                self.assertEqual(outcome["code"], "worse_than_base" if obstacle else "accepted")
                self.assertEqual([(one["kind"], one["rows"]) for one in score["kinds"]],
                                 [(kind, 3 * len(rows)) for kind, rows in kinds.items()])
        self.assertEqual([row[0] for row in score["tables"][0]["rows"]], ["exact match", "JSON (90)", "tool calls (18)"])
        self.assertIn("one kind of answer has clearly changed the other way", score["note"])

    def test_a_score_with_an_impossible_kind_is_ignored(self):
        self.use_conversations()
        rows = [{"json": BETTER}, {"json": BETTER, "label": rows_of(4, 0)}, BETTER]
        score = self.run_session(rows, FALLING)["judgement"]["score"]
        self.assertEqual((score["sites"], score["rows"], score["obstacle"]), (1, len(BETTER), "few_sites"))

    def test_masks_change_no_figure(self):
        rows = [BETTER, UNCLEAR, BETTER]
        plain, masked = (self.run_session(rows, RISING, make_current="never", **config)["judgement"]["score"]
                         for config in ({}, MASKED))
        for key in "rows", "persons", "figure", "rival_figure", "difference", "wins", "losses", "paths", "decides":
            self.assertEqual(plain[key], masked[key], key)
        outcome = self.run_session([BETTER, BETTER, None], RISING, **MASKED)
        self.assertEqual(outcome["code"], "worse_than_base")
        self.assertNotIn("score", outcome["judgement"])

    def test_islands_learn_no_figure_of_a_refusal(self):
        outcome = self.run_session([WORSE] * 3, FALLING)
        self.assertEqual((outcome["code"], outcome["judgement"]["code"]), ("worse_score", "worse"))
        self.assertIn("exact match 0.583 instead of 0.917", outcome["reason"])
        site, version = self.sites[0], self.call("find_version", self.workload, 2)
        seen = [site.call("federated_session", self.session), site.call("federated_statement", version),
                site.call("federated_model_card", version)]
        self.assertNotRegex(json.dumps(seen), r"\b0\.(583|91[67])|guests")

    def test_loss_decides_unless_the_score_can(self):
        for obstacle, rows, config in [
            ("unclear", [UNCLEAR] * 3, {}),
            ("few_sites", [rows_of(0, 100), None, None], {}),
            ("few_persons", [rows_of(0, 28, rows_a_person=2), rows_of(0, 30, rows_a_person=2), None], {}),
            ("sites_disagree", [rows_of(0, 200), UNCLEAR, UNCLEAR], {"aggregation": "median"}),
        ]:
            with self.subTest(obstacle):
                self.setUp()
                outcome = self.run_session(rows, FALLING, **config)
                judgement = outcome["judgement"]
                self.assertEqual((outcome["code"], outcome["metric"]), ("accepted", "loss"))
                self.assertEqual(judgement["score"]["obstacle"], obstacle)
                self.assertEqual(judgement["caveat"]["code"] == "score_disagrees", obstacle != "unclear")
        self.setUp()
        self.assertEqual(self.run_session([rows_of(0, 15), rows_of(0, 15), None], FALLING)["code"], "worse_score")

    def test_earlier_result_is_scored_too(self):
        outcome = self.run_session([BETTER] * 3, [1.0, 0.8, 0.9], publish="best")
        self.assertEqual(self.asked[-2:], [(3, 1), (2, 1)])
        score = outcome["judgement"]["score"]
        self.assertEqual((score["version"], score["interval"]["level"], score["difference"]["level"]), (2, 0.975, 0.95))

    def test_sites_read_the_version_in_use_only_for_their_task(self):
        self.start([BETTER] * 3)
        self.tasks()
        in_use = self.call("find_version", self.workload, self.call("import_model", self.workload,
                                                                    safetensors(weights(7))))
        self.assertRaises(errors.InsufficientPrivilege, self.sites[0].call, "federated_model_slice", in_use, 0)
        self.play(RISING, until="evaluate")
        self.assertEqual(self.sites[0].call("federated_model_slice", in_use, 0), weights(7).tobytes())
        outcome = self.play(RISING)["outcome"]
        self.assertEqual((outcome["code"], outcome["headline"]), ("accepted", "Version 3 is better than version 2"))

    def test_impossible_scores_are_refused(self):
        self.start([BETTER] * 3)
        self.play(RISING, until="evaluate")
        site, task = self.tasks()[0]
        sums = score_sums(BETTER)
        for wrong in [score_sums(rows_of(9, 0)), score_sums(rows_of(201, 0)), sums | {76: 2}, sums | {73: 25},
                      sums | {64: 23}, sums | {65: -1}, sums | {64: 1}, sums | {75: 1}, sums | {63: 100}]:
            with self.subTest(wrong):
                answer = site.submit(task, 1.0, wrong)
                self.assertEqual(answer["status"], "rejected")
                self.assertIn("the score in", answer["detail"])
        self.assertEqual(self.play(RISING)["outcome"]["code"], "accepted")

    def test_only_requested_scores_are_stored(self):
        for config, summary in ({"dp_sigma": 0.1}, offer()), ({}, {"terms": {"share": ["counts"], "pairs": True}}):
            with self.subTest(config):
                self.setUp()
                self.state(*[summary] * 3)
                self.start([BETTER] * 3, **config)
                while tasks := self.tasks():
                    for site, task in tasks:
                        self.assertIsNone(task["score_against"])
                        self.assertLess(task["sum_slots"], SCORE_SLOTS)
                        site.submit(task, 1 / task["version"], score_sums(BETTER, FIELDS))
                self.assertNotIn("score", self.call("session", self.session)["outcome"]["judgement"])
                self.assertEqual(0, self.coordinator.value(
                    "SELECT count(*) FROM federated.update_sums s JOIN federated.updates u ON u.id = s.update_id"
                    " JOIN federated.rounds r ON r.id = u.round_id WHERE r.session_id = %s AND sums - '100' <> '{}'",
                    self.session))

    def test_paths_count_only_if_all_sites_agree(self):
        self.state(offer(PATHS), offer(PATHS), offer(PATHS[::-1]))
        score = self.run_session([BETTER] * 3, RISING)["judgement"]["score"]
        self.assertEqual((score["paths"], len(score["tables"])), ([], 1))

    def test_plan_tells_of_too_few_rows_and_of_the_time(self):
        for persons, config, expected in [
            ((10, 10, 10), {}, None),
            ((15, 15, 9), {}, None),
            ((14, 15, 9), {}, "they have 29 persons.*send none: island-23.*--test"),
            ((200, 9, 9), {}, "1 of 3 sites.*--test"),
            ((200, 200, 9), MASKED, "every site.*island-23.*--test"),
            ((9, 9, 9), {"dp_sigma": 0.1}, None),
        ]:
            with self.subTest(persons=persons, config=config):
                self.state(*(offer(test_persons=count) for count in persons))
                self.assertRegex(" ".join(self.few_rows(**config)), expected or "^$")
        self.state(*(offer(seconds_a_round=100, test_seconds=seconds) for seconds in (20, 30, 10)))
        self.assertEqual(self.plan(local_epochs=1)["expected_duration"]["seconds"], 230)
        self.assertEqual(self.plan(local_epochs=1, dp_sigma=0.1)["expected_duration"]["seconds"], 200)


ENDING = """
Scores on 72 test rows of 36 persons at 3 sites. A difference is clear if its 95% interval excludes 0:
               version 2               version 1  version 2 minus 1
  exact match  0.917 (0.782 to 0.971)  0.583      0.333 (0.112 to 0.536)
The worst fields of version 2, 2 of 3:
                 right     missing  invented  wrong  not in input
  guests[].name  36 of 54  9        0         6      3
  date           60 of 60  0        3         0      -
Field precision is 0.911, and field recall is 0.872. Version 2 won 30 of the rows and lost 6.
"""
