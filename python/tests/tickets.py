"""Writes made-up tickets, and reads them as a site does."""

import csv
import json

from chat_bases import chat_on

from federated._site.dataset import Reading
from federated.recipes import recipe_of


def said(role, content, **more):
    return {"role": role, "content": content, **more}


def exchange(question, answer):
    return [said("user", question), said("assistant", answer)]


def write_tickets(folder, layout, count=12):
    """Repeat a JSON object or CSV lines, which | separates and a header precedes. § stands for the ticket's number."""
    is_csv = isinstance(layout, str)
    header, *rows = layout.split("|") if is_csv else ("", json.dumps(layout, ensure_ascii=False))
    lines = [header] * is_csv + [row.replace("§", str(number)) for number in range(count) for row in rows]
    file = folder / ("tickets.csv" if is_csv else "tickets.jsonl")
    file.write_text("\n".join(lines) + "\n", encoding="utf-8")
    return file


def csv_rows(file):
    with file.open(encoding="utf-8-sig", newline="") as stream:
        return list(csv.DictReader(stream))


def site_recipe(base, **options):
    return recipe_of(chat_on(base, **options).training, "salt")


def read(chat, file, answers=None):
    sheet = chat.read_data(file, answers or {})
    examples = chat.examples(sheet)
    sheet.refuse_unused_answers()
    return Reading(file, sheet, examples)


def learned(chat, reading):
    """Return the distinct answers that the loss covers."""
    sequences = [
        one for talk in (*reading.examples.trained, *reading.examples.held_out) for one in chat.sequences(talk)
    ]
    text = chat.tokenizer.decode([token for one in sequences for token in one.labels if token >= 0])
    return set(text.split("<|end|>")[:-1])
