"""Base models: finding their files, loading them safely, and fitting them into the device's memory."""

import hashlib
import json
import os
import shutil
from types import SimpleNamespace

import huggingface_hub
import pytest
import torch
import transformers
from huggingface_hub.errors import GatedRepoError
from huggingface_hub.utils import filter_repo_objects
from peft import LoraConfig, get_peft_model

from federated import FederatedError
from federated import _bases as bases
from federated._bases import checksums, loading, widening
from federated._compute.memory import has_checkpointing
from federated._site.consent.dry_run import DryRunTask, dry_run
from federated._site.consent.policy import refuse_forbidden
from federated._site.model import follow
from federated._use.exports.formats import merge
from federated.recipes import Examples
from federated.recipes.memory import activation_bytes
from federated.recipes.trainer import RecipeTrainer

CAUSAL = transformers.AutoModelForCausalLM


def write_base(folder, dtype=torch.float32):
    torch.manual_seed(0)
    shape = {"hidden_size": 64, "intermediate_size": 64, "num_hidden_layers": 8, "num_attention_heads": 2}
    transformers.LlamaForCausalLM(transformers.LlamaConfig(vocab_size=16, **shape)).to(dtype).save_pretrained(folder)
    return folder


@pytest.fixture
def base(tmp_path):
    return write_base(tmp_path / "models/clinic-llm")


class Counting(RecipeTrainer):
    """Learns to count up to an example's length."""

    options = {"load_in_4bit": False}  # noqa: RUF012
    config = {"local_epochs": 1, "learning_rate": 0.01, "batch_size": 4, "seed": 0}  # noqa: RUF012
    memory = 10**9
    examples = show = None

    def build(self):
        torch.manual_seed(0)
        return get_peft_model(self.load_base(CAUSAL), LoraConfig(r=2, target_modules="all-linear"))

    def example_length(self, example):
        return example

    def example_losses(self, net, examples):
        rows = [torch.arange(length)[None] % 16 for length in examples]
        return torch.stack([net(input_ids=row, labels=row, use_cache=False).loss for row in rows])


def counting(base, config=None, **options):
    return Counting(
        {"recipe": "counting", "base": bases.describe(str(base)), "options": options, "config": config or {}}
    )


def test_a_folder_is_found_again_from_anywhere(base, tmp_path, monkeypatch):
    known = bases.describe(str(base))
    assert known["name"] == "clinic-llm" and bases.fetch(known) == base
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "of-a-site"))
    with pytest.raises(FederatedError, match=r"ask for a copy.*FEDERATED_BASE"):
        bases.fetch(known)
    with pytest.raises(FederatedError, match="is not a folder"):
        bases.describe(str(tmp_path / "mistyped"))


def test_the_creator_cannot_choose_a_private_model_of_the_site(base, monkeypatch):
    training = {"recipe": "chat", "base": {"name": str(base)}}
    with pytest.raises(FederatedError, match="without digests"):
        refuse_forbidden(training, None)
    monkeypatch.setenv("FEDERATED_BASE", str(base))
    refuse_forbidden(training, None)


def test_only_the_files_that_are_loaded_count(base):
    spare = ["consolidated.safetensors", "model.fp16.safetensors", "tokenizer.model.v3", "onnx/model.json"]
    needed = ["1_Pooling/config.json", "config.json", "model-00001-of-00002.safetensors", "tokenizer.model"]
    assert list(filter_repo_objects([*spare, *needed], **bases.FILES)) == needed
    known = bases.describe(str(base))
    for name in spare[:3]:
        (base / name).write_text("again")
    assert bases.describe(str(base)) == known
    of_0_3_0 = {"files": {**known["files"], "consolidated.safetensors": "0" * 64}}
    assert bases.difference(of_0_3_0, base) is None
    without_weights = {"files": {"config.json": known["files"]["config.json"]}}
    assert bases.difference(without_weights, base) == "it has the unexpected file model.safetensors"


def test_a_base_without_safetensors_gets_advice(base):
    shutil.move(base / "model.safetensors", base / "pytorch_model.bin")
    with pytest.raises(FederatedError, match="save_pretrained"):
        bases.describe(str(base))


def test_a_huge_timeout_of_the_hub_is_capped(base, monkeypatch):
    def download(*_, **__):
        # The timer counts milliseconds in 32 bits.
        assert 1000 * huggingface_hub.constants.HF_HUB_ETAG_TIMEOUT < 2**31
        return base

    monkeypatch.setattr(huggingface_hub.constants, "HF_HUB_ETAG_TIMEOUT", 1_500_000_000)
    monkeypatch.setattr(huggingface_hub, "snapshot_download", download)
    assert bases.describe("maker/model")["files"]


def test_a_gated_base_says_how_to_get_access(monkeypatch):
    def refuse(*_, **__):
        raise GatedRepoError.__new__(GatedRepoError)

    monkeypatch.setattr(huggingface_hub, "snapshot_download", refuse)
    with pytest.raises(FederatedError, match=r"Accept its license.*HF_TOKEN"):
        bases.describe("maker/gated")


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"model_type": "own", "auto_map": {"AutoConfig": "own.A", "AutoModelForCausalLM": "own.B"}}, "never run"),
        ({"attn_implementation": "maker/kernel"}, "attn_implementation"),
        ({"_attn_implementation_internal": "maker/kernel"}, "attn_implementation"),
    ],
)
def test_no_code_of_a_base_is_run(base, change, message):
    config = base / "config.json"
    config.write_text(json.dumps({**json.loads(config.read_text()), **change}))
    (base / "own.py").write_text("raise SystemExit")
    with pytest.raises(FederatedError, match=message):
        bases.load(CAUSAL, base)


@pytest.mark.parametrize(
    ("stored", "is_native", "memory", "expected"),
    [
        (torch.float32, True, 10**9, torch.float32),
        (torch.bfloat16, True, 10**9, torch.bfloat16),
        (torch.bfloat16, False, 10**9, torch.float32),
        (torch.float32, False, 10**6, torch.bfloat16),
    ],
)
def test_the_precision_suits_the_device(tmp_path, monkeypatch, stored, is_native, memory, expected):
    monkeypatch.setattr(loading, "has_native_bf16", lambda: is_native)
    monkeypatch.setattr(loading, "device_memory", lambda: memory)
    net = counting(write_base(tmp_path, stored)).build()
    assert widening.storage_type(net) == expected and net.dtype == (expected if is_native else torch.float32)
    assert {parameter.dtype for parameter in net.parameters() if parameter.requires_grad} == {torch.float32}


def test_a_base_in_4_bits_trains_the_same_adapter(base):
    pytest.importorskip("bitsandbytes")
    recipe, plain = counting(base, load_in_4bit=True), counting(base).build()
    net = recipe.build().train()
    assert net.get_memory_footprint() < plain.get_memory_footprint() / 4
    assert [name for name, part in net.named_parameters() if part.requires_grad] == [
        name for name, part in plain.named_parameters() if part.requires_grad
    ]
    trial = DryRunTask(Examples([16] * 40, [16], {}), dict(recipe.config))
    before = recipe.evaluate(net, trial)["loss"]
    recipe.train(net, trial)
    assert recipe.evaluate(net, trial)["loss"] < 0.9 * before
    assert "with the base model in 4 bits" in dry_run(recipe, trial.data).notes[0]


def test_micro_batches_and_checkpointing_follow_the_memory(base):
    def after_a_round(longest_examples):
        """On a device with room for the activations of so many of the longest examples."""
        recipe = counting(base)
        net = recipe.build().train()
        weights = sum(parameter.nbytes for parameter in net.parameters())
        recipe.memory = weights + 2 * longest_examples * activation_bytes(recipe, net, 100)
        recipe.train(net, DryRunTask(Examples([20, 100, 30, 40], [], {}), dict(recipe.config)))
        return recipe.micro_batch_tokens, has_checkpointing(net), net.state_dict()

    ample, tight, short = map(after_a_round, (50, 2, 0.5))
    assert (ample[:2], tight[:2], short[1]) == ((512, False), (200, False), True)
    torch.testing.assert_close(short[2], ample[2], atol=1e-4, rtol=0)
    with pytest.raises(FederatedError, match=r"an example of 100 tokens needs about .* load_in_4bit"):
        after_a_round(0.01)


def test_the_dry_run_names_the_device_and_warns_of_a_late_round(base):
    data = Examples([8] * 8, [8], {})
    assert dry_run(counting(base), data).notes == ["Training runs on the CPU, with the base model in float32."]
    assert "but round_timeout is 1e-06" in dry_run(counting(base, {"round_timeout": 1e-6}), data).notes[-1]


def test_a_large_file_is_hashed_again_only_after_a_write(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setattr(checksums, "LARGE_FILE", 1)
    hashed, computed, file = [], checksums.computed, tmp_path / "weights"
    monkeypatch.setattr(checksums, "computed", lambda path: hashed.append(path) or computed(path))

    def in_new_process():
        checksums.remembered.cache_clear()
        return checksums.digest(file)

    file.write_bytes(b"old")
    monkeypatch.setattr(checksums, "TIMESTAMP_RESOLUTION", 3600)
    assert in_new_process() and not (tmp_path / "federated").exists(), "a second write might keep the timestamp"
    monkeypatch.setattr(checksums, "TIMESTAMP_RESOLUTION", -1)
    assert in_new_process() == in_new_process() == hashlib.sha256(b"old").hexdigest() and len(hashed) == 2
    before = file.stat()
    while file.stat().st_ctime_ns == before.st_ctime_ns:
        file.write_bytes(b"new")
        os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))
    assert in_new_process() == hashlib.sha256(b"new").hexdigest()


def test_a_recorded_digest_is_not_trusted_on_a_read_only_mount(tmp_path, monkeypatch):
    monkeypatch.setattr(checksums, "LARGE_FILE", 1)
    monkeypatch.setattr(checksums, "TIMESTAMP_RESOLUTION", -1)
    monkeypatch.setattr(checksums, "remembered", lambda *_: "of another image")
    (file := tmp_path / "weights").write_bytes(b"new")
    assert checksums.digest(file) == "of another image"
    monkeypatch.setattr(os, "statvfs", lambda _: SimpleNamespace(f_flag=os.ST_RDONLY))
    assert checksums.digest(file) == hashlib.sha256(b"new").hexdigest()


def test_a_base_that_may_not_fit_is_installed_by_another_process(base, monkeypatch):
    weights, training = CAUSAL.from_pretrained(base).num_parameters(), {"base": {"name": str(base)}}
    for bytes_per_weight, fits in ((20, True), (10, False)):
        monkeypatch.setattr(follow, "available_memory", lambda free=bytes_per_weight * weights: free)
        assert follow.has_memory_to_install(SimpleNamespace(training=training, file="")) == fits


def test_a_site_installs_in_its_own_process_only_if_it_can_count_on_the_memory(tmp_path, monkeypatch):
    def installer(name, free=10**6):
        monkeypatch.setattr(follow, "available_memory", lambda: free)
        return follow.install_within_memory(tmp_path, None, SimpleNamespace(training={}, file=str(tmp_path / name)))

    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr(follow, "install_here", lambda *_: "here")
    monkeypatch.setattr(follow, "install_in_child", lambda *_: "child")
    (tmp_path / "folder").mkdir()
    for name, size in {"small.csv": 100, "query.sql": 100, "folder/large.csv": 10**5}.items():
        (tmp_path / name).write_bytes(bytes(size))
    assert installer("small.csv") == "here"
    assert {installer(name) for name in ("query.sql", "folder", "folder/large.csv", "missing.csv")} == {"child"}
    assert installer("small.csv", float("inf")) == "child"
    monkeypatch.setattr(follow, "install_here", lambda *_: f"here, meanwhile {installer('small.csv')}")
    assert installer("small.csv") == "here, meanwhile child"


def test_an_adapter_is_merged_on_the_cpu_even_if_there_is_a_gpu(base, tmp_path, monkeypatch):
    config = LoraConfig(r=2, target_modules=["q_proj"], task_type="CAUSAL_LM")
    get_peft_model(CAUSAL.from_pretrained(base), config).save_pretrained(tmp_path / "adapter")
    monkeypatch.setattr("peft.peft_model.infer_device", lambda: pytest.fail("PEFT chose the device"))
    assert merge(tmp_path / "adapter", SimpleNamespace(folder=base)).device.type == "cpu"
