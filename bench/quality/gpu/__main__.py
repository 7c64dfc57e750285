"""Measures training, serving and DP-SGD on a GPU, with random weights and made-up rows. It needs no network."""

import os
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import NamedTuple

import torch

from quality.gpu.bases import SHAPES, Base, write_base
from quality.gpu.peer import measure_peer, settings_for
from quality.gpu.private import measure_private_chat, measure_private_classifier
from quality.gpu.rows import ROW_SETS
from quality.gpu.serving import measure_serving
from quality.gpu.tables import Tables
from quality.gpu.training import measure_chat, measure_redacted
from quality.gpu.workers import Job, Worker, WorkerError
from quality.options import common_parser, start_run
from quality.stored import log

QUIET = {"TRANSFORMERS_VERBOSITY": "error", "HF_HUB_DISABLE_PROGRESS_BARS": "1", "HF_DATASETS_DISABLE_PROGRESS_BARS": "1"}


class Part(NamedTuple):
    name: str
    base: Base
    job: Job


def all_parts(folder: Path, is_quick: bool) -> Iterator[Part]:
    bases = {name: Base(name, folder / (f"tiny-{name}" if is_quick else name), is_quick) for name in SHAPES}
    granite, llama = bases["granite"], bases["llama"]
    for base in (granite, llama):
        for row_set in ROW_SETS:
            yield Part(f"{base.name}-{row_set}", base, partial(measure_chat, base, row_set))
    yield Part("granite-redacted", granite, partial(measure_redacted, granite))
    yield Part("serving", granite, partial(measure_serving, granite))
    yield Part("private-chat", granite, partial(measure_private_chat, granite))
    for recipe_name, base in (("text", bases["minilm"]), ("image", bases["dinov2"])):
        yield Part(f"private-{recipe_name}", base, partial(measure_private_classifier, base, recipe_name))
    for base in (granite, llama):
        # TRL's loss is slow on a CPU, even for a tiny model.
        for row_set in ["short"] if is_quick else ROW_SETS:
            for setting in settings_for(base):
                yield Part(f"trl-{base.name}-{row_set}-{setting}", base, partial(measure_peer, base, setting, row_set))


def chosen_parts(parts: list[Part], arms: tuple[str, ...]) -> list[Part]:
    names = [part.name for part in parts]
    for arm in arms:
        if not any(name.startswith(arm) for name in names):
            raise SystemExit(f'No part begins with "{arm}". Choose --arms from: {", ".join(names)}')
    return [part for part in parts if part.name.startswith(arms)]


def collect(name: str, worker: Worker, tables: Tables, timeout: float) -> bool:
    """Add a started worker's results to the tables, and return whether its job has succeeded."""
    began = time.monotonic()
    try:
        for result in worker.results(timeout):
            tables.add(result)
    except WorkerError as error:
        log(f"{name} failed: {error}")
        return False
    finally:
        worker.stop()
    log(f"{name} took {time.monotonic() - began:.1f} seconds")
    return True


def run_parts(parts: list[Part], tables: Tables, timeout: float) -> list[str]:
    """Write the missing bases, run the parts one at a time, and return the names of those that have failed."""
    has_gpu, failed = torch.cuda.is_available(), []
    missing = dict.fromkeys(part.base for part in parts if not part.base.folder.exists())
    with ExitStack() as stack:
        log(f"preparing {len(parts)} parts")
        writers = {base: stack.enter_context(Worker(partial(write_base, base), has_gpu)) for base in missing}
        workers = {part.name: stack.enter_context(Worker(part.job, has_gpu)) for part in parts}
        # The bases and the imports are prepared in parallel, and must be ready before anything is timed.
        for writer in writers.values():
            writer.start()
        for base, writer in writers.items():
            collect(f"writing {base.title}", writer, tables, timeout)
        for worker in workers.values():
            worker.wait_for_imports(timeout)
        for name, worker in workers.items():
            worker.start()
            if not collect(name, worker, tables, timeout):
                failed.append(name)
    return failed


def main() -> int:
    parser = common_parser(__doc__, needs_data=False)
    parser.add_argument("--arms", default="", help="beginnings of the parts' names, such as granite,llama,trl,serving,private")
    parser.add_argument("--bases", type=Path, help="a folder that keeps the bases for later runs")
    parser.add_argument("--timeout", type=float, default=600, help="the most seconds for one part")
    given = start_run(parser)
    # TRL refuses a process that sees several GPUs.
    os.environ.setdefault("CUDA_VISIBLE_DEVICES", "0")
    has_gpu = torch.cuda.is_available()
    if not has_gpu and not given.quick:
        raise SystemExit("This benchmark needs a CUDA GPU, but PyTorch finds none. Add --quick to try it on the CPU with tiny models.")
    # With the device "auto", a model that does not fit would be measured on the CPU.
    os.environ.update(QUIET, FEDERATED_DEVICE="cuda" if has_gpu else "cpu", HF_HUB_OFFLINE="1")
    tables = Tables(given.results, given.quick, torch.cuda.get_device_name() if has_gpu else "")
    with tempfile.TemporaryDirectory() as temporary:
        parts = list(all_parts((given.bases or Path(temporary)).resolve(), given.quick))
        failed = run_parts(chosen_parts(parts, tuple(given.arms.split(","))), tables, given.timeout)
    tables.show()
    if failed:
        log(f"these parts failed: {', '.join(failed)}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
