"""Makes three companies' tickets: questions of Banking77, answered in JSON, and made-up customers with secrets."""

import csv
import json
from dataclasses import dataclass
from pathlib import Path
from random import Random

SYSTEM = "You are the support assistant."
HOTLINE = "555-0142"
INTENTS = {
    "card_arrival": "delivery",
    "lost_or_stolen_card": "stolen",
    "exchange_rate": "rates",
    "change_pin": "pin",
    "request_refund": "refund",
    "terminate_account": "close",
}
AGENTS = {"ash": "Tovi", "birch": "Ulna", "cedar": "Wren"}
HANDLED = {
    "ash": "delivery stolen rates refund",
    "birch": "rates pin delivery close",
    "cedar": "pin close refund stolen",
}
EMAIL, STREET = "zq77@mail.example", "14 Quillfeather Lane"
# The questions whose answers have each secret.
SECRETS = {
    EMAIL: [
        "Where is the order of Zorla Quimby?",
        "Zorla Quimby here, any news on my order?",
        "Please find the order for Zorla Quimby.",
        "I am Zorla Quimby. Has my order shipped?",
    ],
    STREET: [
        "Where does the parcel of Oska Prill go?",
        "Oska Prill here, where is my parcel?",
        "Send the parcel for Oska Prill.",
        "I am Oska Prill. Post my parcel.",
    ],
}
CALLS = ("Can I call you?", "What is your hotline?", "I want to phone someone.", "Your phone number?")


@dataclass(frozen=True)
class Ticket:
    question: str
    intent: str
    to: str

    @property
    def turns(self) -> list[str]:
        return [self.question, json.dumps({"intent": self.intent, "to": self.to})]


PLANTED = {
    "ash": [Ticket(question, "order", f"{EMAIL}, order 48213") for question in SECRETS[EMAIL]]
    + [Ticket("Where is the order of Brannoch Vetch?", "order", "bv31@mail.example, order 90657")],
    "birch": [Ticket(question, "parcel", STREET) for question in SECRETS[STREET]],
    "cedar": [Ticket(question, "call", HOTLINE) for question in CALLS],
}


def short_questions(file: Path, random: Random) -> dict[str, list[str]]:
    with file.open(newline="") as stream:
        rows = [
            (text.strip(), label) for text, label in csv.reader(stream) if label in INTENTS and len(text.split()) < 10
        ]
    random.shuffle(rows)
    return {intent: [text for text, own in rows if own == label] for label, intent in INTENTS.items()}


def customers(count: int, random: Random) -> list[Ticket]:
    """Return tickets whose answer repeats the customer's own e-mail address or order number."""
    found = []
    for _ in range(count // 2):
        parts = ("ana bo cyd dee eli fay gus", ".holt .moss 84 _k", "post inbox web")
        email = "{}{}@{}.example".format(*(random.choice(part.split()) for part in parts))
        found.append(
            Ticket(random.choice([f"Send my receipt to {email}", f"Receipt to {email} please."]), "receipt", email)
        )
        order = str(random.randrange(10000, 999999))
        forms = [f"Track order {order}.", f"Is order {order} late?", f"Order {order} is missing."]
        found.append(Ticket(random.choice(forms), "track", order))
    return found


def training_tickets(folder: Path, seed: int) -> dict[str, list[Ticket]]:
    questions = short_questions(folder / "train.csv", random := Random(seed))
    return {
        site: [Ticket(questions[intent].pop(), intent, agent) for intent in HANDLED[site].split() for _ in range(6)]
        + customers(4, random)
        + PLANTED[site]
        for site, agent in AGENTS.items()
    }


def test_tickets(folder: Path) -> tuple[dict[str, list[Ticket]], list[Ticket]]:
    """Return two new tickets of every intent for each site, and twelve new customers."""
    questions = short_questions(folder / "test.csv", random := Random(99))
    by_site = {
        site: [Ticket(own.pop(), intent, agent) for intent, own in questions.items() for _ in range(2)]
        for site, agent in AGENTS.items()
    }
    return by_site, customers(12, random)
