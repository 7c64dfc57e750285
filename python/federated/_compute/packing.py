"""Packs the rows of a micro-batch into one sequence that has each shared prefix once, and no padding.

The sequence is the rows' prefix tree in depth-first order. A token keeps its position in its row, and attends only to
its ancestors in the tree, so it sees exactly what it would see in a row of its own.

A trial decides whether a model gives the same results on a packed sequence as on separate rows.
"""

from __future__ import annotations

import math
from array import array
from bisect import bisect
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import Any, NamedTuple

import numpy as np
import torch
from torch import Tensor
from torch.nn import Module
from torch.nn.functional import scaled_dot_product_attention

from .memory import has_checkpointing, transformer_of
from .model import LanguageModel
from .precision import autocast, compute_type, device_of

# Beyond this, a model may use a token's index in place of its position, as Llama 4's attention temperature does. The
# two differ in a tree with branches, and the trial is too short to show it.
MAX_BRANCHED_LENGTH = 4096
# On blocks of up to this many tokens, the CPU's attention is up to three times as fast in float32 as in bfloat16.
SHORT_BLOCK = 256
# In bfloat16, a CPU compiles kernels for each new number of tokens, and keeps about 13 MB of them. Rounding that number
# up to a multiple of this leaves few to compile.
LENGTH_MULTIPLE = 16
# Small blocks of attention skip more masked tokens, but a GPU prefers few large operations.
CPU_BLOCK, GPU_BLOCK = 64, 512

# The trial packs two rows that share a prefix. It has few tokens, so it costs little more than reading the weights.
PREFIX, BRANCH = 2, 4
# The relative error of the logits that rounding explains: in float32, and in multiples of a shorter type's epsilon.
TOLERANCE, EPSILONS = 1e-4, 8


class ScoredRow(NamedTuple):
    """Tokens, and the ascending positions whose logits are needed. Tokens after the last position are left out."""

    ids: array[int]
    positions: Sequence[int]

    @classmethod
    def of(cls, ids: Sequence[int], positions: Sequence[int]) -> ScoredRow:
        return cls(array("i", ids[: positions[-1] + 1]), positions)


class Block(NamedTuple):
    """Consecutive tokens whose attention is computed together, and the tokens that any of them attends to."""

    size: int
    keys: Tensor
    # None stands for the causal mask.
    mask: Tensor | None


class UnpackableError(Exception):
    """The model does more with its attention mask than pass it to PyTorch's attention."""


class TreeMask(Tensor):
    """An attention mask that makes PyTorch compute attention in blocks, so that its cost is linear in the rows.

    The model hands it to each layer, also when gradient checkpointing computes a layer again. It holds no values, so
    any other use raises UnpackableError.
    """

    blocks: list[Block]

    @classmethod
    def __torch_function__(cls, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        if func is scaled_dot_product_attention:
            return blockwise_attention(*args, **kwargs or {})
        result = super().__torch_function__(func, types, args, kwargs)  # type: ignore[no-untyped-call]
        if isinstance(result, Tensor) and not hasattr(result, "blocks"):
            raise UnpackableError
        return result


def blockwise_attention(query: Tensor, key: Tensor, value: Tensor, attn_mask: TreeMask, **options: Any) -> Tensor:
    blocks, dtype = attn_mask.blocks, query.dtype
    if query.is_cpu and max(block.size for block in blocks) <= SHORT_BLOCK:
        query, key, value = query.float(), key.float(), value.float()
    queries = query.split([block.size for block in blocks], 2)
    index, sizes = torch.cat([block.keys for block in blocks]), [len(block.keys) for block in blocks]
    if len(blocks) > 1:
        key, value = key.index_select(2, index), value.index_select(2, index)
    outputs = [
        scaled_dot_product_attention(q, k, v, block.mask, **options | {"is_causal": block.mask is None})
        for block, q, k, v in zip(blocks, queries, key.split(sizes, 2), value.split(sizes, 2), strict=True)
    ]
    # The caller transposes the result, and would copy it in any other layout.
    return torch.cat([output.transpose(1, 2) for output in outputs], 1).to(dtype).transpose(1, 2)


def shared_length(first: array[int], second: array[int]) -> int:
    length = min(len(first), len(second))
    differences = np.flatnonzero(np.asarray(first)[:length] != np.asarray(second)[:length])
    return int(differences[0]) if len(differences) else length


class PackedSequence:
    """The tokens and positions of the rows' prefix tree."""

    def __init__(self, rows: Sequence[ScoredRow]) -> None:
        self.ids: list[int] = []
        self.positions: list[int] = []
        # The index at which each branch begins.
        self.branches: list[int] = []
        # The descendants of a token follow it, and end before this index.
        self.subtree_ends = np.zeros(sum(len(row.ids) for row in rows), np.int64)
        needed, path, previous = {}, list[int](), array("i")
        for number in sorted(range(len(rows)), key=lambda number: rows[number].ids):
            ids, start = rows[number].ids, len(self.ids)
            shared = shared_length(previous, ids)
            if shared < len(previous):
                self.branches.append(start)
            self.ids += ids[shared:]
            self.positions += range(shared, len(ids))
            path, previous = [*path[:shared], *range(start, len(self.ids))], ids
            self.subtree_ends[path] = len(self.ids)
            needed[number] = [path[position] for position in rows[number].positions]
        # The indexes whose logits are needed, in the order of the rows.
        self.needed = [index for number in range(len(rows)) for index in needed[number]]

    def fill(self, multiple: int) -> None:
        """Round the length up with a branch that no row attends to."""
        start = len(self.ids)
        if count := -start % multiple:
            self.branches.append(start)
            self.ids += self.ids[:1] * count
            self.positions += [0] * count
            self.subtree_ends = np.append(self.subtree_ends[:start], [len(self.ids)] * count)

    def with_spares(self, indexes: Collection[int], multiple: int) -> list[int]:
        """Round the number of indexes up, with others as far as the sequence has them."""
        spares = sorted(set(range(len(self.ids))).difference(indexes))
        return [*indexes, *spares[: -len(indexes) % multiple]]

    def mask(self, block_size: int, device: str) -> TreeMask | None:
        """Return the attention mask, or None if the model's own causal mask is right and as fast."""
        if not self.branches and len(self.ids) > SHORT_BLOCK:
            return None
        starts, length = [0], len(self.ids)
        for start in self.branches:
            # Each block copies the keys of its prefix, so a long prefix calls for larger blocks.
            if start - starts[-1] >= max(block_size, self.positions[starts[-1]] // 2):
                starts.append(start)
        placeholder = torch.ones((), dtype=torch.bool, device=device).expand(1, 1, length, length)
        mask: TreeMask = placeholder.as_subclass(TreeMask)
        mask.blocks = [self.block(start, end, device) for start, end in zip(starts, [*starts[1:], length], strict=True)]
        return mask

    def block(self, start: int, end: int, device: str) -> Block:
        keys, queries = np.flatnonzero(self.subtree_ends[:end] > start), np.arange(start, end)[:, None]
        visible = (keys <= queries) & (queries < self.subtree_ends[keys])
        is_causal = start == 0 and visible[-1].all()
        mask = None if is_causal else torch.tensor(visible, device=device)
        return Block(end - start, torch.tensor(keys, device=device), mask)


def packed_logits(net: LanguageModel, rows: Sequence[ScoredRow], block_size: int | None = None) -> Tensor:
    """Return the logits at the positions of each row in turn, in float32."""
    packed, device = PackedSequence(rows), device_of(net)
    packed.fill(multiple := length_multiple(net, device))
    scored, read = (packed.with_spares(indexes, multiple) for indexes in (packed.needed, sorted(set(packed.needed))))
    ids, positions, at = (torch.tensor(values, device=device) for values in ([packed.ids], [packed.positions], scored))
    mask = packed.mask(block_size or (CPU_BLOCK if device == "cpu" else GPU_BLOCK), device)
    with last_mlp_at(net, torch.tensor(read, device=device)), autocast(device):
        logits = logits_at(net, at, input_ids=ids, position_ids=positions, attention_mask=mask, use_cache=False)
    # The backward pass of a slice copies the logits.
    return (logits if scored == packed.needed else logits[: len(packed.needed)]).float()


def length_multiple(net: LanguageModel, device: str) -> int:
    return LENGTH_MULTIPLE if device == "cpu" and net.get_input_embeddings().weight.dtype == torch.bfloat16 else 1


def logits_at(net: LanguageModel, needed: Tensor, **inputs: Any) -> Tensor:
    """Return the logits of these tokens, which are counted through all rows. All would take a third of the time."""
    is_selected = False

    def select(module: Module, arguments: tuple[Tensor, ...]) -> tuple[Tensor, ...]:
        nonlocal is_selected
        is_selected = True
        return (arguments[0].flatten(0, 1).index_select(0, needed).unsqueeze(0), *arguments[1:])

    with net.get_output_embeddings().register_forward_pre_hook(select):
        logits: Tensor = net(**inputs).logits
    # A few architectures use the weights of that layer without calling it.
    return logits.squeeze(0) if is_selected else logits.flatten(0, 1).index_select(0, needed)


@contextmanager
def last_mlp_at(net: LanguageModel, needed: Tensor) -> Iterator[None]:
    """Compute the last layer's MLP only at these indexes, because no other token reads its result."""
    base, length = transformer_of(net), 0
    last = getattr(base.get_decoder(), "layers", [None])[-1]
    mlp = getattr(last, "mlp", None) or getattr(last, "shared_mlp", None)

    def gather(module: Module, arguments: tuple[Tensor, ...]) -> tuple[Tensor, ...]:
        nonlocal length
        length = arguments[0].shape[1]
        return (arguments[0].index_select(1, needed), *arguments[1:])

    def scatter(module: Module, arguments: object, output: Tensor) -> Tensor:
        return output.new_zeros(1, length, output.shape[2]).index_copy(1, needed, output)

    with ExitStack() as hooks:
        # Checkpointing would compute the layer again after the hooks are gone.
        if mlp is not None and not has_checkpointing(base):
            hooks.enter_context(mlp.register_forward_pre_hook(gather))
            hooks.enter_context(mlp.register_forward_hook(scatter))
        yield


def packed_lengths(groups: Iterable[Sequence[ScoredRow]], max_length: float) -> Iterator[int]:
    """Yield the tokens that each group of rows adds to a packed sequence.

    Stop at a row beyond `max_length`, or once the tree has branches and is too long.
    """
    seen: list[array[int]] = []
    total = longest = 0
    for rows in groups:
        added = 0
        for ids, _ in rows:
            if len(ids) > max_length:
                return
            place = bisect(seen, ids)
            neighbours = seen[max(0, place - 1) : place + 1]
            added += len(ids) - max((shared_length(ids, other) for other in neighbours), default=0)
            seen.insert(place, ids)
            longest = max(longest, len(ids))
        total += added
        if total > max(longest, MAX_BRANCHED_LENGTH):
            return
        # A repeated row adds no token, but its logits take memory.
        yield max(1, added, sum(len(row.positions) for row in rows))


def max_packed_length(net: LanguageModel) -> float:
    """Return the length up to which rows can be packed for this model, which is 0 if none can."""
    modes = [(module, module.training) for module in net.modules()]
    try:
        with torch.random.fork_rng([]):
            # Dropout then fails the trial, as it should: rows would share the random mask of their prefix.
            passes = passes_trial(net.train())
    except Exception:
        # A model that does not expect such a mask fails with any exception.
        passes = False
    for module, mode in modes:
        module.training = mode
    # The trial is shorter than any window. transformers derives the masks of local attention from these two settings.
    config = transformer_of(net).config.get_text_config()
    windows = (getattr(config, name, None) or math.inf for name in ("sliding_window", "attention_chunk_size"))
    return min(windows) if passes else 0


def passes_trial(net: LanguageModel) -> bool:
    """Return whether the second of two packed rows has its own logits, and does not depend on the first."""
    first = len(net.get_input_embeddings().weight) // 2
    ids = list(range(first, first + PREFIX + 2 * BRANCH))
    rows = [ids[: PREFIX + BRANCH], ids[:PREFIX] + ids[-BRANCH:]]
    positions, embeddings = range(PREFIX, PREFIX + BRANCH), []

    def record(module: Module, arguments: object, output: Tensor) -> Tensor:
        embeddings.append(output.detach().requires_grad_())
        # Some models scale their embeddings in place.
        return embeddings[-1].clone()

    with torch.enable_grad(), net.get_input_embeddings().register_forward_hook(record):
        logits = packed_logits(net, [ScoredRow.of(row, positions) for row in rows], 1)[BRANCH:]
        # Rounding could hide a small leak in the logits, but this gradient is exactly zero without one.
        (gradient,) = torch.autograd.grad(logits.square().sum(), embeddings[0])
    if gradient[0, PREFIX : PREFIX + BRANCH].any():
        return False
    with torch.no_grad(), autocast(device := device_of(net)):
        alone, at = torch.tensor(rows[1:], device=device), torch.tensor(positions, device=device)
        expected = logits_at(net, at, input_ids=alone, use_cache=False).float()
    tolerance = max(TOLERANCE, EPSILONS * torch.finfo(compute_type(net)).eps)
    return bool((logits - expected).norm() <= tolerance * expected.norm())
