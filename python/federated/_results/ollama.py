"""Puts models into this machine's Ollama, and tells it their chat template: it does not read those in Jinja."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator, Sequence
from itertools import count
from pathlib import Path
from typing import Any

from .._bases import load_tokenizer
from .._bases.chat_template import ANSWER, EXCHANGE, OTHER, QUESTION, end_token, render, takes_system
from ..errors import FederatedError

# Stands for the text of a later question.
FOLLOW_UP = "\ue003"
SYSTEM = {"role": "system", "content": OTHER}
TWO_QUESTIONS = (*EXCHANGE, {"role": "user", "content": FOLLOW_UP})
# The weights as llama.cpp and Ollama have them.
GGUF = "model.gguf"


def model_name(workload: str) -> str:
    """As Ollama takes it, for a command line too. A name has at most 80 characters, with what model_names() adds."""
    return re.sub(r"[^a-z0-9._-]+", "-", workload.lower())[:70].strip("-._") or "model"


def model_names(workload: str) -> Iterator[str]:
    """Those that its model may have, the best first."""
    yield model_name(workload)
    yield from (f"{model_name(workload)}-{number}" for number in count(2))


def into_ollama(folder: Path, workload: str, made: Sequence[str] | None) -> list[str]:
    """Name and id of the new model. `made` is what this has returned before: a model that is another's stays."""
    write_modelfile(folder)
    there = models()
    if made is not None and there.get(made[0], made[1]) == made[1]:
        name = made[0]
    else:
        name = next(name for name in model_names(workload) if name not in there)
    said("ollama", "create", name, "-f", folder / "Modelfile")
    return [name, models()[name]]


def models() -> dict[str, str]:
    """An id for each model's content, by its name, in which case does not count."""
    lines = [line.split() for line in said("ollama", "list").splitlines()[1:]]
    return {line[0].lower().removesuffix(":latest"): line[1] for line in lines}


def said(*command: str | Path) -> str:
    """By a program that succeeded."""
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode != 0:
        reason = (done.stderr.strip().splitlines() or [f"exit status {done.returncode}"])[-1]
        raise FederatedError(reason.removeprefix("Error: "))
    return done.stdout


def write_modelfile(folder: Path) -> None:
    """For a folder with the merged model."""
    tokenizer = load_tokenizer(folder)
    lines = []
    if tokenizer.chat_template:
        declare_bos(folder, tokenizer)
        lines.append(f'TEMPLATE """{template(tokenizer)}"""')
        lines += [f'PARAMETER stop "{end}"' for end in [stop_text(tokenizer)] if end]
        if system := own_instructions(tokenizer):
            lines.append(f'SYSTEM """{system}"""')
    (folder / "Modelfile").write_text("\n".join([f"FROM {weights(folder)}", *lines, *sampling(folder)]) + "\n")


def sampling(folder: Path) -> list[str]:
    """The settings of transformers for this model. Ollama's own would sample, and penalise repeated words."""
    path = folder / "generation_config.json"
    known = json.loads(path.read_text()) if path.exists() else {}
    settings = {"repeat_penalty": known.get("repetition_penalty") or 1, "temperature": 0}
    if known.get("do_sample"):
        defaults = {"temperature": 1, "top_k": 50, "top_p": 1}
        settings |= {name: value if known.get(name) is None else known[name] for name, value in defaults.items()}
    return [f"PARAMETER {name} {value}" for name, value in settings.items()]


def declare_bos(folder: Path, tokenizer: Any) -> None:
    """Has Ollama add a BOS token exactly if the template begins with one, whatever the tokenizer does with texts."""
    path = folder / "tokenizer_config.json"
    has_bos = bool(tokenizer.bos_token) and render(tokenizer, EXCHANGE[:1], True).startswith(tokenizer.bos_token)
    settings = {**json.loads(path.read_text()), "add_bos_token": has_bos}
    path.write_text(json.dumps(settings, indent=2, ensure_ascii=False))


def weights(folder: Path) -> str:
    """Older versions convert a folder by themselves, newer ones on some machines alone. llama.cpp does it for all."""
    place = os.environ.get("FEDERATED_LLAMA_CPP")
    if not place:
        return "."
    said(sys.executable, Path(place, "convert_hf_to_gguf.py"), folder, "--outfile", folder / GGUF)
    return f"./{GGUF}"


def between(tokenizer: Any, *messages: dict[str, str]) -> list[str]:
    """What the model sees before, between and after messages, when it is to answer. Ollama adds the BOS token."""
    text = render(tokenizer, messages, True).removeprefix(tokenizer.bos_token or "")
    return re.split(f"[{QUESTION}{ANSWER}{OTHER}{FOLLOW_UP}]", text)


def stop_text(tokenizer: Any) -> str:
    """The template's end token. Without one, the text with which the next turn begins."""
    after = render(tokenizer, TWO_QUESTIONS, True).partition(ANSWER)[2].partition(FOLLOW_UP)[0]
    return end_token(tokenizer) or after.strip().partition("\n")[0]


def own_instructions(tokenizer: Any) -> str:
    """What a chat template says to the model where the user gives no system message."""
    if not takes_system(tokenizer):
        return ""
    before, after, *_ = between(tokenizer, SYSTEM, EXCHANGE[0])
    plain = between(tokenizer, EXCHANGE[0])[0]
    return plain[len(before) : len(plain) - len(after)] if plain.startswith(before) and plain.endswith(after) else ""


def template(tokenizer: Any) -> str:
    """The chat template in Go's language. Earlier answers may begin differently from the one that is asked for."""
    begin, *_, prompt = between(tokenizer, EXCHANGE[0])
    parts = between(tokenizer, *TWO_QUESTIONS)
    # A template may drop earlier turns.
    before_answer, after_answer = parts[1:3] if len(parts) == 4 else (prompt, begin)
    system = "{{ .Content }}\n\n"
    question = "{{ .Content }}"
    if takes_system(tokenizer):
        before, after, *_ = between(tokenizer, SYSTEM, EXCHANGE[0])
        text = render(tokenizer, [SYSTEM, *TWO_QUESTIONS], True)
        if text.find(OTHER) > text.find(ANSWER) > 0:
            # Mistral's templates put the system message before the last question.
            is_last = "(eq (len (slice $.Messages $i)) 1)"
            system, question = (
                "",
                f"{{{{ if and $.System {is_last} }}}}{{{{ $.System }}}}{after}{{{{ end }}}}{question}",
            )
        else:
            begin, system = f"{{{{ if not .System }}}}{begin}{{{{ end }}}}", f"{before}{{{{ .Content }}}}{after}"
    turns = {"system": system, "user": question, "assistant": f"{before_answer}{{{{ .Content }}}}{after_answer}"}
    body = "".join(f'{{{{ if eq .Role "{role}" }}}}{text}{{{{ end }}}}' for role, text in turns.items())
    return f"{begin}{{{{ range $i, $_ := .Messages }}}}{body}{{{{ end }}}}{prompt}"
