"""The shell programs explain every option in their help, and none accepts an option and ignores it."""

from __future__ import annotations

import re
import shlex
import subprocess
from pathlib import Path

import pytest
from modes import all_of
from support.coordinator import TREE

# Each option has the test that shows its effect, or arguments with which it has none, and the message for that.
SCRIPTS = {
    "packaging/setup/federated-setup": {
        **all_of("test/packages/mocked", "--check", "--link", "--rename"),
        **all_of("test/packages/setup", "--certificate", "--key"),
        "--certbot": "test/packages/certbot",
        "--check --link": "warning: --link has no effect",
        "--check --rename a.example": "warning: --rename has no effect",
        "--rename ": "warning: --rename has no effect",
        "--certificate=token --key token --certbot": "cannot be used with --certbot",
        "--key=token": "--certificate and --key belong together",
        "a.example b.example": "only one HOST",
    },
    "packaging/get/install": {
        "--without-torch": "test/get/install",
        "--cpu": "test/get/libraries",
        "--cpu --without-torch": "--cpu cannot be combined with --without-torch",
        "--ca-file": "test/get/install",
        "--ca-file=missing": "needs a file that can be read, got 'missing'",
        "--pin": "test/get/install",
        "--pin=abc": "--pin must begin with sha256//",
        "--pin=sha256//abc --ca-file token": "--pin cannot be combined with --ca-file",
    },
    "scripts/demo": {
        **all_of("test/runner/parts/sessions.sh", "--model", "--train", "--islands", "--example", "--plain"),
        **all_of("test/runner/parts/sessions.sh", "--secure", "--http", "--kill", "--keep", "--rounds"),
        "--net": "test/runner/parts/python.sh",
        "--chat": "test/scripts/installation",
        "--chat --dashboard --secure": "--chat accepts only --rounds and --dashboard",
        "--phones": "test/runner/parts/phones.sh",
        "--phones --keep": "--phones accepts only --rounds",
        "--dashboard": "test/browser/tests/demo.spec.ts",
        **all_of("--dashboard cannot be combined", "--dashboard --kill", "--dashboard --keep"),
        "--simulate": "test/demo/first-steps",
        "--http --simulate": "--simulate must come first",
        "--psql": "test/demo/psql.py",
        **all_of("--psql cannot be combined", "--psql --chat", "--psql --rounds=3", "--psql --keep"),
        # No test runs a whole demo with it.
        "--config=[1]": "config=[1]",
        "--plain --rounds=0": "warning: --plain has no effect",
        "--example=hospital --net=cnn": "--net of the example hospital must be",
        **all_of("cannot be combined", "--model m --plain", "--train t --net mlp", "--model m --example digits"),
        **{
            f"--chat --rounds=0 {option}": "--chat accepts only --rounds"
            for option in shlex.split(
                "--model=m --train=t --islands=3 --config=1 --example=e --net=n --plain --secure --http --kill --keep"
            )
        },
    },
}


@pytest.mark.parametrize("script", SCRIPTS)
def test_the_shell_programs(script: str, tmp_path: Path) -> None:
    (tmp_path / "token").touch()
    text = (TREE / script).read_text()
    # The demo up to where it installs packages; the others without their call of main.
    end = {"scripts/demo": "\nkinds=()", "packaging/get/install": '\nmain "$@"'}.get(script, "\n# Tests load")
    assert end in text
    code = text.partition(end)[0].replace("${BASH_SOURCE[0]}", "$0").replace('run_chat "', ': "')
    code += '\necho "config=$given"' if script == "scripts/demo" else '\nread_options "$@"'

    def run(*words: str) -> str:
        shell = "sh" if text.startswith("#!/bin/sh") else "bash"
        done = subprocess.run([shell, "-c", code, TREE / script, *words], cwd=tmp_path, capture_output=True, text=True)
        return done.stdout + done.stderr

    shown = run("--help")
    assert shown.startswith("usage: ") and run("-h") == shown and "docs/" not in shown
    assert "unknown option" in run("--colour") and "warning" not in run()
    labels = " ".join(re.findall(r"^\s*((?:-[a-z-]+ \| )*--[a-z-]+)\)", text, re.MULTILINE))
    for option in {*re.findall("--[a-z-]+", labels)} - {"--help"}:
        assert option in shown and option in {key.partition("=")[0] for key in SCRIPTS[script]}
    for arguments, effect in SCRIPTS[script].items():
        if effect.startswith(("test/", "scripts/")):
            assert arguments in (TREE / effect).read_text()
        else:
            assert effect in run(*arguments.split()), arguments
