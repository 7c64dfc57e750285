#!/usr/bin/env python3
"""Split UCI's Default of Credit Card Clients into three simulated lenders and a table to score.

See docs/examples/finance.md.
"""

import argparse
import csv
import gzip
from pathlib import Path

LENDERS = ("starter", "classic", "premium")
# The published columns that are used, with readable names. Sex, education, marital status and age are left out.
MONTHLY = [f"{kind}_{month}" for kind in ("delay", "bill", "paid") for month in range(1, 7)]
COLUMNS = {"ID": "id", "X1": "credit_limit", **{f"X{n}": name for n, name in enumerate(MONTHLY, 6)}, "Y": "defaulted"}


def read_customers(path: Path) -> list[dict[str, int]]:
    with gzip.open(path, "rt") if path.suffix == ".gz" else path.open() as file:
        return [{name: int(float(row[key])) for key, name in COLUMNS.items()} for row in csv.DictReader(file)]


def to_csv(customers: list[dict[str, int]]) -> str:
    rows = [COLUMNS.values(), *(map(str, customer.values()) for customer in customers)]
    return "".join(",".join(row) + "\n" for row in rows)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("file", type=Path, help="UCI's data.csv, which may be gzipped")
    path = parser.parse_args().file
    try:
        customers = read_customers(path)
    except (OSError, KeyError, ValueError) as error:
        parser.error(f"cannot read {path} as CSV with the columns ID, X1 to X23 and Y: {error}")

    columns = ", ".join(f"{name} integer" for name in COLUMNS.values())
    load = f"CREATE TABLE customers ({columns});\nCOPY customers FROM STDIN CSV HEADER;\n"
    Path("customers.sql").write_text(f"{load}{to_csv(customers[::5])}\\.\n")
    del customers[::5]

    # No single lender's file covers the range of credit limits that the workload must describe.
    Path("sample.csv").write_text(to_csv(customers[::10]))
    customers.sort(key=lambda customer: customer["credit_limit"])
    for number, lender in enumerate(LENDERS):
        start, end = (len(customers) * n // len(LENDERS) for n in (number, number + 1))
        Path(f"{lender}.csv").write_text(to_csv(customers[start:end]))
        print(f"{lender}.csv: {end - start:,} customers")


if __name__ == "__main__":
    main()
