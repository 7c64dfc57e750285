"""Measures one step of DP-SGD in each recipe that has a base."""

import json
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from random import Random
from typing import Any

import numpy as np
from PIL import Image

from quality.gpu.bases import Base
from quality.gpu.meters import clock, gigabytes, peak_memory
from quality.gpu.rows import ROOMS, SYSTEM, conversations, sentence
from quality.gpu.tables import PRIVATE, Result
from quality.gpu.training import chat_training, read_extractions

EPSILON = 8
STEP_ROWS, QUICK_STEP_ROWS = 32, 4
# A site holds out some of these rows, and enough must remain for a step.
FILE_ROWS = 64
TEXT_WORDS, IMAGE_SIZE = (8, 64), 224
# A classifier trains only a head on a frozen encoder by default, and LoRA too with a rank.
RANKS = (0, 8)


def time_steps(title: str, base: Base, recipe: Any, data: Any) -> Result:
    """Time two rounds of one step. The first has the one-time costs, such as a frozen encoder's embeddings."""
    from federated._site.consent.dry_run import DryRunTask
    from federated.recipes.privacy import PrivateTrainer

    count = QUICK_STEP_ROWS if base.is_tiny else STEP_ROWS
    data = replace(data, trained=data.trained[:count], groups=data.groups[:count])
    assert len(data.trained) == count, data.left_out
    # Poisson sampling at a lower rate would give each step another number of rows.
    mechanism = {**recipe.privacy, "sampling_rate": 1, "steps": 1, "noise_multiplier": 1}
    config = {"session": "bench", "document": {"record_privacy": mechanism}, "confirm_record_privacy": lambda: None}
    net, trainer, seconds = recipe.build().train(), PrivateTrainer(recipe), []
    for number in (1, 2):
        task: Any = DryRunTask(data, config, round=number, total_rounds=2)
        began = clock()
        trainer.train(net, task)
        seconds.append(f"{clock() - began:.3f}")
    return Result(PRIVATE, [f"{title}, {base.title}", *seconds, gigabytes(peak_memory())])


def private_recipe(training: dict[str, Any]) -> Any:
    from federated.recipes import recipe_of, with_privacy

    return recipe_of(with_privacy(training, EPSILON, {}), "bench")


def measure_private_chat(base: Base) -> Iterator[Result]:
    recipe = private_recipe(chat_training(base, inputs=["request"], target="booking", system=SYSTEM))
    yield time_steps("`chat`", base, recipe, read_extractions(recipe, conversations("short", FILE_ROWS)))


def write_texts(folder: Path) -> Path:
    random, file = Random(0), folder / "site.jsonl"
    rows = [{"text": sentence(random, random.randint(*TEXT_WORDS)), "label": ROOMS[at % len(ROOMS)]} for at in range(FILE_ROWS)]
    file.write_text("".join(json.dumps(row) + "\n" for row in rows))
    return file


def write_images(folder: Path) -> Path:
    random = np.random.default_rng(0)
    for at in range(FILE_ROWS):
        (label_folder := folder / ROOMS[at % len(ROOMS)]).mkdir(exist_ok=True)
        Image.fromarray(random.integers(0, 256, (IMAGE_SIZE, IMAGE_SIZE, 3), np.uint8)).save(label_folder / f"{at}.jpg")
    return folder


def measure_private_classifier(base: Base, recipe_name: str) -> Iterator[Result]:
    from federated._site import dataset
    from federated.recipes import new_training

    with tempfile.TemporaryDirectory() as folder:
        file = (write_texts if recipe_name == "text" else write_images)(Path(folder))
        # The peak memory only grows, so the rank that needs less comes first.
        for rank in RANKS:
            recipe = private_recipe({**new_training(recipe_name, labels=sorted(ROOMS), rank=rank), "base": {"name": str(base.folder)}})
            title = f"`{recipe_name}` with rank {rank}" if rank else f"`{recipe_name}`"
            yield time_steps(title, base, recipe, dataset.load(recipe, file, {})[1])
