"""New workloads fit their layers and chat template to the base, and existing ones stay as they are."""

import json
import re
import shutil
from datetime import date

import numpy as np
import pytest
import torch
import transformers
from chat_bases import PROMPT, TURNS, chat_on, write_base
from families import published_tokenizer, write_family
from safetensors.torch import load_file, save_file
from test_forms import ask, create, ollama  # noqa: F401

from federated._bases.layers import skeleton
from federated._bases.loading import load
from federated._bases.loss_mask import Encoder, Unlearnable, stretches
from federated._bases.sizes import size_notes
from federated._bases.weight_size import weight_rms
from federated._bases.widening import compute_in_float32
from federated._bases.workload_template import workload_template
from federated._use.exports.layout import add_unloaded_tensors
from federated._use.exports.ollama import write_modelfile
from federated.errors import FederatedError
from federated.recipes import recipe_of

QUESTION = {"role": "user", "content": "Where?"}
REASONED = [QUESTION, {"role": "assistant", "content": "Here.", "reasoning_content": "It left."}]
TOOL = {"name": "track", "description": "Find a parcel.", "parameters": {"type": "object", "properties": {}}}
CALL = {"id": "call12345", "type": "function", "function": {"name": "track", "arguments": {"number": "7"}}}
CALLED = [
    {**QUESTION, "tools": [{"type": "function", "function": TOOL}]},
    {"role": "assistant", "content": "", "tool_calls": [CALL]},
    {"role": "tool", "name": "track", "tool_call_id": "call12345", "content": "delivered"},
    {"role": "assistant", "content": "Here."},
]


def adapted(training):
    return {name.split(".lora_")[0] for name, _ in recipe_of(training).build().named_parameters() if ".lora_" in name}


def test_the_option_restores_or_narrows_the_layers(server, tmp_path):
    base = str(write_family("Qwen3-MoE", tmp_path))
    new = server.create("experts", "chat", base=base).training
    restored = server.create("all experts", "chat", base=base, target_modules="all-linear").training
    unrecorded = {key: value for key, value in new.items() if key != "adapter"}
    narrow = server.create("queries", "chat", base=base, target_modules="q_proj").training
    assert new["adapter"] == {"target_modules": [f"model.layers.*.self_attn.{name}_proj" for name in "qkvo"]}
    assert adapted(unrecorded) == adapted(restored) > adapted(new) > adapted(narrow)
    assert restored["options"] == {}
    with pytest.raises(FederatedError, match="does not match the workload"):
        server.create("all experts", "chat", base=base)
    assert server.version("all experts").training == restored
    for value, message in (("query", "any of: q_proj, k_proj, v_proj, o_proj"), (7, "is 7, but must be all-linear")):
        with pytest.raises(FederatedError, match=message):
            server.create("no layers", "chat", base=base, target_modules=value)


@pytest.mark.filterwarnings("error:fan_in_fan_out")
def test_transposed_layers_are_adapted_without_a_warning(tmp_path):
    base = write_family("Qwen3-MoE", tmp_path)
    size = transformers.AutoConfig.from_pretrained(base).vocab_size
    config = transformers.GPT2Config(vocab_size=size, n_embd=16, n_layer=1, n_head=2)
    transformers.GPT2LMHeadModel(config).save_pretrained(base)
    assert len(adapted({"recipe": "chat", "base": {"name": str(base)}})) == 4


def test_sizes_come_from_the_config_alone(tmp_path):
    transformers.Qwen3MoeConfig(num_hidden_layers=48, head_dim=128).save_pretrained(tmp_path)
    published_tokenizer("qwen3").save_pretrained(tmp_path)
    size, quantization = chat_on(tmp_path, load_in_4bit=True).creation_notes()
    assert f"An update has {48 * 8 * (2 * (2048 + 4096) + 2 * (2048 + 512)) * 4 / 1e6:.1f} MB" in size
    assert f"routed experts ({48 * 128 * 3 * 2048 * 768 * 2 / 1e9:.1f} GB)" in quantization


def test_the_memory_estimate_counts_float32_on_a_cpu(tmp_path):
    shape = {"hidden_size": 576, "intermediate_size": 1536, "num_attention_heads": 9, "num_key_value_heads": 3}
    smollm = transformers.LlamaConfig(vocab_size=49152, num_hidden_layers=30, tie_word_embeddings=True, **shape)
    smollm.save_pretrained(tmp_path)
    (note,) = size_notes(skeleton(transformers.AutoModelForCausalLM, tmp_path), 2_442_240, 512, in_4bit=False)
    least, most = map(float, re.findall(r"([\d.]+) GB", note))
    # Sites of SmolLM2-135M have used 1.5 GB on short examples, and 2.2 GB on long ones.
    assert 1.5 <= least < 2.2 <= most <= 2.5


def rewrite(folder, change):
    weights = {name: value.clone() for name, value in load_file(folder / "model.safetensors").items()}
    change(weights)
    save_file(weights, folder / "model.safetensors", {"format": "pt"})


def write_scaled_base(folder):
    """Write a base with large weights, and return the geometric mean of their RMS as NumPy computes it."""
    rewrite(write_base(folder, TURNS + PROMPT), lambda weights: [weights[name].mul_(9) for name in blocks(weights)])
    weights = load_file(folder / "model.safetensors")
    return np.exp(np.mean([np.log(np.mean(weights[name].double().numpy() ** 2)) / 2 for name in blocks(weights)]))


def blocks(weights):
    return [name for name in weights if name.endswith("_proj.weight")]


def test_the_size_of_the_weights_does_not_depend_on_how_they_are_held(tmp_path):
    expected, kind = write_scaled_base(tmp_path), transformers.AutoModelForCausalLM
    compute_in_float32(widened := load(kind, tmp_path, dtype=torch.bfloat16))
    for net in (load(kind, tmp_path), chat_on(tmp_path).build(), widened):
        assert weight_rms(net) == pytest.approx(expected, rel=1e-3)
    assert weight_rms(chat_on(tmp_path, load_in_4bit=True).build()) == pytest.approx(expected, rel=0.02)
    assert weight_rms(skeleton(kind, tmp_path)) is None and weight_rms(torch.nn.Linear(2, 2)) is None


def test_large_weights_get_the_fast_rate_under_any_name(server, tmp_path, monkeypatch):
    size, small = write_scaled_base(tmp_path / "copy"), write_base(tmp_path / "SmolLM2", TURNS + PROMPT)

    def created(name, base):
        version = server.create(name, "chat", base=str(base), config={"auto_settings": True, "local_steps": 5})
        plan = server._coordinator.call("plan_session", base_workload_id=version.facts["workload_id"], total_rounds=10)
        return version.training, plan["config"]["learning_rate"]

    measured, rate = created("large weights", tmp_path / "copy")
    assert (measured.pop("weight_rms"), rate) == (pytest.approx(size, abs=0.005), 0.005)
    assert created("small weights", small)[1] == 0.002
    server._coordinator.call(
        "set_training", workload_id=server._coordinator.workload_id("large weights"), training=measured
    )
    plan = server._coordinator.call(
        "plan_session", base_workload_id=server._coordinator.workload_id("large weights"), total_rounds=10
    )
    assert plan["config"]["learning_rate"] == 0.002, "a stored workload may lack the key"


def test_the_trial_refuses_a_base_that_cannot_learn(server, tmp_path):
    rewrite(write_base(tmp_path, TURNS + PROMPT), lambda weights: weights["model.norm.weight"].fill_(torch.inf))
    with pytest.raises(FederatedError, match=r"cannot train the base model .* is not finite"):
        server.create("overflows", "chat", base=str(tmp_path))
    assert not server._coordinator.rows("workloads", name="overflows")


def test_an_untrained_end_token_gives_way_to_eos(server, tmp_path):
    base = write_base(tmp_path / "base", TURNS + PROMPT)
    assert "end_token" not in chat_on(base).model.adapter
    rewrite(base, lambda weights: weights["lm_head.weight"][3:9].normal_(0.1, 0.001))
    version = server.create("never ends", "chat", base=str(base))
    recipe = recipe_of(version.training)
    assert learned(recipe.encoding.encoder, [*REASONED, *REASONED]) == ["Here.</s>"] * 2
    assert 'answers end with "</s>"' in list(recipe.creation_notes())[-1]
    assert 'stop "</s>"' in (version.save(tmp_path / "out", "ollama") / "Modelfile").read_text()
    rewrite(base, lambda weights: weights["lm_head.weight"][:9].fill_(0.1))
    with pytest.raises(FederatedError, match="cannot learn to end an answer"):
        chat_on(base).build()


def test_weights_in_fp8_are_unpacked(server, tmp_path):
    base, name = write_base(tmp_path / "base", TURNS + PROMPT), "model.layers.0.mlp.up_proj.weight"
    packed = (load_file(base / "model.safetensors")[name] * 64).to(torch.float8_e4m3fn)
    rewrite(base, lambda weights: weights.update({name: packed, f"{name}_scale_inv": torch.full((1, 1), 1 / 64)}))
    config = json.loads((base / "config.json").read_text())
    config["quantization_config"] = {"quant_method": "fp8", "weight_block_size": [64, 64]}
    (base / "config.json").write_text(json.dumps(config))
    merged = server.create("fp8", "chat", base=str(base)).save(tmp_path / "out", "merged")
    assert "quantization_config" not in (merged / "config.json").read_text()
    assert torch.equal(
        transformers.AutoModelForCausalLM.from_pretrained(merged).state_dict()[name], packed.float() / 64
    )


def test_a_sharded_export_lists_the_tower(tmp_path):
    base, out = write_family("Qwen 3.5", tmp_path / "base"), tmp_path / "out"
    net = transformers.AutoModelForCausalLM.from_pretrained(base)
    net.save_pretrained(out, max_shard_size="50KB")
    add_unloaded_tensors(base, out, net.state_dict())
    shutil.copy(base / "config.json", out)
    _, report = transformers.AutoModelForImageTextToText.from_pretrained(out, output_loading_info=True)
    index = json.loads((out / "model.safetensors.index.json").read_text())
    assert not report["missing_keys"] and index["weight_map"].keys() == load_file(base / "model.safetensors").keys()


def encoder_for(name, reasoning):
    tokenizer = published_tokenizer(name)
    tokenizer.chat_template = workload_template(tokenizer, reasoning, {})
    (encoder := Encoder(tokenizer, reasoning)).verify()
    return encoder


def learned(encoder, talk):
    parts = [part for tokens in encoder.sequences(talk, encoder.prompt) for part in stretches(tokens)]
    return [encoder.tokenizer.decode(ids) for is_learned, ids in parts if is_learned]


@pytest.mark.parametrize("is_on", [False, True])
@pytest.mark.parametrize("name", ["qwen3", "qwen3_5_nothink", "qwen3_5_think", "gemma4_v9", "nemotron_3_nano"])
def test_reasoning_follows_the_switch(name, is_on):
    encoder, options = encoder_for(name, is_on), {"tokenize": False, "add_generation_prompt": True}
    expected = published_tokenizer(name).apply_chat_template([QUESTION], enable_thinking=is_on, **options)
    assert encoder.text([QUESTION], True) == expected
    assert ("It left." in learned(encoder, REASONED)[0]) == is_on


def test_an_existing_workload_keeps_its_template():
    tokenizer = published_tokenizer("qwen3_5_nothink")
    assert workload_template(tokenizer, True) == tokenizer.chat_template != workload_template(tokenizer, True, {})


@pytest.mark.parametrize("reasoning", [False, True])
@pytest.mark.parametrize("name", ["gptoss", "gemma4_v10", "llama3_2", "qwen3_5_think", "mistral_medium_3_5"])
def test_tool_calls_are_learned(name, reasoning):
    call, answer = learned(encoder_for(name, reasoning), CALLED)
    assert "track" in call and "7" in call and "Here." in answer and "delivered" not in call + answer


def test_a_call_of_an_undefined_tool_names_the_remedy():
    with pytest.raises(Unlearnable, match='in a field "tools"'):
        learned(encoder_for("gptoss", False), [QUESTION, *CALLED[1:]])


def test_a_modelfile_has_the_date_of_the_question(ollama, tmp_path):  # noqa: F811
    write_modelfile(write_base(tmp_path, "Today is {{ strftime_now('%d %b %Y') }}.\n" + TURNS + PROMPT))
    before = date.today()
    assert str(before.year) not in (tmp_path / "Modelfile").read_text()
    create(ollama, "dated", tmp_path)
    shown = ask(f"http://{ollama}/api/chat", model="dated", messages=[QUESTION], _debug_render_only=True)
    assert shown["_debug_info"]["rendered_template"].startswith((f"Today is {before}.", f"Today is {date.today()}."))
