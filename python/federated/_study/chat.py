"""Examines a simulation's chat model: its answers before and after training, memorisation and forgetting."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import chain, islice, zip_longest
from typing import Any, cast

from .._data.conversations.messages import learned
from .._evaluate.audit import MIN_GENERAL_ANSWERS, audit, forgetting_note, memorisation_note
from .._evaluate.protection import Protection
from .._evaluate.scores import Scores
from .._models.model import Arrays
from .._notes import NoteCode, coded
from .._text import say
from ..recipes import Examples
from ..recipes.chat.memorisation.forgetting import QUESTIONS, general_answers, greedy_answers
from ..recipes.chat.memorisation.recital import RecitalTest, leaks_and_labels
from .baselines import Baselines, concatenated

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
    recipe, net = cast(Any, baselines.recipe), baselines.model.target
    turns = zip_longest(*(first_exchanges(site, test.held_out) for site, test in tests.items()))
    if not (chosen := list(islice(filter(None, chain.from_iterable(turns)), SHOWN_ANSWERS))):
        return []
    prompts = [recipe.render(talk[:-1], True) for _, talk in chosen]
    limit = int(min(MAX_NEW_TOKENS, recipe.context_length - max(map(len, prompts))))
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
        yield coded(NoteCode.MODEL_ANSWER, line) if key in ("before", "after") else line


def memorisation_of(
    baselines: Baselines, joint: Arrays, sites: Sequence[Examples], test: Examples, scores: Scores
) -> dict[str, Any]:
    """Run a site's tests: one of whole examples against the test rows, and one of each site's rare strings."""
    data, net = concatenated(sites), baselines.model.target
    data.held_out_groups = test.held_out_groups
    found = audit(baselines.trainer(data), joint, scores)
    is_tested = is_detected = False
    for site in sites:
        recital = RecitalTest(cast(Any, baselines.recipe), site.trained)
        probes = recital.watched(net, recital.all_probes())
        is_tested = is_tested or bool(probes)
        leaks, _ = leaks_and_labels(recital.losses(net, probes))
        is_detected = is_detected or bool(leaks)
    result = "detected" if is_detected else "none detected" if is_tested else "not tested"
    return {**found, "recital": result, "alarm": found["alarm"] or is_detected}


def forgetting_of(baselines: Baselines, joint: Arrays, examples: Sequence[Any]) -> dict[str, int]:
    recipe, net = cast(Any, baselines.recipe), baselines.model.target
    baselines.model.load(joint)
    found = {"questions": len(QUESTIONS), "base": general_answers(recipe, net, examples, as_base=True)}
    if found["base"] >= MIN_GENERAL_ANSWERS:
        found["joint"] = general_answers(recipe, net, examples)
    return found


def examine(
    baselines: Baselines, joint: Arrays, sites: Mapping[str, Examples], tests: Mapping[str, Examples], scores: Scores
) -> dict[str, Any]:
    """Print and return the part "chat" of comparison.json. `scores` has the model's losses on the test examples."""
    answers, test = sample_answers(baselines, joint, tests), concatenated(list(tests.values()))
    for sample in answers:
        say(*answer_lines(sample))
    found = {
        "answers": answers,
        "memorisation": memorisation_of(baselines, joint, list(sites.values()), test, scores),
        "protection": Protection.of(baselines.recipe._spec, baselines.recipe._site_context.redacts)._asdict(),
        "forgetting": forgetting_of(baselines, joint, test.held_out),
    }
    say(*(f"  {note}" for note in chat_notes(found)))
    return found


def chat_notes(found: Mapping[str, Any]) -> list[str]:
    protection = Protection(**found["protection"])
    return [memorisation_note(found["memorisation"], "the sites", protection), forgetting_note(found["forgetting"])]
