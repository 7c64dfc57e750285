"""The card of a model in a folder: what hubs of models read, the server's text, and how to load the folder."""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .forms import CLASSES
from .predictor import RECIPE

# What a model is for, by the end of its class's name or the task of an adapter.
PIPELINES = {
    "CausalLM": "text-generation",
    "CAUSAL_LM": "text-generation",
    "SequenceClassification": "text-classification",
    "SEQ_CLS": "text-classification",
    "ImageClassification": "image-classification",
    "TokenClassification": "token-classification",
    "TOKEN_CLS": "token-classification",
}


# What trains, by the names of its modules.
LIBRARIES = ("torch", "transformers", "peft", "trl", "flwr", "numpy")


def libraries() -> dict[str, str]:
    """The versions of those that this program uses."""
    found = {name: getattr(sys.modules.get(name), "__version__", None) for name in LIBRARIES}
    return {name: str(version) for name, version in found.items() if version is not None}


def about_base(folder: Path, base: Mapping[str, Any]) -> dict[str, Any]:
    """What the header says of the model that was tuned."""
    name, revision, link = base.get("name") or "", base.get("revision"), base.get("license_link") or ""
    found = {key: base[key] for key in ("license", "license_name", "language") if base.get(key)}
    # A folder of this machine is nobody else's business.
    is_known = re.fullmatch(r"[\w.-]+(/[\w.-]+)?", name) and ("/" in name or revision) and not Path(name).exists()
    if is_known:
        found["base_model"] = name
    if link and ("://" in link or (folder / link).is_file()):
        found["license_link"] = link
    elif link and is_known:
        found["license_link"] = f"https://huggingface.co/{name}/blob/{revision or 'main'}/{link}"
    return found


def about_folder(folder: Path) -> tuple[str, str, str]:
    """The library that loads it, what the model is for, and the class. Nothing for other files."""
    if (folder / "adapter_config.json").exists():
        kind = json.loads((folder / "adapter_config.json").read_text()).get("task_type") or ""
        return "peft", kind, CLASSES.get(kind, "AutoModel").replace("AutoModel", "AutoPeftModel")
    if (folder / "config.json").exists():
        (name, *_) = json.loads((folder / "config.json").read_text()).get("architectures") or ["AutoModel"]
        return "transformers", name.partition("For")[2], name
    return "", "", ""


def card_of(folder: Path, text: str, statement: Mapping[str, Any]) -> str:
    """`text` and `statement` are the server's. The statement may also have `libraries`, which trained the model."""
    library, kind, name = about_folder(folder)
    header = {"tags": ["federated-learning"], **about_base(folder, statement.get("base") or {})}
    if library:
        header["library_name"] = library
    if kind in PIPELINES:
        header["pipeline_tag"] = PIPELINES[kind]
    if statement.get("metrics"):
        header["metrics"] = sorted(statement["metrics"].keys() - {"num_examples"})
    lines = [f"{key}: {json.dumps(value, ensure_ascii=False)}" for key, value in header.items()]
    if statement.get("libraries"):
        used = ", ".join(f"{module} {version}" for module, version in statement["libraries"].items())
        text += f"\n## Libraries\n\nTrained with {used}.\n"
    if library:
        loading = f'from {library} import {name}\n\nmodel = {name}.from_pretrained(".")'
        text += f"\n## Load this folder\n\n```python\n{loading}\n```\n"
    if (folder / RECIPE).exists() and library != "peft":
        rows = "new/" if kind == "ImageClassification" else "new.csv"
        loading = f'import federated\n\nprint(federated.load(".").predict("{rows}"))'
        text += f"\n## Load this folder\n\n```python\n{loading}\n```\n"
    return "\n".join(["---", *lines, "---", "", text])
