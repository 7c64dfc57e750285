"""Measures the CPU time that redaction takes on long letters. No model runs."""

import argparse
import json
import tempfile
import time
from pathlib import Path
from random import Random
from typing import Any

from federated import recipes
from federated._bases import describe, fetch

from lib.published import record
from quality.answering import BASE
from quality.options import start_run

WORDS, DRUGS, READINGS, LETTERS, STEPS = 400, 10, 16, 12, 2
SENTENCES = (
    "The patient was admitted with shortness of breath and a productive cough.",
    "On examination the chest was clear, and the abdomen was soft and not tender.",
    "We recommend a review at the practice within 14 days of this letter.",
    "The symptoms settled with rest, and the patient was able to walk without help.",
    "An ultrasound of the kidneys showed nothing of concern.",
)
HEAD = ["rule", "reading, CPU seconds a letter", "a step, CPU seconds a letter"]


def letter(random: Random) -> dict[str, Any]:
    """Make up a discharge letter whose answer copies its drugs and its laboratory values."""

    def word() -> str:
        return "".join(random.choice("bdklmnprst") + random.choice("aeiou") for _ in range(4))

    drugs, readings = [word() for _ in range(DRUGS)], [random.randrange(101, 999) / 10 for _ in range(READINGS)]
    parts = [f"Dear colleague, we saw {word().title()} {word().title()}, born 3 March {random.randint(1935, 1999)}."]
    parts += [f"The patient takes {drug} every morning." for drug in drugs]
    parts += [f"The {word()} was {reading} mmol/l." for reading in readings]
    while len(" ".join(parts).split()) < WORDS:
        parts.insert(random.randint(1, len(parts)), random.choice(SENTENCES))
    answer = {"drugs": drugs, "readings": readings}
    return {"letter": f"{' '.join(parts)} Call us on +44 161 496 {random.randint(1000, 9999)}.", "answer": answer}


def seconds(base: Path, file: Path, by_field: bool) -> tuple[float, float]:
    """Return the time to read a letter, and to redact and tokenise it for one step."""
    training = recipes.new_training("chat", inputs=["letter"], target="answer", max_length=2048, redact=True)
    answer: dict[str, Any] = {"kind": "json" if by_field else "text", "keys": []}
    recipe: Any = recipes.recipe_of({**training, "base": {"name": str(base)}, "answer": answer}, "salt")
    sheet = recipe.read_data(file, {})
    # The tokenizer and the base's configuration are loaded only once.
    assert recipe.encoding.encoder and recipe.encoding.context_length
    start = time.process_time()
    talks = recipe.examples(sheet).trained * STEPS
    middle = time.process_time()
    recipe.redrawn(talks)
    return (middle - start) / sheet.row_count, (time.process_time() - middle) / len(talks)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--results", type=Path, required=True)
    parser.add_argument("--quick", action="store_true")
    given, base, random = start_run(parser), fetch(describe(BASE)), Random(0)
    with tempfile.TemporaryDirectory() as work:
        rows = [letter(random) for _ in range(3 if given.quick else LETTERS)]
        (file := Path(work, "letters.jsonl")).write_text("".join(json.dumps(row) + "\n" for row in rows))
        times = {"by field": seconds(base, file, True), "as free text": seconds(base, file, False)}
    cells = [[name, f"{read:.3f}", f"{step:.3f}"] for name, (read, step) in times.items()]
    print(record(given.results, "field-speed", HEAD, cells))


if __name__ == "__main__":
    main()
