"""Finds the NVIDIA GPUs of this machine, and explains why PyTorch cannot use one."""

from __future__ import annotations

import os
import platform
import re
import subprocess
import warnings
from collections.abc import Sequence
from contextlib import suppress
from functools import cache
from typing import NamedTuple

from .._util.text import warn

# PyTorch is published only for CUDA 13, which needs this driver. packaging/get/install has the same limits.
MIN_DRIVER = 580
INSTALL_DRIVER = f"Install NVIDIA driver {MIN_DRIVER} or newer (on Debian 12 and 13, from NVIDIA's repository)"
DRIVER_REMEDY = "Check that nvidia-smi works, and restart the machine if the NVIDIA driver was updated."
NVIDIA_SMI_SECONDS = 20


class Card(NamedTuple):
    name: str
    driver: str
    memory: int | None
    # The compute capability times ten, as in sm_75.
    capability: int | None

    @property
    def driver_branch(self) -> int:
        return int(self.driver.partition(".")[0])


class GpuProblem(NamedTuple):
    """Holds the reason as a clause, and the remedy as sentences. The remedy may end with a command."""

    reason: str
    remedy: str


def query_nvidia_smi(fields: str) -> list[str]:
    command = ["nvidia-smi", f"--query-gpu={fields}", "--format=csv,noheader,nounits"]
    with suppress(OSError, subprocess.SubprocessError):
        done = subprocess.run(command, capture_output=True, errors="replace", timeout=NVIDIA_SMI_SECONDS, check=True)
        return done.stdout.splitlines()
    return []


def nvidia_cards() -> list[Card]:
    """Return the cards that the driver reports, the newest first. This needs no PyTorch."""
    fields, cards = "name,driver_version,memory.total", []
    # Old drivers refuse the field compute_cap, and any driver may give [N/A] for a value.
    for line in query_nvidia_smi(f"{fields},compute_cap") or query_nvidia_smi(fields):
        if found := re.match(r"(.+?), (\d+\.[\d.]+), (\d+)?[^,]*(?:, (\d+)\.(\d))?", line):
            name, driver, mebibytes, major, minor = found.groups()
            memory = int(mebibytes) * 2**20 if mebibytes else None
            cards.append(Card(name, driver, memory, int(major + minor) if major else None))
    return sorted(cards, key=lambda card: -(card.capability or 0))


def hides_gpus() -> bool:
    """Return whether the user or a scheduler has hidden all GPUs, with a value such as -1 or the empty string."""
    return not re.match(r"\s*(\d|GPU-|MIG-)", os.environ.get("CUDA_VISIBLE_DEVICES", "0"))


def is_too_old(card: Card) -> bool:
    oldest = 80 if platform.machine() == "aarch64" else 75
    return card.capability is not None and card.capability < oldest


def remedy_for(card: Card) -> str:
    if is_too_old(card):
        return "No current build of PyTorch supports this card, so use a newer one."
    if card.driver_branch < MIN_DRIVER:
        return f"{INSTALL_DRIVER}, restart the machine, and then run: fed doctor"
    return "In the Python environment of fed, run: pip install --force-reinstall torch"


def has_kernels(architectures: Sequence[str], capability: int) -> bool:
    """Return whether a build with these architectures, such as sm_80 and compute_90, runs on a card."""
    for kind, number in re.findall(r"(sm|compute)_(\d+)", " ".join(architectures)):
        # Binary code runs within its major version. The driver compiles PTX for any newer card.
        if int(number) <= capability and (kind == "compute" or int(number) // 10 == capability // 10):
            return True
    return False


def missing_kernels() -> GpuProblem | None:
    """Check the GPU that PyTorch offers. It also offers one on which every operation would fail."""
    import torch

    if torch.version.hip or not (architectures := torch.cuda.get_arch_list()):
        return None
    major, minor = torch.cuda.get_device_capability()
    if has_kernels(architectures, capability := 10 * major + minor):
        return None
    # Without nvidia-smi, the driver counts as new enough, because PyTorch has initialized CUDA.
    driver = next((card.driver for card in nvidia_cards()), str(MIN_DRIVER))
    card = Card(torch.cuda.get_device_name(), driver, None, capability)
    reason = f"PyTorch {torch.__version__} does not support the {card.name}, of compute capability {major}.{minor}"
    return GpuProblem(reason, remedy_for(card))


def missing_gpu(complaint: str) -> GpuProblem | None:
    """Explain why PyTorch offers no GPU, unless there is none. `complaint` is PyTorch's own warning, if any."""
    import torch

    if not (cards := nvidia_cards()):
        return failed_initialization(complaint) if complaint else None
    card, build, cuda = cards[0], f"PyTorch {torch.__version__}", torch.version.cuda
    if not cuda:
        return GpuProblem(f"{build} was built without CUDA, so it cannot use the {card.name}", remedy_for(card))
    # A PyTorch that was compiled from source for an earlier CUDA has not failed because of the driver's version.
    if card.driver_branch < MIN_DRIVER and int(cuda.partition(".")[0]) >= 13:
        reason = f"{build} for CUDA {cuda} needs driver {MIN_DRIVER} or newer, but this one is {card.driver}"
        return GpuProblem(reason, remedy_for(card))
    return failed_initialization(complaint)


def failed_initialization(complaint: str) -> GpuProblem:
    """Quote the numbered error in PyTorch's message, or else its first sentence."""
    numbered = re.search(r"Error \d+: [^(\n]*", complaint)
    cause = numbered[0] if numbered else re.split(r"\. |\n| \(Triggered", complaint)[0]
    cause = cause.removeprefix("CUDA initialization: ").strip(" .") or "it finds no device"
    selection = "Check that CUDA_VISIBLE_DEVICES names a GPU. " if "CUDA_VISIBLE_DEVICES" in os.environ else ""
    return GpuProblem(f"PyTorch cannot initialize CUDA ({cause})", selection + DRIVER_REMEDY)


@cache
def gpu_problem() -> GpuProblem | None:
    """Return why an NVIDIA GPU cannot be used, or None if it can or if there is none."""
    import torch

    if hides_gpus():
        return None
    # PyTorch's own warnings name no remedy that fits both the card and the driver.
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        if torch.cuda.is_available():
            try:
                return missing_kernels()
            except RuntimeError as error:
                return failed_initialization(str(error))
    return missing_gpu(str(caught[0].message) if caught else "")


@cache
def warn_once(problem: GpuProblem) -> None:
    warn(f"using the CPU, because {problem.reason}. --device cpu hides this warning. {problem.remedy}")
