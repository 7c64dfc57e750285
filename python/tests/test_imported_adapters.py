"""An imported adapter gives the logits that PEFT gives, or is refused with the setting that differs."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path
from typing import Any

import peft
import pytest
import torch
import transformers
from chat_bases import TEMPLATES, chat_on, write_base
from conftest import add_island, in_background
from safetensors.torch import load_file, save_file
from sites import saved_site

import federated
from federated import FederatedError, Server
from federated._local.cluster import Cluster
from federated._site.model.follow import Follower
from federated._site.model.install import installed, write_model
from federated._util import program

IDS = torch.tensor([[5, 6, 7, 8]])
WEIGHTS, CONFIG = "adapter_model.safetensors", "adapter_config.json"
load = transformers.AutoModelForCausalLM.from_pretrained
pytestmark = pytest.mark.filterwarnings("ignore::UserWarning:peft")


@pytest.fixture(scope="module")
def base(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the base of the chat workload "continued"."""
    folder = write_base(tmp_path_factory.mktemp("tiny"), TEMPLATES["turns"][0])
    federated.connect(cluster.dsn("alice")).create("continued", "chat", base=str(folder))
    return folder


def write_adapter(base: Path, folder: Path, edits: dict[str, Any] | None = None, **settings: Any) -> Path:
    defaults = {"task_type": "CAUSAL_LM", "r": 8, "lora_alpha": 32, "target_modules": "all-linear"}
    torch.manual_seed(0)
    net = peft.get_peft_model(load(base), peft.LoraConfig(**defaults | settings))
    for parameter in net.parameters():
        if parameter.requires_grad:
            torch.nn.init.normal_(parameter, std=0.05)
    net.save_pretrained(folder)
    (folder / CONFIG).write_text(json.dumps(json.loads((folder / CONFIG).read_text()) | (edits or {})))
    return folder


def by_peft(base: Path, adapter: Path) -> Any:
    return peft.PeftModel.from_pretrained(load(base), adapter)


def gap(one: Any, other: Any) -> float:
    with torch.no_grad():
        return float((one.eval()(IDS).logits - other.eval()(IDS).logits).abs().max())


def import_(server: Server, workload: str, path: Path, *options: str) -> str:
    """Import a model, and return the messages of fed."""
    command = [program.path(), "model", "import", workload, path, "--dsn", server.dsn, *options]
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode == 1:
        raise FederatedError(done.stderr)
    done.check_returncode()
    return done.stderr


def assert_equals_peft(server: Server, base: Path, adapter: Path) -> None:
    version, expected = server.version("continued"), by_peft(base, adapter)
    assert gap(load(base), expected) > 0.1
    assert gap(version.load(chat_on(base).build()), expected) < 1e-4
    assert gap(version.open()[0], expected) < 1e-4


@pytest.mark.parametrize(
    "settings",
    [
        {"lora_alpha": 16},
        {"lora_alpha": 5, "lora_dropout": 0.1, "task_type": None, "init_lora_weights": "gaussian"},
        {"use_rslora": True, "init_lora_weights": "orthogonal"},
        {"target_modules": ".*_proj", "bias": "all", "init_lora_weights": False},
        {"edits": {"fan_in_fan_out": True, "init_lora_weights": "eva", "use_later": False, "later_config": {}}},
    ],
    ids=str,
)
def test_an_import_gives_the_logits_of_peft(settings: Any, server: Server, base: Path, tmp_path: Path) -> None:
    assert "warning" not in import_(server, "continued", write_adapter(base, tmp_path, **settings))
    assert_equals_peft(server, base, tmp_path)


def test_an_old_config_and_16_bits_are_converted(server: Server, base: Path, tmp_path: Path) -> None:
    file = write_adapter(base, tmp_path) / WEIGHTS
    save_file({name: tensor.bfloat16() for name, tensor in load_file(file).items()}, file)
    config = {"peft_type": "LORA", "target_modules": "all-linear", "base_model_name_or_path": f"{base}-chat"}
    (tmp_path / CONFIG).write_text(json.dumps(config))
    assert "but the workload's base model is" in import_(server, "continued", file)
    assert_equals_peft(server, base, tmp_path)


@pytest.mark.parametrize(
    "settings",
    [
        {"r": 4},
        {"use_dora": True},
        {"lora_bias": True},
        {"alpha_pattern": {"q_proj": 64}},
        {"rank_pattern": {"q_proj": 2}},
        {"init_lora_weights": "pissa"},
        {"init_lora_weights": "olora"},
        {"alora_invocation_tokens": [7]},
        {"trainable_token_indices": [5]},
        {"layer_replication": [(0, 1), (0, 1)]},
        {"target_modules": ["q_proj"]},
        {"exclude_modules": ["q_proj"]},
        {"modules_to_save": ["lm_head"]},
        {"edits": {"peft_type": "IA3"}},
        {"edits": {"lora_alpha": "32"}},
        {"edits": {"setting_of_a_later_peft": 0}},
    ],
    ids=str,
)
def test_another_setting_is_refused_by_name(settings: Any, server: Server, base: Path, tmp_path: Path) -> None:
    (name,), before = settings.get("edits", settings), server.version("continued").number
    with pytest.raises(FederatedError, match=f'"{name}"'):
        import_(server, "continued", write_adapter(base, tmp_path, **settings))
    assert server.version("continued").number == before


def test_a_published_model_is_converted_too(server: Server, base: Path, tmp_path: Path) -> None:
    server.publish("continued", by_peft(base, write_adapter(base, tmp_path)))
    assert_equals_peft(server, base, tmp_path)


def test_a_file_without_settings_gets_the_workloads(server: Server, base: Path, tmp_path: Path) -> None:
    data = (write_adapter(base, tmp_path, lora_alpha=16) / WEIGHTS).read_bytes()
    (bare := tmp_path / "bare.safetensors").write_bytes(data)
    assert f"has no {CONFIG}" in import_(server, "continued", bare)
    assert_equals_peft(server, base, tmp_path)
    # This stores the file as fed 0.7.0 did.
    server.query("SELECT federated_import_model(%s::bigint, %s)", server._coordinator.workload_id("continued"), data)
    assert_equals_peft(server, base, tmp_path)
    write_model(bare, tmp_path / "installed", None, server.version("continued").training)
    assert gap(load(tmp_path / "installed"), by_peft(base, tmp_path)) < 1e-4
    import_(server, "continued", write_adapter(base, tmp_path / "next"))
    assert_equals_peft(server, base, tmp_path / "next")


def test_a_workload_without_a_recipe_keeps_the_adapters_settings(server: Server, base: Path, tmp_path: Path) -> None:
    adapter = write_adapter(base, tmp_path / "adapter", use_dora=True)
    import_(server, "own-adapter", adapter, "--create")
    version = server.version("own-adapter")
    assert gap(version.open()[0], by_peft(base, adapter)) < 1e-4
    write_model(version.save(tmp_path / "file.safetensors"), tmp_path / "installed", None, None)
    torch.testing.assert_close(load_file(tmp_path / "installed/model.safetensors"), load_file(adapter / WEIGHTS))
    assert gap(by_peft(base, tmp_path / "installed"), by_peft(base, adapter)) == 0

    weaker = by_peft(base, write_adapter(base, tmp_path / "weaker", use_dora=True, lora_alpha=16))
    with pytest.raises(FederatedError, match=r"0\.5 times its strength.*lora_alpha=32"):
        version.load(weaker)
    server.publish("own-adapter", weaker)
    import_(server, "own-adapter", tmp_path / "weaker")
    with pytest.raises(FederatedError, match='"lora_alpha" is 32, but the workload\'s is 16'):
        import_(server, "own-adapter", adapter)


@pytest.mark.parametrize(("number", "in_session", "wanted"), [(1, False, True), (1, True, False), (2, False, False)])
def test_a_version_from_public_examples_is_installed_between_sessions(
    number: int, in_session: bool, wanted: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    site = saved_site("north", training={"recipe": "text", "public_examples": {"version": 1}})
    monkeypatch.setattr(site, "is_in_session", lambda _: in_session)
    assert Follower(site).is_trained(None, {"version": number, "digest": "0"}) == wanted


def test_an_import_is_installed_trained_further_and_exported(
    cluster: Cluster, server: Server, base: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def model_in_use() -> Any:
        current = {"current_version": server.version("further").number}
        follower.follow(server._coordinator, site.fetch_workload(server._coordinator) | current)
        return load(model["folder"]) if (model := installed(site.folder.models)) else None

    def train(net: Any, _: Any) -> None:
        net(IDS, labels=IDS).loss.backward()
        torch.optim.SGD(net.parameters(), 0.01).step()

    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    monkeypatch.setattr("federated._site.model.install.into_ollama", lambda *_: ["further"])
    training = server.create("further", "chat", base=str(base), rank=4, target_modules="q_proj,v_proj").training
    follower = Follower(site := saved_site("north", workload="further", training=training))
    monkeypatch.setattr(follower.background, "resume", lambda _: None)
    monkeypatch.setattr(site, "is_in_session", lambda _: False)
    assert model_in_use() is None, "an untrained adapter is not installed"
    adapter = write_adapter(base, tmp_path / "adapter", r=4, target_modules=["q_proj", "v_proj"])
    import_(server, "further", adapter)
    assert gap(model_in_use(), expected := by_peft(base, adapter)) < 1e-4

    net = federated.recipes.recipe_of(training).build()
    island = in_background(add_island(cluster, "further"), "further", net, train, samples=1)
    server.start("further", 1, min_participants=1).wait()
    island.join()
    assert net(IDS, labels=IDS).loss < expected(IDS, labels=IDS).loss
    export = server.version("further").save(tmp_path / "export", "peft")
    assert max(gap(model_in_use(), net), gap(by_peft(base, export), net)) < 1e-4
