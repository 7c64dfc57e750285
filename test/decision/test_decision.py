"""These tests drive a real server through sequences of actions, and compare its current version with a model.

FEDERATED_TEST_SEED draws other random sequences. A failure prints the seed and its history.
"""

import os
import random
import re
import unittest
from pathlib import Path

from psycopg import errors

from coordinator import TRAINING, shared_coordinator
from driver import Action, Driver
from endings import CONSTANT, CURVES, ISLANDS, MASKED, NOISES, ROUNDS, Story, Training, random_story
from federation import Player
from truth import DRIFTS, EVENTS, SITES, Consortium, Plot, Site, random_plot

SEED = int(os.environ.get("FEDERATED_TEST_SEED", 1))
MANUAL = Path(__file__).resolve().parents[2] / "docs/reference/decision.md"
RANDOM_SEQUENCES, RANDOM_LENGTH, RANDOM_STORIES, RANDOM_PLOTS = 16, 16, 5, 4

RUN, BEGIN, FINISH, CANCEL = Action("run"), Action("begin"), Action("finish"), Action("cancel")
STOP, STOP_AT_BASE = Action("stop_early"), Action("stop_early", best="base")
IMPORT, DEPART, DELETE = Action("import_model"), Action("depart"), Action("delete_sessions")
ROLLBACK, ROLL_FORWARD = Action("rollback", to="first"), Action("rollback", to="newest")
FOLD = Action("run", kind="fold", base="first", result="much_better")
LIST = Action("run", base="first", sites="list", result="much_better")
LIMIT = Action("run", base="first", sites="limit", result="much_better")
DROWNED = Action("run", noise="drowning", result="silent")
RECORD = Action("run", noise="record")
COPY = Action("import_model", copy=True)
TEST = Action("record_test")
CHOOSE = Action("set_default", make_current="unless_worse")
GAIN, LOSS = (Action("record_test", of="newest", change=change, rival="predecessor") for change in ("gain", "loss"))

# Examples and short sequences follow this session, so that there is a trained version to protect.
FIRST_SESSION = Action("run", rounds=2)

# Each example has a workload, the code of its newest session, and its actions.
EXAMPLES = [
    ("plain", "fold", [Action("validate", method="folds"), Action("rollback", to="fold")]),
    ("group", "validation", [Action("validate", method="leave_one_site_out"), Action("rollback", to="left_out")]),
    ("plain", "never", [Action("set_default", make_current="never"), RUN]),
    ("plain", "accepted", [BEGIN, Action("set_default", make_current="never"), FINISH]),
    ("plain", "not_owner", [Action("begin", creator="guest", make_current="always"), IMPORT, FINISH]),
    ("epsilon", "rolled_back", [CHOOSE, BEGIN, ROLLBACK, FINISH]),
    ("plain", "accepted", [BEGIN, ROLLBACK, ROLL_FORWARD, FINISH]),
    ("plain", "always", [Action("begin", make_current="always", result="worse"), ROLLBACK, FINISH]),
    ("epsilon", "experiment", [ROLLBACK, BEGIN, Action("begin", sites="list"), FINISH, FINISH]),
    ("plain", "experiment", [LIMIT]),
    ("plain", "experiment", [DELETE, LIMIT]),
    ("group", "experiment", [DELETE, LIST]),
    ("group", "accepted", [ROLLBACK, LIST, DELETE, LIST]),
    ("plain", "experiment", [COPY, LIST]),
    ("plain", "experiment", [DEPART, LIST]),
    ("plain", "accepted", [DEPART, LIMIT]),
    ("plain", "accepted", [Action("run", base="first", sites="list", make_current="unless_worse")]),
    ("plain", "accepted", [Action("run", base="first", sites="sampling")]),
    ("plain", "accepted", [Action("run", base="first", sites="drop_out")]),
    ("regression", "experiment", [Action("run", sites="list")]),
    ("regression", "accepted", [DEPART, Action("run", sites="list")]),
    ("plain", "superseded", [ROLLBACK, STOP]),
    ("epsilon", "superseded", [IMPORT, STOP]),
    ("plain", "superseded", [Action("run", result="worse"), IMPORT, STOP]),
    ("regression", "not_converged", [Action("run", result="unconverged")]),
    ("plain", "worse_than_base", [Action("run", result="worse", has_liar=True, aggregation="median")]),
    ("plain", "accepted", [Action("run", base="first", has_liar=True, aggregation="median")]),
    ("plain", "worse_than_base", [Action("run", has_liar=True)]),
    ("plain", "worse_than_current", [Action("run", base="first", result="same")]),
    ("plain", "not_compared", [Action("run", result="unevaluated")]),
    ("plain", "not_compared", [Action("run", base="first", result="skips_current")]),
    ("plain", "not_compared", [BEGIN, IMPORT, STOP]),
    ("plain", "worse_at_most_sites", [Action("run", result="lopsided")]),
    ("plain", "diverged", [Action("run", result="rebounds", rounds=2)]),
    ("plain", "always", [Action("run", result="lopsided", make_current="always")]),
    ("noisy", "noisy_result", [DROWNED]),
    ("noisy", "noisy_result", [Action("run", noise="record", base="first", make_current="unless_worse")]),
    ("noisy", "always", [RECORD, Action("run", noise="record", make_current="always")]),
    ("noisy", "accepted", [ROLLBACK, RECORD]),
    ("noisy", "noisy_result", [ROLLBACK, DROWNED]),
    ("noisy", "noisy_result", [Action("run", noise="drowning", result="same")]),
    ("noisy", "accepted", [Action("run", noise="slight", result="same")]),
    ("noisy", "noisy_result", [Action("run", noise="slight", result="silent")]),
    ("noisy", "never", [IMPORT, RECORD, Action("run", noise="record", make_current="never")]),
    ("noisy", "accepted", [Action("run", result="silent"), TEST]),
    ("epsilon", "always", [IMPORT, TEST, RUN, Action("run", make_current="always")]),
    ("epsilon", "never", [Action("run", make_current="never"), GAIN, ROLL_FORWARD, Action("review")]),
    ("epsilon", "accepted", [ROLLBACK, RUN, STOP]),
    ("noisy", "accepted", [Action("run", noise="drowning", base="first", result="much_better")]),
    ("noisy", "accepted", [Action("run", result="silent")]),
    ("noisy", "accepted", [DROWNED, STOP]),
    ("plain", "accepted", [Action("run", result="same")]),
    ("plain", "worse_than_base", [Action("run", result="worse", has_few_rows=True), ROLL_FORWARD]),
    ("plain", "no_improvement", [RUN, STOP_AT_BASE, STOP_AT_BASE]),
    ("regression", "no_improvement", [Action("run", result="unconverged", make_current="always"), RUN, STOP_AT_BASE]),
    ("plain", "accepted", [Action("record_test", change="gain", rival="base"), RUN, LOSS, ROLLBACK, ROLL_FORWARD]),
    ("plain", "accepted", [Action("run", base="first"), Action("record_test", change="loss", rival="base"), GAIN]),
    ("plain", "worse_than_base", [Action("run", result="worse"), GAIN, LOSS, IMPORT, Action("review")]),
    ("chat", "worse_score", [Action("run", rounds=2), Action("run", answers="worse")]),
    ("chat", "worse_than_base", [Action("run", rounds=2, result="worse", answers="unclear")]),
    ("chat", "worse_than_current", [Action("run", rounds=2, base="first", result="same")]),
    ("chat", "accepted", [Action("run", base="first", result="worse", answers="better")]),
    ("chat", "worse_than_current", [Action("begin", result="worse", answers="better"), COPY, FINISH]),
    ("chat", "worse_at_most_sites", [Action("run", result="lopsided", answers="better")]),
    ("plain", "no_result", [BEGIN, CANCEL]),
]

# All sequences up to the given length are enumerated. Whole sessions cost the most, so theirs are shorter.
INTERLEAVED = [BEGIN, FINISH, CANCEL, STOP, STOP_AT_BASE, ROLLBACK, ROLL_FORWARD, IMPORT]
WHOLE = [RUN, LIST, LIMIT, FOLD, STOP, ROLLBACK, ROLL_FORWARD, IMPORT, DEPART, DELETE]
ENUMERATIONS = [("plain", INTERLEAVED, 3), ("group", WHOLE, 2), ("regression", WHOLE, 2)]
MAKE_CURRENT = [None, "always", "never", "unless_worse"]


def random_plan(rng, workload):
    """Draw the options of a session that the workload allows."""
    if workload == "noisy":
        return random_noisy_plan(rng)
    if workload != "epsilon" and rng.random() < 0.15:
        return {"kind": rng.choice(["evaluation", "fold", "left_out"]), "base": "first", "result": "much_better"}
    choices = {
        "base": ["first", "first", "newest"],
        "sites": ["list", "other_list", "limit", "drop_out"],
        "result": ["much_better", "same", "worse", "unevaluated", "skips_current"],
        "make_current": MAKE_CURRENT,
        "creator": ["owner", "owner", "guest"],
        "has_few_rows": [True, False, False],
    }
    if workload == "regression":
        choices["result"] = ["unconverged", "worse"]
    elif rng.random() < 0.15:
        choices["sites"] = ["sampling"]
    else:
        choices["rounds"] = [2]
        if workload != "epsilon":
            choices |= {"aggregation": ["median"], "has_liar": [True]}
    plan = {key: rng.choice(values) for key, values in choices.items() if rng.random() < 0.5}
    if workload == "chat":
        plan["answers"] = rng.choice(["better", "better", "worse", "unclear", None])
    return plan


def random_noisy_plan(rng):
    choices = {
        "noise": ["drowning", "slight", "record", None],
        "base": ["current", "current", "first", "newest"],
        "result": ["silent", "silent", "much_better", "worse", "unevaluated", "skips_current"],
        "make_current": [None, None, *MAKE_CURRENT],
        "creator": ["owner", "owner", "owner", "guest"],
    }
    return {key: rng.choice(values) for key, values in choices.items()}


def random_test(rng):
    choices = {
        "of": ["current", "training"],
        "change": ["gain", "gain", "loss", "loss", "unclear"],
        "rival": ["predecessor", "predecessor", "predecessor", "base", "other", None],
        "rows": [29, 30, 200],
    }
    return Action("record_test", **{key: rng.choice(values) for key, values in choices.items()})


def random_action(rng, workload):
    weights = {
        Action("run", **random_plan(rng, workload)): 8,
        Action("begin", **random_plan(rng, workload)): 6,
        FINISH: 8,
        Action("stop_early", best=rng.choice(["round", "round", "base"]), index=rng.choice([0, -1, -1])): 4,
        Action("rollback", to=rng.choice(["first", "newest", "training", "import", "fold", "left_out"])): 6,
        Action("import_model", copy=rng.random() < 0.5): 2,
        Action("validate", method=rng.choice(["folds", "folds", "leave_one_site_out"])): 1,
        Action("set_default", make_current=rng.choice(MAKE_CURRENT)): 0.5,
        CANCEL: 1,
        DEPART: 1,
        random_test(rng): 4,
        DELETE: 2,
    }
    return rng.choices(list(weights), list(weights.values()))[0]


def documented_codes():
    table = MANUAL.read_text().split("\n## Rules\n")[1].split("\n#")[0]
    return set(re.findall(r"^\| `(\w+)` \|", table, re.MULTILINE))


class DecisionTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.coordinator = shared_coordinator()
        cls.coordinator.admit(ISLANDS, Player)
        cls.coordinator.admit(SITES, Site)

    def setUp(self):
        Driver.counts.clear()

    def tearDown(self):
        print(f"# figure: {self._testMethodName}: {dict(Driver.counts)}")

    def trained_driver(self, workload, label):
        driver = Driver(self.coordinator, workload, label)
        driver.apply(FIRST_SESSION)
        return driver

    def explore(self, driver, actions, length):
        for action in actions:
            with driver.branch():
                if driver.apply(action) and length > 1:
                    self.explore(driver, actions, length - 1)

    def test_examples_reach_every_code(self):
        for workload, code, actions in EXAMPLES:
            with self.subTest(workload=workload, actions=actions):
                driver = self.trained_driver(workload, "Example")
                for action in actions:
                    self.assertTrue(driver.apply(action), f"{action} is not applicable.")
                self.assertEqual(driver.model.sessions[-1].code, code)
        other_codes = {"accepted", "always", "no_result", "no_improvement"}
        self.assertEqual({code for _, code, _ in EXAMPLES}, documented_codes() | other_codes)

    def test_short_sequences(self):
        for workload, actions, length in ENUMERATIONS:
            with self.subTest(workload=workload):
                self.explore(self.trained_driver(workload, "Short sequence"), actions, length)

    def test_random_sequences(self):
        for number in range(RANDOM_SEQUENCES):
            rng, workload = random.Random(f"{SEED}/{number}"), list(TRAINING)[number % len(TRAINING)]
            with self.subTest(sequence=number):
                driver = Driver(self.coordinator, workload, f"FEDERATED_TEST_SEED={SEED}, sequence {number}")
                while len(driver.history) < RANDOM_LENGTH:
                    driver.apply(random_action(rng, workload))
                    driver.store_judgements()
                while driver.apply(FINISH):
                    pass
                driver.apply(Action("review"))

    def test_automatic_choice_of_the_round(self):
        expected = {"falling": 6, "slight rise": 6, "far worse": 2, "wrecked": 3, "recovered": 6}
        for name, losses in CURVES.items():
            with self.subTest(name):
                self.assertEqual(Training(self.coordinator, Story(losses)).finish(), expected.get(name, 0))
        for config, rounds in ({}, 0), ({"make_current": "always"}, ROUNDS):
            story = Story(CURVES["wrecked"], {"publish": "last"} | config)
            self.assertEqual(Training(self.coordinator, story).finish(), rounds)

    def test_continued_session_ends_as_an_undisturbed_one(self):
        rng = random.Random(SEED)
        causes = ["cancel", "the disk is full"]
        stories = [Story(CURVES["slight rise"], {}, {point: rng.choice(causes)}) for point in range(1, ROUNDS)]
        stories += [random_story(rng, [{}, {}, CONSTANT], causes) for _ in range(RANDOM_STORIES)]
        stories += [random_story(rng, [MASKED | config], causes) for config in ({}, CONSTANT)]
        stories += [Story(CURVES["slight rise"], config, {5: "cancel"}) for config in (MASKED, CONSTANT)]
        # Nobody learns the last loss of a session that is cancelled in its final evaluation.
        for name in "slight rise", "far worse", "never better":
            stories.append(Story([*CURVES[name][:-1], CURVES[name][-2]], {}, {ROUNDS: "cancel"}))
        expected = {}
        for story in stories:
            with self.subTest(f"FEDERATED_TEST_SEED={SEED}: {story}"):
                undisturbed = Story(story.losses, story.config)
                if repr(undisturbed) not in expected:
                    expected[repr(undisturbed)] = Training(self.coordinator, undisturbed).finish()
                self.assertEqual(Training(self.coordinator, story).finish(), expected[repr(undisturbed)])

    def test_every_printed_command_works(self):
        rng = random.Random(SEED)
        causes = ["cancel", "the disk is full", "the update has a NaN or infinite value"]
        configs = [{}, {}, CONSTANT, {"publish": "last"}, {"make_current": "never"}, {"keep_versions": "last"}]
        stories = [random_story(rng, configs, causes) for _ in range(RANDOM_STORIES)]
        stories += [Story(CURVES["falling"], config, {ROUNDS: "cancel"}) for config in ({}, {"dp_sigma": 1})]
        stories += [Story(CURVES["falling"], {}, {0: causes[-1]}), Story(CURVES["wrecked"], {"publish": "last"})]
        for story in stories:
            with self.subTest(f"FEDERATED_TEST_SEED={SEED}: {story}"):
                training = Training(self.coordinator, story)
                # A curve that explodes does so in every part, so the offers would never end.
                for _ in range(3):
                    session = training.session
                    for step in training.play():
                        training.run(step["command"])
                        Driver.counts[" ".join(step["command"].split()[1:3]).partition(" story")[0]] += 1
                    if training.session == session:
                        break
                else:
                    self.coordinator.call("owner", "cancel_session", training.session)
        self.assertLessEqual({"session start", "model rollback", "model export"}, set(Driver.counts))

    def test_version_in_use_follows_the_true_losses(self):
        rng = random.Random(SEED)
        drifts = list(DRIFTS)
        plots = [Plot(frozenset({event}), drift, publishes_best=rng.random() < 0.5)
                 for event in EVENTS[:4] for drift in drifts[:2]]
        plots += [Plot(frozenset({event}), drifts[0]) for event in EVENTS[4:]]
        plots += [Plot(frozenset({EVENTS[0], other}), drift) for other, drift in zip(
            ["deleted part", "repeated command", "unequal sites under masks"], [drifts[2], drifts[3], drifts[2]])]
        plots += [random_plot(rng) for _ in range(RANDOM_PLOTS)]
        for plot in plots:
            with self.subTest(f"FEDERATED_TEST_SEED={SEED}: {plot}"):
                Consortium(self.coordinator, plot).check()
        Driver.counts.update(Consortium.counts)
        self.assertEqual(set(+Consortium.counts), {*EVENTS, "replaced", "kept"})

    def test_private_chat_result_replaces_a_trained_version_only_by_choice(self):
        for noise, (privacy, config) in NOISES.items():
            with self.subTest(noise):
                training = Training(self.coordinator, Story(None, config, training=privacy))
                training.play()
                self.assertEqual(training.rounds_in_use(), ROUNDS)
                if noise != "participant":
                    self.assertRaisesRegex(errors.InvalidParameterValue, "make_current", training.start, config)
                    config = config | {"make_current": "never"}
                training.start(config, rounds=1)
                test, promote = (step["command"] for step in training.play())
                self.assertEqual(training.rounds_in_use(), ROUNDS)
                self.assertIn("--compare", test)
                training.run(test)
                training.run(promote)
                self.assertEqual(training.rounds_in_use(), ROUNDS + 1)
