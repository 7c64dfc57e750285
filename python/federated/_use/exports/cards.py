"""Writes the model card of an export: metadata for model hubs, the coordinator's text, and loading instructions."""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ..._util.markdown import code_block, front_matter, markdown, markdown_name
from ..._workload.declaration import Declaration
from ..._workload.metrics import NON_METRICS
from ..._workload.schema.stored import indented
from ..training_file import RECIPE, SCHEMA, declaration_of
from .formats import CLASSES
from .vllm import serve_command

# The pipeline tag for each suffix of a model's class name, and for each task type of an adapter.
PIPELINES = {
    "CausalLM": "text-generation",
    "CAUSAL_LM": "text-generation",
    "SequenceClassification": "text-classification",
    "SEQ_CLS": "text-classification",
    "ImageClassification": "image-classification",
    "TokenClassification": "token-classification",
    "TOKEN_CLS": "token-classification",
}
LANGUAGE_MODELS = ("CausalLM", "CAUSAL_LM", "ConditionalGeneration")


# The module names of the training libraries whose versions are recorded.
LIBRARIES = ("torch", "transformers", "peft", "trl", "flwr", "numpy")


def libraries() -> dict[str, str]:
    """Return the versions of the training libraries that this process has imported."""
    versions = {name: getattr(sys.modules.get(name), "__version__", None) for name in LIBRARIES}
    return {name: str(version) for name, version in versions.items() if version is not None}


def about_base(folder: Path, base: Mapping[str, Any]) -> dict[str, Any]:
    """Return the card's metadata about the base model."""
    name, revision, link = base.get("name") or "", base.get("revision"), base.get("license_link") or ""
    metadata = {key: base[key] for key in ("license", "license_name", "language") if base.get(key)}
    # Name only a base from the Hub, because a local path is private.
    is_on_hub = re.fullmatch(r"[\w.-]+(/[\w.-]+)?", name) and ("/" in name or revision) and not Path(name).exists()
    if is_on_hub:
        metadata["base_model"] = name
    if link and ("://" in link or (folder / link).is_file()):
        metadata["license_link"] = link
    elif link and is_on_hub:
        metadata["license_link"] = f"https://huggingface.co/{name}/blob/{revision or 'main'}/{link}"
    return metadata


def about_folder(folder: Path) -> tuple[str, str, str]:
    """Return the library, task and class name for loading the folder, or empty strings for other files."""
    if (folder / "adapter_config.json").exists():
        kind = json.loads((folder / "adapter_config.json").read_text()).get("task_type") or ""
        return "peft", kind, CLASSES.get(kind, "AutoModel").replace("AutoModel", "AutoPeftModel")
    if (folder / "config.json").exists():
        (name, *_) = json.loads((folder / "config.json").read_text()).get("architectures") or ["AutoModel"]
        return "transformers", name.partition("For")[2], name
    return "", "", ""


def prompt_section(task: Declaration) -> str:
    parts = ["## Prompt", f"The model writes {markdown_name(task.target)}. Send one user message in this form:"]
    parts.append(code_block(task.form))
    if task.json_inputs:
        names = ", ".join(map(markdown_name, task.json_inputs))
        call = "json.dumps(value, sort_keys=True, ensure_ascii=False)"
        parts.append(f"Write {names} as `{call}` does, without null fields, and 3.0 as 3.")
    if task.system:
        parts += ["It was trained with this system message, which is an export's default:"]
        parts.append(code_block(task.system))
    parts.append(f"A prompt and its answer had at most {task.max_length:,} tokens in training.")
    return "\n" + "\n\n".join(parts) + "\n"


def schema_section(task: Declaration) -> str:
    checks = (
        "`fed ask` and `predict()` note an answer that violates it, and check each `verbatim` value against the input."
        " Ollama and other runtimes do neither, so the application must."
    )
    parts = ["## Schema", f"The answers in training followed this JSON Schema, which is also in `{SCHEMA}`. {checks}"]
    return "\n" + "\n\n".join([*parts, code_block(indented(task.schema))])


def vllm_section(folder: Path, hub_name: str | None, revision: str | None) -> str:
    command = serve_command(folder, hub_name, revision)
    return f"\n## Serve with vLLM\n\nRun this in the model's folder:\n\n{code_block(command)}\n" if command else ""


def card_of(folder: Path, text: str, statement: Mapping[str, Any]) -> str:
    """Build a card from the coordinator's `text` and provenance (`statement`), which may list training `libraries`."""
    library, kind, name = about_folder(folder)
    header: dict[str, Any] = {"tags": ["federated-learning"], **about_base(folder, statement.get("base") or {})}
    if library:
        header["library_name"] = library
    if kind in PIPELINES:
        header["pipeline_tag"] = PIPELINES[kind]
    if statement.get("metrics"):
        header["metrics"] = sorted(statement["metrics"].keys() - set(NON_METRICS))
    if statement.get("libraries"):
        used = ", ".join(markdown(f"{module} {version}") for module, version in statement["libraries"].items())
        text += f"\n## Libraries\n\nTrained with {used}.\n"
    if task := declaration_of(folder):
        text += prompt_section(task) + (schema_section(task) if task.schema else "")
    # The name comes from a file of the base, and must not end its code block.
    if library and name.isidentifier():
        loading = f'from {library} import {name}\n\nmodel = {name}.from_pretrained(".")'
        if task and library == "peft":
            loading += "\n# PEFT keeps the base's settings, but this model was tested without sampling."
            loading += "\nmodel.generation_config.do_sample = False"
        text += f"\n## Load this folder\n\n```python\n{loading}\n```\n"
    if kind in LANGUAGE_MODELS:
        text += vllm_section(folder, header.get("base_model"), (statement.get("base") or {}).get("revision"))
    if (folder / RECIPE).exists() and library != "peft":
        rows = "new/" if kind == "ImageClassification" else "new.csv"
        loading = f'import federated\n\nprint(federated.load(".").predict("{rows}"))'
        text += f"\n## {'Predict' if library else 'Load this folder'}\n\n```python\n{loading}\n```\n"
    return f"{front_matter(header)}\n{text}"
