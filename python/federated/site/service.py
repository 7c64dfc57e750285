"""An Island as a service of the user's own, which systemd starts again after a restart."""

from __future__ import annotations

import contextlib
import getpass
import os
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path

from .._text import one_line
from ..errors import FederatedError
from .dataset import CONNECTION
from .home import Home

UNIT = """[Unit]
Description=Island {host_id} of a federation

[Service]
ExecStart="{python}" -m federated.commands {command}
Environment=FEDERATED_SERVICE=1 {environment}
UnsetEnvironment={unset}
WorkingDirectory=-{folder}
Restart={restart}
RestartSec={pause}

[Install]
WantedBy=default.target
"""
# What the Island was started with, and needs again: also for a query on its own database and a recipe of its own.
KEPT = re.compile(
    r"PG\w+|HF_\w+|FEDERATED_\w+|(PYTHON|LD_LIBRARY_)?PATH|XDG_(DATA|CACHE|CONFIG)_HOME|SSL_CERT_\w+"
    r"|CURL_CA_BUNDLE|REQUESTS_CA_BUNDLE"
    r"|CUDA_VISIBLE_DEVICES|OMP_NUM_THREADS|OLLAMA_HOST|(?i:(https|all|no)_proxy)"
)
# Seconds before the second start after a failure, and before any later one at most.
FIRST_PAUSE, LONGEST_PAUSE = 60, 3600


def escaped(value: str) -> str:
    """Within quotes of a unit, where % begins something else, and a line ends the setting."""
    return value.replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%").replace("\n", "\\n")


def outlives_logout() -> bool:
    """Whether the user's services go on then, and begin with the machine. Only root can allow it without polkit."""
    if subprocess.run(["loginctl", "enable-linger"], capture_output=True).returncode == 0:
        return True
    shown = ["loginctl", "show-user", getpass.getuser(), "--property=Linger"]
    return subprocess.run(shown, capture_output=True).stdout.strip() == b"Linger=yes"


def unit_of(home: Home, prefix: str = "federated") -> Path:
    folder = Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config", "systemd/user")
    return folder / f"{prefix}-{home.host_id}.service"


def systemctl(*arguments: str) -> bool:
    return subprocess.run(["systemctl", "--user", *arguments]).returncode == 0


def is_service() -> bool:
    """Whether systemd has started this process. Units of version 0.3.0 lack the variable."""
    return "FEDERATED_SERVICE" in os.environ or os.environ.get("SYSTEMD_EXEC_PID") == str(os.getpid())


def back_off(home: Home) -> None:
    """Doubles the pause after each failed start, because a start may hash and load a base model for minutes."""
    file, failures = home.folder / "failures", 0
    with contextlib.suppress(FileNotFoundError, ValueError):
        if time.time() - file.stat().st_mtime < 24 * 3600:
            failures = int(file.read_text())
    if failures:
        pause = min(FIRST_PAUSE * 2 ** min(failures - 1, 20), LONGEST_PAUSE)
        print(f"{home.host_id} failed to start. Trying again in {pause // 60} min.", flush=True)
        time.sleep(pause)
    # Counted in advance: a process that runs out of memory cannot do it afterwards.
    home.write(file, str(failures + 1))


def reset_back_off(home: Home) -> None:
    (home.folder / "failures").unlink(missing_ok=True)


def stop(home: Home) -> None:
    if unit_of(home).exists():
        systemctl("stop", unit_of(home).name)


def remove(home: Home) -> bool:
    """Stops and removes the service. Whether there was one."""
    unit = unit_of(home)
    if not unit.exists():
        return False
    systemctl("disable", "--now", unit.name)
    unit.unlink()
    return True


def repeat_leave(home: Home) -> bool:
    """Has systemd run fed leave until the coordinator has heard it."""
    return start(home, unit_of(home, "federated_leave"), f"leave {home.host_id}", "always", "10min")


def stop_repeating_leave(home: Home) -> None:
    unit = unit_of(home, "federated_leave")
    if unit.exists():
        systemctl("disable", unit.name)
        unit.unlink()
        # Last, because this may be the process that is stopped.
        systemctl("stop", "--no-block", unit.name)


def start(home: Home, unit: Path, command: str, restart: str, pause: str) -> bool:
    unit.parent.mkdir(parents=True, exist_ok=True)
    kept = " ".join(f'"{key}={escaped(value)}"' for key, value in os.environ.items() if KEPT.fullmatch(key))
    # Has the password of a database or a proxy, if they were given.
    unit.touch(0o600)
    unit.chmod(0o600)
    where = {"python": escaped(sys.executable), "environment": kept, "folder": os.getcwd().replace("%", "%%")}
    # systemd's own environment could make a query connect differently than the owner has agreed to.
    where["unset"] = " ".join(name for name in CONNECTION if name not in os.environ)
    unit.write_text(UNIT.format(host_id=home.host_id, command=command, restart=restart, pause=pause, **where))
    return systemctl("daemon-reload") and systemctl("enable", unit.name) and systemctl("restart", unit.name)


def install(home: Home) -> int:
    workload, again = home.settings["workload"], f"fed join --resume {home.host_id}"
    if shutil.which("systemctl") is None or subprocess.run(
        ["systemctl", "--user", "is-system-running"], capture_output=True
    ).stdout.strip() in (b"", b"offline"):
        raise FederatedError(
            f"{home.host_id} has joined, but systemd user services are not available here;"
            f" start it manually with {again}"
        )
    unit = unit_of(home)
    reset_back_off(home)
    if not start(home, unit, f"join --resume {home.host_id}", "on-failure", "30s"):
        raise FederatedError(
            f"{home.host_id} has joined, but systemd could not start it; start it manually with {again}"
        )
    print(
        f'{home.host_id} is taking part in "{one_line(workload)}" in the background.'
        f" To see its progress, run fed status. To stop it, run systemctl --user disable --now {unit.name}"
    )
    if not outlives_logout():
        print(
            f"It will stop when you log out, unless an administrator runs: loginctl enable-linger {getpass.getuser()}"
        )
    return 0
