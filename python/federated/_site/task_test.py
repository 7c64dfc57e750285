"""Lets model versions answer a site's held-out and test rows, and scores them as fed ask does."""

from __future__ import annotations

import contextlib
import hashlib
import json
import math
import time
import unicodedata
from abc import ABC, abstractmethod
from collections import Counter, defaultdict
from collections.abc import Callable, Container, Hashable, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from itertools import islice
from pathlib import Path
from statistics import fmean
from typing import TYPE_CHECKING, Any

from safetensors.numpy import load_file

from .._compute.generation.running import batch_limits
from .._evaluate.scoring.answer_scores import exact_matches, expected_value
from .._evaluate.scoring.json_values import fields_in
from .._evaluate.scoring.texts import rouge_l
from .._read import Row, Sheet
from .._read.example import Example
from .._use.exports.adapter_files import is_trained_adapter
from .._use.predictors.chat import GenerativePredictor
from .._use.predictors.options import PredictOptions
from .._use.predictors.prompts import with_system
from .._use.scorecards.answer_scorecard import AnswerScorecard
from .._util.progress import progress
from .._version import VERSION
from .._workload.declaration import JSON, LABEL, Declaration
from .._workload.field_paths import path_of
from . import base_losses
from .consent.changes import definition
from .folder import read_json
from .score_sums import MAX_ROWS, OUTCOMES, RowScores, counted_path, published_paths
from .settings import Settings

if TYPE_CHECKING:
    from ..recipes import Examples
    from ..recipes.chat.trainer import ChatTrainer

# A forecast times this many prompts, once with one new token and once with this many more.
TIMED_ROWS, TIMED_TOKENS = 16, 4
# The tokens of an untrained model's answer that show whether it can still become exact.
OPENING_TOKENS = 2


@dataclass(frozen=True)
class HeldOutRow:
    """Holds a row's cells by their declared names, without any redaction, and its person."""

    cells: Mapping[str, str]
    person: Hashable


def in_turns(examples: Examples) -> list[tuple[Example, Hashable]]:
    """Return the held-out rows with their persons. These take turns, so that a few cannot fill a sample."""
    turns, ranked = Counter[Hashable](), []
    for example, group in zip(examples.held_out, examples.held_out_groups, strict=True):
        person = example.original.person or group
        turns[person] += 1
        ranked.append((turns[person], group, example.original, person))
    return [(example, person) for _, _, example, person in sorted(ranked, key=lambda one: one[:2])]


def rows_of(examples: Examples) -> list[HeldOutRow]:
    """Choose the rows of a declared task to answer."""
    return [HeldOutRow(dict(example.cells), person) for example, person in in_turns(examples)[:MAX_ROWS]]


def initial(text: str) -> str:
    """Return the first visible character, without case or accents."""
    return unicodedata.normalize("NFD", text.strip().casefold())[:1]


def counted_fields(
    task: Declaration | None, outcomes: Mapping[str, Mapping[str, int]], answers: Iterable[tuple[Hashable, str]]
) -> tuple[dict[str, dict[str, int]], dict[str, int]]:
    """Add up the outcomes by counted path, and count the persons whose expected answers have each of these paths."""
    published, schema = published_paths(task), task.schema if task else ""
    totals, holders = defaultdict[str, Counter[str]](Counter), defaultdict[str, set[Hashable]](set)
    for path, counts in outcomes.items():
        totals[counted_path(path, published, bool(schema))].update({name: counts[name] for name in OUTCOMES})
    for person, text in answers:
        for steps, _ in fields_in(expected_value(text, JSON if task else None, schema)):
            holders[counted_path(path_of(steps), published, bool(schema))].add(person)
    return {path: dict(own) for path, own in totals.items()}, {path: len(own) for path, own in holders.items()}


class SiteTest(ABC):
    """Tests versions on the same rows. With a folder it keeps their scores there, but no text."""

    def __init__(self, settings: Settings, recipe: ChatTrainer, rows: Sequence[Any], folder: Path | None) -> None:
        self.settings, self.recipe, self.rows, self.folder = settings, recipe, rows, folder

    @abstractmethod
    def answer(self, net: Any, training: Mapping[str, Any], is_trained: bool) -> RowScores:
        """Let a model answer the rows, and score its answers."""

    @abstractmethod
    def sizes(self, predictor: GenerativePredictor) -> tuple[Sequence[list[int]], list[float]]:
        """Return the tokens of each prompt, and the likely length of each answer."""

    def timed_part(self, prompt: list[int]) -> list[int]:
        return prompt

    @property
    def can_decide(self) -> bool:
        """Return whether the score can take the place of the loss."""
        return True

    @property
    def persons(self) -> int:
        return len({row.person for row in self.rows})

    def scores(self, weights: Path, training: Mapping[str, Any], load: Callable[[], Any]) -> RowScores:
        """Score a version that was trained under `training`. `load` returns its model, if it has yet to answer."""
        file = self.folder and self.folder / self.key(weights, training)
        with contextlib.suppress(OSError, TypeError, ValueError):
            if file and (stored := read_json(file)):
                return RowScores(**stored)
        with progress(f"answering {len(self.rows):,} held-out rows"):
            scores = self.answer(load(), training, is_trained_adapter(weights))
        if file:
            base_losses.store_recent(file, asdict(scores))
        return scores

    def key(self, weights: Path, training: Mapping[str, Any]) -> str:
        """Identify all that scores depend on. A task's file and a download of one version differ in their metadata."""
        rows = [vars(row) for row in self.rows]
        terms = [VERSION, rows, definition(training), definition(self.settings.training), self.settings.system]
        digest = hashlib.sha256(json.dumps(terms, sort_keys=True, default=str).encode())
        for name, values in sorted(load_file(weights).items()):
            digest.update(name.encode() + values.tobytes())
        return digest.hexdigest()

    def forecast(self, net: Any) -> float:
        """Estimate the seconds in which two versions answer all rows."""
        predictor = GenerativePredictor(self.settings.training, net, self.recipe.tokenizer)
        answerer, (encoded, lengths) = predictor.answerer, self.sizes(predictor)
        sample = dict(enumerate(map(self.timed_part, encoded[:TIMED_ROWS])))

        def timed(tokens: int) -> float:
            start = time.monotonic()
            list(answerer.answers(sample, tokens))
            return time.monotonic() - start

        # A model's first batch also tries whether it can be batched.
        if self.recipe.device == "cuda":
            # Each version repeats that trial, and captures graphs of its own.
            warm_up = timed(1 + TIMED_TOKENS)
        else:
            warm_up = 0.0
            list(answerer.answers(dict(islice(sample.items(), 2)), 1))
        reading = timed(1)
        step = max(0.0, timed(1 + TIMED_TOKENS) - reading) / TIMED_TOKENS
        steps = fmean(lengths) * math.ceil(len(encoded) / batch_limits(net)[0])
        return 2 * float(warm_up + reading * sum(map(len, encoded)) / sum(map(len, sample.values())) + step * steps)


class TaskTest(SiteTest):
    """Tests versions on the rows of a declared task."""

    def __init__(self, settings: Settings, recipe: ChatTrainer, examples: Examples, folder: Path | None = None) -> None:
        assert settings.spec.declaration
        super().__init__(settings, recipe, rows_of(examples), folder)
        self.task, self.options = settings.spec.declaration, PredictOptions(system=settings.system)

    def answer(self, net: Any, training: Mapping[str, Any], is_trained: bool) -> RowScores:
        """Take the rows through the steps of fed ask --compare, in which today's task defines the right answers."""
        task, tokenizer = self.task, self.recipe.tokenizer
        sheet = self.sheet()
        card = AnswerScorecard(task.target, kind=task.kind)
        card.prepare(sheet, GenerativePredictor(self.settings.training, net, tokenizer), self.options)
        predictor = GenerativePredictor(training, net, tokenizer)
        may_ramble = not is_trained and task.kind in (JSON, LABEL)
        asked = self.sheet(self.promising_lines(predictor, card.references)) if may_ramble else sheet
        card.score(sheet, {"model": predictor.predict_file(asked, self.options, "model")})
        cases = card.cases("model")
        if task.kind in (JSON, LABEL):
            values = exact_matches(cases, task.kind, task.schema).astype(float).tolist()
        else:
            values = [max((rouge_l(text or "", one) for one in expected), default=0.0) for text, expected in cases]
        numbers: dict[Hashable, int] = {}
        persons = [numbers.setdefault(self.rows[line - 1].person, len(numbers)) for line in card.references]
        if task.kind != JSON:
            return RowScores(values, persons, {}, {})
        answers = [(self.rows[line - 1].person, text) for line, text in card.expected.items()]
        return RowScores(values, persons, *counted_fields(task, card.scores["model"].get("paths", {}), answers))

    def sheet(self, lines: Container[int] | None = None) -> Sheet:
        rows = [Row(line, dict(row.cells)) for line, row in enumerate(self.rows, 1)]
        return Sheet(list(self.task.columns), [row for row in rows if lines is None or row.line in lines])

    def promising_lines(self, predictor: GenerativePredictor, references: Mapping[int, Sequence[str]]) -> set[int]:
        """Return the lines whose answers begin as an exact one could. An untrained model would ramble in the others."""
        options = replace(self.options, max_new_tokens=OPENING_TOKENS)
        openings = predictor.predict_file(self.sheet(references), options, "model")
        return {
            line
            for line, expected in references.items()
            # An answer may begin with white space or a code fence.
            if initial(openings[line].value or "") in ("", "`", *map(initial, expected))
        }

    def sizes(self, predictor: GenerativePredictor) -> tuple[Sequence[list[int]], list[float]]:
        """Take the answers to be as long as the expected ones."""
        prompts = predictor.prompts(self.sheet(), self.options)[0].values()
        encoded = [predictor.answerer.encode(with_system(one.messages, self.options.system)) for one in prompts]
        return encoded, [len(self.recipe.encoding.encoder.ids(one.expected or "")) for one in prompts]
