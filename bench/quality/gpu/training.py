"""Measures the recipe chat in the first round of a process, and in a later round with the same rows in another order."""

import json
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from quality.gpu.bases import Base
from quality.gpu.meters import clock, gigabytes, peak_memory
from quality.gpu.rows import SYSTEM, Conversation, conversations
from quality.gpu.tables import TRAINING, Result

BATCH_SIZE = 8
STEPS, QUICK_STEPS = {"granite": 24, "llama": 12}, 2


def measured_rows(base: Base, row_set: str) -> list[Conversation]:
    return conversations(row_set, BATCH_SIZE * (QUICK_STEPS if base.is_tiny else STEPS[base.name]))


def count_tokens(base: Base, rows: Sequence[Conversation]) -> int:
    """Count the tokens of whole rows, in the same way for all trainers. A trainer may compute a shared prefix once."""
    from transformers import AutoTokenizer

    tokenizer: Any = AutoTokenizer.from_pretrained(base.folder)
    return sum(map(len, tokenizer.apply_chat_template(list(rows), return_dict=True)["input_ids"]))


def chat_training(base: Base, **options: Any) -> dict[str, Any]:
    from federated.recipes import new_training

    return {**new_training("chat", **options), "base": {"name": str(base.folder)}}


def read_extractions(recipe: Any, rows: Sequence[Conversation]) -> Any:
    """Read the rows from a file, as a site does."""
    from federated._site import dataset

    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "site.jsonl")
        lines = [json.dumps({"request": request["content"], "booking": booking["content"]}) for _, request, booking in rows]
        file.write_text("\n".join(lines) + "\n")
        return dataset.load(recipe, file, {})[1]


def time_rounds(title: str, recipe: Any, examples: Sequence[Any], tokens: int) -> Result:
    from federated._site.consent.dry_run import DryRunTask
    from federated.recipes import Examples

    net, speeds = recipe.build().train(), []
    config = {"local_epochs": 1, "batch_size": BATCH_SIZE, "learning_rate": 0, "seed": 0}
    for number in (1, 2):
        task = DryRunTask(Examples(examples, [], {}), config, round=number, total_rounds=2)
        began = clock()
        recipe.train(net, task)
        speeds.append(f"{tokens / (clock() - began):,.0f}")
    return Result(TRAINING, [title, *speeds, f"{task.logged['loss']:.3f}", gigabytes(peak_memory()), "off"])


def measure_chat(base: Base, row_set: str) -> Iterator[Result]:
    from federated.recipes import recipe_of

    rows = measured_rows(base, row_set)
    yield time_rounds(f"{base.title}, {row_set}: `chat`", recipe_of(chat_training(base)), rows, count_tokens(base, rows))


def measure_redacted(base: Base) -> Iterator[Result]:
    from federated.recipes import recipe_of

    rows = measured_rows(base, "short")
    recipe = recipe_of(chat_training(base, inputs=["request"], target="booking", system=SYSTEM, redact=True), "bench")
    data = read_extractions(recipe, rows)
    # The held-out rows are trained on too, so that all trainers get the same rows.
    examples = [*data.trained, *data.held_out]
    assert len(examples) == len(rows), data.left_out
    yield time_rounds(f"{base.title}, short: `chat`, redacted by field", recipe, examples, count_tokens(base, rows))
