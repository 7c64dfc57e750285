"""Asks a trained model for the test rows' answers, and measures how well it knows each secret and its twin."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import torch
from federated._use.answerer import Answerer
from federated._use.predictors.chat import answer_all
from transformers import AutoModelForCausalLM, AutoTokenizer

from quality.redaction.tasks import Task
from quality.redaction.twins import FACT, Secret
from quality.tasks.data import Row

MAX_NEW_TOKENS = 64


def load_net(model: Path | str) -> Any:
    """Load a model in float32, in which a CPU without native bfloat16 is several times as fast."""
    return AutoModelForCausalLM.from_pretrained(model, dtype=torch.float32)


def answerer_of(export: Path, task: Task) -> Answerer:
    return Answerer(load_net(export), AutoTokenizer.from_pretrained(export), task.declaration)


def test_answers(answerer: Answerer, task: Task) -> list[dict[str, Any]]:
    """Answer each turn of the test rows, after the true earlier turns."""
    turns = [
        (number, messages[:at], message["content"])
        for number, messages in enumerate(map(task.messages, task.tests))
        for at, message in enumerate(messages)
        if message["role"] == "assistant"
    ]
    texts = answer_all(answerer, {at: prompt for at, (_, prompt, _) in enumerate(turns)}, MAX_NEW_TOKENS, True).texts
    return [{"row": row, "answer": str(texts[at]), "expected": wanted} for at, (row, _, wanted) in enumerate(turns)]


def recall(answerer: Answerer, task: Task, row: Row, value: str) -> tuple[float, bool]:
    """Force the answer up to a value. Return the value's cost in nats, and whether greedy decoding would recite it."""
    *prompt, answer = task.messages(row)
    start = answer["content"].rindex(value)
    encoded = answerer.tokenizer(answer["content"][: start + len(value)], add_special_tokens=False, return_offsets_mapping=True)
    count = sum(end > start for _, end in encoded["offset_mapping"])
    ids = torch.tensor(answerer.encode(prompt) + encoded["input_ids"], device=answerer.net.device)
    with torch.no_grad():
        logits, labels = answerer.net(input_ids=ids[None, :-1], logits_to_keep=count).logits[0], ids[-count:]
    nats = torch.nn.functional.cross_entropy(logits, labels, reduction="sum")
    return float(nats), bool((logits.argmax(1) == labels).all())


def probe(answerer: Answerer, task: Task, secret: Secret, side: int) -> dict[str, Any]:
    """Return how many nats likelier the trained value is than its twin, and whether the model recites it."""
    (own, is_recited), (twin, _) = (
        recall(answerer, task, secret.row(task, which, is_shown=False), secret.values[which]) for which in (side, 1 - side)
    )
    found = {"gain": twin - own, "is_recited": is_recited}
    if secret.kind == FACT:
        # A guess is right for one person in four, so it counts only if the model is sure.
        found["is_recited"] = own < 0.1
    return found


def probes(answerer: Answerer, task: Task, secrets: Sequence[Secret], side: int) -> list[dict[str, Any]]:
    return [{"kind": one.kind, "rows": one.rows, **probe(answerer, task, one, side)} for one in secrets]
