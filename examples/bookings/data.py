#!/usr/bin/env python3
"""Make up the booking requests of two hotels, for the manual's extraction model. No row is a real person."""

import csv
import json
import random
from datetime import date, timedelta
from pathlib import Path

SITE_ROWS, TEST_ROWS = 150, 50
# The guests of each hotel write in their own way, so a hotel that trains alone knows only half of the phrases.
PHRASES = {
    "north": (
        "{title} {guest} arrives on {arrival}, for a {room} room.",
        "Please book a {room} room for {title} {guest}, {nights} nights from {arrival}.",
        "This is {title} {guest}. I will be there on {arrival} and stay for {nights} nights.",
    ),
    "south": (
        "Is a {room} room free on {arrival}? The name is {guest}.",
        "We need {nights} nights in a {room} room. We come on {arrival}. Regards, {title} {guest}",
        "Hello, {title} {guest} would like to stay for {nights} nights in a {room} room.",
    ),
}
SYLLABLES = ("ash", "bram", "cald", "dun", "elm", "fair", "gold", "hart", "kirk", "lang", "mor", "nor", "pen", "wick")
NAME_ENDS = ("berg", "brook", "by", "croft", "dale", "field", "ford", "ham", "ley", "man", "ridge", "ton", "well")
ROOMS = ("single", "double", "twin", "family")


def make_request(rng: random.Random, phrases: tuple[str, ...]) -> tuple[str, str]:
    """Return a request, and as JSON the values that it mentions."""
    phrase, arrival = rng.choice(phrases), date(2027, 1, 1) + timedelta(days=rng.randrange(1000))
    values = {
        "guest": "".join([*rng.sample(SYLLABLES, rng.randint(1, 2)), rng.choice(NAME_ENDS)]).title(),
        "arrival": arrival.isoformat(),
        "nights": rng.randint(2, 5),
        "room": rng.choice(ROOMS),
    }
    words = {**values, "title": rng.choice(("Mr", "Ms", "Dr")), "arrival": f"{arrival.day} {arrival:%B %Y}"}
    return phrase.format(**words), json.dumps({key: value for key, value in values.items() if f"{{{key}}}" in phrase})


def write(name: str, count: int, phrases: tuple[str, ...]) -> None:
    """Write a new file. An existing one may hold the reader's own data, so it is never replaced."""
    path, rng = Path(name), random.Random(name)
    if path.exists():
        raise SystemExit(f"{name} already exists. Run this script in an empty folder.")
    path.parent.mkdir(exist_ok=True)
    with path.open("w", newline="") as file:
        writer = csv.writer(file, lineterminator="\n")
        writer.writerow(("customer_id", "request", "booking"))
        writer.writerows((number, *make_request(rng, phrases)) for number in rng.sample(range(10_000, 100_000), count))
    print(f"{name}: {count} requests")


def main() -> None:
    all_phrases = PHRASES["north"] + PHRASES["south"]
    write("sample.csv", 100, all_phrases)
    write("test.csv", 100, all_phrases)
    for hotel, phrases in PHRASES.items():
        write(f"{hotel}/requests.csv", SITE_ROWS, phrases)
        write(f"{hotel}/test.csv", TEST_ROWS, phrases)


if __name__ == "__main__":
    main()
