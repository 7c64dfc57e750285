"""Runs the installer with a real Python and pip, and stand-ins for the coordinator and the indexes."""

import hashlib
import http.server
import platform
import subprocess
import sys
import threading
import zipfile
from functools import partial
from pathlib import Path

import pytest
from support.coordinator import TREE


class Files(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


@pytest.fixture
def address(tmp_path):
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), partial(Files, directory=tmp_path)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def write_wheel(file, *fields, script=""):
    """Write a package with one empty function, and beside it its metadata, as PyTorch's index offers them."""
    name = file.name.partition("-")[0]
    metadata = "\n".join(["Metadata-Version: 2.1", f"Name: {name}", "Version: 1", *fields, ""])
    file.parent.mkdir(parents=True)
    with zipfile.ZipFile(file, "w") as wheel:
        wheel.writestr(f"{name}.py", "def main(): pass")
        wheel.writestr(f"{name}-1.dist-info/METADATA", metadata)
        wheel.writestr(f"{name}-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true")
        wheel.writestr(f"{name}-1.dist-info/entry_points.txt", script and f"[console_scripts]\n{script} = {name}:main")
        wheel.writestr(f"{name}-1.dist-info/RECORD", "")
    Path(f"{file}.metadata").write_text(metadata)
    (file.parent / "index.html").write_text(f'<!DOCTYPE html><a href="{file.name}" data-dist-info-metadata="true"></a>')


@pytest.fixture
def home(tmp_path):
    return tmp_path / ".local/lib/federated"


@pytest.fixture
def install(tmp_path, address):
    write_wheel(tmp_path / "cpu/torch/torch-1-py3-none-any.whl", "Requires-Dist: typing-extensions")
    write_wheel(tmp_path / "cpu/typing-extensions/typing_extensions-1-py3-none-any.whl")
    own = tmp_path / f"get/federated-1-py3-none-linux_{platform.machine()}.whl"
    write_wheel(own, "Provides-Extra: recipes", "Requires-Python: >=3.14", script="fed")
    (own.parent / "SHA256SUMS").write_text(f"{hashlib.sha256(own.read_bytes()).hexdigest()}  {own.name}\n")
    script = (TREE / "packaging/get/install").read_text().replace("https://coordinator.invalid", address)
    indexes = {"PIP_INDEX_URL": f"{address}/simple", "FEDERATED_TORCH_INDEX": f"{address}/cpu"}
    path = f"/usr/bin:/bin:{Path(sys.executable).parent}"
    env = {"HOME": str(tmp_path), "PATH": path, "PIP_CONFIG_FILE": "/dev/null", **indexes}

    def run(**variables):
        command = ["sh", "-s", "--", "--cpu"]
        return subprocess.run(command, input=script, text=True, env=env | variables, capture_output=True)

    return run


def write_old_installation(folder):
    """Write an environment whose Python fails the version check, with a package that the user has added."""
    files = ["bin/python", "pyvenv.cfg", "lib/python3.11/site-packages/bitsandbytes-1.dist-info/REQUESTED"]
    for name in (*files, "installed", "ca.pem"):
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text("#!/bin/sh\ncase $* in *version_info*) exit 1 ;; esac\n")
    (folder / "bin/python").chmod(0o755)


def names_in(folder):
    return sorted(path.relative_to(folder) for path in folder.rglob("*"))


def test_it_installs_pytorch_from_its_index(install, home):
    install().check_returncode()
    subprocess.run([home / "bin/python", "-c", "import torch, typing_extensions"], check=True)


def test_an_update_replaces_an_older_python_at_the_same_path(install, home):
    write_old_installation(home)
    done = install()
    assert done.returncode == 0, done.stderr
    assert "-m pip install bitsandbytes\n" in done.stdout and "Restart the sites" in done.stdout
    subprocess.run([home / "bin/python", "-c", "import federated, torch"], check=True)
    assert (home / "ca.pem").exists()
    assert not any((home / name).exists() for name in ("lib/python3.11", "previous", "obsolete"))


def test_a_failed_update_restores_the_older_python(install, home, address):
    write_old_installation(home)
    before = names_in(home)
    done = install(FEDERATED_TORCH_INDEX=f"{address}/missing")
    assert done.returncode != 0 and "is restored" in done.stderr
    assert names_in(home) == before and (home / "bin/python").read_text().startswith("#!/bin/sh")


def test_a_killed_update_is_undone_by_the_next_run(install, home, tmp_path):
    write_old_installation(home)
    before = names_in(home)
    (home / "previous").mkdir()
    for name in ("bin", "lib", "pyvenv.cfg"):
        (home / name).rename(home / "previous" / name)
    (home / "previous/complete").touch()
    (home / "bin").mkdir()
    (home / "bin/half-written").touch()
    next((tmp_path / "get").glob("*.whl")).write_text("damaged")
    assert install().returncode != 0
    assert names_in(home) == before
