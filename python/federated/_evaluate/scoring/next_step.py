"""Chooses the one next step that a test's figures and the version's training support."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from ..._util.text import shell_words, shortened
from ..._workload.training import TrainingSpec
from .field_errors import MAX_PATH_LENGTH, error_count, label_text

# The coordinator has the same two limits: the steps at which auto_settings aims, and the examples for a verdict.
ENOUGH_STEPS, ENOUGH_EXAMPLES = 150, 30
# A cause must explain this share of the errors, and this many of them.
CAUSE_SHARE, MIN_CASES = 0.25, 3
# A model is good if this share of its answers is right.
GOOD_SHARE = 0.9
# A field with enough values is lost if its recall is at most the first figure, while the others reach the second.
MIN_LOST_VALUES, LOST_RECALL, LEARNED_RECALL = 10, 0.2, 0.5
# A chat template can add some tokens after an answer.
TEMPLATE_TOKENS = 4


class NextStep(NamedTuple):
    code: str
    text: str
    command: str | None = None

    def lines(self) -> list[str]:
        return [f"Next: {self.text}:", f"  {self.command}"] if self.command else [f"Next: {self.text}."]


@dataclass
class ScoredAnswer:
    is_right: bool
    is_answered: bool
    # Whether JSON was expected, and the answer is none.
    is_malformed: bool
    # The limit on its tokens, if the answer has reached it.
    cut_after: int | None
    prompt_tokens: int = 0
    # The tokens of the expected answer.
    answer_tokens: int = 0

    @property
    def tokens(self) -> int:
        return self.prompt_tokens + self.answer_tokens


class Evidence(NamedTuple):
    scores: Mapping[str, Any]
    examples: Sequence[ScoredAnswer]
    # Whether an answer is simply right or wrong, which free text is not.
    has_marks: bool
    context_length: float


@dataclass(frozen=True)
class VersionHistory:
    """Holds what a coordinator knows about a version. An exported folder has none."""

    # The workload, as a command names it.
    workload: str
    version: int
    is_current: bool
    is_untrained: bool
    # The steps of a typical site in all sessions, or None if they are unknown or no measure.
    steps: int | None
    # Whether a session with the workload's defaults continues this version, and protects the sites as its own did.
    can_continue: bool
    # The workload's limit now, which may have been raised since.
    max_length: int | None


class Advisor:
    """Tries its rules in order. Each returns None unless the figures show its cause."""

    def __init__(self, evidence: Evidence, spec: TrainingSpec, history: VersionHistory | None) -> None:
        self.scores, self.examples, self.has_marks, self.context_length = evidence
        self.spec, self.history = spec, history
        self.failed = [one for one in self.examples if not one.is_right]
        self.is_good = len(self.examples) - len(self.failed) >= GOOD_SHARE * len(self.examples)
        self.paths: Mapping[str, Mapping[str, Any]] = self.scores.get("paths", {})
        self.errors = sum(map(error_count, self.paths.values())) if self.paths else len(self.failed)

    def next_step(self) -> NextStep:
        # The earlier causes also produce the symptoms of the later ones.
        rules = (
            *(self.untrained, self.worse, self.unanswered, self.cut_off, self.long_rows, self.few_steps),
            *(self.small_test, self.invalid_json, self.lost_field, self.invented, self.not_in_input, self.confusion),
            self.good,
        )
        for rule in rules:
            if step := rule():
                return step
        answers = "the wrong answers" if self.has_marks else "some of the answers"
        return NextStep("unknown", f"These figures point to no single cause, so read {answers}")

    def among_failed(self, count: int) -> str:
        return f"{count:,} of the {len(self.failed):,} {'wrong' if self.has_marks else 'differing'} answers"

    def train_command(self) -> str | None:
        if not (self.history and self.history.can_continue):
            return None
        workload = shell_words(self.history.workload)
        return f"fed session start --workload {workload}"

    def untrained(self) -> NextStep | None:
        if not (self.history and self.history.is_untrained and self.history.is_current) or self.is_good:
            return None
        return NextStep("untrained", "No session has trained this version. Start one", self.train_command())

    def worse(self) -> NextStep | None:
        rival = self.scores.get("compared_with", "").removeprefix("version ")
        if not (self.history and self.history.is_current and rival.isdecimal()) or int(rival) > self.history.version:
            return None
        high = self.scores["differences"].get("exact_match" if self.has_marks else "rouge_l", {}).get("high")
        if high is None or high >= 0:
            return None
        command = shell_words("fed", "model", "rollback", self.history.workload, rival)
        return NextStep("worse", f"The version in use is clearly worse. Return to version {rival}", command)

    def unanswered(self) -> NextStep | None:
        if not explains(count := sum(not one.is_answered for one in self.failed), len(self.failed)):
            return None
        return NextStep("unanswered", f"{count:,} rows got no answer. Correct or shorten them, as the notes above say")

    def cut_off(self) -> NextStep | None:
        """Advise a higher limit only where the expected answer needs it. Other answers have failed to stop."""
        fitting = (one for one in self.failed if one.tokens <= self.context_length)
        needed = [one.answer_tokens for one in fitting if one.cut_after and one.answer_tokens > one.cut_after]
        if not explains(len(needed), len(self.failed)):
            return None
        text = f"{self.among_failed(len(needed))} were cut off before the expected length"
        return NextStep("cut_off", f"{text}. Repeat this test with --max-new-tokens {rounded_up(max(needed))}")

    def long_rows(self) -> NextStep | None:
        if (task := self.spec.declaration) is None:
            return None
        long = [one for one in self.examples if task.max_length < one.tokens <= self.context_length]
        failed = [one.tokens for one in long if not one.is_right]
        # If short rows fail more often, the length is not the cause.
        if not explains(len(failed), len(self.failed)) or len(failed) / len(long) < len(self.failed) / len(
            self.examples
        ):
            return None
        text = f"{self.among_failed(len(failed))} are in rows over max_length {task.max_length}, which sites leave out"
        limit = int(min(rounded_up(max(failed)), self.context_length))
        if self.history is None:
            return NextStep("long_rows", f"{text}. Raise it to {limit}, and train again")
        if (self.history.max_length or 0) >= max(failed):
            return NextStep("long_rows", f"{text}. It has been raised since, so train again", self.train_command())
        command = shell_words("fed", "workload", "set", self.history.workload, "--option", f"max_length={limit}")
        return NextStep("long_rows", f"{text}. Raise it, and then train again", command)

    def few_steps(self) -> NextStep | None:
        if not (self.history and self.history.steps and self.history.steps < ENOUGH_STEPS) or self.is_good:
            return None
        text = f"Training took {self.history.steps} steps, but {ENOUGH_STEPS} or more are usual. Train further"
        return NextStep("few_steps", text, self.train_command())

    def small_test(self) -> NextStep | None:
        if len(self.examples) >= ENOUGH_EXAMPLES:
            return None
        return NextStep("small_test", f"Add rows to the test file, because a verdict needs {ENOUGH_EXAMPLES} examples")

    def invalid_json(self) -> NextStep | None:
        if not explains(count := sum(one.is_malformed for one in self.failed), len(self.failed)) or self.is_good:
            return None
        return NextStep("invalid_json", f"{self.among_failed(count)} are not JSON. Train further", self.train_command())

    def lost_field(self) -> NextStep | None:
        right, expected = (sum(one[key] for one in self.paths.values()) for key in ("right", "expected"))
        for path, own in self.paths.items():
            is_lost = own["expected"] >= MIN_LOST_VALUES and own["right"] <= LOST_RECALL * own["expected"]
            are_others_learned = right - own["right"] >= LEARNED_RECALL * (expected - own["expected"]) > 0
            if is_lost and are_others_learned and explains(error_count(own), self.errors):
                text = (
                    f"{shortened(path, MAX_PATH_LENGTH)} fails far more often than other fields. Ask the sites whether"
                    " their rows have it, and how much of it any redaction leaves (fed join --resume ISLAND --dry-run)"
                )
                return NextStep("lost_field", text)
        return None

    def main_path(self, error: str) -> tuple[str, int] | None:
        """Return the path that has an error most often, and how often, if that explains enough."""
        count, path = max(((own[error], path) for path, own in self.paths.items()), default=(0, ""))
        return (shortened(path, MAX_PATH_LENGTH), count) if explains(count, self.errors) else None

    def invented(self) -> NextStep | None:
        if (found := self.main_path("invented")) is None:
            return None
        path, count = found
        text = f"The model has invented {count:,} values of {path}. Add training rows that have none, or check whether"
        return NextStep("invented", f"{text} the test file omits them")

    def not_in_input(self) -> NextStep | None:
        if (found := self.main_path("not_in_input")) is None or "schema" in self.spec.options:
            return None
        path, count = found
        text = f'{count:,} values of {path} are not in the input. A schema that gives it "format": "verbatim"'
        return NextStep("not_in_input", f"{text} keeps such answers from being accepted")

    def confusion(self) -> NextStep | None:
        first = next(iter(self.scores.get("confusions", ())), None)
        if first is None or not explains(first["count"], self.errors):
            return None
        expected, given = label_text(first["expected"]), label_text(first["given"])
        text = f"Check that the sites tell {expected} from {given} as the test file does, and add rows of {expected}"
        return NextStep("confusion", text)

    def good(self) -> NextStep | None:
        if not (self.has_marks and self.is_good):
            return None
        text = f"{len(self.examples) - len(self.failed):,} of {len(self.examples):,} answers are right"
        if self.history is None:
            return NextStep("good", f"{text}. Choose a threshold, and use the model")
        workload, number = self.history.workload, self.history.version
        command = f"fed model export {shell_words(workload)} version-{number} --as merged --version {number}"
        return NextStep("good", f"{text}. Choose a threshold, and export the model", command)


def explains(count: int, errors: int) -> bool:
    return count >= max(MIN_CASES, CAUSE_SHARE * errors)


def rounded_up(tokens: int) -> int:
    """Return a power of two that leaves room for these tokens."""
    return 1 << math.ceil(math.log2(tokens + TEMPLATE_TOKENS))
