"""Trains and examines the support assistant of the benchmarks that fine-tune a chat model."""

import json
import runpy
import time
from collections.abc import Collection, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import psutil
from federated._commands import run as fed
from federated._evaluate.training import weights_of
from federated._island.models.adapters import module_model
from federated._local.fed_simulate.consortium import Consortium
from federated._site.data import SiteData
from federated._site.folder import Folder
from federated._site.site import Site
from federated.recipes import recipe_of
from federated.recipes.context import rebind
from federated.recipes.loop import batches

from quality.stored import log

BASE = "HuggingFaceTB/SmolLM2-135M-Instruct"
EXAMPLE = runpy.run_path(str(Path(__file__).parents[2] / "examples/support/data.py"))
SYSTEM = "You are the support assistant."
# So many answers are generated at once. Fewer would each pay for reading the weights.
ANSWERS_AT_ONCE = 64
Figures = dict[str, float]


def messages_of(turns: Sequence[str]) -> list[dict[str, Any]]:
    spoken = ({"role": ("user", "assistant")[place % 2], "content": text} for place, text in enumerate(turns))
    return [{"role": "system", "content": SYSTEM}, *spoken]


class Examiner:
    """Holds a workload's model in this process."""

    def __init__(self, training: Mapping[str, Any]) -> None:
        self.recipe: Any = recipe_of(training)
        self.model = module_model(self.recipe.build())

    def weights(self, version: Any) -> Any:
        version.load(self.model.target)
        return weights_of(self.model, self.model.travels())

    def answers(self, questions: Sequence[str], samples: bool = False, length: int = 32) -> list[str]:
        tokenizer, found = self.recipe.tokenizer, []
        for part in batches(questions, ANSWERS_AT_ONCE):
            prompts = [self.recipe.encoding.encoder.text(messages_of([question]), True) for question in part]
            ids = tokenizer(prompts, return_tensors="pt", padding=True, padding_side="left", add_special_tokens=False)
            ids = ids.to(self.recipe.device)
            written = self.model.measure(lambda net: net.generate(**ids, max_new_tokens=length, do_sample=samples))
            found += tokenizer.batch_decode(written[:, ids.input_ids.shape[1] :], skip_special_tokens=True)
        return found


class Trial(Examiner):
    """Trains with a real coordinator and a process of fed join for each site, and then examines the models here."""

    def __init__(
        self, stack: ExitStack, data: Mapping[str, list[list[str]]], way: str, base: str = BASE, **options: Any
    ) -> None:
        self.consortium, self.data = Consortium(stack, "support"), data
        redacts = way == "redacted"
        options = {"upload_base": False, **({"redact": True} if redacts else {}), **options}
        self.initial = self.consortium.server.create("support", "chat", base=base, **options)
        super().__init__(self.initial.training)
        option = "--redact=yes" if redacts else "--redact=no"
        self.consortium.join({site: [str(self.write(site, talks)), option] for site, talks in data.items()}, fed)
        self.folders = {site: Folder(self.consortium.home(site) / "federated" / site) for site in data}

    def write(self, site: str, dialogues: Sequence[Sequence[str]]) -> Path:
        file = self.consortium.folder / f"{site}.jsonl"
        file.write_text("".join(json.dumps({"messages": messages_of(turns)}) + "\n" for turns in dialogues))
        return file

    def read(self, site: str) -> SiteData:
        """Read a site's file as the site does for tuning."""
        data = SiteData(Site(self.folders[site]))
        rebind(data.recipe, is_tuning=True)
        data.read()
        return data

    def keep_in_training(self, planted: Collection[Sequence[str]]) -> None:
        """Reword the planted conversations that a site holds out, until it trains on all. Its split is random."""
        for site, own in self.data.items():
            dialogues = [list(turns) for turns in own]
            watched = [turns for turns in dialogues if turns in planted]
            while watched:
                held_out = self.read(site).largest.reading.examples.held_out
                questions = {getattr(talk, "original", talk)[1]["content"] for talk in held_out}
                watched = [turns for turns in watched if turns[0] in questions]
                for turns in watched:
                    turns[0] = f"Hi. {turns[0]}"
                self.write(site, dialogues)

    def cpu_seconds(self) -> float:
        sites = (psutil.Process(process.pid) for process in self.consortium.sites.values())
        return float(sum(sum(one.cpu_times()[:2]) for site in sites for one in (site, *site.children(recursive=True))))

    def updates_sent(self) -> int:
        return sum(Site(folder).journal.updates_sent() for folder in self.folders.values())

    def train(self, rounds: int, seed: int, stops_sites: bool = True, **config: Any) -> Figures:
        before, shown, sent_before = self.cpu_seconds(), 0, self.updates_sent()
        pinned = {"seed": seed, "secure_aggregation": False, "auto_settings": False}
        self.run = self.consortium.start(rounds, {**pinned, **config})

        def has_ended() -> bool:
            nonlocal shown
            # Frequent polls of the session's document would take a good part of a core.
            time.sleep(1)
            (row,) = self.consortium.creator.coordinator.rows("sessions", id=self.run.id)
            if row["current_round"] > shown:
                shown = row["current_round"]
                log(f"round {shown} of {rounds}, after {self.cpu_seconds() - before:,.0f} CPU seconds")
            return row["status"] in ("completed", "failed", "cancelled")

        self.consortium.wait_until(has_ended)
        seconds = self.cpu_seconds() - before
        if stops_sites or self.run.status != "completed":
            self.consortium.follow(self.run)
        sent = self.updates_sent() - sent_before
        return {"CPU seconds": seconds, "declined": rounds * len(self.folders) - sent}
