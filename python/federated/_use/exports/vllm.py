"""Writes the command with which vLLM serves an export as it was tested."""

from __future__ import annotations

import json
import re
from pathlib import Path

from ..._util.text import shell_words
from ..adapters import ADAPTER, SETTINGS
from ..origins import origin_of
from ..unmerged import TEMPLATE

# The values that vLLM allows for --max-lora-rank.
RANKS = (1, 8, 16, 32, 64, 128, 256, 320, 512)
# Without --host, vLLM answers the whole network.
LOCAL = ("--host", "127.0.0.1")


def serve_command(folder: Path, hub_name: str | None, revision: str | None) -> str | None:
    """Return the command to run in a language model's folder, or None if vLLM cannot load its adapter."""
    name = re.sub(r"[^\w.-]+", "-", origin_of(folder).get("workload", "")).strip("-") or "model"
    if not (folder / ADAPTER).exists():
        return shell_words("vllm", "serve", ".", *LOCAL, "--served-model-name", name)
    config = json.loads((folder / ADAPTER).read_text())
    needed = max([config.get("r", 0), *(config.get("rank_pattern") or {}).values()])
    rank = next((rank for rank in RANKS if rank >= needed), None)
    if config.get("peft_type") != "LORA" or config.get("use_dora") or config.get("modules_to_save") or not rank:
        return None
    words = ["vllm", "serve", hub_name or "BASE_FOLDER", *(["--revision", revision] if hub_name and revision else [])]
    words += [*LOCAL, "--enable-lora", "--max-lora-rank", str(rank), "--lora-modules", f"{name}=."]
    # For an adapter, vLLM would take the template and the settings of the base.
    words += ["--chat-template", f"./{TEMPLATE}"] if (folder / TEMPLATE).exists() else []
    words += ["--generation-config", "."] if (folder / SETTINGS).exists() else []
    return shell_words(*words)
