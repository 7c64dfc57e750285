"""Writes the lines with which a terminal sums up the consent screen. A log and a dry run have the terms themselves."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any

from rich.cells import cell_len, set_cell_size

from ..._util.text import duration, short_list, size_text
from ..dataset import Reading
from ..settings import Settings
from .changes import from_first_difference
from .forms import screen_line
from .sent import Sent

if TYPE_CHECKING:
    from ...recipes.protocol import RecipeProtocol
    from .dry_run import DryRun

# The rows among which the example is chosen.
CANDIDATES = 50
MAX_COLUMNS = 12
# The contents that are named together, in this order. Any other content of the gate's table keeps its own label.
TOPICS = {
    "row counts": ("samples", "evaluated", "noisy_evaluated", "row_counts", "missing", "tenant_count", "test_size"),
    "label counts": ("labels",),
    "metrics": ("training_metrics", "metrics", "answer_scores", "task_scores", "noisy_accuracy", "validation", "folds"),
    "sums that can reveal single rows": ("counts",),
    "results under your name": ("site_results",),
    "settings": ("steps", "settings", "round_time", "conditions", "reason"),
}


def rows_line(reading: Reading) -> str:
    total, left_out = reading.counts["examples"], reading.counts["left_out"]
    line = f"Your data: {total - left_out:,} examples used, {left_out:,} left out."
    return f"{line} Columns: {short_list(reading.columns, limit=MAX_COLUMNS)}." if reading.columns else line


def example_lines(recipe: RecipeProtocol, examples: Sequence[Any], width: int) -> Iterator[str]:
    """Show one row before and after redaction. The first is unprotected, so these lines must never reach a log."""
    pairs = map(recipe.before_and_after, examples[:CANDIDATES])
    before, after = next((pair for pair in pairs if pair[0] != pair[1]), recipe.before_and_after(examples[0]))
    if before == after:
        yield from quoted("One row:", before, width)
        return
    texts = list(map(from_first_difference, before, after, strict=True))
    yield from quoted("One row:", [old for old, _ in texts], width)
    yield from quoted("Redacted:", [new for _, new in texts], width)


def quoted(label: str, texts: Sequence[str], width: int) -> Iterator[str]:
    """Give each text one line of the terminal."""
    for index, text in enumerate(texts):
        line = f"    {'→' if index else label:>9} {screen_line(text)}"
        yield line if cell_len(line) <= width else f"{set_cell_size(line, width - 1)}…"


def sent_line(sent: Sent) -> str:
    """Say in one sentence what leaves the machine."""
    grouped = {name for names in TOPICS.values() for name in names}
    parts = [sent.phrase(one) for one in sent.contents if one.name not in grouped]
    parts += [topic for topic, names in TOPICS.items() if sent.has(*names)]
    return f"Sent: {', '.join(parts)}, but no row."


def audience_line(sent: Sent) -> str:
    settings = sent.gate.settings
    if not sent.has("weights"):
        return "The workload's owner and the coordinator's administrators see your results."
    is_masked = "secure_aggregation" in sent.gate.rules.get("require", ())
    updates = "sees only the sum of the sites' updates" if is_masked else "can see your updates"
    risk = "" if settings.is_always_noisy else ", which can reveal training data"
    if settings.redacts and risk:
        risk += " despite redaction"
    return f"The coordinator {updates}. Its administrators, the owner and the partners get the model{risk}."


def cost_line(settings: Settings, trial: DryRun, disk: int | None) -> str:
    parts = [] if settings.validate_only else [f"{duration(trial.correction_seconds or trial.seconds)} a round"]
    parts.append(f"{trial.memory / 1e9:.1f} GB of memory")
    if disk is not None:
        parts.append(f"{size_text(disk)} of disk space")
    return f"Cost: {', '.join(parts)}."
