"""Saves each generated answer at once, so that an interrupted command can continue with the missing ones."""

from __future__ import annotations

import fcntl
import hashlib
import json
import os
import stat
import sys
import zlib
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

from ..._util.progress import progress
from ..._util.text import one_line, print_wrapped, warn
from ..._version import VERSION
from ..answerer import Answerer, Completion


class PartialFile:
    """Holds answers as JSON Lines, by a digest of the model, its limits and the prompt. It holds no prompt.

    Several commands can append to it at once. Each has a shared lock, and only the last one removes the file.
    Without a `path`, nothing is saved.
    """

    def __init__(self, path: Path | None) -> None:
        self.path = path
        self.has_begun = False
        self.file: BinaryIO | None = None
        self.saved: dict[str, Completion] = {}

    def answer(
        self, answerer: Answerer, name: str, prompts: Mapping[int, list[int]], max_new_tokens: int, stops_loops: bool
    ) -> dict[int, Completion]:
        """Return the answer to each prompt, and generate only those that are not saved."""
        if not self.has_begun:
            self.has_begun = True
            self.open()
        # In 4 bits, the base is the trained model with its adapter turned off, so only their names differ.
        model = [VERSION, name, model_digest(answerer) if self.file else None, max_new_tokens, stops_loops]
        keys = {at: hashlib.sha256(json.dumps([model, ids]).encode()).hexdigest() for at, ids in prompts.items()}
        answers = {at: self.saved[key] for at, key in keys.items() if key in self.saved}
        if answers:
            message = f'fed: {name}: {len(answers):,} of {len(prompts):,} answers are taken from "{self.path}"'
            print_wrapped(one_line(message), file=sys.stderr)
        missing = {at: ids for at, ids in prompts.items() if at not in answers}
        with progress(one_line(name), len(prompts), len(answers)) as advance:
            for at, answer in answerer.answers(missing, max_new_tokens, stops_loops):
                self.append(keys[at], answer)
                answers[at] = answer
                advance(1)
        return answers

    def open(self) -> None:
        if self.path is None:
            return
        try:
            self.file = open_private(self.path)
            self.file.seek(0)
            self.saved = parse_answers(self.file.read())
        except OSError as error:
            warn(f'the answers cannot be saved in "{self.path}" ({error.strerror}), so an interruption loses them')
            self.path = None

    def append(self, key: str, answer: Completion) -> None:
        if self.file is None:
            return
        entry = [
            key,
            answer,
            answer.probability,
            answer.cut_after,
            answer.has_looped,
            answer.reasoning,
            answer.tool_calls,
        ]
        try:
            # The line break comes first, because a killed command may have left half a line.
            self.file.write(f"\n{json.dumps(entry)}".encode())
        except OSError as error:
            warn(f'no further answers can be saved in "{self.path}" ({error.strerror})')
            self.close(is_finished=False)

    def close(self, is_finished: bool) -> None:
        """Remove the file if it is empty or the command has finished, unless another command is using it."""
        if self.file is None or self.path is None:
            return
        with suppress(OSError), self.file as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if is_at(file, self.path) and (is_finished or not self.path.stat().st_size):
                self.path.unlink()
        self.file = None


def open_private(path: Path) -> BinaryIO:
    """Open a file that only this user can read, and take a shared lock. Another user's could hold forged answers."""
    while True:
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW, 0o600)
        try:
            status = os.fstat(descriptor)
            if status.st_uid != os.geteuid() or not stat.S_ISREG(status.st_mode) or status.st_nlink > 1:
                raise PermissionError(0, "it is not a plain file of yours")
            if status.st_mode & 0o077:
                os.fchmod(descriptor, 0o600)
            fcntl.flock(descriptor, fcntl.LOCK_SH)
        except OSError:
            os.close(descriptor)
            raise
        # Another command may have removed the file before this one had the lock.
        if is_at(file := os.fdopen(descriptor, "r+b", buffering=0), path):
            return file
        file.close()


def is_at(file: BinaryIO, path: Path) -> bool:
    try:
        return os.path.samestat(os.fstat(file.fileno()), path.lstat())
    except FileNotFoundError:
        return False


def parse_answers(content: bytes) -> dict[str, Completion]:
    answers = {}
    for line in content.splitlines():
        # A line that was cut off lacks its closing bracket.
        with suppress(ValueError, TypeError):
            key, text, probability, cut_after, has_looped, reasoning, tool_calls = json.loads(line)
            answer = answers[key] = Completion(text)
            answer.probability, answer.cut_after, answer.has_looped = probability, cut_after, has_looped
            answer.reasoning, answer.tool_calls = reasoning, tool_calls
    return answers


def model_digest(answerer: Answerer) -> str:
    """Hash the model as it is in memory, because a folder, a base or a version's number may have new weights."""
    net, tokenizer, torch = answerer.net, answerer.tokenizer, answerer.torch
    configs = [config.to_json_string() for config in (net.config, getattr(net, "generation_config", None)) if config]
    decoding = [tokenizer.get_vocab(), tokenizer.chat_template, answerer.keeps_space]
    # A CRC for each tensor tells models apart, and is much faster than a cryptographic hash of gigabytes.
    checksums = [
        zlib.crc32(tensor.detach().cpu().contiguous().flatten().view(torch.uint8).numpy())
        for _, tensor in (*net.named_parameters(), *net.named_buffers())
    ]
    return hashlib.sha256(json.dumps([configs, decoding, checksums], sort_keys=True).encode()).hexdigest()
