"""Generates with continuous batching: a waiting row takes the place of a finished one at once."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Iterator, Sequence

from torch import Tensor
from transformers import DynamicCache, DynamicLayer, RepetitionPenaltyLogitsProcessor

from ..graphs import MismatchError
from ..model import LanguageModel
from .choice import append_tokens, with_sampling
from .drafts import AnswerDraft
from .padded import padded
from .running import is_rounding, running

# These generation settings are applied here, or have no effect on greedy decoding. Any other one needs generate().
KNOWN_SETTINGS = {
    "bos_token_id", "eos_token_id", "pad_token_id", "repetition_penalty", "max_length", "max_new_tokens",
    "do_sample", "temperature", "top_k", "top_p", "min_p", "use_cache", "cache_implementation",
    "output_attentions", "output_hidden_states", "transformers_version", "_from_model_config",
}  # fmt: skip


def has_known_settings(net: LanguageModel) -> bool:
    """Tell whether the next token depends only on the tokens so far, and not on where the prompt has ended."""
    return not net.config.is_encoder_decoder and net.generation_config.to_diff_dict().keys() <= KNOWN_SETTINGS


def has_plain_decoding(net: LanguageModel) -> bool:
    """Rule out what a short trial cannot see: settings, windows and rotary frequencies that act only on long texts."""
    config = net.config.get_text_config()
    return (
        has_known_settings(net)
        and config._attn_implementation == "sdpa"  # noqa: SLF001
        and all(type(layer) is DynamicLayer for layer in DynamicCache(config=config).layers)
        and "longrope" not in str(getattr(config, "rope_parameters", ""))
    )


def step_counts(unread: Sequence[int], total: int) -> list[int]:
    """Give each row one token of a step. The rest goes to the rows that are still being read, the shortest first."""
    counts, spare = [1] * len(unread), max(0, total - len(unread))
    for index in sorted(range(len(unread)), key=unread.__getitem__):
        counts[index] = min(unread[index], 1 + spare)
        spare -= counts[index] - 1
    return counts


class ContinuousBatch[Cache](ABC):
    """Holds the rows that are being answered, each with its cache. A draft can join `waiting` between any two steps."""

    def __init__(self, net: LanguageModel, max_rows: int) -> None:
        self.net, self.max_rows = net, max_rows
        self.waiting = deque[AnswerDraft]()
        self.rows: list[tuple[Cache, AnswerDraft]] = []

    @abstractmethod
    def begin(self, prefix: list[int]) -> None:
        """Prepare for new drafts, which probably start with these tokens. The weights may have changed."""

    @abstractmethod
    def schedule(self) -> None:
        """Send back the rows that have outgrown their room, and admit the waiting ones that fit."""

    @abstractmethod
    def step(self) -> None:
        """Run the model once."""

    @abstractmethod
    def trial_logits(self, sample: list[int], ids: list[int]) -> Iterator[Tensor]:
        """Yield the logits after `ids[:-1]` and then `ids`, beside another row. The ids begin with the sample."""

    def check(self, sample: list[int]) -> None:
        """Raise unless a row gets the logits of generate() when it is read in parts and behind another row."""
        options = {"max_new_tokens": 2, "min_new_tokens": 2, "output_logits": True, "return_dict_in_generate": True}
        with running(self.net):
            expected = self.net.generate(**padded([sample * 2], self.net.device), do_sample=False, **options)
        pairs = zip(expected.logits, self.trial_logits(sample, expected.sequences[0, :-1].tolist()), strict=True)
        if not all(is_rounding(logits[0], found, self.net.dtype) for logits, found in pairs):
            raise MismatchError("its logits differ from those of transformers")

    def advance(self) -> list[AnswerDraft]:
        """Admit the waiting rows that fit, take one step, and return the rows that have finished."""
        self.schedule()
        self.step()
        finished = [draft for _, draft in self.rows if draft.is_finished]
        self.rows = [row for row in self.rows if not row[1].is_finished]
        return finished

    def remove_cancelled(self) -> None:
        self.rows = [row for row in self.rows if not row[1].is_cancelled()]
        self.waiting = deque(draft for draft in self.waiting if not draft.is_cancelled())

    def clear(self) -> None:
        self.rows, self.waiting = [], deque()

    def extend(self, read: Sequence[int], logits: Tensor) -> None:
        """Append a token to each row that has been read to its end. `read` has the tokens in each row's cache."""
        ready = [index for index, (_, draft) in enumerate(self.rows) if read[index] == draft.length]
        if not ready:
            return
        drafts = [self.rows[index][1] for index in ready]
        scores = logits = logits if len(ready) == len(self.rows) else logits[ready]
        if (penalty := self.net.generation_config.repetition_penalty) and penalty != 1:
            ids = padded([draft.ids for draft in drafts], logits.device)["input_ids"]
            scores = RepetitionPenaltyLogitsProcessor(float(penalty))(ids, logits.clone())
        append_tokens(drafts, logits, with_sampling(drafts, scores).argmax(1))
