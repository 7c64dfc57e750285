"""Runs scripts/install and scripts/demo --chat --dashboard in a new copy of the tree, as a user of Debian would.

Only the system's programs and micromamba are on the PATH. test/scripts/prerequisites has the cases without micromamba.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import urllib.request
from pathlib import Path

import pytest
from chat_bases import TEMPLATES, write_base
from support.coordinator import TREE
from support.waiting import until

import federated

pytestmark = pytest.mark.slow(part="examples")
PREPARE = """
. "$0/scripts/lib/common.sh" && . "$0/scripts/lib/build.sh"
copy_tree "$1/tree" && use_private_installation "$1/server" && echo "$PG_CONFIG"
"""


class Newcomer:
    """Has a copy of the tree, an empty home, and a copy of PostgreSQL that stands for the machine's."""

    def __init__(self, folder: Path, micromamba: str) -> None:
        self.tree, self.home, programs = folder / "tree", folder / "home", folder / "bin"
        for path in (self.home, programs):
            path.mkdir()
        (programs / "micromamba").symlink_to(micromamba)
        self.env = {name: value for name, value in os.environ.items() if not name.startswith(("FEDERATED_", "PYTHON"))}
        # The user's mirrors still apply, and downloads are kept for later runs.
        self.env |= {name: value for name, value in os.environ.items() if re.match("FEDERATED_.*(MIRROR|INDEX)", name)}
        self.env.setdefault("XDG_CONFIG_HOME", str(Path.home() / ".config"))
        self.env.setdefault("XDG_CACHE_HOME", str(Path.home() / ".cache"))
        self.env["PG_CONFIG"] = self.run("bash", "-ec", PREPARE, TREE, folder).strip()
        self.env |= {"HOME": str(self.home), "PATH": f"{programs}:/usr/lib/ccache:/usr/bin:/bin"}

    def run(self, *command: str | Path) -> str:
        done = subprocess.run(command, env=self.env, stdin=subprocess.DEVNULL, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout


@pytest.fixture
def newcomer(common_path):
    if (micromamba := shutil.which("micromamba")) is None:
        pytest.skip("micromamba is not installed")
    return Newcomer(common_path, micromamba)


def test_one_command_installs_the_extension_the_dashboard_and_fed(newcomer):
    """test/get has the installer's choice of PyTorch."""
    said = newcomer.run(newcomer.tree / "scripts/install", "--without-torch")
    assert "Next, train a first model" in said

    shared = Path(newcomer.run(newcomer.env["PG_CONFIG"], "--sharedir").strip())
    assert (shared / "extension/federated.control").exists() and (shared / "federated/dashboard/index.html").exists()
    fed = newcomer.home / ".local/bin/fed"
    assert federated.__version__ in newcomer.run(fed, "--version")
    assert "usage: fed join" in newcomer.run(fed, "join", "--help"), "a command that is written in Python"


def test_the_dashboard_shows_the_session_of_the_chat_demo(newcomer, common_path):
    base, log = write_base(common_path / "base", TEMPLATES["turns"][0]), common_path / "log"
    standin = shutil.copytree(TREE / "test/http", common_path / "standin") / "postgrest-standin"
    env = {"POSTGREST": str(standin), **newcomer.env}
    env |= {"FEDERATED_DEMO_BASE": str(base), "FEDERATED_TORCH_VENV": sys.prefix}
    command = [newcomer.tree / "scripts/demo", "--chat", "--dashboard", "--rounds=1"]
    with log.open("w") as output, subprocess.Popen(command, env=env, stdout=output, stderr=output) as demo:
        try:
            for words in ("Building the extension", "Answers before training", "Ctrl-C ends the demo"):
                until(lambda words=words: words in log.read_text(), lambda: demo.poll() is None, log.read_text)
            said = log.read_text()
            address, token = re.search(r"(http://127\.0\.0\.1:\d+)/training/#token=(\S+)", said).groups()
            assert "assets/" in download(f"{address}/training/", token)
            (session,) = json.loads(download(f"{address}/api/v1/federated/sessions", token))
        finally:
            demo.terminate()
    assert (session["workload"], session["status"]) == ("support", "completed")
    assert said.index("#token=") < said.index("round 1/1"), "the link comes in time to watch the session"
    assert demo.returncode == 130 and not Path(re.search(r"export PATH=(\S+)/creator/bin", said)[1]).exists()


def download(url, token):
    request = urllib.request.Request(url, headers={"Authorization": f"Bearer {token}"})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
        return response.read().decode()
