"""Writes a tiny language model with random weights, so that the check needs no download."""

from __future__ import annotations

from pathlib import Path

import torch
from tokenizers import Tokenizer, decoders, models, pre_tokenizers  # type: ignore[import-untyped,unused-ignore]
from transformers import LlamaConfig, LlamaForCausalLM, PreTrainedTokenizerFast

from ..._bases import quiet

PAD, TURN, END = "<pad>", "<|turn|>", "<|end|>"
TEMPLATE = (
    "{% for message in messages %}<|turn|>{{ message.role }}\n{{ message.content }}<|end|>{% endfor %}"
    "{% if add_generation_prompt %}<|turn|>assistant\n{% endif %}"
)


def byte_tokenizer() -> PreTrainedTokenizerFast:
    tokens = [PAD, TURN, END, *sorted(pre_tokenizers.ByteLevel.alphabet())]
    tokenizer = Tokenizer(models.BPE({token: number for number, token in enumerate(tokens)}, []))
    tokenizer.pre_tokenizer = pre_tokenizers.ByteLevel(add_prefix_space=False)
    tokenizer.decoder = decoders.ByteLevel()
    tokenizer.add_special_tokens([PAD, TURN, END])
    return PreTrainedTokenizerFast(tokenizer_object=tokenizer, pad_token=PAD, eos_token=END, chat_template=TEMPLATE)


def write_tiny_base(folder: Path, dtype: torch.dtype) -> None:
    """Write the base in this type. Its weights have the same values in float32 and in bfloat16."""
    quiet()
    tokenizer = byte_tokenizer()
    # Real bases have such heads and grouped queries, which decide the attention kernel on a GPU.
    config = LlamaConfig(
        vocab_size=len(tokenizer),
        hidden_size=128,
        intermediate_size=128,
        num_hidden_layers=2,
        num_attention_heads=2,
        num_key_value_heads=1,
        initializer_range=0.06,
        bos_token_id=None,
        eos_token_id=tokenizer.eos_token_id,
    )
    with torch.random.fork_rng([]):
        torch.default_generator.manual_seed(0)
        net = LlamaForCausalLM(config)
        # The adapter cannot change this layer, which must be large enough to make the model sure of a token.
        torch.nn.init.normal_(net.lm_head.weight, std=0.15)
    net.bfloat16().to(dtype).save_pretrained(folder)
    tokenizer.save_pretrained(folder)
