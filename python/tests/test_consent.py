"""The consent screen, the bounds that a site sets, and the verification of keys for secure aggregation."""

from __future__ import annotations

import json
import signal
import subprocess
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest
from safetensors.numpy import save_file
from sites import SETTINGS_OF_0_3_0, keep_only, settings_with
from support.coordinator import ignoring_conditions, token
from support.site import Clinic, clinic, joined  # noqa: F401 - fixtures
from support.waiting import has_ended, status_of, until

import federated
from federated import FederatedError
from federated._bases import Base, files, loading
from federated._site import keys, report
from federated._site.consent import policy, screen
from federated._site.gate import Gate
from federated._site.settings import Bounds
from federated._site.site import Site, open_site
from federated._use.exports import formats
from federated._util import program

# ruff: noqa: F811
# Fits the workload of Clinic without PyTorch: it changes the last weight.
TRAINER = (
    """[ -z "$FED_UPDATE" ] || { head -c -4 "$FED_MODEL"; printf 'aaa>'; } >"$FED_UPDATE"; """
    """echo '{"num_samples": 1, "evaluation": {"loss": 1}}' >"$FED_RESULT" """
)
REMEDY = 'run "fed keys ISLAND"'


def test_the_screen(joined: Clinic, tmp_path: Path) -> None:
    look = ["join", "--resume", joined.name, "--dry-run"]
    said = joined.fed(*look)
    for phrase in (
        "administrators can read your updates, unless a session uses secure aggregation",
        "You can end up as the only site in a round",
        "A session may not select your site without the others",
        "If you run fed batch, it also sends your --max-wait, and whether a job is queued",
        screen.AUDIENCE,
        "Anyone who gets the model can pass it on",
        "Models can memorise",
        "Local epochs: at most 10 in a round",
        "Secure aggregation: not guaranteed; each session decides",
        "Noise: not guaranteed; each session decides",
        "Your consent covers all later sessions",
        "Leaving does not take back",
    ):
        assert phrase in said
    said = joined.fed(*look, "--require", "noise", "--max-epochs", "3")
    assert "at most 3 in" in said and "Noise: yes, for your site as a whole, with no minimum" in said
    assert "may leave it to the coordinator" in said
    (tmp_path / "policy").write_text('{"min_noise_multiplier": 2, "max_local_epochs": 4}')
    said = joined.fed(*look, "--require", "secure-aggregation", "--policy", tmp_path / "policy")
    assert "at most 4 in" in said and "Secure aggregation: yes" in said and "but not yours alone" in said
    assert "with a multiplier of at least 2. This machine adds noise" in said and "the only site" not in said


def test_bounds_are_saved(joined: Clinic) -> None:
    resume = ["join", "--resume", joined.name]
    assert joined.site.settings.bounds == Bounds(10)
    joined.fed(*resume, "--require", "noise", "--require", "secure-aggregation")
    joined.fed(*resume, "--max-epochs", "20")
    assert f"run fed keys {joined.name} in another terminal" in joined.fed("join", *joined.invitation(), "--yes")
    assert policy.in_force(joined.site.settings) == {
        "max_local_epochs": 20,
        "require": ["differential_privacy", "secure_aggregation"],
    }
    assert "cannot be combined" in joined.fed(*resume, "--require", "none", "--require", "noise", status=1)
    with pytest.raises(SystemExit, match="2"):
        joined.fed(*resume, "--max-epochs", "0")
    joined.fed(*resume, "--require", "none")
    assert policy.in_force(joined.site.settings) == {"max_local_epochs": 20}

    # A folder of version 0.3.0 gets no bounds, not even when it consents to a change.
    keep_only(joined.home, *SETTINGS_OF_0_3_0)
    joined.redefine(dose={"unit": "g"})
    assert "Local epochs: no limit" in joined.fed(*resume, "--accept-changes")
    assert json.loads(Gate(joined.site.settings).write_policy(joined.home).read_text()).keys() == {"consent"}


def test_record_level_privacy_is_noise_but_satisfies_no_policy(tmp_path: Path) -> None:
    settings = settings_with(training={"privacy": {"epsilon": 3}}, bounds=Bounds(5, ["noise"]))
    assert policy.in_force(settings) == {}
    (tmp_path / "policy").write_text('{"require": ["differential_privacy"]}')
    assert policy.in_force(replace(settings, policy=tmp_path / "policy")) == {"require": ["differential_privacy"]}


@pytest.mark.filterwarnings("ignore::UserWarning")
def test_sessions_beyond_the_bounds_are_declined(clinic: Clinic) -> None:
    clinic.start(*clinic.invitation(), "--yes", "--require", "noise")
    for config, reason in (
        ({"local_epochs": 25, "dp_sigma": 1}, "the policy limits local_epochs to 10, but the session uses 25"),
        ({"local_epochs": 10}, "the policy requires differential privacy"),
    ):
        with ignoring_conditions(clinic.cluster):
            run = clinic.session(**config)
            clinic.until(lambda: status_of(run) == "failed")  # noqa: B023
        assert reason in run.document["reason"] and reason in run.notices[0] and reason in clinic.fed("status")
    assert not clinic.events("sending")
    clinic.session(local_epochs=10, dp_sigma=1)
    clinic.until(lambda: clinic.events("sending"))


SET_TRUSTED_KEYS = """
UPDATE federated.island_identities d SET trusted_keys = %s FROM federated.islands i
WHERE i.id = d.island_id AND i.host_id = 'keys-west' RETURNING i.id
"""
USE_UP_OFFERS = """
WITH used AS (
    UPDATE federated.tasks t SET retries = 3 FROM federated.rounds r
    WHERE r.id = t.round_id AND r.session_id = %s AND t.state = 'declined' AND t.retries < 3
)
SELECT federated.wake_worker()::text
"""


def test_keys_are_verified_without_a_restart(joined: Clinic, tmp_path: Path) -> None:
    """The sites' folders are those of fed join. Their Islands are fed alone, which saves loading PyTorch."""
    names, url = [joined.name, "keys-south", "keys-west"], joined.api.url
    admin = federated.connect(url=url, token=token(joined.cluster, "root", "admin"))
    for name in names[1:]:
        (tmp_path / "code").write_text(admin.invite(joined.name, name))
        joined.fed("join", url, joined.file, "--code-file", tmp_path / "code", "--yes")
    joined.fed("join", "--resume", joined.name, "--require=secure-aggregation")
    islands = [start_island(open_site(name), joined.name, tmp_path / f"{name}.hold") for name in names]

    def wait_for(condition: Callable[[], Any]) -> None:
        until(condition, lambda: all(island.poll() is None for island in islands))

    def verified() -> list[bool | None]:
        states = {row["host_id"]: row["workloads"] for row in admin._coordinator.ask("island_states")}
        return [states[name][0]["keys_verified"] if states[name] else None for name in names]

    (tmp_path / "token").write_text(token(joined.cluster, "alice", "creator"))
    (tmp_path / "token").chmod(0o600)
    lead = federated.connect(url=url, token_file=tmp_path / "token")
    try:
        wait_for(lambda: verified() == [False] * 3)
        assert f"2 of the 2 other sites' keys are not verified. Run fed keys {names[0]}." in joined.fed("status")
        assert "keys are" not in joined.fed("status", *names[1:]), "these sites have no use for secure aggregation yet"
        words = joined.fed("keys", names[0]).splitlines()[1]
        assert verified() == [False] * 3
        assert "needs all eight words, but got 2" in joined.fed("keys", names[0], "--words", "dajip rozag", status=1)
        # The coordinator knows at once, without the Island's help.
        islands[0].send_signal(signal.SIGSTOP)
        try:
            for name in names[:2]:
                assert "no restart is needed" in joined.fed("keys", name, "--words", words)
            assert verified()[0] is True
        finally:
            islands[0].send_signal(signal.SIGCONT)
        wait_for(lambda: verified() == [True, True, False])

        with pytest.raises(FederatedError, match=r"(?s)too few sites are ready.*keys-west will not take part"):
            lead.start(joined.name, 1, secure_aggregation=True)

        # A site that has reported nothing is invited. It is training when the roster arrives, and its trainer, which
        # never ends, must not delay the refusal.
        joined.sql(SET_TRUSTED_KEYS, None)
        (tmp_path / "keys-west.hold").touch()
        islands[1].send_signal(signal.SIGSTOP)
        with pytest.warns(UserWarning, match="a round of 3 Islands"):
            run = lead.start(joined.name, 1, secure_aggregation=True, heartbeat_timeout=600)
        wait_for((tmp_path / "keys-west.hold.seen").exists)
        islands[1].send_signal(signal.SIGCONT)
        # The site would get further offers for half an hour, in which it could still verify the keys.
        wait_for(lambda: joined.sql(USE_UP_OFFERS, run.id) is not None and status_of(run) == "failed")
        assert "(keys-west: secure aggregation C9: " in run.document["reason"] and REMEDY in run.document["reason"]
        assert "C9: " in joined.fed("status", "keys-west")
        joined.sql(SET_TRUSTED_KEYS, [])
        connection = ["--url", url, "--token-file", str(tmp_path / "token")]
        assert REMEDY in fed("session", "watch", run.id, *connection)
        waiting = '{"secure_aggregation": true, "min_participants": 4}'
        start = ["session", "start", joined.name, "--workload", joined.name, "--rounds", "1", "--config", waiting]
        command = [program.path(), *start, "--watch", *connection]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as watch:
            lines = []
            for line in watch.stdout or ():
                lines.append(line)
                if line.startswith("round 0/1"):
                    watch.terminate()
        assert "".join(lines).count(REMEDY) == 1 and "at keys-west\n" in "".join(lines)

        (tmp_path / "keys-west.hold").unlink()
        joined.fed("keys", "keys-west", "--words", words)
        wait_for(lambda: verified() == [True] * 3)
        assert joined.fed("status").count("It is ready for secure aggregation") == 3
        run = lead.start(joined.name, 1, secure_aggregation=True, heartbeat_timeout=600)
        wait_for(lambda: has_ended(run))
        assert run.status == "completed", run.document["reason"]
    finally:
        for island in islands:
            island.terminate()
            island.send_signal(signal.SIGCONT)
            island.wait()


def fed(*arguments: str) -> str:
    done = subprocess.run([program.path(), *arguments], capture_output=True, text=True)
    return done.stdout + done.stderr


def start_island(site: Site, workload: str, hold: Path) -> subprocess.Popen[bytes]:
    keys.enroll_key(site)
    home = site.folder
    options = {"host-id": site.host_id, "accept": f"{workload}:1", "url": site.settings.url, "poll": 0.5}
    options |= {"token-file": home.token, "identity": home.identity, "trust": home.trust, "heartbeat": 0.5}
    options["state-dir"] = home.fed_state
    options["train"] = f"while [ -e {hold} ]; do touch {hold}.seen; sleep 0.1; done; {TRAINER}"
    return subprocess.Popen([program.path(), "island", "run", *(f"--{key}={value}" for key, value in options.items())])


def test_status_says_why_the_site_is_out_of_a_running_session() -> None:
    way: Any = SimpleNamespace(ask=lambda *_, **__: {"participants": [{"status": "dropped", "reason": "the policy"}]})
    session = {"id": "s", "name": "Night", "status": "training", "reason": None}
    sessions = [{**session, "created_at": 2}, {**session, "status": "completed", "created_at": 1}]
    assert list(report.exclusions(way, sessions)) == ['It is out of session "Night": the policy.']


@pytest.fixture
def base(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.delenv("FEDERATED_BASE", raising=False)
    folder = tmp_path / "models--acme--small/snapshots" / ("0123456789" * 4)
    folder.mkdir(parents=True)
    save_file({"weight": np.zeros((300, 1000), np.float32)}, folder / "model.safetensors")
    (folder / "config.json").write_text("{}")
    (folder / "README.md").write_text('---\nlicense: "mit\\e[8m"\n---\n')
    return folder


def test_the_base_is_described_by_its_files(base: Path) -> None:
    claimed = {"name": "acme/small", "license": "apache-2.0", "files": files.digests(base)}
    assert screen.base_line(claimed, base) == (
        'Base model: "acme/small" from the Hugging Face Hub, publisher acme, revision 012345678901; license mit [8m;'
        " 300,000 parameters, 1.2 MB."
    )
    said = screen.base_line({"name": "acme/small"}, own := base.rename(base.parents[2] / base.name))
    assert f"from your folder {own}, publisher and revision unknown" in said and "not verified" in said


def test_a_base_loads_no_other_weights_of_the_site(base: Path) -> None:
    for name, content in (
        ("model.safetensors.index.json", {"weight_map": {"weight": "../private/model.safetensors"}}),
        ("config.json", {"transformers_weights": "private.safetensors"}),
    ):
        (base / name).write_text(json.dumps(content))
        with pytest.raises(FederatedError, match=r"refers to the weights file .* not part of the model"):
            loading.from_files(object, base)
        (base / name).write_text("{}")
    (base / "model.safetensors").rename(base / "pytorch_model.bin")
    with pytest.raises(FederatedError, match=r"it has no file model\.safetensors"):
        files.fetch({"name": str(base), "files": {"other": "0" * 64}})


def test_a_model_file_makes_the_site_load_nothing_else(base: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    pytest.importorskip("transformers")
    monkeypatch.setattr(formats, "load_tokenizer", lambda _: SimpleNamespace())
    monkeypatch.setattr(formats, "template_of", lambda *_: None)
    own_code = {"model_type": "own", "architectures": ["AutoModel"], "auto_map": {"AutoConfig": "own.Config"}}
    for name, config, message in (
        ("config.json", own_code, "custom code .* never run"),
        ("adapter_config.json", {"megatron_config": {"a": 1}, "megatron_core": "marker"}, "import a module"),
        ("adapter_config.json", {"peft_type": "XLORA", "adapters": {"other": "private"}}, "load other adapters"),
    ):
        (base / name).write_text(json.dumps(config))
        with pytest.raises(FederatedError, match=message):
            formats.open_model(base, Base(str(base)))
