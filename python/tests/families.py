"""Builds a tiny random checkpoint of each supported family, with a published chat template from the package trl."""

import re
from dataclasses import dataclass, field
from importlib.metadata import distribution
from pathlib import Path

import torch
import transformers
from chat_bases import tokenizer_with
from safetensors.torch import load_file, save_file

SHAPE = {"hidden_size": 32, "intermediate_size": 64, "num_hidden_layers": 2, "num_attention_heads": 2}
TEXT = {**SHAPE, "num_key_value_heads": 2, "head_dim": 16}
EXPERTS = {"num_experts": 4, "num_experts_per_tok": 2, "moe_intermediate_size": 16}
LOCAL_EXPERTS = {"num_local_experts": 4, "num_experts_per_tok": 2}
MAMBA = {"mamba_n_heads": 4, "mamba_d_state": 8, "mamba_chunk_size": 16}
SLIDING = {"layer_types": ["sliding_attention", "full_attention"]}
QWEN_VISION = {"depth": 1, "hidden_size": 32, "intermediate_size": 32, "num_heads": 2, "out_hidden_size": 32}
QWEN_3_5 = {
    "layer_types": ["linear_attention", "full_attention"],
    "linear_num_key_heads": 2,
    "linear_num_value_heads": 2,
    "linear_key_head_dim": 16,
    "linear_value_head_dim": 16,
    "mtp_num_hidden_layers": 1,
}
NEMOTRON = {
    "layers_block_type": ["mamba", "attention", "moe", "mlp"],
    "num_hidden_layers": 4,
    "mamba_num_heads": 4,
    "mamba_head_dim": 16,
    "ssm_state_size": 8,
    "n_groups": 1,
    "chunk_size": 16,
    "moe_intermediate_size": 16,
    "moe_shared_expert_intermediate_size": 16,
}
# Marks such as <|im_end|>, <end_of_turn> and [/INST], which the real tokenizers have as single tokens.
CONTROL = re.compile(r"<\|[\w\"]+\|?>|<\w+\|>|<\uff5c\S+?\uff5c>|<\w+_of_turn>|\[/?[A-Z_]{4,}\]")


@dataclass
class Family:
    architecture: str
    template: str
    text: dict = field(default_factory=dict)
    towers: dict = field(default_factory=dict)


FAMILIES = {
    "Llama 3.2": Family("LlamaForCausalLM", "llama3_2", {"tie_word_embeddings": True}),
    "Qwen 2.5": Family("Qwen2ForCausalLM", "qwen2_5"),
    "Qwen 3": Family("Qwen3ForCausalLM", "qwen3"),
    "Qwen3-MoE": Family("Qwen3MoeForCausalLM", "qwen3", EXPERTS),
    "Qwen3-VL": Family("Qwen3VLForConditionalGeneration", "qwen3_vl", {}, {"vision_config": QWEN_VISION}),
    "Qwen 3.5": Family("Qwen3_5ForConditionalGeneration", "qwen3_5_nothink", QWEN_3_5, {"vision_config": QWEN_VISION}),
    "Qwen 3.5 MoE": Family(
        "Qwen3_5MoeForConditionalGeneration",
        "qwen3_5_think",
        {**QWEN_3_5, **EXPERTS, "shared_expert_intermediate_size": 16},
        {"vision_config": QWEN_VISION},
    ),
    "Mistral Nemo": Family("MistralForCausalLM", "mistral_nemo"),
    "Mixtral": Family("MixtralForCausalLM", "mistral", LOCAL_EXPERTS),
    "Ministral 3": Family(
        "Mistral3ForConditionalGeneration",
        "mistral_medium_3_5_v2",
        {"model_type": "ministral3"},
        {"vision_config": {**SHAPE, "model_type": "pixtral"}},
    ),
    "Gemma 2": Family("Gemma2ForCausalLM", "gemma"),
    "Gemma 3 text": Family("Gemma3ForCausalLM", "gemma3", SLIDING),
    "Gemma 3 multimodal": Family(
        "Gemma3ForConditionalGeneration", "gemma3", SLIDING, {"vision_config": SHAPE, "mm_tokens_per_image": 4}
    ),
    "Gemma 4": Family(
        "Gemma4ForConditionalGeneration",
        "gemma4_v10",
        {**SLIDING, "global_head_dim": 16, "vocab_size_per_layer_input": 400, "hidden_size_per_layer_input": 8},
        {"vision_config": {**TEXT, "position_embedding_size": 16}, "audio_config": {**SHAPE, "output_proj_dims": 32}},
    ),
    "Phi-4-mini": Family("Phi3ForCausalLM", "phi4_mini"),
    "LFM2": Family("Lfm2ForCausalLM", "lfm2_2_5", {"layer_types": ["conv", "full_attention"]}),
    "gpt-oss": Family("GptOssForCausalLM", "gptoss", LOCAL_EXPERTS),
    "Granite 4 hybrid": Family(
        "GraniteMoeHybridForCausalLM", "qwen2_5", {**MAMBA, **LOCAL_EXPERTS, "layer_types": ["mamba", "attention"]}
    ),
    "Nemotron-H": Family("NemotronHForCausalLM", "nemotron_3_nano", NEMOTRON),
    "Falcon-H1": Family("FalconH1ForCausalLM", "qwen2_5", {**MAMBA, "mamba_d_ssm": 32}),
}


def published_tokenizer(name):
    template = Path(distribution("trl").locate_file(f"trl/chat_templates/{name}.jinja")).read_text()
    tokenizer = tokenizer_with(template)
    tokenizer.add_tokens(sorted(set(CONTROL.findall(template))), special_tokens=True)
    return tokenizer


def write_family(name, folder, dtype=torch.float32, **text):
    family = FAMILIES[name]
    tokenizer, kind = published_tokenizer(family.template), getattr(transformers, family.architecture)
    tokens = {"vocab_size": len(tokenizer), "pad_token_id": 0, "bos_token_id": 1, "eos_token_id": 2}
    text = {**TEXT, **tokens, "max_position_embeddings": 8192, **family.text, **text}
    torch.manual_seed(0)
    net = kind(kind.config_class(**({"text_config": text, **family.towers} if family.towers else text)))
    net.to(dtype).save_pretrained(folder)
    tokenizer.save_pretrained(folder)
    if family.towers:
        (folder / "preprocessor_config.json").write_text("{}")
    if "mtp_num_hidden_layers" in text:
        weights = {key: value.clone() for key, value in load_file(folder / "model.safetensors").items()}
        save_file(weights | {"mtp.norm.weight": torch.ones(32)}, folder / "model.safetensors", {"format": "pt"})
    return folder
