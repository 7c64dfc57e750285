"""The recipe `text`."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import cached_property, partial
from typing import Any, ClassVar

import torch
from torch import Tensor

from ..._bases import load, load_tokenizer
from ..._bases.layers import ALL_LINEAR, adapter_shapes, linear_layers, load_config, matching, skeleton
from ..._bases.sizes import size_notes
from ..._read.split import Examples
from ...errors import FederatedError
from ..classifier import Classifier, Network
from ..classifier.head import Head, PlainHead
from ..classifier.public_head import PublicHead, PublicPlainHead
from ..lora import resolve_targets
from .encoder import added_modules, added_patterns, is_added, own_pooling, pass_embedding, set_pooling
from .rare_words import Vocabulary
from .texts import MAX_LENGTH, TextRecipe, length_note

# DP-SGD from a public start takes this learning rate, and this share of the usual clip norm: its errors are smaller.
PUBLIC_RATE, PUBLIC_CLIP_SHARE = 0.0075, 0.5


class TextClassifier(TextRecipe, Classifier):
    """A head on the embeddings of a text encoder."""

    recipe_revision = 3
    options: ClassVar[Mapping[str, Any]] = {
        "labels": None,
        "rank": 0,
        "max_length": MAX_LENGTH,
        "pooling": "",
        "load_in_4bit": False,
        "positive": "",
        "group": "",
        "multi_label": False,
        "target_modules": "",
    }

    def __init__(self, training: Mapping[str, Any]) -> None:
        super().__init__(training)
        if self.given["pooling"] not in ("", "mean", "cls"):
            raise FederatedError(f'option "pooling" is {self.given["pooling"]!r:.80}, but must be mean or cls')
        self.lengths: dict[str, int] = {}
        if self.spec.public_examples:
            clip_norm = PUBLIC_CLIP_SHARE * self.private_training["clip_norm"]
            vars(self)["private_training"] = {"learning_rate": PUBLIC_RATE, "clip_norm": clip_norm}

    def resolved_options(self) -> dict[str, Any]:
        return {"pooling": self.given["pooling"] or own_pooling(self.folder)}

    @cached_property
    def base_config(self) -> Any:
        # The model without a base needs no transformers, which takes seconds to import.
        import transformers

        config = load_config(self.folder)
        if type(config) not in transformers.MODEL_FOR_SEQUENCE_CLASSIFICATION_MAPPING:
            raise FederatedError(
                f"transformers {transformers.__version__} has no text classifier for models of the type"
                f' "{config.model_type}", so nobody could load an export. Choose a text encoder, such as'
                ' sentence-transformers/all-MiniLM-L6-v2, or use the recipe "chat" with the labels as answers'
            )
        return config

    def _skeleton(self) -> tuple[Any, list[str]]:
        """Return the classifier without its weights, and the linear layers that come from the base."""
        from transformers import AutoModelForSequenceClassification

        assert self.base_config, "a base without a classifier is refused here"
        net = skeleton(AutoModelForSequenceClassification, self.folder)
        return net, [name for name in linear_layers(net) if not is_added(name, None)]

    @property
    def _targets(self) -> list[str]:
        stored = (self.spec.adapter or {}).get("target_modules", [ALL_LINEAR])
        return ["*"] if stored == [ALL_LINEAR] else stored

    def resolved_adapter(self) -> dict[str, Any] | None:
        if not self.given["rank"]:
            return None
        net, layers = self._skeleton()
        return {"target_modules": resolve_targets(net, layers, self.given.get("target_modules", ""), layers)}

    def creation_notes(self) -> Iterator[str]:
        if self.given["rank"]:
            net, layers = self._skeleton()
            shapes = adapter_shapes(net, matching(layers, self._targets), self.given["rank"])
            trained = sum(shape.numel() for shape in shapes.values())
            yield from size_notes(net, trained, self.given["max_length"], self.given["load_in_4bit"])
            yield "The classifier's head adds to the update."

    def trial_examples(self) -> Sequence[Any]:
        label = (0,) * len(self.class_names) if self.is_multi_label else 0
        return [("Where is my parcel?", label), ("Thanks.", label)]

    @cached_property
    def tokenizer(self) -> Any:
        """As it is exported: it pads, and truncates to the length that is trained."""
        tokenizer = load_tokenizer(self.folder)
        tokenizer.pad_token = tokenizer.pad_token or tokenizer.eos_token or tokenizer.unk_token
        if tokenizer.pad_token is None:
            raise FederatedError(f"the tokenizer in {self.folder} has no padding token; choose another base model")
        tokenizer.padding_side = "right"
        tokenizer.model_max_length = min(self.given["max_length"], tokenizer.model_max_length, self.positions())
        if tokenizer.model_max_length <= tokenizer.num_special_tokens_to_add():
            raise FederatedError(
                f"max_length is {tokenizer.model_max_length}, which leaves no room for text besides the special tokens"
            )
        return tokenizer

    def positions(self) -> int:
        """The most tokens that the base takes. RoBERTa and its relatives number them from 2."""
        limit = getattr(self.base_config, "max_position_embeddings", None) or self.given["max_length"]
        return int(limit - 2 if limit % 8 == 2 else limit)

    @property
    def preprocessor(self) -> Any:
        return self.tokenizer

    def network(self, for_export: bool) -> Network:
        from transformers import AutoModelForSequenceClassification

        config = self.labelled_config()
        config.pad_token_id = config.get_text_config().pad_token_id = self.tokenizer.pad_token_id
        mean_layer = set_pooling(config, self.resolved_options()["pooling"] == "mean")
        options = {
            "config": config,
            "ignore_mismatched_sizes": True,
            "may_lack": lambda name: is_added(name, mean_layer),
            "unquantized": added_patterns(mean_layer),
        }
        kind = AutoModelForSequenceClassification
        classifier = load(kind, self.folder, **options) if for_export else self.load_base(kind, True, **options)
        offset, scale = pass_embedding(classifier, mean_layer)
        private, ordinary = (PublicPlainHead, PublicHead) if self.spec.public_examples else (PlainHead, Head)
        head = private if self.spec.privacy else partial(ordinary, statistics=self.statistics)
        added = added_modules(classifier, mean_layer)
        return Network(classifier, offset, scale, added, head, self.given["rank"], self._targets)

    def learn_public(self, net: Any, examples: Examples) -> None:
        with torch.no_grad():
            embeddings = self.embed(net.eval(), examples.trained)
            net.head.public.fit(embeddings, self.truth(examples.trained), net.head.has_bias)

    def retain(self, texts: Collection[str]) -> None:
        self.embeddings = {text: known for text, known in self.embeddings.items() if text in texts}
        self.lengths.clear()

    def notes(self, examples: Examples) -> Iterator[str]:
        texts = [text for text, _ in (*examples.trained, *examples.held_out)]
        yield length_note(self.tokenizer, texts, self.tokenizer.model_max_length)

    def _redacted(self, text: str, vocabulary: Vocabulary) -> str:
        return vocabulary.redacted(text)

    def encode(self, inputs: Sequence[str]) -> Mapping[str, Tensor]:
        tokens = self.tokenizer(list(inputs), truncation=True, padding=True, return_tensors="pt")
        return dict(tokens.to(self.device))

    def input_length(self, given: str) -> int:
        if given not in self.lengths:
            self.lengths[given] = max(1, len(self.tokenizer(given, truncation=True)["input_ids"]))
        return self.lengths[given]
