"""Generates the answers of all queries in one batch, which a row joins as soon as the model allows."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import count
from typing import Any, NamedTuple

from .._compute.generation.continuous import ContinuousBatch
from .._compute.generation.cpu_batch import shared_prefix
from .._compute.generation.drafts import AnswerDraft, Choice
from .._compute.generation.turns import take_turn
from .._read.formats.decoding import HALF_PAIR, has_half_pair
from .._use.predictors.base import Prediction, refused
from .._use.predictors.chat import KEYWORD, GenerativePredictor, Questions
from .._use.predictors.schema_checks import checked, require_positions
from ..errors import FederatedError
from .backends import Backend
from .queries import MAX_TOKENS, Query, Slot

# Text has about four characters for each token. A prompt with more than so many is not tokenized.
CHARACTERS_PER_TOKEN = 16


class PendingAnswer(NamedTuple):
    """The input of a slot. The engine may finish a copy of the draft, which has the same key."""

    draft: AnswerDraft
    # The texts from which the answer can copy.
    inputs: Mapping[str, str]


class ChatBackend(Backend):
    predictor: GenerativePredictor
    options = ("answers", KEYWORD, "probability", "positions")

    def __init__(self, predictor: GenerativePredictor) -> None:
        super().__init__(predictor)
        self.answerer, self.task = predictor.answerer, predictor.reader.task
        predictor.freeze()
        self.engine = self.answerer.engine
        self.max_tokens = max(MAX_TOKENS, predictor.reader.max_new_tokens)
        self.max_characters = CHARACTERS_PER_TOKEN * self.max_tokens
        self.max_rows = self.engine.padded.max_rows
        self.continuous = self.continuous_batch() if self.engine.is_continuous else None
        # The rest of a turn of padded batches. New rows join the next one.
        self.padded: Iterator[AnswerDraft] | None = None
        self.draft_keys = count()

    def continuous_batch(self) -> ContinuousBatch[Any]:
        """Read the template and the system message in advance. No token of a request is kept for another one."""
        probes = [self.task.prompt([text] * len(self.task.inputs)) if self.task else text for text in "a?"]
        try:
            prefix = shared_prefix([self.answerer.encode(probe) for probe in probes])
        except FederatedError:
            prefix = []
        return self.engine.continuous_batch(prefix)

    def check(self, options: Mapping[str, Any]) -> None:
        if options.get("positions"):
            require_positions(self.task, "positions")

    def read(self, rows: list[Any], query: Query) -> list[Slot]:
        if has_half_pair(rows):
            raise FederatedError(HALF_PAIR)
        if query.has_messages:
            questions = Questions(dict(enumerate(rows)), {}, {})
        elif any(row == {} for row in rows):
            raise FederatedError("the row is empty")
        elif not all(isinstance(row, (str, dict)) for row in rows):
            raise FederatedError("a row must be a text or an object")
        else:
            questions = self.predictor.questions(rows, query.options.get("answers", {}))
        slots = {line: Slot(query, prediction=refused(reason)) for line, reason in questions.reasons.items()}
        for line, prompt in questions.prompts.items():
            slots[line] = self.slot(query, prompt, questions.inputs.get(line, {}))
        # A log of messages has several rows for one question, but a client matches predictions to rows by position.
        if len(slots) != len(rows):
            raise FederatedError("each row must have a question of its own")
        query.warnings += questions.warnings
        return [slots[line] for line in sorted(slots)]

    def slot(self, query: Query, prompt: Any, inputs: Mapping[str, str]) -> Slot:
        try:
            ids = self.answerer.encode(prompt)
        except FederatedError as error:
            return Slot(query, prediction=refused(str(error)))
        if not 0 < len(ids) <= self.max_tokens:
            reason = f"the prompt is {len(ids)} tokens long, but must have between 1 and {self.max_tokens}"
            return Slot(query, prediction=refused(reason))
        draft = self.answerer.draft(next(self.draft_keys), ids, *self.predictor.limits(query.options.get(KEYWORD)))
        draft.sampling, draft.top_count = query.decoding.sampling, query.decoding.top_logprobs or 0
        draft.ending = replace(draft.ending, texts=[*draft.ending.texts, *query.decoding.stops])
        draft.is_cancelled = lambda: query.is_cancelled
        # The check of copied values can change their letters, so such an answer is sent only when it is complete.
        if query.on_text and not (self.predictor.schema and self.predictor.schema.has_copied_values):
            draft.on_token = partial(self.stream, query)
        return Slot(query, PendingAnswer(draft, inputs), prompt_tokens=len(ids))

    def stream(self, query: Query, draft: AnswerDraft) -> None:
        if query.on_text and (text := self.answerer.settled_text(draft)):
            query.on_text(text)

    def has_room(self, query: Query) -> bool:
        """Keep the last place for a query that has none yet."""
        reserved = 1 if any(slot.query is query for slot in self.batch) else 0
        return len(self.batch) + reserved < self.max_rows

    def add(self, slot: Slot) -> None:
        super().add(slot)
        if self.continuous:
            self.continuous.waiting.append(slot.input.draft)

    def advance(self) -> list[AnswerDraft]:
        """Work on the batch, and return the drafts that have finished."""
        if self.continuous is None:
            self.padded = self.padded or take_turn(self.engine.padded, [slot.input.draft for slot in self.batch])
            if (draft := next(self.padded, None)) is None:
                self.padded = None
            return [draft] if draft and draft.is_finished else []
        self.continuous.remove_cancelled()
        try:
            return self.continuous.advance() if self.continuous.rows or self.continuous.waiting else []
        except RuntimeError as error:
            self.engine.give_up_continuous(error)
            self.continuous = None
            return []

    def step(self) -> None:
        drafts = {draft.key: draft for draft in self.advance()}
        for slot in self.batch:
            if draft := drafts.get(slot.input.draft.key):
                slot.prediction, slot.answer_tokens = self.prediction(slot, draft), len(draft.tokens)
                slot.logprobs = None if slot.query.decoding.top_logprobs is None else self.logprobs(draft)
        self.batch = [slot for slot in self.batch if slot.prediction is None and not slot.query.is_cancelled]
        if not self.batch:
            self.clear()

    def clear(self) -> None:
        super().clear()
        self.padded = None
        if self.continuous:
            self.continuous.clear()

    def prediction(self, slot: Slot, draft: AnswerDraft) -> Prediction:
        answer = self.answerer.completion(draft)
        prediction = self.predictor.prediction(answer, KEYWORD)
        if slot.query.options.get("probability"):
            prediction.probability = answer.probability
        return checked(prediction, slot.input.inputs, self.predictor.schema) if self.predictor.schema else prediction

    def logprobs(self, draft: AnswerDraft) -> list[dict[str, Any]]:
        def entry(choice: Choice) -> dict[str, Any]:
            # A decoder may drop the space with which a text begins, so the token follows another one.
            text = decode([anchor, choice.token]).removeprefix(decode([anchor]))
            content = None if "\ufffd" in text else list(text.encode())
            return {"token": text, "logprob": choice.log_probability, "bytes": content}

        decode, anchor = self.answerer.tokenizer.decode, self.engine.sample[-1]
        written = [one for one in draft.choices if one.token not in draft.ending.tokens]
        return [{**entry(one), "top_logprobs": list(map(entry, one.alternatives))} for one in written]

    def result_columns(self, predictions: Sequence[Prediction], options: Mapping[str, Any]) -> dict[str, list[Any]]:
        probability = options.get("probability") or self.predictor.has_probabilities(predictions)
        return self.predictor.result_columns(predictions, probability, bool(options.get("positions")))
