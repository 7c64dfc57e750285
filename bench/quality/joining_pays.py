"""Runs fed simulate on extraction from dialogues, without and with redaction, and times it against its forecast.

A second start with the same --results skips the commands that have finished.
"""

import csv
import json
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from federated._evaluate.scoring.answer_scores import answer_measures
from federated._evaluate.scoring.measures import Measure, differences, figures_of
from federated._util.statistics.means import numbered
from federated._workload.declaration import JSON

from lib.published import record
from quality.options import common_parser, start_run
from quality.stored import log
from quality.tasks.data import Row, extraction

GRANITE = "ibm-granite/granite-4.0-350m"
COLUMNS = ("site", "dialogue_id", "service", "utterance", "slots")
# The command tests a fifth of the rows, about 200. A site trains on nine tenths of its other rows.
SITE_ROWS, EXTRA_ROWS = 300, 40
SCORES = {"exact_match": "exact match", "field_precision": "field precision", "field_recall": "field recall"}
PLAIN, REDACTED = "federated", "federated with redaction"
Measures = dict[str, Measure]


def write_rows(file: Path, rows: Sequence[Row]) -> None:
    with file.open("w", newline="", encoding="utf-8") as out:
        writer = csv.DictWriter(out, COLUMNS, extrasaction="ignore")
        writer.writeheader()
        writer.writerows(rows)


def tiny_base(folder: Path, rows: Sequence[Row]) -> str:
    """Write a small random model, with which --quick shows that the commands work."""
    import tokenizers
    import transformers

    words = tokenizers.ByteLevelBPETokenizer()
    words.train_from_iterator([row["utterance"] + row["slots"] for row in rows], 800, 1, False, ["</s>"])
    transformers.PreTrainedTokenizerFast(tokenizer_object=words._tokenizer, eos_token="</s>").save_pretrained(folder)
    shape = {"hidden_size": 32, "intermediate_size": 64, "num_hidden_layers": 1, "num_attention_heads": 2}
    config = transformers.LlamaConfig(vocab_size=800, max_position_embeddings=128, eos_token_id=0, **shape)
    transformers.LlamaForCausalLM(config).save_pretrained(folder)
    return str(folder)


def fed(folder: Path, name: str, *arguments: str) -> None:
    """Run a command in the folder, and keep its output and its seconds under this name."""
    if (done := folder / f"{name}.seconds").exists():
        return
    shutil.rmtree(folder / name, ignore_errors=True)
    log(f"fed {' '.join(arguments)} > {folder / name}.log")
    start = time.monotonic()
    with (folder / f"{name}.log").open("w") as out:
        command = [sys.executable, "-m", "federated._commands", *arguments]
        with subprocess.Popen(command, cwd=folder, stdin=subprocess.DEVNULL, stdout=out, stderr=out) as process:
            try:
                process.wait()
            finally:
                process.terminate()
    if process.returncode:
        sys.exit(f"the command has failed; see {out.name}")
    done.write_text(f"{time.monotonic() - start:.0f}\n")


def asked(folder: Path, model: str) -> Measures:
    """Let fed ask answer the test rows with a saved model. As in its scores, rows with one input are one example."""
    answers = f"{model}-answers.jsonl"
    fed(folder, f"ask-{model}", "ask", f"{model}/", "--file", "test.csv", "--out", answers)
    examples: dict[tuple[str, str], list[Row]] = {}
    for row in map(json.loads, (folder / answers).read_text().splitlines()):
        examples.setdefault((row["service"], row["utterance"]), []).append(row)
    cases = [(rows[0]["prediction"], [row["slots"] for row in rows]) for rows in examples.values()]
    return answer_measures(cases, numbered([rows[0]["dialogue_id"] for rows in examples.values()]), JSON)


def cells(title: str, figures: dict[str, Any]) -> list[str]:
    def text(found: dict[str, Any]) -> str:
        value, low, high = ("?" if part is None else f"{100 * part:.1f}" for part in found.values())
        return f"{value} ({low} to {high})"

    return [title, *(text(figures[key]) if key in figures else "undefined" for key in SCORES)]


def score_rows(comparison: dict[str, Any], plain: Measures, redacted: Measures) -> Iterator[list[str]]:
    models = [row for row in comparison["models"] if "scores" in row]
    yield from (cells(row["model"], row["scores"]) for row in models)
    yield cells(f"{PLAIN}, by `fed ask`", figures_of(plain))
    yield cells(f"{REDACTED}, by `fed ask`", figures_of(redacted))
    for row in (row for row in models if "gain_of_federated" in row):
        yield cells(f"*{PLAIN}* minus *{row['model']}*", row["gain_of_federated"])
    yield cells(f"*{PLAIN}* minus each site alone, on its own rows", comparison["federation"]["scores"]["gain"])
    yield cells(f"*{REDACTED}* minus *{PLAIN}*", differences(redacted, plain))


def time_row(title: str, comparison: dict[str, Any], whole: float) -> list[str]:
    forecast, real = comparison["forecast"]["total"], comparison["seconds"]
    return [title, *(f"{seconds / 60:.1f}" for seconds in (whole - real, forecast, real)), f"{real / forecast:.2f}"]


def main() -> None:
    parser = common_parser(__doc__)
    parser.add_argument("--base", help=f"the base model (default: {GRANITE})")
    given = start_run(parser)
    name = "joining-pays-quick" if given.quick else "joining-pays"
    (folder := given.results.absolute() / name).mkdir(exist_ok=True)
    sites = extraction(given.data, 0 if given.quick else SITE_ROWS, 0, EXTRA_ROWS).sites
    rows = [{"site": site, **row} for site, own in sites.items() for row in own]
    write_rows(folder / "dialogues.csv", rows)
    base = given.base or (tiny_base(folder / "base", rows) if given.quick else GRANITE)
    options = ["--by", "site", "--target", "slots", "--group", "dialogue_id", "--base", base]
    # The published figures were measured with the base's own system message.
    options += ["--option", "system=", *(["--rounds", "2"] if given.quick else [])]
    fed(folder, "plain", "simulate", "dialogues.csv", *options, "--redact", "no", "--out", "plain")
    comparison = json.loads((folder / "plain/comparison.json").read_text())
    # The header is line 1, and no cell has a line break.
    tested = {line - 2 for lines in comparison["test_lines"].values() for line in lines}
    write_rows(folder / "test.csv", [row for at, row in enumerate(rows) if at in tested])
    write_rows(folder / "train.csv", [row for at, row in enumerate(rows) if at not in tested])
    options += ["--redact", "yes", "--compare", "no"]
    fed(folder, "redacted", "simulate", "train.csv", *options, "--out", "redacted")
    scores = score_rows(comparison, asked(folder, "plain"), asked(folder, "redacted"))
    print(record(given.results, name, ["%", *SCORES.values()], scores), end="\n\n")
    head = ["base", "minutes before the forecast", "forecast", "real", "real over forecast"]
    times = time_row(Path(base).name, comparison, float((folder / "plain.seconds").read_text()))
    print(record(given.results, f"{name}-time", head, [times]))


if __name__ == "__main__":
    main()
