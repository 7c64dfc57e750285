"""fed doctor: checks that this machine trains and answers correctly."""

from __future__ import annotations

import json
import math
from collections.abc import Iterator
from dataclasses import asdict
from typing import Any

from ..._bases.nvidia import Card
from ..._util.text import say, size_text
from ..options import Parser
from .examination import examine
from .machine import Machine, describe_machine
from .verdict import OK, Check, Verdict


def command(arguments: list[str]) -> int:
    parser = Parser(
        "doctor",
        "Trains and answers with a tiny model on the CPU and the GPU, and compares the results. It works offline, and"
        " prints nothing private. It exits with 1 if a device fails, a GPU or its CUDA graphs cannot be used, or a"
        " library is missing.",
    )
    parser.add_argument("--json", action="store_true", help="print JSON")
    args = parser.parse_args(arguments)
    machine = describe_machine()
    if args.json:
        checks: list[Check] = []
        verdict = examine(machine, checks.append)
        print(json.dumps(document(machine, checks, verdict)))
    else:
        say(*machine_lines(machine), "")
        verdict = examine(machine, lambda check: say(*check_lines(check)))
        say(f"Verdict: {verdict.summary}", *([f"Remedy: {verdict.remedy}"] if verdict.remedy else []))
    return int(verdict.code != OK)


def machine_lines(machine: Machine) -> Iterator[str]:
    versions = (f"{name} {version or 'is not installed'}" for name, version in machine.versions.items())
    instructions = f", with {' '.join(machine.instruction_sets)}" if machine.instruction_sets else ""
    yield f"System:    {machine.system}"
    yield f"Software:  {', '.join(versions)}"
    yield f"Processor: {machine.processor}, {machine.cores} core{'s' * (machine.cores > 1)}{instructions}"
    yield f"Memory:    {size_text(machine.memory)}"
    for card in machine.gpus:
        memory = size_text(card.memory) if card.memory else "unknown memory"
        capability = capability_of(card) or "unknown"
        yield f"GPU:       {card.name}, {memory}, compute capability {capability}, driver {card.driver}"
    if not machine.gpus:
        yield "GPU:       nvidia-smi reports none"


def capability_of(card: Card) -> str | None:
    return f"{card.capability / 10:.1f}" if card.capability else None


def check_lines(check: Check) -> Iterator[str]:
    if check.error:
        yield f"On {check.name}: FAILED with {check.error}"
    else:
        result = f"FAILED ({', '.join(check.failures)})" if check.failures else "passed"
        yield f"On {check.name}, in {check.precision}: {result}"
        yield (
            f"  The loss went from {check.first_loss:.3f} to {check.last_loss:.3f}."
            f" Right answers: {check.right_answers} of {check.answers}."
        )
        if check.loss_error is not None:
            yield (
                f"  Difference from the CPU in float32: {check.loss_error:.3%} in the first loss, and up to"
                f" {check.gradient_error:.3%} in the gradients."
            )
        graphs = ", with CUDA graphs that passed their checks" if check.has_graphs and not check.graph_failure else ""
        yield f"  The tiny model trains on {check.tokens_per_second:,} tokens a second{graphs}."
        if check.graph_failure:
            yield f"  CUDA graphs were given up, because {check.graph_failure}."
    yield ""


def document(machine: Machine, checks: list[Check], verdict: Verdict) -> dict[str, Any]:
    gpus = [{**card._asdict(), "capability": capability_of(card)} for card in machine.gpus]
    results = [{name: json_value(value) for name, value in asdict(check).items()} for check in checks]
    ending = {"verdict": verdict.code, "summary": verdict.summary, "remedy": verdict.remedy}
    return {**asdict(machine), "gpus": gpus, "checks": results, **ending}


def json_value(value: Any) -> Any:
    """Replace NaN and infinity, which JSON lacks."""
    return None if isinstance(value, float) and not math.isfinite(value) else value
