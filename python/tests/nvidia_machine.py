"""Stands in for nvidia-smi, and for what a build of PyTorch reports about a GPU."""

import os
import warnings

import pytest
import torch

from federated._bases import nvidia

# Each CUDA version's architectures, from PyTorch's releases. A build for 12.6 must now be compiled from source.
ARCHITECTURES = {
    "12.6": ["sm_50", "sm_60", "sm_70", "sm_75", "sm_80", "sm_86", "sm_90"],
    "13.0": ["sm_75", "sm_80", "sm_86", "sm_90", "sm_100", "sm_120", "compute_120"],
}
NVIDIA_SMI = """#!/bin/sh
case $1 in *compute_cap*) [ {branch} -ge 510 ] || {{ echo 'Field "compute_cap" is not a valid field'; exit 2; }} ;; esac
for capability in {capabilities}; do
    echo "${{1#*=}}" | sed "s/,/, /g; s/name/Card $capability/; s/driver_version/{driver}/; s/memory.total/16384/
        s/compute_cap/$capability/"
done
"""


def write_nvidia_smi(folder, driver, *capabilities):
    text = NVIDIA_SMI.format(branch=driver.partition(".")[0], driver=driver, capabilities=" ".join(capabilities))
    (folder / "nvidia-smi").write_text(text)
    (folder / "nvidia-smi").chmod(0o755)


@pytest.fixture(name="machine")
def nvidia_machine(tmp_path, monkeypatch):
    """Return a function that gives this process a driver, a card and a build of PyTorch."""

    def equip(driver, capability, cuda, complaint=None):
        def is_available():
            if complaint:
                warnings.warn(complaint, stacklevel=1)
            return bool(cuda and not complaint and int(driver[:3]) >= {"12.6": 525, "13.0": 580}[cuda])

        write_nvidia_smi(tmp_path, driver, *filter(None, [capability]))
        monkeypatch.setattr(torch.version, "cuda", cuda)
        monkeypatch.setattr(torch.cuda, "is_available", is_available)
        monkeypatch.setattr(torch.cuda, "get_arch_list", lambda: ARCHITECTURES[cuda])
        monkeypatch.setattr(torch.cuda, "get_device_name", lambda: f"Card {capability}")
        monkeypatch.setattr(torch.cuda, "get_device_capability", lambda: tuple(map(int, capability.split("."))))

    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("FEDERATED_DEVICE", "")
    monkeypatch.delenv("CUDA_VISIBLE_DEVICES", raising=False)
    nvidia.gpu_problem.cache_clear()
    nvidia.warn_once.cache_clear()
    yield equip
    nvidia.gpu_problem.cache_clear()
