"""Describes this machine's hardware and libraries, without anything that identifies it or its user."""

from __future__ import annotations

import os
import platform
import re
from contextlib import suppress
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path

from ..._bases.nvidia import Card, nvidia_cards
from ..._util.cgroups import total_memory
from ..._version import VERSION

LIBRARIES = ("torch", "transformers", "peft")
# The processor's flags that decide the speed of training and its precision.
INSTRUCTION_SETS = ("avx2", "avx512f", "avx512_bf16", "amx_bf16", "asimd", "sve", "bf16")
PCI_DEVICES = Path("/sys/bus/pci/devices")
NVIDIA_VENDOR, DISPLAY_CLASS = "0x10de", "0x03"


@dataclass(frozen=True)
class Machine:
    system: str
    processor: str
    cores: int
    instruction_sets: list[str]
    # In bytes, within the limits of a container, a service or a job.
    memory: int
    gpus: list[Card]
    # A library that is not installed has None.
    versions: dict[str, str | None]


def describe_machine() -> Machine:
    cpu_info, system = "", platform.system()
    with suppress(OSError):
        cpu_info = Path("/proc/cpuinfo").read_text()
    with suppress(OSError):
        system = platform.freedesktop_os_release()["PRETTY_NAME"]
    model = re.search(r"^model name\s*: (.+)", cpu_info, re.MULTILINE)
    return Machine(
        system=f"{system}, {platform.machine()}",
        processor=model[1] if model else platform.machine(),
        cores=os.process_cpu_count() or 1,
        instruction_sets=[name for name in INSTRUCTION_SETS if re.search(rf"\b{name}\b", cpu_info)],
        memory=total_memory(),
        gpus=nvidia_cards(),
        versions={"fed": VERSION, "python": platform.python_version(), **{one: version_of(one) for one in LIBRARIES}},
    )


def version_of(library: str) -> str | None:
    try:
        return metadata.version(library)
    except metadata.PackageNotFoundError:
        return None


def has_nvidia_hardware() -> bool:
    """Return whether an NVIDIA card is plugged in, whether or not it has a driver."""
    for device in PCI_DEVICES.glob("*"):
        with suppress(OSError):
            vendor, kind = ((device / name).read_text() for name in ("vendor", "class"))
            if vendor.startswith(NVIDIA_VENDOR) and kind.startswith(DISPLAY_CLASS):
                return True
    return False
