"""fed doctor, on the CPU and on simulated GPUs that work, compute wrongly or cannot be used."""

import getpass
import json
import os
import socket
import subprocess
import sys
from dataclasses import replace

import pytest
import torch
from nvidia_machine import nvidia_machine, write_nvidia_smi  # noqa: F401 - a fixture
from simulated_gpu import SimulatedGpu
from simulated_graphs import SimulatedGraph

from federated import _commands as commands
from federated._bases import loading
from federated._commands.doctor import checks
from federated._commands.doctor import machine as hardware


@pytest.fixture(scope="module")
def reference():
    """The CPU's outcome, which most tests need not compute again."""
    return next(checks.outcomes_on("cpu"))


@pytest.fixture
def doctor(machine, reference, tmp_path, monkeypatch, capfd):
    """Return a function that runs the command, and returns its exit code and output."""

    def outcomes_on(device, own=checks.outcomes_on):
        return [reference] if device == "cpu" else own(device)

    def run(*options):
        code, (out, err) = commands.run(["doctor", *options]), capfd.readouterr()
        assert "/" not in err
        return code, json.loads(out, parse_constant=pytest.fail) if "--json" in options else out

    write_nvidia_smi(tmp_path, "580.82")
    monkeypatch.setenv("HF_HUB_OFFLINE", "1")
    monkeypatch.setattr(checks, "outcomes_on", outcomes_on)
    monkeypatch.setattr(hardware, "PCI_DEVICES", tmp_path / "pci")
    return run


class FaultyGpu(SimulatedGpu):
    """Passes the results of some functions through a fault."""

    def __init__(self, **faults):
        super().__init__("cuda")
        self.faults = faults

    def __torch_function__(self, func, types, args=(), kwargs=None):
        result = super().__torch_function__(func, types, args, kwargs)
        fault = self.faults.get(getattr(func, "__name__", ""))
        return self.adopt(fault(result)) if fault and self.holds(result) else result


def test_a_right_gpu_passes_with_bfloat16(doctor, tmp_path, monkeypatch):
    write_nvidia_smi(tmp_path, "580.82", "8.6")
    # Neither may affect the check.
    monkeypatch.setenv("FEDERATED_DEVICE", "cpu")
    monkeypatch.setenv("FEDERATED_BASE", str(tmp_path))
    with SimulatedGpu("cuda") as gpu:
        gpu.install(monkeypatch)
        code, report = doctor("--json")
    assert (code, report["verdict"], report["remedy"]) == (0, "ok", None), report
    assert report["gpus"] == [{"name": "Card 8.6", "driver": "580.82", "memory": 2**34, "capability": "8.6"}]
    precisions = [(check["device"], check["precision"]) for check in report["checks"]]
    assert precisions == [("cpu", "float32"), ("cuda", "bfloat16 autocast"), ("cuda", "bfloat16")]
    for check in report["checks"][1:]:
        # The rounding is real, and far from the limit.
        assert 0.001 < check["gradient_error"] < checks.BFLOAT16.gradient / 2 and check["right_answers"] == 5
        assert check["has_graphs"] and check["graph_failure"] is None and check["tokens_per_second"] > 0
    assert gpu.transfers and loading.device() == "cpu"


def test_graphs_that_fail_are_reported_without_private_details(doctor, monkeypatch):
    def fail(_):
        raise RuntimeError("CUDA error in /home/alice/kernel.cu")

    monkeypatch.setattr(SimulatedGraph, "replay", fail)
    with SimulatedGpu("cuda") as gpu:
        gpu.install(monkeypatch)
        monkeypatch.setattr(torch.cuda, "is_bf16_supported", lambda **_: False)
        code, out = doctor()
    assert code == 1 and "in float32: passed" in out and "but slowly, because CUDA graphs fail" in out
    assert "given up, because one failed with RuntimeError: CUDA error in [hidden]." in " ".join(out.split())


@pytest.mark.parametrize(
    ("has_bf16", "faults", "failures"),
    [
        (True, {"silu": lambda result: 1.1 * result}, "gradients"),
        # The forward pass is right, and the backward pass is off by 3%. Adam trains well all the same.
        (False, {"silu": lambda result: result + 0.03 * (result - result.detach())}, "(gradients)"),
        (False, {"argmax": lambda result: result.clamp(max=70)}, "(answers)"),
    ],
)
def test_a_gpu_that_computes_wrongly_fails(has_bf16, faults, failures, doctor, monkeypatch):
    with FaultyGpu(**faults) as gpu:
        gpu.install(monkeypatch)
        monkeypatch.setattr(torch.cuda, "is_bf16_supported", lambda **_: has_bf16)
        code, out = doctor()
    results = [line for line in out.splitlines() if line.startswith("On the GPU Simulated")]
    assert len(results) == 1 + has_bf16 and all("FAILED" in line and failures in line for line in results), out
    verdict, remedy = out.splitlines()[-2:]
    assert (code, verdict) == (1, "Verdict: Do not train on the GPU Simulated: it computes wrongly.")
    assert "--device cpu" in remedy


def test_a_result_that_is_not_a_number_fails(doctor, reference, monkeypatch):
    nan = float("nan")
    broken = replace(reference, first_loss=nan, last_loss=nan, gradients=[one.clone() for one in reference.gradients])
    broken.gradients[-1][0, 0] = nan
    monkeypatch.setattr(checks, "outcomes_on", lambda _: [reference, broken])
    code, report = doctor("--json")
    assert (code, report["verdict"]) == (1, "failed")
    assert report["checks"][1]["failures"] == ["loss", "gradients", "training"]


@pytest.mark.parametrize(("cause", "remedy"), [("no kernel image", "--device cpu"), ("out of memory", "Stop other")])
def test_an_error_is_reported_without_private_details(cause, remedy, doctor, monkeypatch):
    monkeypatch.setattr(socket, "gethostname", lambda: "ward7.clinic.example")
    monkeypatch.setattr(getpass, "getuser", lambda: "jdoe")
    monkeypatch.setenv("HOME", "/home/Jane Q Doe")

    def fail(*_):
        raise RuntimeError(
            f"CUDA error: {cause} for jdoe on ward7 (10.0.0.7), GPU-a230e637-c9e1, serial 0324217055639, in"
            " '/home/Jane Q Doe/a.py' and /srv/trial\nSecond line"
        )

    monkeypatch.setattr(checks, "run_trial", fail)
    SimulatedGpu("cuda").install(monkeypatch)
    code, out = doctor()
    expected = f"RuntimeError: CUDA error: {cause} for X on X X X serial X in X and X\n".replace("X", "[hidden]")
    assert code == 1 and expected in out and remedy in out.splitlines()[-1]


def test_an_unusable_gpu_gets_its_reason_and_remedy(doctor, machine):
    machine("550.163.01", "8.6", "13.0")
    code, out = doctor()
    assert "Card 8.6, 17.2 GB, compute capability 8.6, driver 550.163.01" in out and "On the GPU" not in out
    assert code == 1 and "cannot be used, because PyTorch" in out and "Install NVIDIA driver 580 or newer" in out


def test_a_machine_without_a_gpu_passes_unless_a_card_lacks_its_driver(doctor, tmp_path):
    code, out = doctor()
    assert code == 0 and out.endswith("Verdict: Training and answering work on the CPU. No NVIDIA GPU was found.\n")
    assert "/" not in out.replace("GNU/Linux", "")
    (card := tmp_path / "pci/0000:01:00.0").mkdir(parents=True)
    (card / "vendor").write_text("0x10de\n")
    (card / "class").write_text("0x030200\n")
    code, report = doctor("--json")
    assert (code, report["verdict"]) == (1, "gpu_unusable") and "Install NVIDIA driver" in report["remedy"]


@pytest.mark.parametrize(
    ("driver", "capability", "advice"),
    [("580.1", "8.0", ["install torch"]), ("535.1", "8.0", ["driver 580", "install torch"]), ("535.1", "7.0", [])],
)
def test_without_pytorch_it_names_the_card_and_what_it_needs(driver, capability, advice, tmp_path):
    write_nvidia_smi(tmp_path, driver, capability)
    program = (
        "import sys; sys.modules['torch'] = None; from federated._commands.doctor import machine;"
        " machine.version_of = lambda _: None; from federated._commands import main; main()"
    )
    env = os.environ | {"PATH": f"{tmp_path}:{os.defpath}"}
    done = subprocess.run([sys.executable, "-c", program, "doctor", "--json"], env=env, capture_output=True, text=True)
    report = json.loads(done.stdout)
    assert (done.returncode, done.stderr, report["verdict"], report["checks"]) == (1, "", "missing_libraries", [])
    assert report["gpus"][0]["name"] == f"Card {capability}"
    assert [words for words in ("driver 580", "install torch") if words in report["remedy"]] == advice
