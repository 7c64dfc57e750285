"""Runs a site or a model's server as a systemd user service, which starts again after a reboot."""

from __future__ import annotations

import contextlib
import getpass
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Iterable
from pathlib import Path

from .._util.text import one_line, print_wrapped
from ..errors import FederatedError
from .dataset import CONNECTION
from .folder import write_file
from .site import Site

UNIT = """[Unit]
Description={description}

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
# The variables that a service inherits, including those for the site's database and for a custom recipe.
KEPT = re.compile(
    r"PG\w+|HF_\w+|FEDERATED_\w+|(PYTHON|LD_LIBRARY_)?PATH|XDG_(DATA|CACHE|CONFIG|STATE)_HOME|SSL_CERT_\w+"
    r"|CURL_CA_BUNDLE|REQUESTS_CA_BUNDLE|USE_HUB_KERNELS"
    r"|CUDA_VISIBLE_DEVICES|OMP_(NUM_THREADS|WAIT_POLICY)|OLLAMA_HOST|(?i:(https|all|no)_proxy)"
)
# The first and the longest delay in seconds before a start that follows a failure.
FIRST_PAUSE, LONGEST_PAUSE = 60, 3600


def escaped(value: str) -> str:
    """Escape a quoted value of a unit file, where % begins a specifier and a line break ends the setting."""
    return value.replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%").replace("\n", "\\n")


def outlives_logout() -> bool:
    """Try to enable lingering, and return whether it is on. Without polkit only root can enable it."""
    if subprocess.run(["loginctl", "enable-linger"], capture_output=True).returncode == 0:
        return True
    shown = ["loginctl", "show-user", getpass.getuser(), "--property=Linger"]
    return subprocess.run(shown, capture_output=True).stdout.strip() == b"Linger=yes"


def unit_named(name: str) -> Path:
    return Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config", "systemd/user", f"{name}.service")


def unit_of(site: Site, prefix: str = "federated") -> Path:
    # An @ would make the unit an instance of a template.
    return unit_named(f"{prefix}-{site.name.replace('@', ':')}")


def resume_command(site: Site) -> str:
    """Return the command that restarts a site in the way in which it has been running."""
    return f"fed join --resume {site.name}{' --background' if unit_of(site).exists() else ''}"


def systemctl(*arguments: str) -> bool:
    return subprocess.run(["systemctl", "--user", *arguments]).returncode == 0


def is_service() -> bool:
    """Return whether systemd has started this process. Not every installed unit sets our variable."""
    return "FEDERATED_SERVICE" in os.environ or os.environ.get("SYSTEMD_EXEC_PID") == str(os.getpid())


def back_off(site: Site) -> None:
    """Double the pause after each failed start, because a start may hash and load a base model for minutes."""
    file, failures = site.folder.path / "failures", 0
    with contextlib.suppress(FileNotFoundError, ValueError):
        if time.time() - file.stat().st_mtime < 24 * 3600:
            failures = int(file.read_text())
    if failures:
        pause = min(FIRST_PAUSE * 2 ** min(failures - 1, 20), LONGEST_PAUSE)
        print_wrapped(f"{site.name} failed to start. Trying again in {pause // 60} min.", flush=True)
        time.sleep(pause)
    # Counted in advance: a process that runs out of memory cannot do it afterwards.
    write_file(file, str(failures + 1))


def reset_back_off(site: Site) -> None:
    (site.folder.path / "failures").unlink(missing_ok=True)


def stop(site: Site) -> None:
    if unit_of(site).exists():
        systemctl("stop", unit_of(site).name)


def remove(site: Site) -> bool:
    """Stop and remove the service, and return whether there was one."""
    unit = unit_of(site)
    if not unit.exists():
        return False
    systemctl("disable", "--now", unit.name)
    unit.unlink()
    return True


def repeat_leave(site: Site) -> bool:
    """Have systemd repeat fed leave until the coordinator has been notified."""
    return start(description_of(site), unit_of(site, "federated_leave"), f"leave {site.full_name}", "always", "10min")


def stop_repeating_leave(site: Site) -> None:
    unit = unit_of(site, "federated_leave")
    if unit.exists():
        systemctl("disable", unit.name)
        unit.unlink()
        # Last, because this may be the process that is stopped.
        systemctl("stop", "--no-block", unit.name)


def description_of(site: Site) -> str:
    return f"Island {site.name} of a federation"


def start(description: str, unit: Path, command: str, restart: str, pause: str) -> bool:
    unit.parent.mkdir(parents=True, exist_ok=True)
    kept = " ".join(f'"{key}={escaped(value)}"' for key, value in os.environ.items() if KEPT.fullmatch(key))
    # The variables may hold the password of a database or a proxy.
    unit.touch(0o600)
    unit.chmod(0o600)
    values = {"python": escaped(sys.executable), "environment": kept, "folder": os.getcwd().replace("%", "%%")}
    # systemd's own environment could make a query connect differently than the owner has agreed to.
    values["unset"] = " ".join(name for name in CONNECTION if name not in os.environ)
    unit.write_text(UNIT.format(description=description, command=command, restart=restart, pause=pause, **values))
    return systemctl("daemon-reload") and systemctl("enable", unit.name) and systemctl("restart", unit.name)


def require_systemd(problem: str) -> None:
    """Raise `problem`, with the usual causes, unless the user's systemd is running."""
    if shutil.which("systemctl") is None or subprocess.run(
        ["systemctl", "--user", "is-system-running"], capture_output=True
    ).stdout.strip() in (b"", b"offline"):
        raise FederatedError(
            f"{problem}\nThey need a direct login, not su or sudo, and on Debian the package libpam-systemd."
        )


def warn_of_logout() -> None:
    if not outlives_logout():
        print_wrapped(
            f"It will stop when you log out, unless an administrator runs: loginctl enable-linger {getpass.getuser()}"
        )


def install(site: Site) -> None:
    workload, resume = site.settings.workload, f"fed join --resume {site.name}"
    require_systemd(
        f"{site.name} has joined, but systemd user services are not available here; start it manually with {resume}"
    )
    unit = unit_of(site)
    reset_back_off(site)
    if not start(description_of(site), unit, f"join --resume {site.name}", "on-failure", "30s"):
        raise FederatedError(f"{site.name} has joined, but systemd could not start it; start it manually with {resume}")
    print_wrapped(
        f'{site.name} is taking part in "{one_line(workload)}" in the background.'
        f" To see its progress, run fed status. To stop it, run systemctl --user disable --now {unit.name}"
    )
    warn_of_logout()


def command_line(words: Iterable[str]) -> str:
    """Quote the words for ExecStart, where $ begins a variable."""
    return " ".join(f'"{escaped(word).replace("$", "$$")}"' for word in words)
