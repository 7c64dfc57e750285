"""Makes a sequence classifier of transformers pass the base's own embedding to its last layer.

Most of these classifiers take the first token through a dense layer, whereas most encoders were trained for, or do
better with, the mean over all tokens. Both are changed by weights alone, so that an export needs no code of ours.
"""

from __future__ import annotations

import json
import math
import re
from pathlib import Path
from typing import Any

from torch import nn

from ..._bases.contents import POOLING
from ..._bases.layers import linear_layers

# Architectures in which one more layer can compute the mean: attention without queries weighs all tokens equally.
MEAN_BY_LAYER = ("bert", "camembert", "deberta-v2", "distilbert", "electra", "roberta", "xlm-roberta")
VALUE, OUTPUT = re.compile(r"(value|value_proj|v_lin)$"), re.compile(r"(attention\.output\.dense|out_lin)$")
# Makes the layer's residual connection negligible beside the mean.
MEAN_GAIN = 1024
# Keeps the activation after the dense layer nearly linear.
DENSE_GAIN = 1 / 16
# The modules between the encoder and the logits.
TOP = re.compile(r"(^|\.)(pooler|pre_classifier|classifier|classification_head|score)(\.|$)|^head\.")


def own_pooling(folder: Path) -> str:
    """The mean, unless sentence-transformers has noted another pooling."""
    path = folder / POOLING
    pooling = json.loads(path.read_text()) if path.exists() else {}
    is_mean = pooling.get("pooling_mode", "mean") == "mean" and pooling.get("pooling_mode_mean_tokens", True)
    return "mean" if is_mean else "cls"


def set_pooling(config: Any, is_mean: bool) -> str | None:
    """Changes the config. Returns a pattern for the names of the layer that it gains, if it gains one."""
    if hasattr(config, "classifier_pooling"):
        config.classifier_pooling = "mean" if is_mean else "cls"
    if not is_mean or config.model_type not in MEAN_BY_LAYER:
        return None
    config.num_hidden_layers += 1
    return rf"\.layer\.{config.num_hidden_layers - 1}(\.|$)"


def is_added(name: str, mean_layer: str | None) -> bool:
    """Whether a module or weight is set here, so that the base's files need not have it."""
    return bool(TOP.search(name) or (mean_layer and re.search(mean_layer, name)))


def added_patterns(mean_layer: str | None) -> list[str]:
    """The same, as transformers matches the names of modules."""
    return [f".*(?:{pattern})" for pattern in (TOP.pattern, mean_layer) if pattern]


def added_modules(classifier: Any, mean_layer: str | None) -> list[str]:
    """The outermost ones."""
    names = [name for name, part in classifier.named_modules() if is_added(name, mean_layer) and [*part.parameters()]]
    return [name for name in names if name.rpartition(".")[0] not in names]


def pass_embedding(classifier: Any, mean_layer: str | None) -> tuple[float, float]:
    """Sets the added weights. Returns the offset and scale that give the last layer's input a length of at most 1."""
    last, offset, gain, norm = linear_layers(classifier)[-1], 0.0, 1.0, None
    for name, part in classifier.requires_grad_(False).named_modules():
        is_norm = "Norm" in type(part).__name__ and getattr(part, "weight", None) is not None
        if is_norm:
            norm, gain = part, 1.0
        if not is_added(name, mean_layer):
            continue
        for parameter in part.parameters(recurse=False):
            parameter.zero_()
        if is_norm:
            part.weight.fill_(1)
        elif VALUE.search(name) or OUTPUT.search(name):
            nn.init.eye_(part.weight).mul_(1 if VALUE.search(name) else MEAN_GAIN)
        elif isinstance(part, nn.Linear) and TOP.search(name) and name != last:
            gain = DENSE_GAIN
            nn.init.eye_(part.weight).mul_(gain)
            if name == "pre_classifier":
                # ReLU follows, and would drop the negative half.
                offset = 0.5
                part.bias.fill_(offset)
    # Some norms store their weights less 1, so all may be 0.
    largest = 1.0 if norm is None else float(norm.weight.abs().max()) or 1.0
    return offset, gain * largest * math.sqrt(classifier.get_submodule(last).in_features)
