"""Detects an end-of-turn token that a base has never been trained to write.

Pretraining moves the output weights of all unused tokens alike. LoRA leaves those weights frozen, so it could never
make one of these tokens likelier than the others, and the model would not stop.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import torch
from safetensors import safe_open

from ..errors import FederatedError
from .chat_template import end_token
from .contents import weights_of

# A token is untrained if this many others lie within this share of its median distance to all tokens.
# For SmolLM2-135M's end token, the share is 0.016 before instruction tuning and 0.15 after it.
TWINS, TWIN_DISTANCE = 2, 0.05
ROWS_AT_ONCE = 4096


def output_weights(net: Any, folder: Path) -> torch.Tensor | None:
    """Read only the output layer of a skeleton from its files, or the input embeddings if the two are tied."""
    names = {module: name.rpartition(".")[2] for name, module in net.named_modules()}
    for layer in (net.get_output_embeddings(), net.get_input_embeddings()):
        for path in weights_of(folder):
            with safe_open(path, "pt") as file:
                for key in file.keys():  # noqa: SIM118 - not a dict
                    is_named = f".{key}".endswith(f".{names.get(layer)}.weight")
                    if is_named and file.get_slice(key).get_shape() == list(layer.weight.shape):
                        return torch.as_tensor(file.get_tensor(key))
    return None


def is_untrained(weights: torch.Tensor, token: int) -> bool:
    if token >= len(weights):
        return True
    distances = torch.cat([(rows.float() - weights[token].float()).norm(dim=1) for rows in weights.split(ROWS_AT_ONCE)])
    return int((distances < TWIN_DISTANCE * distances.median()).sum()) > TWINS


def substitute_end(tokenizer: Any, net: Any, folder: Path) -> str | None:
    """Return the token that has to end answers in place of the template's, or None if the base can write that."""
    try:
        end, weights = end_token(tokenizer), output_weights(net, folder)
    except Exception:
        # A missing template gets one with EOS. A broken template or file is reported where it is used.
        return None
    if not end or weights is None or not is_untrained(weights, tokenizer.convert_tokens_to_ids(end)):
        return None
    # Where the tokenizer's EOS is the end-of-turn token, the pretraining's usually serves as padding.
    for token in (tokenizer.eos_token, tokenizer.pad_token):
        if token and not is_untrained(weights, tokenizer.convert_tokens_to_ids(token)):
            return str(token)
    raise FederatedError(
        f'the base model was trained to write neither "{end}" nor an EOS token, so it cannot learn to end an answer;'
        " choose its instruction-tuned variant"
    )
