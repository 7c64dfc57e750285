"""LoRA on a causal language model, with the loss on the answers."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from random import Random, SystemRandom
from typing import Any, cast

import torch
from peft import LoraConfig, get_peft_model
from torch.utils.checkpoint import checkpoint
from transformers.pytorch_utils import Conv1D

from ..._bases import PLAIN, load_tokenizer
from ..._bases.end_token import substitute_end
from ..._bases.layers import (
    ALL_LINEAR,
    adapter_shapes,
    language_model_class,
    linear_layers,
    matching,
    skeleton,
)
from ..._bases.loss_mask import IGNORED, Tokens, stretches
from ..._bases.sizes import size_notes
from ..._bases.workload_template import workload_template
from ..._compute.fused import fuse_layers
from ..._compute.layout import TokenBatch
from ..._compute.losses import LossCap, label_and_continuation_losses, losses_and_hits
from ..._compute.packing import ScoredRow, logits_at
from ..._compute.runner import ModelRunner, runner_of
from ..._island.task import Task
from ..._protect.detectors.identifiers import Detector
from ..._protect.free_text import limit
from ..._protect.free_text.limit import within_limit, word_starts
from ..._protect.masking import identifiers
from ..._read import Sheet
from ..._read.conversations.messages import ANSWERS, CONVERSATIONS, QUESTIONS, learned
from ..._read.example import Example
from ..._read.file_sheet import FileSheet
from ..._read.text_files import read_texts, without_copies
from ..._util.progress import tracked
from ..._util.text import one_line
from ..._workload.declaration import DEFAULT_MAX_LENGTH
from ..._workload.declaration import OPTIONS as DECLARATION_OPTIONS
from ..._workload.declared import read_declared
from ..._workload.schema import check_kind, new_schema
from ...errors import FederatedError
from ..context import SiteContext
from ..loop import Replay, batches, micro_batches, trained_indexes, within_memory
from ..lora import resolve_targets
from ..public import MAX_CORRECTED_TOKENS
from ..trainer import Examples
from .declared import DeclaredExampleMaker
from .encoding import ChatEncoding
from .redaction.redactor import Redactor
from .redaction.reference import ask_base

# Only the built-in recipe applies these options, from revision 2 on.
SAFEGUARD_OPTIONS = ("mask", "redact")
BUILT_IN_OPTIONS = (*SAFEGUARD_OPTIONS, *DECLARATION_OPTIONS, "reasoning", "target_modules")


class Chat(ChatEncoding):
    """Fine-tunes a language model on conversations or on a declared task. A custom recipe can extend this class.

    Revision 1 and custom recipes prompt with the base's chat template as it is.
    """

    columns: Sequence[str] = (*CONVERSATIONS, "prompt", "completion", "text", "role", *QUESTIONS, *ANSWERS)
    recipe_revision = 2
    options = {
        "rank": 8,
        "max_length": DEFAULT_MAX_LENGTH,
        "reasoning": False,
        "load_in_4bit": False,
        "group": "",
        "mask": False,
        "redact": False,
        "target_modules": "",
        "inputs": (),
        "target": "",
        "system": "",
        "schema": "",
    }
    # With more local epochs each site overfits its own data before the updates are averaged.
    config = {"local_epochs": 1, "learning_rate": 5e-4, "batch_size": 4}
    _tuning_rate = 2e-4
    # Rows are padded until _try_packing() has found the model's own runner.
    _runner = ModelRunner()
    _redactor = Redactor(SiteContext())
    # The mean loss of each example in the last evaluation. Paired sums need no second pass with it.
    _evaluated_losses: Sequence[float] = ()

    def __init_subclass__(cls, **keywords: Any) -> None:
        super().__init_subclass__(**keywords)
        # A custom recipe counts its own revisions from 1, so that sites with an outdated copy refuse revision 2.
        if Chat in cls.__bases__ and "recipe_revision" not in vars(cls):
            cls.recipe_revision = 1

    @classmethod
    def stored_options(cls, options: Mapping[str, Any]) -> dict[str, Any]:
        stored = super().stored_options(options)
        if "schema" in stored and cls.options is Chat.options:
            stored["schema"] = new_schema(stored["schema"])
        return stored

    def __init__(self, training: Mapping[str, Any]) -> None:
        super().__init__(training)
        if not self._spec.descriptor.adapts_chat_template:
            self._refuse_built_in_options()
            return
        if task := self._spec.declaration:
            self.columns = task.columns
            check_kind(task)
        for name in (*SAFEGUARD_OPTIONS, "reasoning"):
            if not isinstance(self.given[name], bool):
                raise FederatedError(f'option "{name}" is {self.given[name]!r:.80}, but must be true or false')

    def _refuse_built_in_options(self) -> None:
        """Refuse an inherited option that would have no effect."""
        if not self.options.keys() >= Chat.options.keys():
            return
        # A subclass that adds options may give these names a meaning of its own, but it must not seem to redact.
        for name in BUILT_IN_OPTIONS if self.options is Chat.options else SAFEGUARD_OPTIONS:
            if self.given[name] != self.options[name]:
                recipe = "revision 1 of the recipe" if self.is_built_in else "a custom recipe"
                raise FederatedError(
                    f'option "{name}" is {self.given[name]!r:.80}, but {recipe} cannot apply it;'
                    ' leave it out, or create a new workload with the recipe "chat"'
                )

    def _bind_context(self, context: SiteContext) -> None:
        super()._bind_context(context)
        self._redactor = Redactor(self._site_context, bool(self.privacy), self._redactor.hidden, context.public_answers)

    def build(self) -> torch.nn.Module:
        assert self.encoder, "a base without a usable chat template fails here, before there are sites"
        net = self.load_base(language_model_class(self.folder), may_lack=lambda _: self._spec.revision == 1)
        rank, targets = self.given["rank"], self._target_layers(net)
        adapter = LoraConfig(r=rank, lora_alpha=2 * rank, target_modules=targets, task_type="CAUSAL_LM")
        # GPT-2 stores its weights transposed. PEFT would correct this setting itself, but with a warning.
        adapter.fan_in_fan_out = any(isinstance(part, Conv1D) for part in net.modules())
        adapted: Any = get_peft_model(net, adapter)
        if targets != ALL_LINEAR:
            # PEFT shortens the list to suffixes such as down_proj, which it would apply to routed experts on loading.
            adapted.active_peft_config.target_modules = targets
        adapted.to(self.device)
        if self.is_built_in and self.device != "mps":
            fuse_layers(adapted)
        return cast(torch.nn.Module, adapted)

    @cached_property
    def _skeleton(self) -> Any:
        return skeleton(language_model_class(self.folder), self.folder)

    @cached_property
    def _adapter(self) -> Mapping[str, Any] | None:
        # new_training() leaves it empty, because it does not know the base.
        return self._resolved_adapter() if self._spec.adapter == {} else self._spec.adapter

    def _resolved_adapter(self) -> dict[str, Any] | None:
        if not self._spec.descriptor.adapts_chat_template:
            return None
        net = self._skeleton
        layers = [name for name in linear_layers(net) if net.get_submodule(name) is not net.get_output_embeddings()]
        targets = resolve_targets(net, layers, self.given["target_modules"], ALL_LINEAR)
        end = substitute_end(load_tokenizer(self.folder), net, self.folder)
        return {"target_modules": targets, **({"end_token": end} if end else {})}

    def template_for(self, tokenizer: Any) -> Any:
        if not self._spec.descriptor.adapts_chat_template:
            return tokenizer.chat_template or PLAIN
        keeps_reasoning, adapter = self._keeps_reasoning, self._adapter
        try:
            return workload_template(tokenizer, keeps_reasoning, adapter)
        except Exception:
            # The encoder reports why the template fails.
            return tokenizer.chat_template

    def _target_layers(self, net: Any) -> str | list[str]:
        patterns = (self._adapter or {}).get("target_modules", [ALL_LINEAR])
        return ALL_LINEAR if patterns == [ALL_LINEAR] else matching(linear_layers(net), patterns)

    def _creation_notes(self) -> Iterator[str]:
        shapes = adapter_shapes(self._skeleton, self._target_layers(self._skeleton), self.given["rank"])
        trained = sum(shape.numel() for shape in shapes.values())
        if self._spec.correction_tokens:
            trained += self._spec.correction_tokens * self._skeleton.get_output_embeddings().weight.shape[1]
        tokens = min(self._max_length, self.context_length)
        yield from size_notes(self._skeleton, trained, int(tokens), self.given.get("load_in_4bit", False))
        if end := (self._adapter or {}).get("end_token"):
            yield f'The base model was never trained to write its template\'s end token, so answers end with "{end}".'

    def _answer_tokens(self, examples: Iterable[Any]) -> list[int]:
        """Return the tokens that a correction gets from these examples: the most frequent ones of their answers."""
        rows = (labels[1:] for example in examples for _, labels in self.sequences(example))
        counts = Counter(label for labels in rows for label in labels if label != IGNORED)
        return sorted(token for token, _ in counts.most_common(MAX_CORRECTED_TOKENS))

    def _answer_texts(self, example: Any) -> list[str]:
        talk = getattr(example, "original", example)
        return [talk[index]["content"] for index in learned(talk) if talk[index].get("content")]

    def _identifiers(self, example: Any, detector: Detector) -> dict[str, str]:
        return identifiers(example, detector)

    def _read_rows(self, path: Path, answers: Mapping[str, str]) -> Sheet:
        if self._spec.declaration:
            return read_declared(path, self.columns, answers)
        return without_copies(read_texts(path, self.columns, answers, self.cache_file))

    def examples(self, sheet: Sheet) -> Examples:
        if task := self._spec.declaration:
            return DeclaredExampleMaker(self, self._redactor, task).from_rows(sheet)
        # A declared task does without the helpdesk's rules.
        from .undeclared import UndeclaredExampleMaker

        maker = UndeclaredExampleMaker(self, self._redactor)
        return maker.from_documents(sheet) if isinstance(sheet, FileSheet) else maker.from_rows(sheet)

    def _restricted(self, sheet: Sheet, examples: Examples) -> Examples:
        # A row that waits must not be the fifth that makes a phrase frequent.
        trained, held_out = ([one.original for one in side] for side in (examples.trained, examples.held_out))
        return self._redactor.protect(self, sheet, replace(examples, trained=trained, held_out=held_out))[0]

    def split_keys(self, examples: Iterable[Any]) -> Iterable[Any]:
        return [one.key if isinstance(one, Example) else one for one in examples]

    def _prepare_steps(self, net: Any, task: Task) -> None:
        if self._redactor.drops_rare_phrases:
            ask_base(self, net, [task.data.trained[index] for index in trained_indexes(task)])

    def _redrawn(self, examples: Sequence[Any]) -> Sequence[Any]:
        return [view for talk in examples for view in self._redactor.redrawn(self, talk, SystemRandom())]

    def session_metrics(self, net: Any, task: Task) -> dict[str, float]:
        return within_memory(self, net, task.data.held_out, lambda: self._answer_metrics(net, task.data.held_out))

    def _answer_metrics(self, net: Any, examples: Sequence[Any]) -> dict[str, float]:
        """Score in one pass. Greedy decoding gives exactly an answer if each of its tokens is the likeliest one."""
        loss, answers, is_right, means = 0.0, [], [], {}
        graphed = self._runner.evaluation(net, self._memory_budget)
        for part in tracked(list(micro_batches(self, examples)), "evaluating"):
            replayed = graphed.replay(self._token_batch(part)) if graphed else None
            outputs = replayed or losses_and_hits(*self.logits_and_labels(net, part))
            # A GPU computes meanwhile.
            views = [self._redactor.evaluated(self, talk) for talk in part]
            losses, hits = (output.cpu() for output in outputs)
            for talk, scored in zip(part, self._limited_losses(losses, views), strict=True):
                loss += scored.sum().item()
                means[id(talk)] = scored.sum().item() / max(1, len(scored))
            own = [(talk, length) for talk in part for length in self._answer_lengths(talk)]
            found = hits.split([length for _, length in own])
            answers += found
            for (talk, _), answer in zip(own, found, strict=True):
                is_right.append(bool(answer.all()) and not getattr(talk, "hides_value", False))
        self._evaluated_losses = [means[id(talk)] for talk in examples]
        hits = torch.cat(answers)
        return {
            "loss": loss / len(hits),
            "num_examples": len(examples),
            "token_accuracy": int(hits.sum()) / len(hits),
            "exact_match": sum(is_right) / len(answers),
        }

    def _answer_lengths(self, talk: Any) -> list[int]:
        """Count the scored tokens of each answer. A declared task has one, in which a placeholder leaves a gap."""
        targets = [Tokens(ids[1:], labels[1:]) for ids, labels in self.sequences(talk)]
        lengths = [len(ids) for tokens in targets for is_learned, ids in stretches(tokens) if is_learned]
        return [sum(lengths)] if self._spec.declaration else lengths

    def show(self, example: Any) -> str:
        if self._redactor.drops_rare_phrases or self._spec.declaration:
            # A row's first view has its true values, and its last one the surrogates.
            example = self._redactor.redrawn(self, example, Random(0))[-1]
        return "\n".join(map(one_line, self.shown_lines(example)))

    def _before_and_after(self, example: Any) -> tuple[Sequence[str], Sequence[str]]:
        def last_exchange(talk: Sequence[Any]) -> list[str]:
            turns = [part for part in talk if part["role"] not in ("system", "developer")]
            return [str(part.get("content") or "") for part in turns[-2:]]

        drawn = self._redactor.redrawn(self, example, Random(0))[-1]
        return last_exchange(example.original if isinstance(example, Example) else example), last_exchange(drawn)

    def _try_packing(self, net: Any) -> None:
        self._runner = runner_of(net)

    def _packed_lengths(self, examples: Iterable[Any]) -> Iterator[int]:
        return self._runner.packed_lengths(scored_rows(self.sequences(talk)) for talk in examples)

    def _has_graphs(self, net: Any) -> bool:
        return self._runner.has_graphs(net)

    def _begin_replays(self, net: Any, is_isolated: bool = False) -> Replay | None:
        self._try_packing(net)
        cap = LossCap(limit.MAX_NATS, tuple(self.encoder.stop_ids))
        if (graphed := self._runner.training(net, self._memory_budget, cap, is_isolated)) is None:
            return None

        def replay(part: Sequence[Any], divisor: float) -> torch.Tensor | None:
            # A lack of memory may have turned checkpointing on since the round began.
            return None if self._memory_budget.has_checkpointing else graphed.backward(self._token_batch(part), divisor)

        return replay

    def _token_batch(self, examples: Sequence[Any]) -> TokenBatch:
        rows, firsts, barred = list[Tokens](), list[int](), list[bool]()
        for talk in examples:
            limited, is_barred = (talk.limited, talk.bars_limited) if isinstance(talk, Example) else ((), False)
            rows += (sequences := self.sequences(talk))
            firsts += word_starts(sequences, limited, len(firsts))
            barred += [is_barred] * (len(firsts) - len(barred))
        return TokenBatch(scored_rows(rows), labels_of(rows), firsts, barred)

    def make_optimizer(self, net: Any, learning_rate: float, examples: int) -> torch.optim.Optimizer:
        trained = [parameter for parameter in net.parameters() if parameter.requires_grad]
        # The default takes many more operations for an adapter's hundreds of small tensors.
        return torch.optim.AdamW(trained, learning_rate, fused=self.device != "mps" or None)

    def _logit_bytes(self, net: Any) -> int:
        # The logits and their log-softmax, both in float32.
        return 8 * len(net.get_output_embeddings().weight)

    def example_losses(self, net: Any, examples: Sequence[Any]) -> torch.Tensor:
        logits, labels = self.logits_and_labels(net, examples)
        if any(isinstance(talk, Example) and any(talk.limited) for talk in examples):
            losses, continuations = label_and_continuation_losses(logits, labels, self.encoder.stop_ids)
        else:
            losses, continuations = torch.nn.functional.cross_entropy(logits, labels, reduction="none"), None
        parts = self._limited_losses(losses, examples, continuations)
        return torch.stack([part.sum() / max(1, len(part)) for part in parts])

    def _limited_losses(
        self, losses: torch.Tensor, examples: Sequence[Any], continuations: torch.Tensor | None = None
    ) -> Iterator[torch.Tensor]:
        """Split the losses of the scored tokens by example, and cap those of the words that redaction limits."""
        sizes = [int(self.example_weight(talk)) for talk in examples]
        by_example = [None] * len(sizes) if continuations is None else continuations.split(sizes)
        for talk, part, own in zip(examples, losses.split(sizes), by_example, strict=True):
            yield within_limit(part, self.sequences(talk), talk, own) if isinstance(talk, Example) else part

    def logits_and_labels(self, net: Any, examples: Sequence[Any]) -> tuple[torch.Tensor, torch.Tensor]:
        rows = [tokens for messages in examples for tokens in self.sequences(messages)]
        if (logits := self._runner.packed_logits(net, scored_rows(rows))) is None:
            logits = self._padded_logits(net, examples)
        return logits, torch.tensor(labels_of(rows), dtype=torch.long, device=self.device)

    def _padded_logits(self, net: Any, examples: Sequence[Any]) -> torch.Tensor:
        """Return the logits of padded rows. A micro-batch that was sized for packing is computed in parts."""

        def forward(ids: torch.Tensor, mask: torch.Tensor, needed: torch.Tensor) -> torch.Tensor:
            with self.autocast():
                return logits_at(net, needed, input_ids=ids, attention_mask=mask, use_cache=False).float()

        size = len(next(micro_batches(self, examples)) if self.is_built_in else examples)
        if size == len(examples):
            return forward(*self._padded_inputs(examples))
        # Without checkpointing, the activations of all parts would stay until the backward pass.
        parts = map(self._padded_inputs, batches(examples, size))
        return torch.cat([checkpoint(forward, *inputs, use_reentrant=False) for inputs in parts])

    def _padded_inputs(self, examples: Sequence[Any]) -> tuple[torch.Tensor, torch.Tensor, torch.Tensor]:
        """Return the tokens, their attention mask, and the indexes of those whose logits are needed."""
        rows = [tokens for messages in examples for tokens in self.sequences(messages)]
        ids = padded([one.ids for one in rows], self.tokenizer.pad_token_id or 0).to(self.device)
        mask = padded([[1] * len(one.ids) for one in rows], 0).to(self.device)
        # The logits at one position predict the token at the next.
        targets = padded([[*one.labels[1:], IGNORED] for one in rows], IGNORED)
        return ids, mask, (targets != IGNORED).flatten().nonzero()[:, 0].to(self.device)


def scored_rows(sequences: Iterable[Tokens]) -> list[ScoredRow]:
    """Return the sequences that have a loss. The logits at one position predict the token at the next."""
    found = [(ids, [at for at, label in enumerate(labels[1:]) if label != IGNORED]) for ids, labels in sequences]
    return [ScoredRow.of(ids, positions) for ids, positions in found if positions]


def labels_of(sequences: Iterable[Tokens]) -> list[int]:
    return [label for one in sequences for label in one.labels[1:] if label != IGNORED]


def padded(rows: Sequence[Sequence[int]], value: int) -> torch.Tensor:
    width = max(map(len, rows))
    return torch.tensor([[*row, *[value] * (width - len(row))] for row in rows])
