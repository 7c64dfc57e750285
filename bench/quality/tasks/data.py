"""Splits public data into the sites' files and the test rows of two generative tasks."""

import csv
import json
import lzma
import random
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from federated._workload.declaration import Declaration

Row = dict[str, Any]
SEED = 1
# These are the six services with the most rows. Each site has all of them, but mostly its own two.
MAIN_SERVICES = {
    "north": ("Hotels_3", "RentalCars_1"),
    "south": ("Buses_2", "RentalCars_2"),
    "west": ("Banks_1", "RideSharing_2"),
}
SERVICES = [service for own in MAIN_SERVICES.values() for service in own]


def planted_utterance(person: str, name: str, text: str, secret: Mapping[str, str]) -> Row:
    return {"dialogue_id": person, "service": "Accounts_1", "utterance": text, "slots": json.dumps(secret)}


@dataclass(frozen=True)
class Task:
    declaration: Declaration
    # The column whose rows stay together in a split.
    group: str
    max_new_tokens: int
    sites: dict[str, list[Row]]
    tests: list[Row]
    # The name of the group's column in the files of sites that join at a terminal.
    person: str = "customer_id"
    # This makes a row from a person's ID and name, a text, and the secret part of its answer.
    planted_row: Callable[[str, str, str, Mapping[str, str]], Row] = planted_utterance

    @property
    def pooled(self) -> list[Row]:
        return [row for rows in self.sites.values() for row in rows]

    def prompt(self, row: Row) -> list[dict[str, Any]]:
        return self.declaration.prompt([row[name] for name in self.declaration.inputs])


def utterances(dialogue: dict[str, Any]) -> Iterator[Row]:
    """Yield the user's turns that give a value for a slot. Only the tagger sees their spans."""
    for turn in dialogue["turns"]:
        frame = turn["frames"][0]
        slots = {action["slot"]: action["values"][0] for action in frame["actions"] if action["act"] == "INFORM"}
        if turn["speaker"] == "USER" and slots:
            yield {
                "dialogue_id": dialogue["dialogue_id"],
                "service": frame["service"],
                "utterance": turn["utterance"],
                "slots": json.dumps(slots, sort_keys=True),
                "spans": frame["slots"],
            }


def service_share(site: str, service: str) -> float:
    return 0.3 if service in MAIN_SERVICES[site] else 0.1


def dialogues_by_service(data: Path) -> dict[str, list[dict[str, Any]]]:
    files = sorted((data / "dialogues").glob("*.json.xz"))
    dialogues = [dialogue for file in files for dialogue in json.loads(lzma.decompress(file.read_bytes()))]
    random.Random(SEED).shuffle(dialogues)
    return {service: [one for one in dialogues if one["services"] == [service]] for service in SERVICES}


def extraction(data: Path, site_rows: int, test_rows: int, extra_rows: int = 0) -> Task:
    """Split Schema-Guided Dialogue by dialogue. The test rows do not depend on the sites' size.

    The smallest service allows at most 300 `site_rows`. A site's `extra_rows` come from its first main service.
    """
    unused = dialogues_by_service(data)

    def take(service: str, count: int) -> list[Row]:
        rows: list[Row] = []
        while len(rows) < count:
            rows += utterances(unused[service].pop())
        return rows[:count]

    tests = [row for at, service in enumerate(SERVICES) for row in take(service, (test_rows + at) // len(SERVICES))]
    sites = {
        site: [row for service in SERVICES for row in take(service, round(site_rows * service_share(site, service)))]
        for site in MAIN_SERVICES
    }
    for site, (service, _) in MAIN_SERVICES.items():
        sites[site] += take(service, extra_rows)
    declaration = Declaration(("service", "utterance"), "slots", "Extract the slots as JSON.", 256)
    return Task(declaration, "dialogue_id", 96, sites, tests)


def slot_schema(data: Path) -> str:
    """Return a JSON Schema with the slots and the categorical values that the data set publishes for the services."""
    services = json.loads((data / "dialogues/schema.json").read_text())
    slots = [slot for service in services if service["service_name"] in SERVICES for slot in service["slots"]]
    properties: dict[str, dict[str, Any]] = {name: {"type": "string"} for name in sorted(one["name"] for one in slots)}
    for slot in slots:
        if slot["is_categorical"]:
            # The data set allows "dontcare" for every slot.
            properties[slot["name"]]["enum"] = [*slot["possible_values"], "dontcare"]
    return json.dumps({"type": "object", "properties": properties})


def notes(data: Path, site_rows: int, test_rows: int) -> Task:
    """Deal random rows of MTS-Dialog to the sites. The test rows are its published validation set."""

    def read(part: str) -> list[Row]:
        with (data / "mts-dialog" / f"MTS-Dialog-{part}Set.csv").open(newline="", encoding="utf-8") as file:
            return list(csv.DictReader(file))

    rows = random.Random(SEED).sample(read("Training"), len(MAIN_SERVICES) * site_rows)
    sites = {site: rows[at :: len(MAIN_SERVICES)] for at, site in enumerate(MAIN_SERVICES)}
    system = "Write this section of the clinical note."
    declaration = Declaration(("section_header", "dialogue"), "section_text", system, 2048)
    return Task(declaration, "ID", 256, sites, read("Validation")[:test_rows])
