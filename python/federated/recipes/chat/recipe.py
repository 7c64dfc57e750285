"""LoRA on a causal language model, with the loss on the answers."""

from __future__ import annotations

import hashlib
import math
import re
from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from random import Random, SystemRandom
from typing import Any, cast
from weakref import WeakKeyDictionary

import torch
from peft import LoraConfig, get_peft_model
from torch.utils.checkpoint import checkpoint

from ..._bases import PLAIN, load_tokenizer
from ..._bases.end_token import substitute_end
from ..._bases.layers import (
    ALL_LINEAR,
    adapter_shapes,
    language_model_class,
    linear_layers,
    load_config,
    matching,
    skeleton,
)
from ..._bases.sizes import size_notes
from ..._bases.workload_template import workload_template
from ..._data import Sheet
from ..._data.conversations.formats import ANSWERS, CONVERSATIONS, QUESTIONS, conversations
from ..._data.conversations.messages import Message, learned, problem, with_system
from ..._data.file_sheet import FileSheet
from ..._data.identifiers import Detector
from ..._data.sheet import GROUP
from ..._data.text_files import CONTENT, read_texts, without_copies
from ..._models.task import Task
from ..._text import one_line
from ..._version import is_older
from ...errors import FederatedError
from ..loop import batches, micro_batches, within_memory
from ..lora import resolve_targets
from ..recipe import Examples, Recipe
from .fused import fuse_layers
from .mask import IGNORED, Encoder, Tokens, Unlearnable, stretches
from .packing import ScoredRow, UnpackableError, logits_at, packed_lengths, packed_logits
from .packing_trial import max_packed_length
from .passages import passages_of
from .redaction.authors import author_names
from .redaction.copies import origins
from .redaction.masking import MaskedTalk, masked, masking_notes
from .redaction.rule import Redaction, rule_notes
from .report import notes_on, system_notes

GREETING = "Conversations whose opening greeting is skipped, because the base model's chat template does not allow it"
CUT = "Conversations that are too long, and keep only the answers that fit"
# The length of a conversation is checked after this many answers, and again whenever their number has doubled.
FIRST_ANSWERS = 16
# The result of each model's trial, which the recipes of all members share.
MAX_PACKED_LENGTHS = WeakKeyDictionary[Any, float]()


class Chat(Recipe):
    """Revision 1, and the class to extend. It prompts with the base's chat template as it is."""

    columns = (*CONVERSATIONS, "prompt", "completion", "text", "role", *QUESTIONS, *ANSWERS)
    options = {"rank": 8, "longest": 512, "group": ""}
    config = {"local_epochs": 3, "learning_rate": 5e-4, "batch_size": 8}
    # Rows up to this length are packed. _try_packing() sets it.
    _max_packed_length: float = 0

    @cached_property
    def tokenizer(self) -> Any:
        """Once the file is known to be right: the base may have to be downloaded for it."""
        found = load_tokenizer(self.folder)
        found.chat_template = self.template_for(found)
        return found

    def template_for(self, tokenizer: Any) -> Any:
        return tokenizer.chat_template or PLAIN

    @cached_property
    def encoder(self) -> Encoder:
        """Refuses a base whose chat template would put the loss anywhere but on the answers."""
        tokenizer = self.tokenizer
        try:
            encoder = Encoder(tokenizer, self.given.get("reasoning", True))
            encoder.verify()
        except Exception as error:
            raise FederatedError(
                f'the chat template of "{self.training["base"]["name"]}" cannot be used for training: {error}.'
                " Choose another base model, or a copy of this one with a different chat_template.jinja"
            ) from None
        return encoder

    def build(self) -> torch.nn.Module:
        assert self.encoder, "a base without a usable chat template fails here, before there are sites"
        net = self.load_base(language_model_class(self.folder), may_lack=lambda _: self.recipe_revision == 1)
        rank, targets = self.given["rank"], self._target_layers(net)
        adapter = LoraConfig(r=rank, lora_alpha=2 * rank, target_modules=targets, task_type="CAUSAL_LM")
        adapted: Any = get_peft_model(net, adapter)
        if targets != ALL_LINEAR:
            # PEFT shortens the list to suffixes such as down_proj, which it would apply to routed experts on loading.
            adapted.active_peft_config.target_modules = targets
        if self.is_built_in and self.device == "cpu":
            fuse_layers(adapted)
        return cast(torch.nn.Module, adapted.to(self.device))

    @cached_property
    def _skeleton(self) -> Any:
        return skeleton(language_model_class(self.folder), self.folder)

    @cached_property
    def _adapter(self) -> Mapping[str, Any] | None:
        # new_training() leaves it empty, because it does not know the base.
        return self._resolved_adapter() if self._spec.adapter == {} else self._spec.adapter

    def _target_layers(self, net: Any) -> str | list[str]:
        patterns = (self._adapter or {}).get("target_modules", [ALL_LINEAR])
        return ALL_LINEAR if patterns == [ALL_LINEAR] else matching(linear_layers(net), patterns)

    def _creation_notes(self) -> Iterator[str]:
        shapes = adapter_shapes(self._skeleton, self._target_layers(self._skeleton), self.given["rank"])
        trained = sum(shape.numel() for shape in shapes.values())
        tokens = min(self.given.get("longest") or self.given["max_length"], self.context_length)
        yield from size_notes(self._skeleton, trained, int(tokens), self.given.get("load_in_4bit", False))

    def _trial_examples(self) -> Sequence[Any]:
        question = {"role": "user", "content": "Is it here?"}
        talks = [[question, {"role": "assistant", "content": text}] for text in ("Yes.", "No, not yet.")]
        return [talk for talk in talks if self.example_length(talk) <= self.context_length]

    @property
    def _redacts(self) -> bool:
        return self._site_redacts or (self.is_built_in and self.given.get("redact") is True)

    @property
    def _masks(self) -> bool:
        return self._redacts or self._site_masks or (self.is_built_in and self.given.get("mask") is True)

    @property
    def _drops_rare_phrases(self) -> bool:
        """Under record-level privacy the rule is off for updates, because it depends on other rows."""
        return self._redacts and (self._redacts_tuning if self._is_tuning else not self.privacy)

    def _read_rows(self, path: Path, answers: Mapping[str, str]) -> Sheet:
        if not self.is_built_in:
            return super()._read_rows(path, answers)
        return without_copies(read_texts(path, self.columns, answers, self.cache_file))

    def _document_examples(self, sheet: FileSheet) -> Examples:
        """Split whole documents into the two sides, and then each document into passages."""
        if self.privacy and not self.protects_persons:
            raise FederatedError("with epsilon, documents need a workload with --group path, which protects each one")

        def talk(text: str) -> list[Any]:
            return [{"role": "text", "content": text}]

        def is_too_long(text: str) -> bool:
            self.encoded.clear()
            return bool(re.match(r"\d+ tokens", self._masked_problem(talk(text)) or ""))

        texts = {line: row[CONTENT] for line, row in sheet.rows if row[CONTENT]}
        parts = {text: [*map(talk, passages_of(text, is_too_long))] for text in texts.values()}
        whole = self.hold_out(sheet, texts, {line: "no text" for line, _ in sheet.rows if line not in texts})
        line_of = {text: line for line, text in texts.items()}
        lines = [line_of[text] for text in whole.trained for _ in parts[text]]
        sides = (whole.trained, whole.groups), (whole.held_out, whole.held_out_groups)
        whole.trained, whole.held_out = (
            [self._stored(one) for text in side for one in parts[text]] for side, _ in sides
        )
        whole.groups, whole.held_out_groups = (
            [group for text, group in zip(*side, strict=True) for _ in parts[text]] for side in sides
        )
        talks = [one for own in parts.values() for one in own]
        notes = [f"The documents are learned as {len(talks):,} passages."]
        notes += masking_notes(talks, self._detector, self._masks, self._redacts)
        whole.note = "\n".join([*notes, *self._count_phrases(sheet, whole, lines)])
        return whole

    def examples(self, sheet: Sheet) -> Examples:
        if isinstance(sheet, FileSheet):
            return self._document_examples(sheet)
        # Without a salt, this is a site of version 0.3.0 or a program of the user's own.
        tidies = self._tidies and self.is_built_in and self.split_salt is not None
        if self.is_built_in:
            # A sheet is read again for a session with privacy, and a column that seems taken would be passed over.
            sheet.found.clear()
        person = self.group_column(sheet) if self.protects_persons else None
        read, left_out = conversations(sheet, person, bool(self.privacy), tidies, self._layout)
        if tidies and self._layout is None:
            sheet.refuse_unused_answers(sheet.refusals)
        self.encoded.clear()
        found, keys, remarks = {}, {}, Counter[str]()
        for line, talk in read.items():
            try:
                found[line], changes = self._fitted(with_system(list(talk), self._system), tidies)
            except Unlearnable as reason:
                left_out[line] = str(reason)
                continue
            remarks.update(changes)
            key = talk.split_key if tidies else talk.uncorrected
            keys[line] = (GREETING in changes and without_greeting(key)) or key
        # Neither masking nor a correction moves a conversation to the other side of the split.
        examples, line_of = self.hold_out(sheet, keys, left_out), {id(keys[line]): line for line in found}
        lines = [line_of[id(key)] for key in examples.trained]
        examples.trained, examples.held_out = (
            [self._stored(found[line_of[id(key)]]) for key in side] for side in (examples.trained, examples.held_out)
        )
        reads_authors = self._drops_rare_phrases and sheet.answers.get("author") != "none"
        notes = list(notes_on(sheet, list(found.values()), self.encoder, remarks, reads_authors))
        notes += system_notes(read.values()) if self._system else ()
        notes += masking_notes(found.values(), self._detector, self._masks, self._redacts) if self.is_built_in else ()
        examples.note = "\n".join([*notes, *self._count_phrases(sheet, examples, lines)])
        return examples

    def _count_phrases(self, sheet: Sheet, examples: Examples, lines: Sequence[int]) -> list[str]:
        """Give the examples the counts of their training rows, and return the consent screen's lines on them."""
        if not self._drops_rare_phrases:
            return ["Rare phrases are learned too, because the noise protects them."] if self._redacts else []
        talks = examples.trained
        sources, column = origins(sheet, [talk.original for talk in (*talks, *examples.held_out)], lines)
        sources += [list(examples.groups)] if examples.groups else []
        are_documents = all(talk[0]["role"] == "text" for talk in talks)
        authors = None if are_documents else author_names(sheet, (talk.original for talk in talks), self._tidies)
        # A site's own model may sign with the site's names.
        names = set[str]().union(*authors.values()) if authors and not self._is_tuning else set[str]()
        redaction = Redaction(self.encoder, talks, sources, names, self._detector.keep)
        # A fold of a cross-validation also trains on held-out rows.
        for talk in (*talks, *examples.held_out):
            talk.redaction = redaction
            # Evaluation must not expect the names, or a model would look worse the better it learns to omit them.
            if names and not self.length_problem(unsigned := redaction.substitution.without_own_names(talk)):
                talk[:] = unsigned
        unit = "persons" if sheet.found.get(GROUP) else "documents" if are_documents else "conversations"
        return [*rule_notes(redaction.learned_share, unit, authors, column)]

    def _fitted(self, messages: list[Any], cuts: bool) -> tuple[list[Any], list[str]]:
        """Return as much of a conversation as the base can learn, and the remarks on what it has lost."""
        if why := problem(messages):
            raise Unlearnable(why)
        forms = [(messages, list[str]())]
        forms += [(shorter, [GREETING])] if (shorter := without_greeting(messages)) else []
        reasons = []
        for form, remarks in forms:
            reasons.append(self._masked_problem(form))
            if not reasons[-1]:
                return form, remarks
        for (form, remarks), reason in zip(forms, reasons, strict=True):
            ends = learned(form) if cuts and re.match(r"\d+ tokens", reason or "") else []
            if count := bisect_left(ends, True, key=lambda end: bool(self._masked_problem(form[: end + 1]))):
                return form[: ends[count - 1] + 1], [*remarks, CUT]
        raise Unlearnable(str(reasons[0]))

    def _masked_problem(self, messages: list[Any]) -> str | None:
        # Each answer has a prompt of its own, so encoding all of a long conversation would take quadratic time.
        ends, count = learned(messages), FIRST_ANSWERS
        while count < len(ends):
            if reason := self.length_problem(messages[: ends[count - 1] + 1]):
                return re.sub(r"^\d+ tokens", r"\g<0> or more", reason)
            count *= 2
        return self.length_problem(messages) or (self.length_problem(self._stored(messages)) if self._masks else None)

    def _stored(self, messages: list[Any]) -> list[Any]:
        """Mask with fixed surrogates, so that the evaluations of different rounds can be compared."""
        return masked(messages, self._detector, Random(0)) if self._masks else messages

    def _redrawn(self, examples: Sequence[Any]) -> Sequence[Any]:
        return [self._redrawn_talk(talk, SystemRandom()) if isinstance(talk, MaskedTalk) else talk for talk in examples]

    def _redrawn_talk(self, talk: MaskedTalk, random: Random) -> MaskedTalk:
        drawn = masked(talk.original, self._detector, random, self._hidden)
        if self._drops_rare_phrases:
            assert talk.redaction, "examples() counts the phrases"
            drawn = talk.redaction.apply(drawn, random)
        if drawn.tokens or drawn != talk:
            # A surrogate can have a few more tokens than the one whose length was checked.
            end = None if math.isinf(self.context_length) else int(self.context_length)
            drawn.tokens = [Tokens(ids[:end], labels[:end]) for ids, labels in drawn.tokens or self.encode(drawn)]
        return drawn

    def session_metrics(self, net: Any, task: Task) -> dict[str, float]:
        if not self.is_built_in:
            return super().session_metrics(net, task)
        return within_memory(self, net, task.data.held_out, lambda: self._answer_metrics(net, task.data.held_out))

    def _answer_metrics(self, net: Any, examples: Sequence[Any]) -> dict[str, float]:
        """Score in one pass. Greedy decoding gives exactly an answer if each of its tokens is the likeliest one."""
        loss, answers = 0.0, []
        for part in micro_batches(self, examples):
            logits, labels = self.logits_and_labels(net, part)
            loss += torch.nn.functional.cross_entropy(logits, labels, reduction="sum").item()
            targets = [Tokens(ids[1:], own[1:]) for talk in part for ids, own in self.sequences(talk)]
            lengths = [len(ids) for tokens in targets for is_learned, ids in stretches(tokens) if is_learned]
            answers += (logits.argmax(1) == labels).cpu().split(lengths)
        hits = torch.cat(answers)
        return {
            "loss": loss / len(hits),
            "num_examples": len(examples),
            "token_accuracy": int(hits.sum()) / len(hits),
            "exact_match": sum(bool(answer.all()) for answer in answers) / len(answers),
        }

    def length_problem(self, messages: Any) -> str | None:
        """Why the base cannot learn a conversation. An answer is never truncated."""
        try:
            length = max(len(one.ids) for one in self.sequences(messages))
        except Unlearnable as error:
            return str(error)
        limit = self.given.get("longest") or self.given["max_length"]
        if self.context_length < min(length, limit):
            return f"{length} tokens, but the base model's context length is {self.context_length}"
        return f"{length} tokens, but the workload's option max_length is {limit}" if length > limit else None

    @cached_property
    def context_length(self) -> float:
        with suppress(FederatedError, AttributeError):
            return int(load_config(self.folder).get_text_config().max_position_embeddings)
        return float("inf")

    @cached_property
    def encoded(self) -> dict[bytes, list[Tokens]]:
        """By a digest of the conversation, since a subclass may change its examples."""
        return {}

    def sequences(self, messages: list[Message]) -> list[Tokens]:
        """The tokens and labels of a conversation. It is tokenised once."""
        if isinstance(messages, MaskedTalk) and messages.tokens:
            return messages.tokens
        key = hashlib.sha256(repr(messages).encode()).digest()
        if key not in self.encoded:
            is_replaced = type(self).tokens is not Chat.tokens
            self.encoded[key] = [Tokens.of(*self.tokens(messages))] if is_replaced else self.encode(messages)
        return self.encoded[key]

    def encode(self, messages: list[Message]) -> list[Tokens]:
        return self.encoder.sequences(messages, lambda context: self.render(context, True))

    def tokens(self, messages: list[Message]) -> tuple[list[int], list[int]]:
        """The tokens and labels of the sequence with the last answer. With most templates it has all answers."""
        ids, labels = self.encode(messages)[-1]
        return list(ids), list(labels)

    def render(self, messages: list[Message], asks: bool) -> list[int]:
        return self.encoder.ids(self.encoder.text(messages, asks))

    def show(self, example: Any) -> str:
        if self._drops_rare_phrases:
            example = self._redrawn_talk(example, Random(0))
        return "\n".join(map(one_line, self.shown_lines(example)))

    def shown_lines(self, example: Any) -> Iterator[str]:
        sequences = self.sequences(example)
        for number, tokens in enumerate(sequences, 1):
            if len(sequences) > 1:
                yield f"(sequence {number} of {len(sequences)})"
            parts = [(is_learned, self.tokenizer.decode(ids)) for is_learned, ids in stretches(tokens)]
            yield from "".join(f"⟦{text}⟧" if is_learned else text for is_learned, text in parts).split("\n")
        yield "(The loss covers only the text between ⟦ and ⟧.)"

    def example_length(self, example: Any) -> int:
        """With the padding of its sequences."""
        sequences = self.sequences(example)
        return max(1, len(sequences) * max(len(one.ids) for one in sequences))

    def example_weight(self, example: Any) -> float:
        """The number of tokens that are learned, so that each token counts the same."""
        return sum(len(labels) - 1 - labels[1:].count(IGNORED) for _, labels in self.sequences(example))

    def _try_packing(self, net: Any) -> None:
        # A subclass may compute its loss on padded rows, and needs micro-batches that suit them.
        if self.is_built_in and net not in MAX_PACKED_LENGTHS:
            with self.autocast():
                MAX_PACKED_LENGTHS[net] = max_packed_length(net, self.device)
        self._max_packed_length = MAX_PACKED_LENGTHS[net] if self.is_built_in else 0

    def _packed_lengths(self, examples: Iterable[Any]) -> Iterator[int]:
        if not self._max_packed_length:
            return iter(())
        return packed_lengths((scored_rows(self.sequences(talk)) for talk in examples), self._max_packed_length)

    def make_optimizer(self, net: Any, learning_rate: float, examples: int) -> torch.optim.Optimizer:
        trained = [parameter for parameter in net.parameters() if parameter.requires_grad]
        # On a CPU the default takes ten operations for each of an adapter's hundreds of small tensors.
        return torch.optim.AdamW(trained, learning_rate, fused=(self.is_built_in and self.device == "cpu") or None)

    def _logit_bytes(self, net: Any) -> int:
        # The logits and their log-softmax, both in float32.
        return 8 * len(net.get_output_embeddings().weight)

    def loss(self, net: Any, conversations: list[Any]) -> torch.Tensor:
        """The mean over all learned tokens."""
        losses = self.conversation_losses(net, conversations)
        weights = losses.new_tensor([self.example_weight(messages) for messages in conversations])
        return losses @ weights / weights.sum()

    def example_losses(self, net: Any, examples: Sequence[Any]) -> torch.Tensor:
        if type(self).loss is not Chat.loss:
            # A subclass written for version 0.3.0 has replaced the mean loss.
            return self.loss(net, list(examples)).expand(len(examples))
        return self.conversation_losses(net, examples)

    def conversation_losses(self, net: Any, examples: Sequence[Any]) -> torch.Tensor:
        losses = torch.nn.functional.cross_entropy(*self.logits_and_labels(net, examples), reduction="none")
        parts = losses.split([int(self.example_weight(messages)) for messages in examples])
        return torch.stack([part.sum() / max(1, len(part)) for part in parts])

    def logits_and_labels(self, net: Any, examples: Sequence[Any]) -> tuple[torch.Tensor, torch.Tensor]:
        rows = [tokens for messages in examples for tokens in self.sequences(messages)]
        labels = [label for one in rows for label in one.labels[1:] if label != IGNORED]
        if (logits := self._packed_logits(net, scored_rows(rows))) is None:
            logits = self._padded_logits(net, examples)
        return logits, torch.tensor(labels, dtype=torch.long, device=self.device)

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
        """Return the tokens, their attention mask, and a mask of the positions whose logits are needed."""
        rows = [tokens for messages in examples for tokens in self.sequences(messages)]
        ids = padded([one.ids for one in rows], self.tokenizer.pad_token_id or 0).to(self.device)
        mask = padded([[1] * len(one.ids) for one in rows], 0).to(self.device)
        # The logits at one position predict the token at the next.
        targets = padded([[*one.labels[1:], IGNORED] for one in rows], IGNORED).to(self.device)
        return ids, mask, targets != IGNORED

    def _packed_logits(self, net: Any, rows: Sequence[ScoredRow]) -> torch.Tensor | None:
        """Return the rows' logits from one packed sequence, or None if they must be padded instead."""
        if not rows or not any(packed_lengths([rows], self._max_packed_length)):
            return None
        # Small blocks of attention skip more masked tokens, but a GPU prefers few large operations.
        block_size = 64 if self.device == "cpu" else 512
        try:
            with self.autocast():
                return packed_logits(net, rows, block_size, self.device).float()
        except UnpackableError:
            # The model treats long sequences differently from those of the trial.
            self._max_packed_length = MAX_PACKED_LENGTHS[net] = 0
            return None


class ChatRevision2(Chat):
    """Its generation prompt ends where the answer begins, and a base without a template gets a better one."""

    recipe_revision = 2
    options = {
        "rank": 8,
        "max_length": 512,
        "reasoning": False,
        "load_in_4bit": False,
        "group": "",
        "mask": False,
        "redact": False,
        "target_modules": "",
    }
    # With more local epochs each site overfits its own data before the updates are averaged.
    config = {"local_epochs": 1, "learning_rate": 5e-4, "batch_size": 4}

    @classmethod
    def stored_options(cls, options: Mapping[str, Any]) -> dict[str, Any]:
        """Leave out mask=false and redact=false, which older sites would refuse."""
        stored = super().stored_options(options)
        return {name: one for name, one in stored.items() if name not in ("mask", "redact") or one is not False}

    def __init__(self, training: Mapping[str, Any]) -> None:
        super().__init__(training)
        for name in ("mask", "redact") if self.options is ChatRevision2.options else ():
            if (value := self.given[name]) is not False and not (value is True and self.is_built_in):
                allowed = "true or false" if self.is_built_in else "false in a custom recipe"
                raise FederatedError(f'option "{name}" is {value!r:.80}, but must be {allowed}')
        self._detector = Detector(is_sparing=self._redacts)

    def template_for(self, tokenizer: Any) -> Any:
        if not isinstance(self.given["reasoning"], bool):
            raise FederatedError(f'option "reasoning" is {self.given["reasoning"]!r:.80}, but must be true or false')
        adapter = self._adapter
        try:
            return workload_template(tokenizer, self.given["reasoning"], adapter)
        except Exception:
            # The encoder reports why the template fails.
            return tokenizer.chat_template

    def _resolved_adapter(self) -> dict[str, Any] | None:
        net = self._skeleton
        layers = [name for name in linear_layers(net) if net.get_submodule(name) is not net.get_output_embeddings()]
        targets = resolve_targets(net, layers, self.given.get("target_modules", ""), ALL_LINEAR)
        end = substitute_end(load_tokenizer(self.folder), net, self.folder)
        return {"target_modules": targets, **({"end_token": end} if end else {})}

    def _creation_notes(self) -> Iterator[str]:
        template = self.encoder.tokenizer.chat_template
        yield from super()._creation_notes()
        if end := (self._adapter or {}).get("end_token"):
            yield f'The base was never trained to write its template\'s end token, so answers end with "{end}".'
        if not is_older(release := self.training.get("requires_fed", "0.3.0"), "0.6.0"):
            yield f"Sites need fed {release} or later."
        elif template != workload_template(load_tokenizer(self.folder), self.given["reasoning"]):
            yield (
                "Sites before fed 0.6.0 can join, but mishandle this base's reasoning, tool calls or end token."
                " Ask them to update."
            )


def without_greeting(messages: list[Any]) -> list[Any] | None:
    """For templates that insist on a question first. None if the conversation begins with one."""
    roles = [part.get("role") if isinstance(part, dict) else None for part in messages]
    first = roles.index("user") if "user" in roles else 0
    if "assistant" not in roles[:first]:
        return None
    kept = [part for index, part in enumerate(messages) if index >= first or roles[index] != "assistant"]
    tools = {"tools": messages[0]["tools"]} if roles[0] and "tools" in messages[0] else {}
    return [{**kept[0], **tools}, *kept[1:]] if tools else kept


def scored_rows(sequences: Iterable[Tokens]) -> list[ScoredRow]:
    """Return the sequences that have a loss. The logits at one position predict the token at the next."""
    found = [(ids, [at for at, label in enumerate(labels[1:]) if label != IGNORED]) for ids, labels in sequences]
    return [ScoredRow.of(ids, positions) for ids, positions in found if positions]


def padded(rows: Sequence[Sequence[int]], value: int) -> torch.Tensor:
    width = max(map(len, rows))
    return torch.tensor([[*row, *[value] * (width - len(row))] for row in rows])
