"""Writes bases with random weights in the shapes of published models. Speed and memory do not depend on the weights."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import torch

from quality.gpu.tables import Result
from quality.gpu.tokenizer import build_tokenizer


class Shape(NamedTuple):
    title: str
    # The name of the model's class in transformers.
    model_class: str
    config: dict[str, Any]
    # The numbers that differ with --quick.
    tiny: dict[str, Any]
    dtype: torch.dtype


TINY = {"hidden_size": 32, "intermediate_size": 64, "num_hidden_layers": 1, "num_attention_heads": 2}
TINY_VOCABULARY = {"vocab_size": 4096}
GRANITE = {
    "vocab_size": 100_352,
    "hidden_size": 1024,
    "intermediate_size": 2048,
    "shared_intermediate_size": 2048,
    "num_hidden_layers": 28,
    "layer_types": ["full_attention"] * 28,
    "num_attention_heads": 16,
    "num_key_value_heads": 4,
    "num_local_experts": 0,
    "num_experts_per_tok": 0,
    "attention_multiplier": 0.015625,
    "embedding_multiplier": 12,
    "residual_multiplier": 0.263,
    "logits_scaling": 4,
    "initializer_range": 0.1,
    "rms_norm_eps": 1e-5,
    "position_embedding_type": "rope",
    "rope_parameters": {"rope_type": "default", "rope_theta": 10_000_000},
    "max_position_embeddings": 32_768,
    "tie_word_embeddings": True,
}
TINY_GRANITE = {"shared_intermediate_size": 64, "layer_types": ["full_attention"], "num_key_value_heads": 1, "mamba_n_heads": 4}
LLAMA = {
    "vocab_size": 128_256,
    "hidden_size": 4096,
    "intermediate_size": 14_336,
    "num_hidden_layers": 32,
    "num_attention_heads": 32,
    "num_key_value_heads": 8,
    "rms_norm_eps": 1e-5,
    "rope_parameters": {
        "rope_type": "llama3",
        "rope_theta": 500_000.0,
        "factor": 8.0,
        "low_freq_factor": 1.0,
        "high_freq_factor": 4.0,
        "original_max_position_embeddings": 8192,
    },
    "max_position_embeddings": 131_072,
}
MINILM = {"vocab_size": 30_522, "hidden_size": 384, "intermediate_size": 1536, "num_hidden_layers": 6, "num_attention_heads": 12}
DINOV2 = {"hidden_size": 384, "num_hidden_layers": 12, "num_attention_heads": 6, "image_size": 518, "patch_size": 14}
IMAGE_PROCESSOR = {"image_processor_type": "BitImageProcessor", "size": {"shortest_edge": 256}, "crop_size": {"height": 224, "width": 224}}
SHAPES = {
    "granite": Shape("Granite 350M", "GraniteMoeHybridForCausalLM", GRANITE, TINY | TINY_VOCABULARY | TINY_GRANITE, torch.bfloat16),
    "llama": Shape("Llama 8B", "LlamaForCausalLM", LLAMA, TINY | TINY_VOCABULARY | {"num_key_value_heads": 1}, torch.bfloat16),
    "minilm": Shape("MiniLM", "BertModel", MINILM, TINY | TINY_VOCABULARY, torch.float32),
    "dinov2": Shape("DINOv2 small", "Dinov2Model", DINOV2, TINY, torch.float32),
}


class Base(NamedTuple):
    # A key of SHAPES.
    name: str
    folder: Path
    is_tiny: bool

    @property
    def title(self) -> str:
        return f"{'tiny ' if self.is_tiny else ''}{SHAPES[self.name].title}"


def write_base(base: Base) -> Iterator[Result]:
    """Create the base's folder atomically. This runs as a part does, but has no results."""
    import transformers

    shape, partial = SHAPES[base.name], base.folder.with_suffix(".partial")
    partial.mkdir(parents=True, exist_ok=True)
    config = shape.config | shape.tiny if base.is_tiny else shape.config
    if "vocab_size" in config:
        (tokenizer := build_tokenizer(config["vocab_size"])).save_pretrained(partial)
        config = config | {"pad_token_id": tokenizer.pad_token_id, "bos_token_id": tokenizer.eos_token_id, "eos_token_id": tokenizer.eos_token_id}
    else:
        (partial / "preprocessor_config.json").write_text(json.dumps(IMAGE_PROCESSOR))
    model_class = getattr(transformers, shape.model_class)
    torch.manual_seed(0)
    # A CPU takes minutes to draw eight billion weights.
    with torch.device("cuda" if torch.cuda.is_available() else "cpu"):
        net = model_class._from_config(model_class.config_class(**config), dtype=shape.dtype)
    net.save_pretrained(partial, max_shard_size="4GB")
    partial.rename(base.folder)
    return iter(())
