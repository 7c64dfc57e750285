"""An NVIDIA GPU that PyTorch cannot use, and the choice of a build that can."""

import pytest
from nvidia_machine import nvidia_machine, write_nvidia_smi  # noqa: F401 - a fixture

from federated import FederatedError
from federated._bases import device, nvidia

MISMATCH = (
    "CUDA initialization: Unexpected error from cudaGetDeviceCount(). Did you run some cuda functions before? Error"
    " 803: system has unsupported display driver / cuda driver combination (Triggered internally at /a/b.cpp:109.)"
)
NEW_DRIVER = f"{nvidia.INSTALL_DRIVER}, restart the machine, and then run: fed doctor"


@pytest.mark.parametrize(
    ("setup", "reason", "remedy"),
    [
        (("550.163.01", "8.6", "13.0"), "needs driver 580 or newer, but this one is 550.163.01", NEW_DRIVER),
        (("570.86", "12.0", "13.0"), "needs driver 580", NEW_DRIVER),
        (("580.82", "7.0", "13.0"), "does not support the Card 7.0, of compute capability 7.0", "use a newer one."),
        (("535.261.03", "7.0", "13.0"), "needs driver 580", "use a newer one."),
        (("535.261.03", "8.0", None), "built without CUDA", NEW_DRIVER),
        (("580.82", "12.0", "12.6"), "compute capability 12.0", "--force-reinstall torch"),
        (("580.82", "8.9", None), "built without CUDA, so it cannot use the Card 8.9", "--force-reinstall torch"),
        (("550.163.01", "8.6", "12.6", MISMATCH), "(Error 803", "driver was updated."),
        (("580.82", None, "13.0", MISMATCH), "(Error 803: system has unsupported display", "driver was updated."),
    ],
)
def test_an_unusable_gpu_is_explained_and_not_chosen(setup, reason, remedy, machine, capsys, monkeypatch):
    machine(*setup)
    assert device(prefers_cpu=True) == "cpu" and not capsys.readouterr().err
    assert [device(), device()] == ["cpu", "cpu"]
    (warning,) = capsys.readouterr().err.splitlines()
    assert reason in warning and warning.endswith(remedy)
    monkeypatch.setenv("FEDERATED_DEVICE", "cuda")
    with pytest.raises(FederatedError) as refusal:
        device()
    assert reason in str(refusal.value) and str(refusal.value).endswith(remedy)


@pytest.mark.parametrize(
    ("setup", "variables", "expected"),
    [
        (("535.261.03", "6.1", "12.6"), {}, "cuda"),
        (("580.82", "8.9", "13.0"), {}, "cuda"),
        # Only through PTX.
        (("610.1", "13.0", "13.0"), {}, "cuda"),
        (("580.82", None, None), {}, "cpu"),
        (("580.82", "8.9", None), {"CUDA_VISIBLE_DEVICES": ""}, "cpu"),
        (("580.82", "8.9", None), {"CUDA_VISIBLE_DEVICES": "-1"}, "cpu"),
        (("580.82", "7.0", "13.0"), {"FEDERATED_DEVICE": "cpu"}, "cpu"),
    ],
)
def test_a_usable_absent_or_unwanted_gpu_gets_no_warning(setup, variables, expected, machine, capsys, monkeypatch):
    machine(*setup)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert (device(), capsys.readouterr().err) == (expected, "")


def test_the_cards_are_read_despite_missing_values(machine, tmp_path):
    write_nvidia_smi(tmp_path, "550.1", "6.1", "8.9")
    assert nvidia.nvidia_cards() == [("Card 8.9", "550.1", 2**34, 89), ("Card 6.1", "550.1", 2**34, 61)]
    (tmp_path / "nvidia-smi").write_text("#!/bin/sh\necho 'WARNING: infoROM'; echo 'GB10, 580.9, [N/A], 12.1'")
    assert nvidia.nvidia_cards() == [("GB10", "580.9", None, 121)]
