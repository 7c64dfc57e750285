"""fed is one command: what is written in Python and what is not are found from either side."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest
from conftest import package_programs

from federated import _commands as commands
from federated._commands import COMMANDS
from federated._local.cluster import Cluster
from federated._util import program


@pytest.fixture
def programs(tmp_path: Path) -> Path:
    return package_programs(tmp_path / "bin")


def run(*command: str | Path, path: str | Path = "/usr/bin") -> subprocess.CompletedProcess[str]:
    env = {name: value for name, value in os.environ.items() if name != "FEDERATED_PYTHON"}
    return subprocess.run(command, env={**env, "PATH": f"{path}:/usr/bin"}, capture_output=True, text=True)


def test_both_know_all_commands(programs: Path) -> None:
    for fed, path in ((programs / "fed", "/usr/bin"), (program.path(), programs)):
        listed = run(fed, "--help", path=path)
        assert listed.returncode == 0 and "*" not in listed.stdout
        assert re.findall("^  ([a-z]+)", listed.stdout, re.MULTILINE)[0] == "join"
        for command in ("workload invite", "workload list"):
            assert run(fed, "help", *command.split(), path=path).stdout.startswith(f"usage: fed {command}")
        assert run(fed, "--version", path=path).stdout.startswith("fed ")
    fed = partial(run, program.path(), path=programs)
    assert fed("-h").stdout == fed("help").stdout == fed().stderr == listed.stdout and fed().returncode == 2
    assert re.findall(r"^  workload (\S+)", fed("workload", "-h").stdout, re.MULTILINE) == [
        "create",
        "set",
        "upload-base",
        "cancel-upload",
        "invite",
        "revoke",
        "remove",
        "share",
        "unshare",
        "show",
        "list",
        "delete",
    ]
    assert fed("model", "export", "w", "d", "--as=peft", "-h").stdout.startswith(
        "usage: fed model export WORKLOAD DIR --as FORMAT"
    )
    assert "--as FORMAT" in fed("model", "export", "-h").stdout


@pytest.mark.parametrize(
    ("typed", "unknown", "meant"),
    [
        ("dance slowly", "dance", None),
        ("jion localhost", "jion", "join"),
        ("stat", "stat", "status"),
        ("sesion list", "sesion", "session list"),
        ("rollback digits 1", "rollback", "model rollback"),
        ("session strat", "session strat", "session start"),
        ("workload creat", "workload creat", "workload create"),
        ("session dance", "session dance", None),
    ],
)
def test_did_you_mean(programs: Path, typed: str, unknown: str, meant: str | None) -> None:
    refused = run(program.path(), *typed.split(), path=programs)
    hint = f'; did you mean "fed {meant}"?' if meant else ""
    assert refused.returncode == 2
    assert refused.stderr == f'fed: unknown command "{unknown}"{hint}\nfed help --all lists all commands.\n'


@pytest.mark.parametrize(
    ("line", "offered"),
    [
        ("lo", "login logout"),
        ("ins", "install-model"),
        ("session s", "start show"),
        ("session start x --ro", "--rounds"),
        ("workload invite --au", "--authority"),
        ("trace --u", "--url"),
        ("trace mod", ""),
    ],
)
def test_completion(programs: Path, line: str, offered: str) -> None:
    script = (
        'eval "$("$0" completion)"; COMP_WORDS=("$0" "$@"); COMP_CWORD=$#; complete -p fed; _fed; echo ${COMPREPLY[*]}'
    )
    done = run("bash", "-c", script, program.path(), *line.split(), path=programs)
    assert done.stdout == f"complete -o default -F _fed fed\n{offered}\n"


def test_the_man_page_has_every_command(programs: Path) -> None:
    names = re.findall(r"^  (\w[\w-]*(?: [\w-]+)?)  ", run(program.path(), "--help").stdout, re.MULTILINE)
    page = run(program.path(), "manpage", path=programs)
    assert page.returncode == 0 and re.findall(r'^\.SS "fed (.*?):', page.stdout, re.MULTILINE) == names
    assert page.stdout.count("\n.nf\n\\&usage: fed ") == len(names) and r"\&  \-\-authority FILE" in page.stdout


def test_what_a_command_cannot_do(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    assert commands.run(["join", "localhost", "missing.csv"]) == 1
    assert capsys.readouterr().err == 'fed: there is no file "missing.csv"\n'
    code = ["join", "localhost", __file__, "--code-file", "missing"]
    assert commands.run(code) == 1
    assert capsys.readouterr().err == 'fed: --code-file "missing" cannot be read: No such file or directory\n'
    assert commands.run(["workload", "create", "risk", "--recipe", "table", "--option", "base=small"]) == 1
    assert 'fed: "base" is not a recipe option and cannot be set with --option' in capsys.readouterr().err
    monkeypatch.setitem(sys.modules, "psycopg", None)
    for name in [name for name in sys.modules if name.startswith(("federated._read", "federated._commands."))]:
        monkeypatch.delitem(sys.modules, name)
    assert commands.run(code) == 1
    assert "join needs the module psycopg" in capsys.readouterr().err


def test_what_nobody_expected(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """Sites have no programmer, who would read where it was raised."""
    monkeypatch.setattr("federated._commands.status.command", lambda arguments: 1 / 0)
    assert commands.run(["status"]) == 1
    found = re.fullmatch(
        r"fed: status has failed: ZeroDivisionError: division by zero\. Details are in (.*)\n", capsys.readouterr().err
    )
    assert found is not None and "Traceback" in Path(found[1]).read_text()
    Path(found[1]).unlink()


def test_an_invitation_names_the_address(
    cluster: Cluster, closed_port: int, capsys: pytest.CaptureFixture[str]
) -> None:
    """Also to an administrator who is no superuser."""
    with cluster.connect() as database:
        training = '{"recipe": "table"}'
        database.execute("SELECT federated_set_training(federated_create_workload('invited'), %s)", [training])
        database.execute("CREATE ROLE inviter LOGIN IN ROLE federated_admin")
    unreachable = f"127.0.0.1:{closed_port}/fl"
    for setting, place in ((f"https://{unreachable}", unreachable), ("", "ADDRESS")):
        with cluster.connect() as database:
            database.execute(f"ALTER ROLE inviter SET federated.public_url = '{setting}'")
        assert commands.run(["workload", "invite", "invited", "clinic", "--dsn", cluster.dsn("inviter")]) == 0
        said = capsys.readouterr()
        assert re.fullmatch("([0-9A-Z]{4}-){3}[0-9A-Z]{4}\n", said.out)
        assert f"\nfed join {place} data.csv\n" in said.err and said.out.strip() not in said.err
        assert f"\ncurl -fsS https://{place}/get/install | sh\n" in said.err


def test_a_command_in_c_starts_without_libraries(programs: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each of these takes longer to import than such a command takes to run."""
    # -S hides the environment's own start-up imports, and also its packages.
    monkeypatch.setenv("PYTHONPATH", str(Path(program.__file__).parents[2]))
    done = run(sys.executable, "-S", "-X", "importtime", programs / "fed", "--version")
    imported = set(re.findall(r"\| +(\S+)$", done.stderr, re.MULTILINE))
    assert done.stdout.startswith("fed ") and "federated._util.program" in imported
    assert imported.isdisjoint({"psycopg", "numpy", "typing", "pathlib", "subprocess", "tempfile", "importlib.abc"})


@pytest.mark.parametrize(
    ("variable", "value", "polls"),
    [(None, None, "1000"), ("GOMP_SPINCOUNT", "5", "5"), ("OMP_WAIT_POLICY", "passive", "0")],
)
def test_idle_threads_release_their_cores(monkeypatch, variable, value, polls):
    """OpenMP reports its settings when PyTorch loads it."""
    for name in ("GOMP_SPINCOUNT", "OMP_WAIT_POLICY"):
        monkeypatch.delenv(name, raising=False)
    if variable:
        monkeypatch.setenv(variable, value)
    monkeypatch.setenv("OMP_DISPLAY_ENV", "verbose")
    script = "from federated._commands import fed\ntry: fed()\nfinally: import torch"
    done = run(sys.executable, "-c", script, "join", "--help")
    assert set(re.findall(r"GOMP_SPINCOUNT = '(\d+)'", done.stderr)) == {polls}, done.stderr


def test_without_the_package() -> None:
    refused = run(program.path(), "new", "project")
    assert refused.returncode == 2 and "pip install" in refused.stderr
    listed = run(program.path(), "--help").stdout
    assert "pip install" in listed
    assert {*re.findall(r"^  (\w[\w-]*(?: [\w-]+)?)  .* \*$", listed, re.MULTILINE), "model export"} == {*COMMANDS} - {
        "workload invite"
    }
