"""Loads the libraries, checks the devices that they offer, and reaches a verdict."""

from __future__ import annotations

import os
import warnings
from collections.abc import Callable

from ..._bases.loading import available_devices
from ..._bases.nvidia import gpu_problem, hides_gpus
from .machine import Machine, has_nvidia_hardware
from .verdict import NO_DRIVER, Check, Verdict, missing_libraries, verdict_of


def examine(machine: Machine, on_check: Callable[[Check], None]) -> Verdict:
    """Pass on each check as soon as it is finished, so that its line survives a crash of the driver in the next one."""
    # The libraries read these when they are imported. Offline, a kernel from the Hub would fail on a healthy GPU.
    os.environ["HF_HUB_OFFLINE"] = "1"
    os.environ.pop("USE_HUB_KERNELS", None)
    # Python prints a warning with the path of its source file.
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        try:
            # This comes first, because PyTorch warns only once of a driver that it cannot use.
            problem = gpu_problem()
            from ...recipes import chat  # noqa: F401 - a missing library is no failure of a device
            from .checks import run_checks
        except Exception as error:
            # A library that was built for another system fails with any exception.
            return missing_libraries(error, machine.gpus, has_torch=bool(machine.versions["torch"]))
        gpus = [] if problem else [device for device in available_devices() if device != "cpu"]
        checks = []
        for check in run_checks(gpus):
            on_check(check)
            checks.append(check)
    if not (problem or gpus or machine.gpus or hides_gpus()) and has_nvidia_hardware():
        problem = NO_DRIVER
    return verdict_of(checks, problem, has_hidden_gpu=bool(machine.gpus) and hides_gpus())
