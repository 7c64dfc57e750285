"""Reads a creator's public examples, on which a workload's first version is trained."""

from __future__ import annotations

import hashlib
import json
import warnings
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import Any

from .._protect.detectors.identifiers import KINDS, Detector, plain
from .._read import Question
from .._read.sheet import WARNING
from .._read.split import reading_test_set, serialized
from .._read.summary import by_cause
from .._util.text import one_line, short_list, size_text
from .._workload.answer_kinds import drafted_kind, kind_of
from .._workload.declaration import Declaration
from .._workload.training import TrainingSpec, descriptor_named
from ..errors import FederatedError
from . import built_in_trainer, recipe_of
from .context import rebind

MAX_EXAMPLES, MAX_FILE_BYTES = 10_000, 20_000_000
# The answers are sent to the coordinator with the workload's definition, and each site stores them.
MAX_ANSWER_BYTES = 800_000
MAX_CORRECTED_TOKENS = 2048
LIMITS = f"between 1 and {MAX_EXAMPLES:,} examples, in at most {size_text(MAX_FILE_BYTES)}"
# These options protect the sites' rows.
SITE_OPTIONS = ("group", "mask", "redact")


def check_request(recipe: str, file: Path) -> None:
    """Refuse a recipe or a file before any base model is downloaded."""
    if not descriptor_named(recipe).takes_public_examples:
        raise FederatedError(f'public examples work only with the recipes "chat" and "text", not with "{recipe}"')
    if not file.exists():
        raise FederatedError(f'there is no file "{file}" with public examples')
    size = sum(path.stat().st_size for path in (file, *file.rglob("*")) if path.is_file())
    if not 0 < size <= MAX_FILE_BYTES:
        problem = f"has {size_text(size)}" if size else "is empty"
        raise FederatedError(f'"{file}" {problem}, but a public file must have {LIMITS}')


def check_unchanged(existing: Mapping[str, Any], has_examples: bool) -> None:
    """Refuse to define a workload again if either definition has public examples. Its sites may have read them."""
    if (training := existing.get("training")) and (has_examples or "public_examples" in training):
        raise FederatedError(
            f'workload "{existing["name"]}" already exists, and public examples cannot be added or changed;'
            " choose another name"
        )


class PublicExamples:
    """Holds all usable rows of a public file. None is held out or redacted."""

    def __init__(self, training: Mapping[str, Any], file: Path, answers: Mapping[str, str]) -> None:
        """Read the file. It is also the sample of a declared task that has had none."""
        options = {name: one for name, one in training["options"].items() if name not in SITE_OPTIONS}
        self.file, self.spec = file, TrainingSpec.parse(training)
        self.recipe: Any = recipe_of({**training, "options": options, "privacy": None}, split_salt="")
        rebind(self.recipe, drops_rare_words=False)
        try:
            self.sheet = self.recipe.read_data(file, answers)
            if (task := self.recipe.spec.declaration) and not task.kind:
                self.recipe = recipe_of({**self.recipe.training, "answer": self.drafted(task).answer}, split_salt="")
            with reading_test_set():
                self.examples = self.recipe.examples(self.sheet)
        except Question:
            raise
        except FederatedError as error:
            reason = str(error).rstrip(".")
            raise FederatedError(f'"{file}" cannot be used: {reason}') from None
        if len(self.examples) > MAX_EXAMPLES:
            raise FederatedError(f'"{file}" has {len(self.examples):,} examples, but a public file must have {LIMITS}')
        if (size := len(json.dumps(self.public_answers, ensure_ascii=False).encode())) > MAX_ANSWER_BYTES:
            raise FederatedError(
                f'the distinct answers in "{file}" have {size:,} bytes, but the limit is {MAX_ANSWER_BYTES:,};'
                " remove some examples"
            )

    def drafted(self, task: Declaration) -> Declaration:
        from .chat.declared import declared_examples
        from .chat.loops import drafted_loops

        task = drafted_kind(self.sheet, task)
        task, notes = drafted_loops(self.recipe.encoding, task, declared_examples(self.sheet, task)[0])
        self.sheet.notes += notes
        return task

    @cached_property
    def public_answers(self) -> list[str]:
        found = {answer for example in self.examples.trained for answer in self.recipe.answer_texts(example)}
        # PostgreSQL cannot store this character.
        return sorted(answer for answer in found if "\0" not in answer)

    @property
    def kind(self) -> str:
        """The kind of a chat model's answers: the declared one, or else the one that these examples have."""
        if (task := self.recipe.spec.declaration) and task.kind:
            return str(task.kind)
        return kind_of([answer for example in self.examples.trained for answer in self.recipe.answer_texts(example)])

    @cached_property
    def description(self) -> dict[str, Any]:
        """The facts that name these examples in a workload's `training`."""
        is_plain_file = self.file.is_file() and self.file.suffix.lower() != ".sql" and not self.sheet.digest
        content = self.file.read_bytes() if is_plain_file else serialized(self.examples.trained)
        name = one_line(self.file.absolute().name.encode(errors="replace").decode())
        facts = {"file": name, "examples": len(self.examples), "sha256": hashlib.sha256(content).hexdigest()}
        if self.spec.descriptor.correcting_trainer and not self.spec.has_private_adapter:
            facts["tokens"] = len(self.recipe.answer_tokens(self.examples.trained))
        return facts

    def problems(self) -> Iterator[str]:
        """Yield the warnings for the creator. They may end up in a log, so they quote no identifier."""
        yield from (f"a public example is left out: {cause}" for cause in by_cause(self.examples.left_out.items())[:20])
        yield from (warning.removeprefix(WARNING) for warning in self.sheet.warnings)
        if missing := [name for name in self.recipe.class_names if name not in self.public_answers]:
            yield f"these labels have no public example: {short_list(missing, limit=12)}"
        if self.description.get("tokens") == MAX_CORRECTED_TOKENS:
            yield f"record-level sessions learn only the {MAX_CORRECTED_TOKENS:,} most frequent tokens of the answers"
        detector, found = Detector((), ()), dict[str, str]()
        for example in self.examples.trained:
            found |= {plain(text): kind for text, kind in self.recipe.identifiers(example, detector).items()}
        if kinds := Counter(found.values()):
            counts = ", ".join(f"{KINDS[kind]}: {count:,}" for kind, count in kinds.items())
            yield f"the public examples have identifiers ({counts}), which anybody who has the model may extract"

    def train(self, net: Any) -> None:
        trainer = replace(self.spec, public_examples=self.description).trainer
        recipe: Any = built_in_trainer(trainer, {**self.recipe.training, "public_examples": self.description})
        recipe.split_salt = ""
        recipe.learn_public(net, self.examples)


# Reads the file, given the answers to questions about it.
type Reader = Callable[[dict[str, str]], PublicExamples]


def read_unattended(read: Reader, answers: Mapping[str, str]) -> PublicExamples:
    """Read the examples for a program, which gets warnings instead of questions."""
    try:
        public = read(dict(answers))
    except Question as question:
        raise FederatedError(f"{question}, using answers=, or change the public file") from None
    public.sheet.refuse_unused_answers(answers)
    for problem in public.problems():
        warnings.warn(problem, stacklevel=4)
    return public
