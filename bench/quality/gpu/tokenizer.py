"""Builds a byte-level BPE tokenizer with Granite's chat template, without a download."""

import json
from collections.abc import Iterator
from itertools import islice, product
from typing import Any

from tokenizers import Tokenizer, decoders, models, pre_tokenizers, trainers

from quality.gpu.rows import SYLLABLES, WORDS, conversations

PAD, END = "<|pad|>", "<|end_of_text|>"
SPECIAL_TOKENS = [PAD, END, "<|start_of_role|>", "<|end_of_role|>"]
TEMPLATE = (
    "{% for message in messages %}"
    "<|start_of_role|>{{ message.role }}<|end_of_role|>{{ message.content }}<|end_of_text|>{{ '\\n' }}"
    "{% endfor %}"
    "{% if add_generation_prompt %}<|start_of_role|>assistant<|end_of_role|>{% endif %}"
)


def corpus() -> Iterator[str]:
    yield from (f" {word}" for word in WORDS)
    # Another seed than that of the measured rows, whose names should take several tokens, as rare names do.
    for conversation in conversations("short", 50, seed=2):
        for message in conversation:
            yield from (message["role"], message["content"])


def padded(tokenizer: Tokenizer, size: int) -> Tokenizer:
    """Fill the vocabulary with unused words, so that each token that a random model writes can be decoded."""
    state = json.loads(tokenizer.to_str())
    vocabulary = state["model"]["vocab"]
    # Byte-level BPE writes a space as Ġ.
    words = ("Ġ" + "".join(syllables) for syllables in product(SYLLABLES, repeat=4))
    for word in islice(words, size - len(vocabulary)):
        vocabulary[word] = len(vocabulary)
    return Tokenizer.from_str(json.dumps(state))


def build_tokenizer(size: int) -> Any:
    from transformers import PreTrainedTokenizerFast

    tokenizer = Tokenizer(models.BPE())
    tokenizer.pre_tokenizer = pre_tokenizers.ByteLevel(add_prefix_space=False)
    tokenizer.decoder = decoders.ByteLevel()
    alphabet = pre_tokenizers.ByteLevel.alphabet()
    trainer = trainers.BpeTrainer(vocab_size=size, special_tokens=SPECIAL_TOKENS, initial_alphabet=alphabet, show_progress=False)
    tokenizer.train_from_iterator(corpus(), trainer)
    return PreTrainedTokenizerFast(tokenizer_object=padded(tokenizer, size), pad_token=PAD, eos_token=END, chat_template=TEMPLATE)
