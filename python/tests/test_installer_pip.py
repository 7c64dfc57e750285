"""Runs the installer with the system's own pip, which on Debian 12 cannot use PyTorch's index."""

import hashlib
import http.server
import platform
import subprocess
import threading
import zipfile
from functools import partial
from importlib.metadata import distribution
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


def offer_current_pip(folder):
    pip = distribution("pip")
    folder.mkdir(parents=True)
    with zipfile.ZipFile(folder / f"pip-{pip.version}-py3-none-any.whl", "w") as wheel:
        for file in pip.files:
            if file.parts[0].startswith("pip") and file.suffix != ".pyc":
                wheel.writestr(str(file), file.read_binary())


def test_it_installs_pytorch_with_the_systems_python(tmp_path, address):
    write_wheel(tmp_path / "cpu/torch/torch-1-py3-none-any.whl", "Requires-Dist: typing-extensions")
    write_wheel(tmp_path / "cpu/typing-extensions/typing_extensions-1-py3-none-any.whl")
    own = tmp_path / f"get/federated-1-py3-none-linux_{platform.machine()}.whl"
    write_wheel(own, "Provides-Extra: recipes", script="fed")
    (own.parent / "SHA256SUMS").write_text(f"{hashlib.sha256(own.read_bytes()).hexdigest()}  {own.name}\n")
    offer_current_pip(tmp_path / "simple/pip")
    script = (TREE / "packaging/get/install").read_text().replace("https://coordinator.invalid", address)
    indexes = {"PIP_INDEX_URL": f"{address}/simple", "FEDERATED_TORCH_INDEX": f"{address}/cpu"}
    env = {"HOME": str(tmp_path), "PATH": "/usr/bin:/bin", "PIP_CONFIG_FILE": "/dev/null", **indexes}
    subprocess.run(["sh", "-s", "--", "--cpu"], input=script, text=True, env=env, check=True)
    subprocess.run([tmp_path / ".local/lib/federated/bin/python", "-c", "import torch, typing_extensions"], check=True)
