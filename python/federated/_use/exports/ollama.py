"""Installs models in the local Ollama, and translates their chat templates because it does not read Jinja.

The lists of architectures tell which ones the tested Ollama converts by itself. Other releases may convert
more, so the lists lead only to advice.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from itertools import count
from pathlib import Path
from typing import Any

from ..._bases import load_tokenizer
from ..._bases.chat_template import ANSWER, EXCHANGE, OTHER, QUESTION, end_token, render, takes_system
from ..._bases.workload_template import split_system
from ..._util.text import warn
from ..._workload.declaration import exported_settings
from ...errors import FederatedError
from ..training_file import declaration_of
from .correction import require_own_head

DEFAULT_CONTEXT = 4096
# A placeholder for the text of a follow-up question.
FOLLOW_UP = "\ue003"
SYSTEM = {"role": "system", "content": OTHER}
TWO_QUESTIONS = (*EXCHANGE, {"role": "user", "content": FOLLOW_UP})
# A date that no template mentions by itself, and Ollama's function for the real one.
SOME_DAY, TODAY = datetime(2345, 11, 23), "{{ currentDate }}"
CLOCK = re.compile(r"""strftime_now\(\s*['"]([^'"]*)['"]\s*\)""")
# The weights file in the format of llama.cpp and Ollama.
GGUF = "model.gguf"

TESTED = "Ollama 0.24"
WORKING = {
    "Gemma2ForCausalLM", "Gemma3ForCausalLM", "Lfm2ForCausalLM", "LlamaForCausalLM", "Mistral3ForConditionalGeneration",
    "Qwen2ForCausalLM", "Qwen3_5ForConditionalGeneration", "Qwen3_5MoeForConditionalGeneration",
}  # fmt: skip
REFUSED = {
    "FalconH1ForCausalLM", "GraniteForCausalLM", "GraniteMoeHybridForCausalLM", "MistralForCausalLM",
    "Qwen3ForCausalLM", "Qwen3MoeForCausalLM",
}  # fmt: skip
CONVERT = (
    "set FEDERATED_LLAMA_CPP to a folder with llama.cpp's source code, so that its converter is used (docs/use.md)"
)


def model_name(workload: str) -> str:
    """Return a name that is valid in Ollama and in a shell. With model_names()' suffix, it fits in 80 characters."""
    return re.sub(r"[^a-z0-9._-]+", "-", workload.lower())[:70].strip("-._") or "model"


def model_names(workload: str) -> Iterator[str]:
    """Yield the candidate names for a workload's model, in order of preference."""
    yield model_name(workload)
    yield from (f"{model_name(workload)}-{number}" for number in count(2))


def into_ollama(folder: Path, workload: str, made: Sequence[str] | None) -> list[str]:
    """Create the model and return its name and ID. Replace only the model in `made`, this function's last result."""
    write_modelfile(folder)
    installed = models()
    if made is not None and installed.get(made[0], made[1]) == made[1]:
        name = made[0]
    else:
        name = next(name for name in model_names(workload) if name not in installed)
    try:
        said("ollama", "create", name, "-f", folder / "Modelfile")
    except FederatedError as error:
        if "unsupported architecture" in str(error):
            raise FederatedError(f"{error}; {CONVERT}") from None
        raise
    return [name, models()[name]]


def models() -> dict[str, str]:
    """Return the content ID of each installed model by its lowercase name, because Ollama ignores case."""
    lines = [line.split() for line in said("ollama", "list").splitlines()[1:]]
    return {line[0].lower().removesuffix(":latest"): line[1] for line in lines}


def said(*command: str | Path) -> str:
    """Run a program and return its standard output. Raise FederatedError if it fails."""
    process = subprocess.run(command, capture_output=True, text=True)
    if process.returncode != 0:
        reason = (process.stderr.strip().splitlines() or [f"exit status {process.returncode}"])[-1]
        raise FederatedError(reason.removeprefix("Error: "))
    return process.stdout


def write_modelfile(folder: Path) -> None:
    """Write the Modelfile into a folder that contains a merged model."""
    require_own_head(folder)
    tokenizer = load_tokenizer(folder)
    lines = []
    if tokenizer.chat_template:
        site_system, tokenizer.chat_template = split_system(tokenizer.get_chat_template())
        declare_bos(folder, tokenizer)
        lines += chat_lines(folder, tokenizer, site_system)
    if task := declaration_of(folder):
        lines.append(f"PARAMETER num_ctx {context_size(folder, task.max_length)}")
        lines.append(f"PARAMETER num_predict {task.max_length}")
    (folder / "Modelfile").write_text("\n".join([f"FROM {weights(folder)}", *lines, *sampling(folder)]) + "\n", "utf-8")


def chat_lines(folder: Path, tokenizer: Any, site_system: str) -> list[str]:
    """Return the lines for chatting. A system message that SYSTEM would change goes into the template."""
    system = site_system or own_instructions(tokenizer)
    fits = all(map(str.isprintable, system.split("\n"))) and '"""' not in system
    if not fits and ignores_template(folder):
        warn("Ollama may change the system message of this family; send the message with each request")
        fits = True
    lines = [f'TEMPLATE """{template(tokenizer, "" if fits else site_system)}"""']
    lines += [f'PARAMETER stop "{end}"' for end in [stop_text(tokenizer)] if end]
    # SYSTEM is plain text, so only the template can write the date of a base's own message.
    if fits and (site_system or (system and TODAY not in system)):
        lines.append(f'SYSTEM """{system}"""')
    return lines


def warn_about_family(folder: Path) -> None:
    if not os.environ.get("FEDERATED_LLAMA_CPP") and (advice := conversion_advice(folder)):
        warn(advice)


def context_size(folder: Path, max_length: int) -> int:
    """Return room for the longest prompt and the longest answer, because Ollama truncates a prompt silently."""
    config, wanted = json.loads((folder / "config.json").read_text()), max(DEFAULT_CONTEXT, 2 * max_length)
    return int(min(wanted, config.get("text_config", config).get("max_position_embeddings", wanted)))


def sampling(folder: Path) -> list[str]:
    """Return the model's generation settings as PARAMETER lines. Ollama's defaults sample and penalise repetition."""
    path = folder / "generation_config.json"
    config = exported_settings(json.loads(path.read_text()) if path.exists() else {}, declaration_of(folder))
    settings = {"repeat_penalty": config.get("repetition_penalty") or 1, "temperature": 0}
    if config.get("do_sample") and config.get("top_k") != 1:
        defaults = {"temperature": 1, "top_k": 50, "top_p": 1}
        settings |= {name: value if config.get(name) is None else config[name] for name, value in defaults.items()}
    return [f"PARAMETER {name} {value}" for name, value in settings.items()]


def declare_bos(folder: Path, tokenizer: Any) -> None:
    """Make Ollama add a BOS token only if the template begins with one, regardless of the tokenizer's default."""
    path = folder / "tokenizer_config.json"
    has_bos = bool(tokenizer.bos_token) and render(tokenizer, EXCHANGE[:1], True).startswith(tokenizer.bos_token)
    settings = {**json.loads(path.read_text("utf-8")), "add_bos_token": has_bos}
    path.write_text(json.dumps(settings, indent=2, ensure_ascii=False), "utf-8")


def weights(folder: Path) -> str:
    """Return the FROM path, after converting with llama.cpp if set up. Newer Ollamas convert only on some machines."""
    llama_cpp = os.environ.get("FEDERATED_LLAMA_CPP")
    if not llama_cpp:
        return "."
    said(sys.executable, Path(llama_cpp, "convert_hf_to_gguf.py"), folder, "--outfile", folder / GGUF)
    return f"./{GGUF}"


def with_live_dates(tokenizer: Any, messages: Sequence[dict[str, str]]) -> str:
    """Render a prompt with Ollama's functions in place of the dates that the template derives from the clock."""
    source = tokenizer.get_chat_template()
    fixed = CLOCK.sub(lambda call: json.dumps(SOME_DAY.strftime(call[1])), source)
    text = render(tokenizer, messages, True, chat_template=fixed)
    for spec in sorted({"%Y-%m-%d", *CLOCK.findall(source)}, key=len, reverse=True):
        if str(SOME_DAY.year) in SOME_DAY.strftime(spec):
            text = text.replace(SOME_DAY.strftime(spec), TODAY)
            text = text.replace((SOME_DAY - timedelta(days=1)).strftime(spec), "{{ yesterdayDate }}")
    return text


def between(tokenizer: Any, *messages: dict[str, str]) -> list[str]:
    """Return the prompt's text before, between and after the messages, without the BOS token, which Ollama adds."""
    text = with_live_dates(tokenizer, messages).removeprefix(tokenizer.bos_token or "")
    return re.split(f"[{QUESTION}{ANSWER}{OTHER}{FOLLOW_UP}]", text)


def stop_text(tokenizer: Any) -> str:
    """Return the template's end token, or else the text that begins the next turn."""
    after = render(tokenizer, TWO_QUESTIONS, True).partition(ANSWER)[2].partition(FOLLOW_UP)[0]
    return end_token(tokenizer) or after.strip().partition("\n")[0]


def own_instructions(tokenizer: Any) -> str:
    """Return the default system message that the chat template inserts if the user gives none."""
    if not takes_system(tokenizer):
        return ""
    before, after, *_ = between(tokenizer, SYSTEM, EXCHANGE[0])
    plain = between(tokenizer, EXCHANGE[0])[0]
    return plain[len(before) : len(plain) - len(after)] if plain.startswith(before) and plain.endswith(after) else ""


def escaped(text: str) -> str:
    """Return a Go template that prints a text. A Modelfile loses unprintable characters, and ends a value at quotes."""
    codes = (char if char.isprintable() and char not in '"{}\\' else f"\\U{ord(char):08x}" for char in text)
    return '{{ "' + "".join(codes) + '" }}'


def surrounding(tokenizer: Any, *messages: dict[str, str]) -> list[str]:
    """Return the texts of between() as parts of a Go template."""
    texts = between(tokenizer, *messages)
    return ["".join(char if char.isprintable() or char == "\n" else escaped(char) for char in text) for text in texts]


def template(tokenizer: Any, default_system: str) -> str:
    """Translate the chat template to a Go template. Earlier answers may begin differently from the requested one."""
    begin, *_, prompt = surrounding(tokenizer, EXCHANGE[0])
    parts = surrounding(tokenizer, *TWO_QUESTIONS)
    # A template may drop earlier turns.
    before_answer, after_answer = parts[1:3] if len(parts) == 4 else (prompt, begin)
    question = "{{ .Content }}"
    has_role = takes_system(tokenizer)
    before, after = surrounding(tokenizer, SYSTEM, EXCHANGE[0])[:2] if has_role else ("", "\n\n")
    system = f"{before}{question}{after}"
    default = f"{before}{escaped(default_system)}{after}" if default_system else ""
    if not has_role:
        begin += when("not .System", default)
    elif puts_system_last(tokenizer):
        message = when("$.System", "{{ $.System }}" + after) + when("not $.System", default.removeprefix(before))
        system, question = "", when("eq (len (slice $.Messages $i)) 1", message) + question
    else:
        begin = when("not .System", default or begin)
    turns = {"system": system, "user": question, "assistant": f"{before_answer}{{{{ .Content }}}}{after_answer}"}
    body = "".join(when(f'eq .Role "{role}"', text) for role, text in turns.items())
    return f"{begin}{{{{ range $i, $_ := .Messages }}}}{body}{{{{ end }}}}{prompt}"


def when(condition: str, text: str) -> str:
    return f"{{{{ if {condition} }}}}{text}{{{{ end }}}}" if text else ""


def puts_system_last(tokenizer: Any) -> bool:
    """Tell whether the system message stands before the last question, as in Mistral's templates."""
    text = render(tokenizer, [SYSTEM, *TWO_QUESTIONS], True)
    return text.find(OTHER) > text.find(ANSWER) > 0


def architecture_of(folder: Path) -> str:
    names = json.loads((folder / "config.json").read_text()).get("architectures") or ["this architecture"]
    return str(names[0])


def ignores_template(folder: Path) -> bool:
    """Tell whether Ollama formats the model's prompts with code of its own, whatever the Modelfile says."""
    return architecture_of(folder).startswith("Gemma4")


def has_unknown_tokenizer(folder: Path) -> bool:
    """Tell whether the tokenizer splits texts as SmolLM2's does. Ollama replaces these rules with its default ones."""
    path = folder / "tokenizer.json"
    rules = json.loads(path.read_text("utf-8")).get("pre_tokenizer") if path.exists() else None
    return any(rule["type"] == "Digits" for rule in (rules or {}).get("pretokenizers", ()))


def conversion_advice(folder: Path) -> str:
    """Return a warning unless Ollama is known to convert and run the model."""
    if (name := architecture_of(folder)) in WORKING:
        if has_unknown_tokenizer(folder):
            return (
                f"{TESTED} splits this model's prompts into other tokens than training did, which can change its"
                " answers. Test them in Ollama, or export the model as merged"
            )
        return ""
    if name in REFUSED:
        return f"{TESTED} cannot import {name} by itself. Before you export, {CONVERT}"
    return f"{TESTED} is not known to run {name} by itself. If it fails, {CONVERT}, and export again"
