"""Measure the memory of a 4-bit chat site over its whole cycle, summed over all its processes.

The site joins the coordinator of `fed serve`, trains, installs the result, tunes it, compares, and answers a question.
"""

import contextlib
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import numpy as np
import psutil
from federated._site.model.compare import pending_comparisons
from federated._site.model.install import installed
from federated._site.site import open_site

from lib.published import record
from quality.datasets import medquad
from quality.options import common_parser, start_run
from quality.site import Consortium, cost_of
from quality.support import BASE

IMPORTS = "import bitsandbytes, federated.recipes.chat, federated._site.model.tune; from transformers import LlamaForCausalLM"
ROWS, MAX_RATIO = 12, 1.3


def peak_until(is_done: Callable[[], object], processes: list[psutil.Popen], imports: float) -> float:
    """Return the peak GB of these processes and their children, less that of each one's imports."""
    peak = 0.0
    while not is_done():
        if processes[0].poll() is not None:
            raise RuntimeError("the site has stopped")
        with contextlib.suppress(psutil.NoSuchProcess):
            # Between fork and exec, a child reports its parent's memory and command line.
            children = [child for one in processes for child in one.children(recursive=True) if child.cmdline() != psutil.Process(child.ppid()).cmdline()]
            for _ in range(20):
                peak = max(peak, sum(max(0, one.memory_info().rss / 1e9 - imports) for one in [*processes, *children]))
                time.sleep(0.01)
    return peak


def measure(stack: contextlib.ExitStack, folder: Path, file: Path) -> dict[str, float]:
    def start(command: list[str]) -> None:
        processes.append(psutil.Popen(command, stdout=log, stderr=subprocess.STDOUT))

    def check(is_done: object) -> object:
        if problem := site.status.problem or site.status.install_problem or site.status.comparison_problem:
            raise RuntimeError(problem)
        return is_done

    os.environ["XDG_DATA_HOME"] = str(folder)
    imports, log = cost_of([sys.executable, "-c", IMPORTS])[1], stack.enter_context((folder / "log").open("w"))
    stack.callback(lambda: print((folder / "log").read_text(), file=sys.stderr))
    consortium = Consortium(stack, folder, {"recipe": "chat", "options": {"base": BASE, "load_in_4bit": True}})
    processes: list[psutil.Popen] = []
    start(consortium.join_command("north", file, "--yes", "--redact", "no", "--use", "tuned", "--device", "cpu"))
    stack.callback(processes[0].wait)
    stack.callback(processes[0].terminate)
    peaks = {"joining": peak_until(lambda: "is ready" in (folder / "log").read_text(), processes, imports)}
    site, run = open_site("north"), consortium.creator.start("bench", 1, min_participants=1, seed=0, auto_settings=False)
    peaks["training"] = peak_until(lambda: check(run.status == "completed"), processes, imports)
    peaks["installing"] = peak_until(lambda: check(installed(site.folder.models)), processes, imports)
    peaks["tuning and comparing"] = peak_until(lambda: check(not pending_comparisons(site)), processes, imports)
    start([sys.executable, "-m", "federated.commands", "ask", "bench", "What is glaucoma?", "--max-new-tokens", "8"])
    peaks["answering"] = peak_until(lambda: processes[1].poll() is not None, processes, imports)
    if processes[1].returncode:
        raise RuntimeError("fed ask has failed")
    return peaks


def main() -> int:
    given = start_run(common_parser(__doc__))
    with tempfile.TemporaryDirectory() as name, contextlib.ExitStack() as stack:
        (folder := Path(name)).chmod(0o755)
        medquad(given.data / "medquad", np.random.default_rng(0), ROWS, 250).pooled[:ROWS].to_csv(file := folder / "chats.csv", index=False)
        peaks = measure(stack, folder, file)
    rows = [[phase, f"{peak:.2f}", f"{peak / peaks['training']:.2f}"] for phase, peak in peaks.items()]
    print(record(given.results, "site-memory", ["phase", "peak GB", "over training"], rows))
    (given.results / "site-memory.json").write_text(json.dumps(peaks, indent=2) + "\n")
    return int(max(peaks.values()) > MAX_RATIO * peaks["training"])


if __name__ == "__main__":
    sys.exit(main())
