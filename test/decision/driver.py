"""The driver applies each action to both the coordinator and the model, and then compares them."""

from collections import Counter
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import replace

from psycopg import errors

from answers import rows_of, score_sums
from coordinator import Workload, weights
from judgement import check_ending, check_judgement
from model import BECOMES_CURRENT, Model, Plan, Session, Test

LIAR = "north"
# The Islands differ in their loss, and in how their training rows relate to their held-out rows. A comparison that
# does not weight base and result alike gets the wrong sign.
OFFSETS = {"north": -300, "south": 200, "west": 100}
TRAINING_ROWS = {"north": 8}
HELD_OUT_ROWS, FEW_ROWS = 20000, 3
DIFFERENCES = {"gain": (0.1, 0.3), "loss": (-0.3, -0.1), "unclear": (-0.1, 0.2)}
NOISE = {
    "slight": {"dp_sigma": 0.5, "min_participants": 2},
    "drowning": {"dp_sigma": 100, "min_participants": 2},
    "record": {"dp_sigma": 10, "dp_mode": "record"},
}
# These changes of a result's loss cancel out in the mean.
LOPSIDED = {"north": -6000, "south": 3000, "west": 3000}
# Each Island has twenty persons, so a score needs two Islands.
ANSWERS = {"better": rows_of(12, 1, 7), "worse": rows_of(1, 12, 7), "unclear": rows_of(5, 5, 10)}


class Action:
    """An action is a call of one of the driver's methods. It prints as the code that repeats it."""

    def __init__(self, name, **options):
        self.name, self.options = name, options

    def __repr__(self):
        return f"Action({', '.join([repr(self.name), *(f'{k}={v!r}' for k, v in self.options.items())])})"


class NotApplicable(Exception):
    """The action makes no sense in this state, and has changed nothing."""


def require(value):
    if not value:
        raise NotApplicable
    return value


class Driver:
    counts = Counter()

    def __init__(self, coordinator, kind, label):
        self.coordinator, self.call, self.label = coordinator, coordinator.call, f"{label}, workload {kind}"
        self.workload = Workload(coordinator, kind)
        self.model = Model(kind, self.workload.islands)
        self.history = []

    def apply(self, action):
        """Take an action and check its effects. Return False if it is not applicable."""
        known = {(session, session.code, session.result) for session in self.model.sessions}
        try:
            getattr(self, action.name)(**action.options)
            self.check([s for s in self.model.sessions if (s, s.code, s.result) not in known and s.code])
        except NotApplicable:
            return False
        except Exception as error:
            history = "".join(f"\n    {step}," for step in [*self.history, action])
            raise AssertionError(f"{error}\n{self.label}:{history}") from error
        self.history.append(action)
        self.counts["actions"] += 1
        return True

    def check(self, sessions):
        for session in sessions:
            document = self.call(session.plan.creator, "session", session.id)
            outcome = document["outcome"]
            actual = outcome and (outcome["code"], outcome["became_current"])
            expected = session.code and (session.code, session.code in BECOMES_CURRENT)
            assert actual == expected, f"The outcome is {actual}, but must be {expected}: {document['reason']}"
            if session.result and session.plan.kind == "training":
                self.counts[check_judgement(outcome, session, self.model)] += 1
                check_ending(document["ending"], outcome["judgement"], session, self.model)
        actual = self.workload.usable_numbers()
        expected = self.model.current.number, sorted(version.number for version in self.model.keepable)
        assert actual == expected, f"The current and the keepable versions are {actual}, but must be {expected}."

    @contextmanager
    def branch(self):
        """Undo the block's actions afterwards, so that sequences can share a prefix."""
        saved = deepcopy(self.model), list(self.history)
        with self.coordinator.db.transaction(force_rollback=True):
            self.workload.pass_time()
            yield
        self.model, self.history = saved

    def expect_refusal(self, error, *call):
        try:
            self.call(*call)
        except error:
            return
        raise AssertionError(f"The call {call} must be refused.")

    def running(self):
        return [session for session in self.model.sessions if session.code is None]

    # Actions

    def begin(self, **options):
        """Start a session, and leave it running after its first round of training."""
        plan = self.make_plan(options)
        base = self.model.find(plan.base)
        config = self.make_config(plan, base)
        call = plan.creator, "start_session", "session", self.workload.id, plan.rounds, config
        if base.kind == "fold" or self.model.needs_choice(plan) or plan.kind != "training" and self.model.is_private:
            return self.expect_refusal(errors.InvalidParameterValue, *call)
        session = self.add_session(self.call(*call), plan, base)
        session.listed = set(config.get("islands", ()))
        if plan.rounds:
            self.play_round(session)
        session.participants = self.coordinator.participants(session.id)
        return session

    def finish(self):
        self.complete(require(self.running())[0])

    def run(self, **options):
        if session := self.begin(**options):
            self.complete(session)

    def cancel(self):
        session = require(self.running())[0]
        self.call(session.plan.creator, "cancel_session", session.id)
        self.model.cancel(session)

    def stop_early(self, best="round", index=-1):
        """Nominate the base or the first round of a running or completed session, by default the newest."""
        session = require([s for s in self.model.sessions if s.can_stop and s.plan.kind == "training"])[index]
        version = session.base if best == "base" else session.versions[0]
        self.call(session.plan.creator, "stop_early", session.id, version.number)
        self.model.stop_early(session, version)
        self.check([session])

    def validate(self, method):
        """Let the coordinator plan a cross-validation of the current version, and complete all its parts."""
        model, version = self.model, self.model.current
        require(version.kind == "training" and not model.is_private and not model.is_noisy)
        require(version.is_repeatable() and len(version.lineage[-1].trainers - model.departed) >= 2)
        rounds = 2 if model.is_regression else 1
        steps = self.call("owner", "start_validation", self.workload.version_id(version.number), method,
                          2 if method == "folds" else None, rounds, 1, {"participation_fraction": 1}, True)["steps"]
        assert len(steps) >= 2, steps
        for step in steps:
            kind = "fold" if method == "folds" else "left_out" if step["rounds"] else "evaluation"
            plan = Plan(kind, result="much_better", rounds=step["rounds"])
            self.complete(self.add_session(step["session_id"], plan, model.find("first")))
            self.check([])

    def rollback(self, to):
        version = require(self.model.find(to))
        require(version is not self.model.current)
        call = "owner", "rollback", self.workload.id, version.number
        if version.kind == "fold":
            self.expect_refusal(errors.ObjectNotInPrerequisiteState, *call)
        else:
            self.call(*call)
            self.model.rollback(version)

    def import_model(self, copy=False):
        """Import new weights, or a copy of the current ones."""
        original = self.model.current if copy else None
        values = self.workload.read_weights(original.number) if copy else weights(self.workload.last_number() + 1)
        self.model.import_version(self.workload.import_weights(values), original)

    def record_test(self, of="current", change="unclear", rival=None, rows=50):
        """Store a creator's test, as fed ask --record does. Its rival is the predecessor, the base or another one."""
        version = require(self.model.find(of))
        require(not version.lineage or version.kind == "import" or version.lineage[-1].plan.creator == "owner")
        if rival == "predecessor":
            rival = require(version.predecessor).number
        elif rival == "other":
            rival = require([v.number for v in self.model.published if v not in (version, version.predecessor)])[-1]
        metrics = {"creator_test_rows": rows, "accuracy": 0.5}
        if rival:
            low, high = DIFFERENCES[change]
            metrics |= {"accuracy_difference": (low + high) / 2}
            metrics |= {"accuracy_difference_low": low, "accuracy_difference_high": high}
        if isinstance(rival, int):
            metrics["compared_version"] = rival
        before = self.released_values(version)
        self.call("owner", "set_held_out", self.workload.version_id(version.number), metrics)
        version.test = Test(change, rival, rows)
        assert self.released_values(version) == before, "A test has changed the codes of the sites' evidence."
        self.check([session for session in self.model.sessions if session.result is version])
        self.counts[f"test_{version.test_verdict()}"] += 1

    def released_values(self, version):
        """Return the values that programs read from the outcome of a result that the sites have evaluated."""
        sessions = [s for s in self.model.sessions if s.result is version and s.plan.kind == "training"]
        outcomes = [self.call(s.plan.creator, "session", s.id)["outcome"] for s in sessions if s.reports]
        keys = "code", "against", "evidence", "test", "figure"
        return [[outcome["verdict"], *map(outcome["judgement"].get, keys)] for outcome in outcomes]

    def depart(self):
        require(not self.model.departed)
        island = self.workload.islands[-1]
        self.call(island, "refuse_workload", self.workload.id)
        self.model.departed.add(island)

    def delete_sessions(self):
        require(not self.model.is_noisy)
        for session in require([s for s in self.model.sessions if s.code]):
            self.call(session.plan.creator, "delete_session", session.id)
            session.deleted = True
            self.model.sessions.remove(session)

    def set_default(self, make_current):
        require(not self.model.is_noisy)
        self.workload.set_defaults({"make_current": make_current} if make_current else {})
        self.model.choice = make_current

    def review(self):
        """Check that later actions have changed no session's decision, and that all places show one judgement."""
        self.check(self.model.sessions)
        for session in self.model.sessions:
            if session.result and session.plan.kind == "training":
                judgement = self.call(session.plan.creator, "session", session.id)["outcome"]["judgement"]
                shown = self.coordinator.shown_judgements(session.id)
                assert all(other == judgement for other in shown), f"{shown} differ from {judgement}."

    def store_judgements(self):
        """Do what housekeeping does between two actions."""
        self.coordinator.run("SELECT federated.store_judgements('infinity')")

    # Sessions

    def make_plan(self, options):
        plan = Plan(**options)
        if plan.kind == "evaluation":
            return replace(plan, rounds=0)
        # A fit needs a second round to converge.
        return replace(plan, rounds=2) if self.model.is_regression else plan

    def make_config(self, plan, base):
        first, second, last = self.workload.islands
        config = {"min_participants": 1, "seed": 1, "publish": "last", "keep_versions": "all"}
        config |= {"heartbeat_timeout": 86400, **NOISE.get(plan.noise, {})}
        config |= {
            "list": {"islands": [first, second]},
            "other_list": {"islands": [first, last]},
            "limit": {"max_participants": 2},
            "sampling": {"participation_fraction": 0.5},
        }.get(plan.sites, {})
        part = {"version": self.model.current.number, "run": f"run{len(self.history)}", "parts": 2}
        config |= {
            "fold": {"validation": {**part, "fold": 1}},
            "left_out": {"validation": {**part, "left_out": last}, "islands": [first, second]},
        }.get(plan.kind, {})
        optional = {
            "aggregation": plan.aggregation,
            "base_version": plan.base != "current" and str(base.number),
            "epsilon_budget": self.model.is_private and 3,
            "dp_sigma": self.model.is_private and 10,
            "make_current": plan.make_current,
            # Beside a given publish, the key must make no difference, so the model does not know it.
            "auto_settings": len(self.history) % 2 == 0,
        }
        config |= {key: value for key, value in optional.items() if value}
        if self.workload.kind == "chat":
            # Here auto_settings must choose the last round. A tie would otherwise go to the first.
            del config["publish"]
            config["auto_settings"] = True
        return config

    def add_session(self, id, plan, base):
        self.counts["sessions"] += 1
        self.model.sessions.append(Session(id, plan, base, plan.make_current or self.model.choice))
        return self.model.sessions[-1]

    def complete(self, session):
        while self.play_round(session):
            pass
        self.model.complete(session)

    def play_round(self, session):
        """Answer the tasks of a session's next round. Return False if there are none."""
        tasks = self.coordinator.advance(session.id)
        if not tasks:
            return False
        _, round_id, kind, number = tasks[0]
        islands = [task[0] for task in tasks]
        if session.plan.sites == "drop_out" and not session.versions:
            self.call(islands.pop(), "leave", session.id)
        if kind == "train":
            self.train(session, round_id, number, islands)
        else:
            for island in islands:
                rows = self.reported_rows(session, FEW_ROWS if session.plan.has_few_rows else HELD_OUT_ROWS)
                metrics = self.evaluate(session, island, number) | self.score(session, island)
                answer = self.call(island, "submit_evaluation", round_id, rows, metrics)
                assert answer["status"] == "accepted", answer
        return True

    def train(self, session, round_id, number, islands):
        self.model.add_round(session, self.workload.last_number() + 1)
        result = session.versions[-1]
        target = weights(result.number, len(session.versions), result.converged, len(session.trainers))
        update = (target - self.workload.read_weights(number)).tobytes()
        for island in islands:
            if self.protects_records(session):
                self.call(island, "next_task", session.id)  # reserves the round's epsilon
            rows = self.reported_rows(session, TRAINING_ROWS.get(island, 1))
            metrics = {} if session.plan.is_blind() else self.evaluate(session, island, number)
            answer = self.call(island, "submit_update", round_id, update, rows, metrics)
            assert answer["status"] == "accepted", answer
        session.trainers.update(islands)
        self.coordinator.advance(session.id)

    def score(self, session, island):
        """Return the sums of an Island's answers, if its task asks for them."""
        rival = session.plan.answers and self.call(island, "next_task", session.id)["score_against"]
        if not rival:
            return {}
        session.rival = next(version for version in self.model.published if version.number == rival)
        assert session.rival is session.base or session.rival.was_current, f"Version {rival} was never in use."
        session.scorers.add(island)
        return {"sums": score_sums(ANSWERS[session.plan.answers])}

    def protects_records(self, session):
        return self.model.is_private or session.plan.noise == "record"

    def reported_rows(self, session, rows):
        return 1 if self.protects_records(session) else rows

    def evaluate(self, session, island, number):
        """Return the metrics that an Island reports for a version."""
        plan = session.plan
        version = next(v for v in session.versions + self.model.published if v.number == number)
        is_trained, loss = version in session.versions, version.loss
        if version is not session.base and plan.result == ("unevaluated" if is_trained else "skips_current"):
            return {}
        if plan.result == "silent":
            return {}
        if session.versions and version is session.versions[-1]:
            if plan.has_liar and island == LIAR:
                loss += -600 if plan.result == "worse" else 600
            if plan.result == "lopsided":
                loss += LOPSIDED[island]
            session.reports[island] = loss
        return {"evaluation": {"loss": loss + OFFSETS.get(island, 0)}}
