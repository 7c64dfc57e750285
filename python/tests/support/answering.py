"""Runs fed ask on a tiny model of a declared task, whose answers a test can prescribe."""

import json
import re
from pathlib import Path

from chat_bases import TEMPLATES, chat_on, write_base

from federated._use.answerer import Answerer, Completion


def save_model(folder: Path, kind: str | None, target: str = "out", **recorded) -> Path:
    """Save a model with the input "text". Without a kind, it is one of version 0.9.0."""
    if not folder.exists():
        write_base(folder, TEMPLATES["turns"][0])
    training = chat_on(folder, inputs=["text"], target=target).training
    (folder / "recipe.json").write_text(json.dumps(training | ({"answer": {"kind": kind, **recorded}} if kind else {})))
    return folder


def completion(text, probability=0.5, **attributes):
    answer = Completion(text)
    vars(answer).update(attributes, probability=probability)
    return answer


def prescribe(monkeypatch, answer_to):
    """Answer the input "Q3" with `answer_to(3)`. Return a list that gets each call's limits and questions."""
    calls = []

    def answers(self, prompts, *limits):
        numbers = {key: int(re.search(r"Q(\d+)", self.tokenizer.decode(ids))[1]) for key, ids in prompts.items()}
        calls.append((limits, sorted(numbers.values())))
        for key, number in numbers.items():
            yield key, answer_to(number)

    monkeypatch.setattr(Answerer, "answers", answers)
    return calls
