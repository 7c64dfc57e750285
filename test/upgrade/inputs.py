"""Writes the data files and the tiny base models that the sites of these tests train on."""

from __future__ import annotations

import csv
import json
import random
from pathlib import Path

import tokenizers
import torch
import transformers
from PIL import Image

COLUMNS = {
    "age": {"unit": "years", "range": [0, 100]},
    "dose": {"range": [0, 10]},
    "ward": {"values": ["north", "south", "east"]},
    "ill": {"values": ["yes", "no"]},
}
PUBLIC_ANSWERS = ("The red desk.", "The blue desk.")
# The last tenant opts out before its archive is stored.
TENANTS = ("a", "b", "c")


def write_all(folder: Path) -> None:
    write_data(folder)
    write_bases(folder / "bases")
    for write in (write_studies, write_tenants, write_message_log, write_triage, write_texts, write_images):
        write(folder)
    write_notes(folder)
    write_orders(folder)


def write_data(folder: Path) -> None:
    """Write RECIPE.csv to train on, and RECIPE-new.csv without the answers."""
    draw = random.Random(0)
    people = [(draw.randrange(100), draw.randrange(11), draw.choice(COLUMNS["ward"]["values"])) for _ in range(80)]
    tables = {
        "table": [["age", "dose", "ward", "ill"], *([*one, "yes" if one[0] > 10 * one[1] else "no"] for one in people)],
        "text": [["text", "label"], *([f"{word} parcel {n}", word] for n in range(25) for word in ("red", "blue"))],
        "chat": [["question", "answer"], *([f"Where is parcel {n}?", f"At desk {n}."] for n in range(40))],
    }
    for recipe, rows in tables.items():
        for name, lines in ((recipe, rows), (f"{recipe}-new", [row[:-1] for row in rows[:9]])):
            with (folder / f"{name}.csv").open("w", newline="") as file:
                csv.writer(file).writerows(lines)


def write_bases(folder: Path) -> None:
    """Write a tiny random model into a folder for each recipe."""
    torch.manual_seed(0)
    bpe = tokenizers.ByteLevelBPETokenizer()
    bpe.train_from_iterator(["Where is the red or blue parcel? At desk 1."] * 9, 300, special_tokens=["<pad>", "<end>"])
    template = (
        "{% for message in messages %}{{ message.role }}\n{{ message.content }}<end>{% endfor %}"
        "{% if add_generation_prompt %}assistant\n{% endif %}"
    )
    tokenizer = transformers.PreTrainedTokenizerFast(
        tokenizer_object=bpe._tokenizer, pad_token="<pad>", eos_token="<end>", chat_template=template
    )
    shape = {"hidden_size": 32, "intermediate_size": 32, "num_hidden_layers": 1, "num_attention_heads": 2}
    shape |= {"vocab_size": len(tokenizer), "initializer_range": 0.2, "pad_token_id": 0}
    (folder / "table").mkdir(parents=True)
    for recipe, net in (
        ("text", transformers.BertModel(transformers.BertConfig(**shape))),
        ("chat", transformers.LlamaForCausalLM(transformers.LlamaConfig(bos_token_id=None, eos_token_id=1, **shape))),
    ):
        net.save_pretrained(folder / recipe)
        tokenizer.save_pretrained(folder / recipe)


def write_studies(folder: Path) -> None:
    """Write a skewed target, times to an event, and texts with several labels."""
    draw = random.Random(0)
    people = [(draw.randrange(100), draw.uniform(0, 10), draw.choice(COLUMNS["ward"]["values"])) for _ in range(150)]
    tables = {
        "cost": [["age", "dose", "ward", "cost"]],
        "survival": [["age", "dose", "ward", "days", "died"]],
        "documents": [["text", "late", "damaged"]],
    }
    for number, (age, dose, ward) in enumerate(people):
        inputs, answers = [age, round(dose, 1), ward], draw.choices(["yes", "no"], k=2)
        tables["cost"].append([*inputs, round(draw.lognormvariate(3 + age / 30, 1.5), 2)])
        tables["survival"].append([*inputs, 1 + round(draw.expovariate((20 + age) / 20000)), answers[0]])
        tables["documents"].append([f"{draw.choice(['red', 'blue'])} parcel {number}", *answers])
    for name, rows in tables.items():
        with (folder / f"{name}.csv").open("w", newline="") as file:
            csv.writer(file).writerows(rows)


def write_tenants(folder: Path) -> None:
    draw = random.Random(0)
    rows = [["shop", *COLUMNS]]
    for shop in TENANTS * 60:
        age, dose = draw.randrange(100), draw.randrange(11)
        # The two kinds of tenants need different models.
        rows.append([shop, age, dose, "north", "yes" if (age > 50 if shop == "a" else dose > 5) else "no"])
    with (folder / "tenants.csv").open("w", newline="") as file:
        csv.writer(file).writerows(rows)


def write_message_log(folder: Path) -> None:
    """Write interleaved tickets with internal notes and email addresses. No column has a name that fed knows."""
    draw = random.Random(0)
    rows = [["Docket", "Party", "Said", "Lane"]]
    for pair in ((first, first + 1) for first in range(100, 160, 2)):
        rows += [[f"D-{n}", "customer", f"Where is parcel {n}? I am k{n}@example.org.", "a"] for n in pair]
        rows.append([f"D-{pair[0]}", "agent", f"Ask the driver of van {pair[0]} first.", "b"])
        rows += [[f"D-{n}", "agent", f"The {draw.choice(['red', 'blue'])} parcel is at desk {n}.", "a"] for n in pair]
    with (folder / "support.csv").open("w", newline="") as file:
        csv.writer(file).writerows(rows)


def write_triage(folder: Path) -> None:
    """Write public examples, and a row for each answer of 60 tickets. Each customer has two tickets."""
    pairs = [[f"Where is parcel {n}?", PUBLIC_ANSWERS[n % 2]] for n in range(130)]
    tickets = [[f"D-{n // 2}", f"P-{n // 4}", *pair] for n, pair in enumerate(pairs[10:])]
    header = ["question", "answer"]
    for name, rows in {"faq": [header, *pairs[:10]], "triage": [["Docket", "Party", *header], *tickets]}.items():
        with (folder / f"{name}.csv").open("w", newline="") as file:
            csv.writer(file).writerows(rows)


def write_notes(folder: Path) -> None:
    """Write the creator's sample of a task with two inputs, a site's file, and inputs without their answers."""
    colours = ("red", "blue")
    rows = [[n, colours[n % 2], f"Where is parcel {n}?", f"{colours[n % 2]} desk {n % 3}"] for n in range(60)]
    tables = {
        "notes": [["ID", "section", "dialogue", "note"], *rows[:12]],
        "visits": [["ID", "section", "transcript", "note"], *rows[12:]],
        "notes-new": [["section", "dialogue"], *(row[1:3] for row in rows[:8])],
    }
    for name, lines in tables.items():
        with (folder / f"{name}.csv").open("w", newline="") as file:
            csv.writer(file).writerows(lines)
    (folder / "bases/notes").symlink_to("chat")


def write_orders(folder: Path) -> None:
    """Write a task whose JSON answers have a frequent value, and a rare one that is copied from the input or null."""
    rows = []
    for n in range(72):
        order = {"kind": ("red", "blue")[n % 2], "item": None if n % 3 else f"K{4000 + 37 * n}"}
        rows.append([f"Desk {n} needs {order['item'] or 'a parcel'} in {order['kind']}", json.dumps(order)])
    tables = {
        "orders-sample": [["request", "order"], *rows[:12]],
        "orders": [["request", "order"], *rows[12:]],
        "orders-new": [["request"], *(row[:1] for row in rows[:8])],
    }
    for name, lines in tables.items():
        with (folder / f"{name}.csv").open("w", newline="") as file:
            csv.writer(file).writerows(lines)
    pretrain(folder / "bases/chat", [row for row in rows if "null" in row[1]], folder / "bases/orders")


def pretrain(base: Path, rows: list[list[str]], result: Path) -> None:
    """Teach a base these answers. With a random one, no answer would be valid JSON or reach a threshold."""
    tokenizer = transformers.AutoTokenizer.from_pretrained(base)
    net = transformers.AutoModelForCausalLM.from_pretrained(base)
    texts = [f"user\n{request}<end>assistant\n{order}<end>".replace(', "item": null', "") for request, order in rows]
    tokens = tokenizer(texts, padding=True, return_tensors="pt")["input_ids"]
    optimizer = torch.optim.AdamW(net.parameters(), lr=0.01)
    for _ in range(150):
        optimizer.zero_grad()
        net(tokens, labels=tokens).loss.backward()
        optimizer.step()
    net.save_pretrained(result)
    tokenizer.save_pretrained(result)


def write_texts(folder: Path) -> None:
    """Write texts with random labels. With separable classes all probabilities would be 0 or 1, and hide any change."""
    draw = random.Random(0)
    rows = [
        ["text", "label"],
        *([f"{draw.choice(['red', 'blue'])} parcel {n}", draw.choice(["red", "blue"])] for n in range(100)),
    ]
    with (folder / "text.csv").open("w", newline="") as file:
        csv.writer(file).writerows(rows)


def write_images(folder: Path) -> None:
    """Write images of random colours, which no model can separate either, and a tiny random encoder for them."""
    draw = random.Random(0)
    for label in ("red", "blue"):
        (folder / "images" / label).mkdir(parents=True)
        for number in range(30):
            colour = [draw.randrange(50, 200) for _ in range(3)]
            pixels = bytes(value + draw.randrange(-50, 50) for value in colour * 400)
            Image.frombytes("RGB", (20, 20), pixels).save(folder / "images" / label / f"{number}.png")
    torch.manual_seed(0)
    config = transformers.Dinov2Config(
        hidden_size=16, num_hidden_layers=1, num_attention_heads=2, image_size=16, patch_size=8
    )
    transformers.Dinov2Model(config).save_pretrained(folder / "bases/image")
    preprocessing = {
        "image_processor_type": "BitImageProcessor",
        "size": {"shortest_edge": 16},
        "crop_size": {"height": 16, "width": 16},
    }
    (folder / "bases/image/preprocessor_config.json").write_text(json.dumps(preprocessing))
