"""Makes seeded files, and their neighbours with one more row, conversation or person.

The generator knows which rows belong together. Never ask the product's readers, or the audit would repeat their faults.
"""

import csv
import json
import random
from collections.abc import Callable
from dataclasses import dataclass, field

WORDS = ["Where", "is", "my", "parcel", "Yes", "No", "it", "left", "today"]
LABELS = ["billing", "delivery"]
COLUMNS = {"age": {"range": [0, 100]}, "dose": {"range": [0, 10]}, "ill": {"values": ["yes", "no"]}}
TICKET, PERSON = "ticket_id", "customer_id"
TICKETS, ADDED_TURNS = 40, 6
ODD_IDS = ["0", "007", "7.0", "-1", "1e3", "NA", "null", "Ü-１", "a,b", "9" * 30]  # noqa: RUF001


def sentence(draw, words):
    return " ".join(draw.choices(words, k=5)) + "."


def messages(turns):
    roles = ("user", "assistant")
    return [{"role": role, "content": text} for turn in turns for role, text in zip(roles, turn, strict=True)]


# Each of these functions returns the rows that the last of a ticket's turns adds to a file.
def answer_rows(turns, draw):
    return [{"question": turns[-1][0], "answer": turns[-1][1]}]


def log_rows(turns, draw):
    return [{"role": "customer", "body": turns[-1][0]}, {"role": "agent", "body": turns[-1][1]}]


def history_rows(turns, draw):
    return [{"messages": messages(turns)}]


def task_rows(turns, draw):
    return [{"topic": draw.choice(LABELS), "note": turns[-1][0], "summary": turns[-1][1]}]


def text_rows(turns, draw):
    return [{"text": turns[-1][0], "label": draw.choice(LABELS)}]


def table_rows(turns, draw):
    return [{"age": draw.randrange(100), "dose": draw.choice(["", *range(10)]), "ill": draw.choice(["yes", "no"])}]


@dataclass(frozen=True)
class Layout:
    recipe: str
    rows: Callable
    suffix: str = ".csv"
    options: dict = field(default_factory=dict)


LAYOUTS = {
    "answers": Layout("chat", answer_rows),
    "log": Layout("chat", log_rows),
    "json-log": Layout("chat", log_rows, ".jsonl"),
    "histories": Layout("chat", history_rows, ".jsonl"),
    "task": Layout("chat", task_rows, options={"inputs": ["topic", "note"], "target": "summary"}),
    "text": Layout("text", text_rows, options={"labels": LABELS}),
    "table": Layout("table", table_rows, options={"columns": COLUMNS, "target": "ill"}),
}


class Files:
    """Holds tickets as lists of turns, and a turn as a list of rows. `ids` is one of these:

    complete: every row has its IDs.
    missing: every fourth ticket has none.
    odd: some look like numbers or missing values, and those of the added unit vary in their spelling.
    merged: only a ticket's first row has the ticket's ID, as in merged cells.
    """

    def __init__(self, layout, ids, has_persons, seed):
        self.layout, self.ids, self.has_persons, self.draw = layout, ids, has_persons, random.Random(seed)
        self.tickets = [self.ticket(*self.ids_of(number), turns=2) for number in range(TICKETS)]

    def ids_of(self, number):
        if self.ids == "missing" and number % 4 == 3:
            return [self.draw.choice(["", " ", None])] * 2
        if self.ids == "odd" and number < len(ODD_IDS):
            return [ODD_IDS[number]] * 2
        return f"T-{100 + number}", f"C-{100 + number % 36}"

    def ticket(self, ticket_id, person, turns):
        # Rows without an ID have words of their own, so that a unit's gradient turns if they join it.
        words = WORDS if (ticket_id or "").strip() else ["refund", "quickly"]
        texts = [(sentence(self.draw, words), sentence(self.draw, words)) for _ in range(turns)]
        ids = {TICKET: ticket_id, PERSON: person} if self.has_persons else {TICKET: ticket_id}
        ticket = [[ids | row for row in self.layout.rows(texts[: end + 1], self.draw)] for end in range(turns)]
        if self.ids == "merged":
            for row in rows_of([ticket])[1:]:
                row[TICKET] = ""
        return ticket

    def original(self):
        return rows_of(self.tickets)

    def neighbour(self, unit):
        """Add one unit, in the places where it is most likely to change others."""
        if unit == "row":
            # The row belongs to a ticket and a person that the file already has.
            extra = rows_of([self.ticket(*self.ids_of(12), turns=1)])[-1]
            return [*rows_of(self.tickets[:13]), extra, *rows_of(self.tickets[13:])]
        count = 3 if unit == "person" else 1
        added = [self.ticket(f"T-{800 + number}", "C-900", ADDED_TURNS // count) for number in range(count)]
        if self.ids == "odd":
            for row in rows_of(added)[ADDED_TURNS // 2 :]:
                row[TICKET] = f" {row[TICKET]} "
                if self.has_persons:
                    row[PERSON] = f"{row[PERSON].lower()} "
        # A ticket stays open while others arrive, but merged cells must be adjacent.
        pieces = added if self.ids == "merged" else [[turn] for ticket in added for turn in ticket]
        tickets = list(self.tickets)
        for number, piece in reversed(list(enumerate(pieces))):
            tickets.insert(4 * number + 3, piece)
        return rows_of(tickets)


def rows_of(tickets):
    return [row for ticket in tickets for turn in ticket for row in turn]


def write_rows(path, rows):
    with path.open("w", newline="", encoding="utf-8") as file:
        if path.suffix == ".jsonl":
            file.writelines(f"{json.dumps(row)}\n" for row in rows)
        else:
            writer = csv.DictWriter(file, list(rows[0]))
            writer.writeheader()
            writer.writerows(rows)
