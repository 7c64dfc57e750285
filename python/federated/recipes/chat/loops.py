"""Checks whether a task's true answers repeat themselves, by the rule and the tokens that stop a generated answer."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial

from ..._bases.loss_mask import IGNORED, Unlearnable
from ..._read.example import Example
from ..._read.loops import has_loop
from ..._read.summary import lines_of
from ..._workload.declaration import TEXT, Declaration
from .encoding import ChatEncoding

# If none of so many different answers repeats itself, fewer than 3% of all do, with 95% confidence.
MIN_ANSWERS = 100
TOO_FEW = f"With fewer than {MIN_ANSWERS} different answers, the sample cannot show whether repetition is normal"
NOT_STOPPED = "a generated answer that loops runs on to max_length"


def answer_tokens(encoding: ChatEncoding, talks: Mapping[int, Example]) -> dict[int, list[int]]:
    """Return the tokens that a model writes for each line's answer, however long it is."""
    tokens = {}
    for line, talk in talks.items():
        with suppress(Unlearnable):
            tokens[line] = [label for label in encoding.sequences(talk)[-1].labels if label != IGNORED]
    return tokens


def looping_lines(encoding: ChatEncoding, answers: Mapping[int, list[int]]) -> list[int]:
    decode = partial(encoding.tokenizer.decode, skip_special_tokens=True)
    return [line for line, tokens in answers.items() if has_loop(tokens, decode)]


def drafted_loops(
    encoding: ChatEncoding, task: Declaration, talks: Mapping[int, Example]
) -> tuple[Declaration, list[str]]:
    """Return the task with what a sample shows about repetition, and a note if a text's loops cannot be stopped."""
    if task.kind != TEXT:
        return task, []
    answers = answer_tokens(encoding, talks)
    if lines := looping_lines(encoding, answers):
        return task, [f"An answer may repeat itself, as in {lines_of(lines)}, so {NOT_STOPPED}."]
    if len(set(map(tuple, answers.values()))) < MIN_ANSWERS:
        return task, [f"{TOO_FEW}, so {NOT_STOPPED}."]
    return replace(task, may_repeat=False), []


def loop_warning(encoding: ChatEncoding, task: Declaration, talks: Mapping[int, Example]) -> str | None:
    """Name the rows whose answers contradict the sample, and would be stopped if the model wrote them."""
    if task.may_repeat or not (lines := looping_lines(encoding, answer_tokens(encoding, talks))):
        return None
    return (
        f"the answer repeats itself in {lines_of(lines)}, unlike those of the workload's sample. It is learned whole,"
        " but fed ask and predict() stop such an answer unless you pass --max-new-tokens or max_new_tokens."
    )
