"""Tiny language models with a chat template of each kind."""

from pathlib import Path
from typing import Any

import tokenizers
import torch
import transformers

from federated.recipes import new_training, recipe_of

WORDS = ["system", "user", "assistant", "Where", "is", "my", "parcel", "Yes", "No", "it", "left", "today"]
SPECIAL = ["<pad>", "<s>", "</s>", "<|turn|>", "<|end|>"]

PROMPT = "{% if add_generation_prompt %}<|turn|>assistant\n{% endif %}"
TURNS = "{% for m in messages %}<|turn|>{{ m.role }}\n{{ m.content }}<|end|>\n{% endfor %}"
# By name: the template, and the token with which the model has to end an answer. The tokenizer's EOS is </s>.
TEMPLATES = {
    "turns": (TURNS + PROMPT, "<|end|>"),
    "missing": (None, "</s>"),
    # Only the last answer has a reasoning block, as in Qwen3.
    "rewrites": (
        "{% for m in messages %}<|turn|>{{ m.role }}\n{% if m.role == 'assistant' and loop.last %}"
        "<think>\n{{ m.reasoning_content }}\n</think>\n\n{% endif %}{{ m.content }}<|end|>\n{% endfor %}" + PROMPT,
        "<|end|>",
    ),
    # The prompt opens a reasoning block that finished answers lack, as in DeepSeek-R1.
    "opens": ("<s>" + TURNS + "{% if add_generation_prompt %}<|turn|>assistant\n<think>\n{% endif %}", "<|end|>"),
    # The system message moves to the last question, and answers begin with a space, as in Mistral.
    "moves": (
        "<s>{% for m in messages %}{% if m.role == 'user' %}[INST] {% if loop.last and messages[0].role == 'system' %}"
        "{{ messages[0].content }}\n\n{% endif %}{{ m.content }} [/INST]"
        "{% elif m.role == 'assistant' %} {{ m.content }}</s>{% endif %}{% endfor %}",
        "</s>",
    ),
    # No system role, and strict turns, as in Gemma 2.
    "strict": (
        "<s>{% for m in messages %}{% if m.role != ('user', 'assistant')[loop.index0 % 2] %}"
        "{{ raise_exception('roles must alternate') }}{% endif %}{% endfor %}" + TURNS + PROMPT,
        "<|end|>",
    ),
    # A finished conversation has an EOS token of its own, as in Phi-3.
    "closes": (TURNS + PROMPT + "{% if not add_generation_prompt %}</s>{% endif %}", "<|end|>"),
    # No end token, and a prompt that ends with a space.
    "bare": (
        "{% for m in messages %}### {{ m.role }}: {{ m.content }}\n{% endfor %}"
        "{% if add_generation_prompt %}### assistant: {% endif %}",
        "</s>",
    ),
    "no prompt": (TURNS, "<|end|>"),
}
TOOLS = (
    "{% if tools %}<|turn|>tools\n{{ tools | tojson }}<|end|>\n{% endif %}"
    "{% for m in messages %}<|turn|>{{ m.name or m.role }}\n{{ m.content }}{% for call in m.tool_calls %}"
    "{{ call.function.name }}({{ call.function.arguments }}){% endfor %}<|end|>\n{% endfor %}" + PROMPT
)


def tokenizer_with(template: str | None, is_sentencepiece: bool = False) -> Any:
    """It joins a space to the next word, and begins a text with <s>."""
    made = tokenizers.Tokenizer(tokenizers.models.BPE())
    if is_sentencepiece:
        made.pre_tokenizer = tokenizers.pre_tokenizers.Metaspace(prepend_scheme="first", split=False)
        made.decoder = tokenizers.decoders.Metaspace(prepend_scheme="first")
        alphabet = [*map(chr, range(33, 127)), "\n"]
    else:
        made.pre_tokenizer = tokenizers.pre_tokenizers.ByteLevel(add_prefix_space=False)
        made.decoder = tokenizers.decoders.ByteLevel()
        alphabet = tokenizers.pre_tokenizers.ByteLevel.alphabet()
    trainer = tokenizers.trainers.BpeTrainer(special_tokens=SPECIAL, initial_alphabet=alphabet, show_progress=False)
    made.train_from_iterator([f"{word} {word}" for word in WORDS], trainer)
    made.post_processor = tokenizers.processors.TemplateProcessing("<s> $A", special_tokens=[("<s>", 1)])
    return transformers.PreTrainedTokenizerFast(
        tokenizer_object=made, bos_token="<s>", eos_token="</s>", pad_token="<pad>", chat_template=template
    )


def write_base(folder: Path, template: str | None, is_sentencepiece: bool = False) -> Path:
    tokenizer = tokenizer_with(template, is_sentencepiece)
    torch.manual_seed(0)
    shape = {"hidden_size": 64, "intermediate_size": 64, "num_hidden_layers": 1, "num_attention_heads": 2}
    config = transformers.LlamaConfig(vocab_size=len(tokenizer), max_position_embeddings=600, **shape)
    net = transformers.LlamaForCausalLM(config)
    # Large enough for an adapter alone to make the model sure of a token.
    torch.nn.init.normal_(net.lm_head.weight, std=0.3)
    net.save_pretrained(folder)
    tokenizer.save_pretrained(folder)
    return folder


def chat_on(folder: Path, **options: Any) -> Any:
    return recipe_of({**new_training("chat", **options), "base": {"name": str(folder)}})


def token_loss(chat: Any, net: Any, talks: list[Any]) -> torch.Tensor:
    """Return the mean loss over the learned tokens of all conversations."""
    losses = chat.example_losses(net, talks)
    weights = losses.new_tensor([chat.example_weight(talk) for talk in talks])
    return losses @ weights / weights.sum()
