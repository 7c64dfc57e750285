"""Asks a site whether the fields that its workload's schema proposes are free of personal details.

Only an answer that names a field frees it. The examples are unredacted, so they never go to a log.
"""

from __future__ import annotations

import sys
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from random import Random

from ..._read import Question, Sheet
from ..._util.notes import WARNING
from ..._util.terminal import terminal_size
from ..._util.text import say, shell_words, short_list, shortened
from ..._workload.declaration import Declaration
from ..._workload.declared import declared_prompts
from ..._workload.field_paths import path_of, walk
from ..._workload.schema import parsed_schema
from ...errors import FederatedError
from ..settings import Settings
from .forms import detail

PREFIX = "personal:"
MAX_EXAMPLES, MAX_LENGTH, MAX_LISTED = 10, 60, 10

type Settle = Callable[[Question, dict[str, str]], None]


def is_about_field(key: str, task: Declaration | None) -> bool:
    """Return whether an answer is about a field. A key that names one of the task's columns keeps that meaning."""
    return task is not None and key.startswith(PREFIX) and key not in task.columns


def with_answers(settings: Settings, answers: Mapping[str, str]) -> Settings:
    """Return the settings with those of the answers that are about fields. An empty one removes a saved one."""
    personal = dict(settings.personal)
    for key in (key for key in answers if is_about_field(key, settings.spec.declaration)):
        # A path can contain the sign at which the option was divided.
        path, _, answer = f"{key}={answers[key]}".removeprefix(PREFIX).rpartition("=")
        if problem := refusal(settings, path, answer):
            raise FederatedError(f'--answer "{PREFIX}{path}" {problem}')
        personal[path] = answer
    return replace(settings, personal={path: answer for path, answer in personal.items() if answer})


def refusal(settings: Settings, path: str, answer: str) -> str | None:
    if path not in settings.proposed_fields:
        proposed = short_list(settings.proposed_fields) or "none"
        return f'needs a field that the schema proposes with "x-personal": false; it proposes {proposed}'
    if answer not in ("yes", "no", ""):
        return f'must be yes or no, but is "{answer}"'
    if answer != "no" or settings.can_free_fields or settings.redacts_by_default:
        return None
    if settings.is_always_noisy:
        return "has no effect with record-level privacy, where only the noise protects rare values"
    if settings.validate_only:
        return "has no effect with --validate-only, which trains nothing"
    return "needs redaction, without which rare values are learned anyway: add --redact yes"


def unanswered(settings: Settings) -> list[str]:
    proposed = settings.proposed_fields if settings.can_free_fields else ()
    return [path for path in proposed if path not in settings.personal]


def freeing_option(path: str) -> str:
    return shell_words("--answer", f"{PREFIX}{path}=no")


def count_values(sheets: Iterable[Sheet], task: Declaration) -> defaultdict[str, Counter[str]]:
    """Count the strings and numbers of the rows' answers, by path."""
    counts, schema = defaultdict[str, Counter[str]](Counter), parsed_schema(task.schema)
    for sheet in sheets:
        prompts, _ = declared_prompts(replace(sheet, found={}, notes=[]), task, needs_target=True)
        for _, answer in prompts.values():
            with suppress(ValueError):
                for steps, value in walk(schema.value_of(answer or "")):
                    if type(value) in (str, int, float) and str(value).strip():
                        counts[path_of(steps)][str(value)] += 1
    return counts


def examples_text(path: str, counts: Counter[str]) -> str:
    """Quote some of a field's rarest values, because a personal detail is most likely among those."""
    if not counts:
        return f"Your rows have no value in {path} yet."
    shuffled = Random(0).sample(sorted(counts), len(counts))
    rarest = sorted(shuffled, key=counts.__getitem__)[:MAX_EXAMPLES]
    shown = ", ".join(f'"{shortened(value, MAX_LENGTH)}"' for value in rarest)
    if len(counts) <= MAX_EXAMPLES:
        return f"Your rows have these values in {path}: {shown}."
    return f"Your rows have {len(counts):,} different values in {path}. These are among the rarest: {shown}."


def show_examples(settings: Settings, sheets: Iterable[Sheet], paths: Sequence[str]) -> None:
    if paths and terminal_size(sys.stdout) and (task := settings.spec.declaration):
        counts = count_values(sheets, task)
        say(*(examples_text(path, counts[path]) for path in paths))


def ask_owner(settings: Settings, sheets: Iterable[Sheet], settle: Settle) -> Settings:
    """Ask about each proposed field that has no answer yet, and return the settings with the answers."""
    if not (paths := unanswered(settings)) or not (task := settings.spec.declaration):
        return settings
    counts, answers = count_values(sheets, task), dict[str, str]()
    say(
        "The workload's schema proposes to learn some fields without redaction, because a model learns terms such as"
        " drugs only from real ones. Other sites can then get those values from the model, even one that a single"
        " person has. Answer yes to keep a field protected, or no to let the model learn its real values. That frees"
        " only values that the input contains."
    )
    for path in paths:
        text = f'{examples_text(path, counts[path])} Can the field "{path}" contain personal details, now or later?'
        settle(Question(PREFIX + path, text, ["yes", "no"]), answers)
    return replace(settings, personal={**settings.personal, **{path: answers[PREFIX + path] for path in paths}})


def freed_text(settings: Settings) -> str:
    whose = " This holds for all tenants, including future ones." if settings.tenants else ""
    return (
        f"you have declared these fields free of personal details: {', '.join(settings.freed_fields)}. Their copied"
        f" values are learned as they are, however rare, and can reach other sites.{whose}"
    )


def describe(settings: Settings) -> Iterator[str]:
    """Yield the consent screen's lines on the proposed fields."""
    if settings.freed_fields:
        yield WARNING + freed_text(settings)
    protected = [path for path in settings.proposed_fields if path not in settings.freed_fields]
    if protected and settings.can_free_fields:
        short = f"These proposed fields stay protected: {short_list(protected, limit=MAX_LISTED)}."
        advice = f"To free one, name it, as in {freeing_option(protected[0])}."
        yield detail(f"{short} {advice}", short)


def protected_again(name: str, before: Settings, now: Settings) -> Iterator[str]:
    """Confirm that a site has taken freed fields back, which needs no consent screen."""
    paths = [path for path in before.freed_fields if path in now.proposed_fields and path not in now.freed_fields]
    if paths and now.can_free_fields:
        yield (
            f"{name} protects {', '.join(paths)} again from now on. Updates that it has already computed, and the"
            " models that contain them, keep the values that they have learned."
        )


def reminders(name: str, settings: Settings) -> Iterator[str]:
    """Tell a site that starts, and fed status, which fields are freed and which still have no answer."""
    resume = f"fed join --resume {name}"
    if settings.freed_fields:
        take_back = shell_words("--answer", f"{PREFIX}{settings.freed_fields[0]}=yes")
        yield f"For {name}, {freed_text(settings)} To protect one again, stop it and run {resume} {take_back}"
    for path in (paths := unanswered(settings))[:MAX_LISTED]:
        yield (
            f"{name} protects {path}, which the schema proposes to learn without redaction. If it has no personal"
            f" details, run {resume} {freeing_option(path)}"
        )
    if len(paths) > MAX_LISTED:
        yield f"The same holds for {len(paths) - MAX_LISTED:,} more fields."
