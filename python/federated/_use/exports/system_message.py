"""Makes a site's system message the default of a model's chat template, which every program that runs it applies."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from ..._bases import load_tokenizer
from ..._bases.chat_template import takes_system
from ..._bases.workload_template import SYSTEM_END, split_system, with_default_system
from ..training_file import declaration_of
from ..unmerged import TEMPLATE, UNMERGED, unmerged_tokenizer
from .formats import ADAPTER, put_template_inside
from .ollama import write_modelfile


def tokenizer_of(folder: Path) -> Any:
    if (folder / UNMERGED).exists():
        return unmerged_tokenizer(folder)
    if (folder / ADAPTER).exists():
        from transformers import AutoTokenizer

        # An exported adapter has its base's tokenizer, but not the config that load_tokenizer() checks.
        return AutoTokenizer.from_pretrained(folder, trust_remote_code=False, local_files_only=True)
    return load_tokenizer(folder)


def write_system(folder: Path, system: str | None) -> None:
    """Put the message into a model's folder in place of an earlier one. None only removes that."""
    if (task := declaration_of(folder)) and task.system:
        system = task.system
    file = folder / TEMPLATE
    stored = file.read_text("utf-8") if file.exists() else ""
    if not system and SYSTEM_END not in stored:
        return
    tokenizer = tokenizer_of(folder)
    _, own = split_system(tokenizer.get_chat_template())
    tokenizer.chat_template = own
    if (template := with_default_system(own, system, takes_system(tokenizer)) if system else own) != stored:
        file.write_text(template, "utf-8")
        # A processor would prefer this older file.
        (folder / "chat_template.json").unlink(missing_ok=True)
        put_template_inside(folder)
        if (folder / "Modelfile").exists():
            write_modelfile(folder)
