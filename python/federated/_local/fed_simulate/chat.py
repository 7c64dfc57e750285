"""Examines a simulation's chat model: its answers before and after training, memorisation and forgetting."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain, islice, zip_longest
from typing import TYPE_CHECKING, Any, cast

from ..._evaluate.audit import audit, chat_notes, forgetting, recital, with_recitals
from ..._evaluate.baselines import Baselines, concatenated
from ..._evaluate.memorisation.forgetting import greedy_answers
from ..._evaluate.protection import Protection
from ..._evaluate.scores import Scores
from ..._island.models.model import Arrays
from ..._read.conversations.messages import learned
from ..._util.notes import NoteCode, coded
from ..._util.text import say
from ...recipes import Examples

if TYPE_CHECKING:
    from ...recipes.chat.trainer import ChatTrainer

SHOWN_ANSWERS, MAX_NEW_TOKENS = 3, 48
LABELS = {"question": "question", "before": "before", "after": "after", "expected": "in the data"}


def first_exchanges(site: str, talks: Sequence[Any]) -> Iterator[tuple[str, list[Any]]]:
    """Yield each conversation up to its first answer to a question. Documents and tool calls have none."""
    for talk in talks:
        ends = (end for end in learned(talk) if end and talk[end - 1]["role"] == "user" and talk[end].get("content"))
        for end in islice(ends, 1):
            yield site, list(talk[: end + 1])


def sample_answers(baselines: Baselines, joint: Arrays, tests: Mapping[str, Examples]) -> list[dict[str, str]]:
    """Return the answers of the base and the federated model to a few test questions, from each site in turn."""
    recipe, net = cast("ChatTrainer", baselines.recipe), baselines.model.target
    turns = zip_longest(*(first_exchanges(site, test.held_out) for site, test in tests.items()))
    if not (chosen := list(islice(filter(None, chain.from_iterable(turns)), SHOWN_ANSWERS))):
        return []
    prompts = [recipe.encoding.render(talk[:-1], True) for _, talk in chosen]
    limit = int(min(MAX_NEW_TOKENS, recipe.encoding.context_length - max(map(len, prompts))))
    baselines.model.load(joint)
    before, after = (greedy_answers(recipe, net, prompts, limit, as_base) for as_base in (True, False))
    return [
        {"site": site, "question": talk[-2]["content"], "before": old, "after": new, "expected": talk[-1]["content"]}
        for (site, talk), old, new in zip(chosen, before, after, strict=True)
    ]


def answer_lines(sample: Mapping[str, str]) -> Iterator[str]:
    yield f"  From the test rows of {sample['site']}:"
    for key, label in LABELS.items():
        text = " ".join(str(sample[key]).split())
        line = f"    {label + ':':<13}{text if len(text) <= 200 else text[:199] + '…'}"
        yield coded(NoteCode.VERBATIM, line) if key in ("before", "after") else line


def examine(
    baselines: Baselines, joint: Arrays, sites: Mapping[str, Examples], tests: Mapping[str, Examples], scores: Scores
) -> dict[str, Any]:
    """Print and return the part "chat" of comparison.json. `scores` has the model's losses on the test examples."""
    answers, test = sample_answers(baselines, joint, tests), concatenated(list(tests.values()))
    for sample in answers:
        say(*answer_lines(sample))
    data = replace(concatenated(list(sites.values())), held_out_groups=test.held_out_groups)
    memorisation = audit(baselines.trainer(data), joint, scores)
    recipe, recitals = cast("ChatTrainer", baselines.recipe), []
    for name, site in sites.items():
        unseen = [*site.held_out, *(tests[name].held_out if name in tests else ())]
        recitals.append(recital(recipe, baselines.model, site.trained, unseen))
    found = {
        "answers": answers,
        "memorisation": with_recitals(memorisation, recitals),
        "protection": Protection.of(recipe.spec, recipe.site_context.redacts)._asdict(),
        "forgetting": forgetting(recipe, baselines.model, test.held_out, {"joint": joint}),
    }
    say(*(f"  {note}" for note in chat_notes(found)))
    return found
