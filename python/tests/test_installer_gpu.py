"""The installer's choice of PyTorch, with stand-ins for the coordinator, nvidia-smi and pip."""

import hashlib
import os
import platform
import subprocess

import pytest
from nvidia_machine import write_nvidia_smi
from support.coordinator import TREE

from federated._bases import nvidia

INSTALLER = TREE / "packaging/get/install"
INDEX = "--index-url https://download.pytorch.org/whl"
# As pip does, it keeps an installed PyTorch unless it is forced or given a file. The file "blocked" has failing words.
PYTHON = """#!/bin/sh
version=${0%/bin/*}/lib/python3.15/site-packages/torch/version.py
case $* in *SOABI*) echo abi; exit ;; *torch | *torch-*) shift 5 ;; *) exit ;; esac
case $* in *.whl) echo coordinator ;; *) echo "$*" ;; esac >>"$HOME/pip"
if echo "$*" | grep -qsf "$HOME/blocked"; then exit 1; fi
case $* in *force* | *.whl) ;; *) [ ! -e "$version" ] || exit 0 ;; esac
case $* in *cpu*) cuda=None ;; *) cuda="'13.2'" ;; esac
mkdir -p "${version%/*}"
echo "cuda: Optional[str] = $cuda" >"$version"
"""
LIBRARIES = {"cpu": ["torch-2+cpu.whl"], "gpu": ["torch-2.whl", "nvidia_cuda_runtime-13.0.96-py3.whl"]}


class Site:
    def __init__(self, folder):
        self.folder, self.get = folder, folder / "get"
        (self.get / "libraries").mkdir(parents=True)
        (self.get / f"federated-1-py3-none-linux_{platform.machine()}.whl").touch()
        (folder / "fed/bin").mkdir(parents=True)
        (folder / "fed/installed").touch()
        for name, text in {"fed/bin/python": PYTHON, "fed/bin/fed": "", "nvidia-smi": "#!/bin/sh\nexit 9"}.items():
            (folder / name).write_text(text)
            (folder / name).chmod(0o755)

    def add_gpu(self, driver, *capabilities):
        (self.folder / "nvidiactl").touch()
        write_nvidia_smi(self.folder, driver, *capabilities)

    def offer(self, name):
        paths = [self.get / "libraries" / file for file in LIBRARIES[name]]
        for path in paths:
            path.touch()
        (self.get / f"libraries/{name}-abi.txt").write_text(checksums(paths, self.get / "libraries"))

    def install(self, *options, **variables):
        """Run the installer, and return how it has asked pip for PyTorch."""
        (self.get / "SHA256SUMS").write_text(checksums([*self.get.glob("*.whl"), *self.get.glob("*/*.txt")], self.get))
        (self.folder / "pip").write_text("")
        functions = INSTALLER.read_text().partition('\nmain "$@"')[0].replace("/dev/nvidiactl", '"$HOME/nvidiactl"')
        script = functions + '\ndownload() { cp "$HOME/get/$1" "$2"; }; pythons=; main "$@"'
        env = {"HOME": self.folder, "FEDERATED_HOME": self.folder / "fed", "PATH": f"{self.folder}:{os.defpath}"}
        self.said = subprocess.check_output(["sh", "-c", script, "sh", *options], env=env | variables, text=True)
        return (self.folder / "pip").read_text().splitlines()


def checksums(paths, folder):
    return "".join(f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.relative_to(folder)}\n" for path in paths)


@pytest.fixture
def site(tmp_path):
    return Site(tmp_path)


@pytest.mark.parametrize(
    ("driver", "capabilities", "obstacle"),
    [
        ("580.65.06", ["7.5"], None),
        ("610.43", ["6.1", "12.0"], None),
        ("580.65.06", ["7.0"], "card"),
        ("535.261.03", ["6.1"], "card"),
        ("550.163.01", ["9.0"], "driver"),
        ("575.57", ["10.0"], "driver"),
        ("470.256.02", ["8.6"], "driver"),
    ],
)
def test_it_downloads_only_the_build_that_fits(driver, capabilities, obstacle, site, monkeypatch):
    site.add_gpu(driver, *capabilities)
    assert site.install() == [f"{INDEX}/cpu torch" if obstacle else "torch"]
    assert f"has driver {driver}" in site.said and ("will use the CPU" in site.said) == bool(obstacle)
    assert ("update the driver" in site.said) == (obstacle == "driver")
    assert site.install() == []
    # The package gives the same advice.
    monkeypatch.setenv("PATH", f"{site.folder}:{os.defpath}")
    advice = {None: "--force-reinstall torch", "card": "use a newer one", "driver": "Install NVIDIA driver 580"}
    assert advice[obstacle] in nvidia.remedy_for(nvidia.nvidia_cards()[0])


def test_on_arm_an_older_card_has_no_build(site, monkeypatch):
    site.add_gpu("580.1", "7.5")
    (site.folder / "uname").write_text('#!/bin/sh\nif [ "$1" = -m ]; then echo aarch64; else echo Linux; fi')
    (site.folder / "uname").chmod(0o755)
    (site.get / "federated-1-py3-none-linux_aarch64.whl").touch()
    assert site.install() == [f"{INDEX}/cpu torch"] and "will use the CPU" in site.said
    monkeypatch.setattr(platform, "machine", lambda: "aarch64")
    assert nvidia.is_too_old(nvidia.Card("T4G", "580.1", None, 75))


def test_without_a_gpu_it_installs_the_build_for_cpus(site):
    assert site.install() == [f"{INDEX}/cpu torch"] and "No NVIDIA GPU was found." in site.said


def test_a_gpu_that_cannot_be_checked_gets_the_default_build(site):
    (site.folder / "nvidiactl").touch()
    assert site.install() == ["torch"] and "cannot be checked" in site.said


def test_another_run_replaces_only_a_build_that_cannot_use_the_gpu(site):
    site.add_gpu("550.1", "8.6")
    assert site.install("--without-torch") == []
    assert site.install(FEDERATED_TORCH_INDEX="https://mirror.test/cpu") == [
        "--index-url https://mirror.test/cpu torch"
    ]
    site.add_gpu("580.1", "8.6")
    assert site.install("--cpu") == []
    assert site.install() == ["--force-reinstall torch"]
    assert site.install() == site.install("--cpu") == []


def test_a_site_with_only_pypi_is_installed_despite_an_old_driver(site):
    site.add_gpu("550.1", "8.6")
    (site.folder / "blocked").write_text("pytorch.org")
    assert site.install() == [f"{INDEX}/cpu torch", "torch"]
    site.add_gpu("580.1", "8.6")
    assert site.install() == []


def test_a_failed_replacement_names_its_command(site):
    site.install()
    site.add_gpu("580.1", "8.6")
    (site.folder / "blocked").write_text("torch$")
    assert site.install() == ["--force-reinstall torch"] and "-m pip install --force-reinstall torch\n" in site.said


@pytest.mark.parametrize(
    ("driver", "offered", "taken"),
    [("580.1", ["cpu", "gpu"], "gpu"), ("550.1", ["cpu", "gpu"], "cpu"), ("550.1", ["gpu"], "gpu")],
)
def test_a_site_without_internet_access_gets_the_coordinators_libraries(driver, offered, taken, site):
    site.add_gpu(driver, "8.6")
    (site.folder / "blocked").write_text("torch$")
    for name in offered:
        site.offer(name)
    assert site.install() == ["coordinator"]
    assert (site.folder / "fed/libraries.txt").read_text() == (site.get / f"libraries/{taken}-abi.txt").read_text()


def test_after_an_update_of_the_driver_the_coordinators_build_for_gpus_is_taken(site):
    site.add_gpu("550.1", "8.6")
    site.offer("cpu")
    site.offer("gpu")
    site.install()
    site.add_gpu("580.1", "8.6")
    assert site.install() == ["coordinator"]
