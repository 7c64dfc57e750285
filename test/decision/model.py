"""This model predicts a workload's current version. It follows docs/reference/decision.md, and never calls the server.

The driver supplies the facts that the manual leaves open: version numbers, and which Islands got a place or a task.
"""

from dataclasses import dataclass, field
from statistics import mean, median

FIRST_LOSS = 1000
BECOMES_CURRENT = ("accepted", "always")


@dataclass(frozen=True)
class Plan:
    """A plan says how a session is configured, and how its Islands behave."""

    kind: str = "training"
    base: str = "current"  # or first, newest
    sites: str = "all"  # or list, other_list, limit, sampling, drop_out
    # or much_better, same, worse, unevaluated, skips_current, unconverged, silent, lopsided, rebounds
    result: str = "better"
    make_current: str | None = None
    creator: str = "owner"  # or guest
    aggregation: str = "mean"
    has_liar: bool = False
    rounds: int = 1
    noise: str | None = None  # or slight, drowning, record
    has_few_rows: bool = False
    answers: str | None = None  # or better, worse, unclear: the result's score against its rival

    def is_blind(self):
        """Return whether the Islands evaluate no other version than the result."""
        return self.result == "silent" or self.noise == "record"


@dataclass(frozen=True)
class Test:
    """A creator's test has an interval of its difference from a rival, which is a version's number or "base"."""

    change: str  # gain, loss or unclear
    rival: int | str | None
    rows: int


@dataclass(eq=False)
class Version:
    number: int
    kind: str = "import"
    loss: int = FIRST_LOSS
    lineage: tuple = ()  # the sessions whose updates it contains
    converged: bool = True
    was_current: bool = False
    predecessor: "Version | None" = None  # the version that was current when this one was published
    test: "Test | None" = None

    def test_verdict(self):
        """Return the verdict of the creator's test, if it leads the headline."""
        test, predecessor = self.test, self.predecessor
        if not test or not predecessor:
            return None
        if test.rival != predecessor.number and (test.rival, predecessor.number) != ("base", 1):
            return None
        if test.change == "loss":
            return "worse"
        return "better" if test.change == "gain" and test.rows >= 30 else None

    def is_repeatable(self):
        """Return whether the owner still has all sessions that led to this version."""
        if self.kind == "import":
            return True
        session = self.lineage[-1]
        return not session.deleted and session.plan.creator == "owner" and session.base.is_repeatable()


@dataclass(eq=False)
class Session:
    id: str
    plan: Plan
    base: Version
    choice: str | None  # make_current, if a user set it for the session or its workload
    listed: set | None = None
    participants: set = field(default_factory=set)
    trainers: set = field(default_factory=set)
    reports: dict = field(default_factory=dict)  # the result's loss by Island
    rollbacks: list = field(default_factory=list)  # pairs of the withdrawn and the chosen version
    versions: list = field(default_factory=list)
    result: Version | None = None
    replaced: Version | None = None
    code: str | None = None  # None while the session runs
    can_stop: bool = True
    superseded: bool = False
    deleted: bool = False
    rival: Version | None = None  # the version that the Islands have scored against
    scorers: set = field(default_factory=set)

    def score_verdict(self):
        """Return the verdict of the score, if it is clear and covers enough persons and Islands."""
        is_enough = len(self.scorers) >= 2 and 2 * len(self.scorers) > len(self.participants)
        return self.plan.answers if is_enough and self.plan.answers != "unclear" else None


def site_of(island):
    return island.partition(".")[0]


class Model:
    def __init__(self, workload, islands):
        self.is_regression = workload == "regression"
        self.is_private = workload == "epsilon"
        self.is_noisy = workload == "noisy"
        self.islands, self.departed = islands, set()
        self.current = Version(1)
        self.published, self.sessions = [self.current], []
        self.keepable = {self.current}  # the versions that have been current since the last forced move
        self.choice = None  # the workload's make_current
        self.is_chosen = False  # whether a rollback made the current version current

    def find(self, name):
        """Return the published version that an action names, or None if there is none."""
        if name == "current":
            return self.current
        if name == "first":
            return self.published[0]
        return next((v for v in reversed(self.published) if name in ("newest", v.kind)), None)

    def move(self, version, is_chosen=False, is_forced=True):
        if version is self.current:
            return
        for session in self.sessions:
            session.superseded = session.code is not None and (is_chosen or version is not session.result)
        self.current, self.is_chosen = version, is_chosen
        self.keepable = {version} if is_forced else self.keepable | {version}
        version.was_current = True

    def import_version(self, number, original):
        version = Version(number, loss=original.loss, lineage=original.lineage) if original else Version(number)
        version.predecessor = self.current
        self.published.append(version)
        self.move(version)

    def rollback(self, version):
        for session in self.sessions:
            if session.code is None:
                session.rollbacks.append((self.current, version))
        self.move(version, is_chosen=True)

    def add_round(self, session, number):
        plan, base = session.plan, session.base
        loss = base.loss + {"much_better": -20, "same": 0, "worse": 3}.get(plan.result, -2)
        if plan.result == "rebounds" and not session.versions:
            loss = base.loss / 10
        lineage = (session,) if self.is_regression else (*base.lineage, session)
        converged = not self.is_regression or bool(session.versions) and plan.result != "unconverged"
        session.versions.append(Version(number, plan.kind, loss, lineage, converged))

    def cancel(self, session):
        session.code = "no_result" if session.plan.kind == "training" else "validation"
        session.can_stop = False

    def complete(self, session):
        if session.plan.kind == "evaluation":
            session.code = "validation"
        else:
            self.publish(session, session.versions[-1], stopped_early=False)

    def stop_early(self, session, best):
        session.can_stop = False
        if best is not session.base:
            self.publish(session, best, stopped_early=True)
            return
        # The owner's explicit choice wins, even if it is this session's result.
        if session.replaced and self.current is session.result and not self.is_chosen:
            self.move(session.replaced)
        session.code = "no_improvement"

    def publish(self, session, version, stopped_early):
        code = self.decide(session, version, stopped_early)
        version.predecessor = version.predecessor or self.current
        if code in BECOMES_CURRENT:
            session.replaced = self.current
            self.move(version, is_forced=code == "always")
        session.code, session.result = code, version
        self.published.append(version)

    def decide(self, session, version, stopped_early):
        """Return the code of the first rule in the manual's table that holds."""
        plan, choice, rollbacks = session.plan, session.choice, session.rollbacks
        # Early stopping may replace the result that the session itself has made current.
        continues = self.current in (session.base, session.result)
        compares = choice == "unless_worse" or not (choice or self.is_regression)
        is_compared = not stopped_early and not plan.is_blind()
        loss = self.reported_loss(session) if compares and is_compared else None
        lacks_base = loss is None and is_compared
        skips_current = is_compared and plan.result == "skips_current" and not self.is_private
        lacks_current = not continues and (stopped_early or skips_current)
        # With record-level privacy, the sites evaluate no version besides the session's own.
        has_rival = not continues and not self.is_private
        has_comparison = loss is not None and (continues or has_rival)
        is_scored = compares and is_compared and session.rival in (self.current, session.base)
        score = session.score_verdict() if is_scored else None
        compares_losses = has_rival and not lacks_current and not (score and session.rival is self.current)
        rules = {
            "fold": plan.kind == "fold",
            "validation": plan.kind != "training",
            "never": choice == "never",
            "not_owner": plan.creator != "owner" and not continues,
            "rolled_back": choice != "always" and rollbacks and rollbacks[-1][1] is not rollbacks[0][0],
            "experiment": not choice and (self.is_regression or not continues) and self.excludes_trainers(session),
            "superseded": session.superseded,
            "not_converged": choice != "always" and not version.converged,
            "worse_score": score == "worse",
            "worse_than_base": loss and not score and loss > session.base.loss,
            "worse_than_current": loss and compares_losses and loss > self.current.loss,
            "not_compared": compares and (lacks_base or lacks_current),
            "worse_at_most_sites": loss and plan.result == "lopsided",
            "diverged": choice != "always" and plan.result == "rebounds" and not stopped_early,
            "noisy_result": choice != "always" and not stopped_early
            and self.has_noisy_result(session, loss, has_comparison),
            "always": choice == "always",
        }
        return next((code for code, holds in rules.items() if holds), "accepted")

    def needs_choice(self, plan):
        """Return whether a session is refused, because its noisy result cannot be compared with a trained version."""
        protects_records = self.is_private or plan.noise == "record"
        return protects_records and not (plan.make_current or self.choice) and self.current.number > 1

    def has_noisy_result(self, session, loss, has_comparison):
        """Return whether a result with noise lacks the comparison that it needs, or is drowned and has not won it."""
        if session.plan.noise == "drowning":
            return not has_comparison or loss >= self.current.loss
        return bool(session.plan.noise or self.is_private) and self.current.number > 1 and not has_comparison

    @staticmethod
    def reported_loss(session):
        """Pool the result's losses, without each Island's constant offset. This also gives the median change."""
        losses = list(session.reports.values())
        if session.plan.aggregation == "median" and len(losses) >= 3:
            return median(losses)
        return mean(losses) if losses else None

    def excludes_trainers(self, session):
        """Return whether the session's list or limit keeps out an Island that trained the current version."""
        if session.listed:
            admitted = session.listed
            excused = self.departed if session.base is self.current else set()
        elif session.plan.sites == "limit":
            admitted, excused = session.participants, self.departed
        else:
            return False
        for earlier in self.current.lineage:
            for island in earlier.trainers:
                members = {i for i in self.islands if site_of(i) == site_of(island)}
                needed = min(len(members & earlier.trainers), len(members - excused))
                has_too_few = len((members & admitted) - excused) < needed
                # After a deletion, and under a limit, only the number of a group's members counts.
                is_omitted = session.listed and not earlier.deleted and island not in admitted | excused
                if has_too_few or is_omitted:
                    return True
        return False
