"""What of an adapter travels, where PEFT's own way would be another one."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import pytest

import federated
from federated import ModelError, Task
from federated._island.models import adapt
from federated._island.worker import Worker

torch = pytest.importorskip("torch")
peft = pytest.importorskip("peft")
transformers = pytest.importorskip("transformers")
safetensors_torch = pytest.importorskip("safetensors.torch")

LORA = {"r": 2, "target_modules": ["q_proj", "v_proj"], "init_lora_weights": False}


def llama(vocabulary: int = 32, seed: int = 0) -> Any:
    torch.manual_seed(seed)
    shape = {"hidden_size": 16, "intermediate_size": 16, "num_hidden_layers": 1, "num_attention_heads": 2}
    return transformers.LlamaForCausalLM(transformers.LlamaConfig(vocab_size=vocabulary, **shape))


def with_new_words(folder: Path, rank: int, value: float) -> Any:
    """An adapter of a model that has two tokens more than its base. Their embeddings are of this value."""
    llama().save_pretrained(folder / "base")
    net = transformers.LlamaForCausalLM.from_pretrained(folder / "base")
    net.resize_token_embeddings(34)
    net.get_input_embeddings().weight.data[32:] = value
    return peft.get_peft_model(net, peft.LoraConfig(task_type="CAUSAL_LM", lora_alpha=4 * rank, **{**LORA, "r": rank}))


def test_a_new_vocabulary_is_in_the_file_and_does_not_travel(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def ask(*_: object, **__: object) -> None:
        raise AssertionError("the Hugging Face Hub is asked")

    monkeypatch.setattr("peft.utils.save_and_load.check_file_exists_on_hf_hub", ask)
    model = adapt(with_new_words(tmp_path, rank=2, value=0))
    trained = model.save(tmp_path / "published")
    file = safetensors_torch.load_file(tmp_path / "published")
    assert trained is not None and len(trained) == 4 and all("lora_" in name for name in trained)
    assert sorted(name for name in file if "lora_" not in name) == [
        "base_model.model.lm_head.weight",
        "base_model.model.model.embed_tokens.weight",
    ]
    assert model.lacks(trained) and not model.lacks(file)


def test_another_base_is_named(desk: Callable[..., Any], tmp_path: Path) -> None:
    def build(seed: int) -> Any:
        llama(seed=seed).save_pretrained(tmp_path / str(seed))
        net = transformers.LlamaForCausalLM.from_pretrained(tmp_path / str(seed))
        return peft.get_peft_model(net, peft.LoraConfig(task_type="CAUSAL_LM", **LORA))

    def fetch(path: Path, version: int | None) -> None:
        shutil.copy(tmp_path / "published", path)

    published = adapt(build(1))
    at = desk(published.read(published.save(tmp_path / "published") or published.kept()))  # type: ignore[attr-defined]
    same, other = (Worker("north", adapt(build(seed)), lambda net, task: None, None, 1) for seed in (1, 2))
    same.fetch = other.fetch = fetch
    # A refusal holds for every task.
    for _ in range(2):
        with pytest.raises(ModelError, match=f"the base model in {tmp_path / '2'} has different weights"):
            other.do(at.files)
    assert not Path(at.files["FED_UPDATE"]).exists()
    with pytest.warns(UserWarning, match="did not change the model"):
        same.do(at.files)


def test_what_nobody_trains_comes_once(desk: Callable[..., Any], tmp_path: Path) -> None:
    """Each Island has drawn its own A, which is frozen."""

    def build(seed: int) -> Any:
        net = peft.get_peft_model(llama(), peft.LoraConfig(**LORA))
        torch.manual_seed(seed)
        for name, parameter in net.named_parameters():
            if "lora_A" in name:
                parameter.data.normal_()
                parameter.requires_grad_(False)
        return net

    def first(net: Any) -> Any:
        return next(value for name, value in net.state_dict().items() if "lora_A" in name)

    def fetch(path: Path, version: int | None) -> None:
        fetched.append(version)
        shutil.copy(tmp_path / "published", path)

    published, own, fetched = build(1), build(2), list[int | None]()
    model = adapt(published)
    trained = model.save(tmp_path / "published")
    assert trained is not None and all("lora_B" in name for name in trained)
    at = desk(model.read(trained))
    worker = Worker("north", adapt(own), lambda net, task: None, None, 1)
    worker.fetch = fetch
    for _ in range(2):
        worker.do(at.files)
    assert torch.equal(first(own), first(published)) and len(fetched) == 1


def test_a_lower_rank_gets_a_new_vocabulary(desk: Callable[..., Any], tmp_path: Path) -> None:
    def fetch(path: Path, version: int | None) -> None:
        shutil.copy(tmp_path / "published", path)

    published, own = adapt(with_new_words(tmp_path, rank=4, value=1)), with_new_words(tmp_path, rank=2, value=2)
    at = desk(published.read(published.save(tmp_path / "published") or ()), aggregation="product_mean")
    worker = Worker("north", adapt(own), lambda net, task: None, None, 1)
    worker.fetch = fetch
    with pytest.warns(UserWarning) as warned:
        worker.do(at.files)
    assert own.get_input_embeddings().weight[32:].unique().tolist() == [1]
    assert ["did not change the model" in str(one.message) for one in warned] == [True], "all else has come"
    with pytest.raises(ModelError, match="has the shape"):
        adapt(own).restore(tmp_path / "published")


def test_an_island_may_fetch_what_comes_once() -> None:
    net = peft.get_peft_model(llama(), peft.VeraConfig(r=2, target_modules=["q_proj", "v_proj"]))

    def train(own: Any, task: Task) -> None:
        with torch.no_grad():
            for parameter in own.parameters():
                if parameter.requires_grad:
                    parameter += 1

    before = {name: value.clone() for name, value in net.state_dict().items()}
    run = federated.simulate("vera", net, train, sites={"a": 1, "b": 1}, rounds=1, show=False)
    run.last().load(net)
    for name, value in net.state_dict().items():
        assert torch.allclose(value, before[name] + ("vera_lambda" in name)), name


def test_a_workload_of_0_2_0_that_shares_embeddings(desk: Callable[..., Any]) -> None:
    net = peft.get_peft_model(llama(), peft.LoraConfig(**LORA))
    theirs = peft.get_peft_model_state_dict(net, save_embedding_layers=True)
    assert any("embed_tokens" in name for name in theirs)
    trained = desk({name: value.numpy() for name, value in theirs.items()}).do(net, lambda net, task: None)
    assert trained.keys() == theirs.keys()


def test_an_adapter_that_transformers_has_added(desk: Callable[..., Any], tmp_path: Path) -> None:
    net = llama()
    net.add_adapter(peft.LoraConfig(**LORA), adapter_name="clinic")
    model = adapt(net)
    assert model.save(tmp_path / "published") is None
    file = safetensors_torch.load_file(tmp_path / "published")
    assert set(file) == set(safetensors_torch.load_file(saved_by_peft(net, tmp_path)))
    # Of a workload that version 0.2.0 made.
    older = {name: value for name, value in net.state_dict().items() if "lora_" in name}
    trained = desk({name: value.numpy() * 2 for name, value in older.items()}).do(net, lambda net, task: None)
    assert all(np.allclose(trained[name], value.numpy()) for name, value in net.state_dict().items() if name in older)


def saved_by_peft(net: Any, folder: Path) -> Path:
    net.save_pretrained(folder / "theirs")
    return folder / "theirs" / "adapter_model.safetensors"


@pytest.mark.parametrize(
    ("config", "words"),
    [
        (lambda: peft.AdaLoraConfig(init_r=4, target_r=2, total_step=9, target_modules=["q_proj"]), "ADALORA"),
        (lambda: peft.PrefixTuningConfig(num_virtual_tokens=2, prefix_projection=True), "PREFIX_TUNING .*computes"),
        (lambda: peft.PromptEncoderConfig(num_virtual_tokens=2, encoder_hidden_size=8), "P_TUNING .*computes"),
    ],
)
def test_kinds_that_cannot_be_averaged(config: Callable[[], Any], words: str) -> None:
    chosen = config()
    chosen.task_type = "CAUSAL_LM"
    net = peft.get_peft_model(llama(), chosen)
    with pytest.raises(ModelError, match=words):
        adapt(net)


def test_a_lower_rank_needs_its_rule(desk: Callable[..., Any]) -> None:
    wide = adapt(peft.get_peft_model(llama(), peft.LoraConfig(**{**LORA, "r": 4})))

    def train(net: Any, task: Task) -> None:
        raise AssertionError("it is trained all the same")

    sent = wide.read(wide.travels())  # type: ignore[attr-defined]
    with pytest.raises(ModelError, match=r"rank \(2\) is lower .* aggregation=\"product_mean\""):
        desk(sent).do(peft.get_peft_model(llama(), peft.LoraConfig(**LORA)), train)


def test_peft_is_asked_again_only_when_the_tensors_have_moved(monkeypatch: pytest.MonkeyPatch) -> None:
    net, calls, own = peft.get_peft_model(llama(), peft.LoraConfig(**LORA)), [], peft.get_peft_model_state_dict
    monkeypatch.setattr(peft, "get_peft_model_state_dict", lambda *args, **kw: calls.append(1) or own(*args, **kw))
    model = adapt(net)
    for value, dtype in enumerate((torch.float32, torch.float64), 1):
        net.to(dtype)
        model.load({name: np.full_like(array, value) for name, array in model.read(model.travels()).items()})
        assert all((parameter == value).all() for parameter in net.parameters() if parameter.requires_grad)
        assert len(calls) == value
