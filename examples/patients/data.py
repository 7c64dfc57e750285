#!/usr/bin/env python3
"""Make up heart attack patients of two hospitals, for the first pages of the manual. No row is a real person."""

import csv
import math
import random
from pathlib import Path

Row = dict[str, int | str]

MEAN_AGES = {"north": 62, "south": 70}
SIMULATED_ROWS = 300
# A site holds out a random tenth. With half as many rows, one session in twenty could not show that its model is good.
SITE_ROWS = 2000


def make_patient(rng: random.Random, mean_age: int) -> Row:
    age = min(max(round(rng.gauss(mean_age, 10)), 30), 95)
    pulse, pressure = round(rng.gauss(80, 14)), round(rng.gauss(130, 20))
    has_diabetes = rng.random() < 0.3
    log_odds = 0.1 * (age - 66) + 0.06 * (pulse - 80) - 0.04 * (pressure - 130) - (0.5 if has_diabetes else 1.5)
    return {
        "age": age,
        "sex": rng.choice(["female", "male"]),
        "pulse": pulse,
        "blood_pressure": pressure,
        "diabetes": "yes" if has_diabetes else "no",
        "died": "yes" if rng.random() < 1 / (1 + math.exp(-log_odds)) else "no",
    }


def write(name: str, rows: list[Row]) -> None:
    """Write a new file. An existing one may hold the reader's own data, so it is never replaced."""
    path = Path(name)
    if path.exists():
        raise SystemExit(f"{name} already exists. Run this script in an empty folder.")
    path.parent.mkdir(exist_ok=True)
    with path.open("w", newline="") as file:
        writer = csv.DictWriter(file, list(rows[0]), lineterminator="\n")
        writer.writeheader()
        writer.writerows(rows)
    print(f"{name}: {len(rows)} patients")


def main() -> None:
    rng = random.Random(1)
    hospitals = {name: [make_patient(rng, age) for _ in range(SIMULATED_ROWS)] for name, age in MEAN_AGES.items()}
    write("patients.csv", [{"hospital": name, **row} for name, rows in hospitals.items() for row in rows])
    write("sample.csv", [make_patient(rng, 66) for _ in range(100)])
    new = [make_patient(rng, age) for age in (50, 66, 85)]
    write("new.csv", [{column: cell for column, cell in row.items() if column != "died"} for row in new])
    for name, rows in hospitals.items():
        more = [make_patient(rng, MEAN_AGES[name]) for _ in range(SITE_ROWS - len(rows))]
        write(f"{name}/patients.csv", rows + more)
    write("test.csv", [make_patient(rng, 66) for _ in range(400)])


if __name__ == "__main__":
    main()
