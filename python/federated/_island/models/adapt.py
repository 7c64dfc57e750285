"""Selects the wrapper for a user's model.

No library is imported here: a user who has such a model has already imported its library.
"""

from __future__ import annotations

from collections.abc import MutableMapping

from ..._util.values import is_a
from ...errors import ModelError
from .arrays import ArrayModel
from .model import Model


def adapt(net: object) -> Model:
    """Wrap a user's model in the matching Model subclass."""
    if isinstance(net, Model):
        return net
    if isinstance(net, MutableMapping):
        return ArrayModel(net)
    if is_a(net, "transformers", "Trainer"):
        from .trainers import TrainerModel

        return TrainerModel(net)
    if is_a(net, "torch.nn", "Module"):
        from .adapters import module_model

        return module_model(net)
    if any(is_a(net, "flwr.client", name) for name in ("NumPyClient", "Client", "ClientApp")):
        from .clients import FlowerModel

        return FlowerModel(net)
    raise ModelError(
        "the model must be a PyTorch module, a PEFT model, a Hugging Face Trainer, a Flower client or a dict of numpy"
        f" arrays, not {type(net)}"
    )
