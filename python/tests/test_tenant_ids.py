"""A tenant is found by its ID, whatever type stores it."""

import hmac
import json
from datetime import date, datetime
from decimal import Decimal
from pathlib import Path
from unittest import mock
from uuid import UUID

import pandas as pd
import pyarrow as pa
import pytest
from pyarrow import parquet
from test_tenant_changes import CHARGE, files_with, leave, served
from test_tenants import own_home, provider  # noqa: F401 - a fixture

from federated import FederatedError
from federated import _commands as commands
from federated._site.budget import ledger
from federated._site.consent import screen
from federated._site.tenants.members import find_tenant

ONE, TWO = UUID("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"), UUID("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a12")
UUIDS = [str(ONE), str(ONE).upper(), ONE.hex, f"{{{ONE}}}"]
LOW, DAYS = UUID(int=1), (datetime(2024, 3, 1), datetime(2024, 3, 1, 12))
# The format or Arrow type, the cells of two tenants, the first one's name in releases up to 0.6.0, and its spellings.
# The first spelling is the ID that users see.
CASES = {
    "uuid": (pa.uuid(), ONE.bytes, TWO.bytes, repr(ONE.bytes), UUIDS),
    "uuid that is valid UTF-8": (pa.binary(), LOW.bytes, UUID(int=2).bytes, LOW.bytes.decode(), [str(LOW)]),
    "uuid without a zero": (pa.binary(), b"\x11" * 16, b"\x12" * 16, "\x11" * 16, [str(UUID("1" * 32))]),
    "upper-case uuid": (pa.string(), UUIDS[1], str(TWO), UUIDS[1], [UUIDS[1], UUIDS[0]]),
    "bytes": (pa.binary(), b"\xff'", b"\xff", 'b"\\xff\'"', ["0xff27", "FF27", "\\xff27"]),
    "padded bytes": (pa.binary(4), b"ann\0", b"anna", "b'ann\\x00'", ["ann", "ANN"]),
    "decimal": (pa.decimal128(6, 2), Decimal("1.50"), Decimal(15), "1.50", ["1.50", "1.5"]),
    "float": (pa.float32(), 0.1, 1.0, "0.1", ["0.1", "0.10"]),
    "large integer": (pa.uint64(), 2**63 + 1, 2**63, str(2**63 + 1), [str(2**63 + 1)]),
    "date": (pa.date32(), date(2024, 3, 1), date(2024, 1, 3), "2024-03-01", ["2024-03-01", "2024-03-01T00:00:00"]),
    "timestamp": (pa.timestamp("ms"), *DAYS, str(DAYS[0]), [str(DAYS[0]), "2024-03-01", DAYS[0].isoformat()]),
    "excel": ("xlsx", 1.23456789012345e18, 7, "1234567890123450112", ["1234567890123450112", "1234567890123450000"]),
    "label": ("dta", "Ann Ltd", "Bob Ltd", "Ann Ltd", ["Ann Ltd", "0"]),
    "padded text": ("json", "ann     ", "anna    ", "ann     ", ["ann", "Ann"]),
    "mongodb": ("json", {"$oid": "65a1"}, {"$oid": "65a2"}, "{'$oid': '65a1'}", ["65a1"]),
    "csv": ("csv", "007", "70", "007", ["007", "7"]),
}


def write(kind, *tenants):
    rows = pd.DataFrame([{"tenant": one, "age": age, "dose": 1, "ill": "no"} for one in tenants for age in range(12)])
    if kind == "xlsx":
        rows.to_excel("rows", index=False, engine="openpyxl")
    elif kind == "dta":
        rows.assign(tenant=pd.Categorical(rows.tenant, sorted(tenants))).to_stata("rows", write_index=False)
    elif kind in ("json", "csv"):
        Path("rows").write_text(rows.to_json(orient="records") if kind == "json" else rows.to_csv(index=False))
    else:
        cells = pa.array([one for one in tenants for _ in range(12)], kind)
        parquet.write_table(pa.table(rows.drop(columns="tenant")).append_column("tenant", cells), "rows")
    return "rows"


@pytest.fixture(autouse=True)
def without_screen_and_coordinator(monkeypatch):
    monkeypatch.setattr(screen, "show", mock.Mock())
    monkeypatch.setattr("federated._site.connection.Connection.open", mock.Mock(side_effect=OSError("unreachable")))


def take_back(tenant):
    return commands.run(["join", "--resume", "acme", "--tenant", tenant, "--yes"])


@pytest.mark.parametrize("case", CASES)
def test_every_spelling_opts_out_and_takes_back(case, capsys):
    kind, cell, other, name, spellings = CASES[case]
    everyone = served(data := provider(write(kind, cell, other)))
    others, member = [one for one in everyone if one != name], data.tenants.get(name)
    assert member.host_id == "acme." + hmac.digest(b"acme", json.dumps(name).encode(), "sha256").hex()[:12]
    assert data.tenants.serves(member) and member.dataset == f"tenant {name}" and len(others) == 1
    for option in (["--tenants"], ["--tenant", spellings[0]]):
        capsys.readouterr()
        assert commands.run(["status", "acme", "--json", *option]) == 0
        assert f'"tenant": "{spellings[0]}", "host_id": "{member.host_id}"' in capsys.readouterr().out
    for spelling in spellings:
        assert leave(spelling) == 0 and not data.tenants.serves(member) and served(data) == others
        assert take_back(spelling) == 0 and served(data) == everyone
    assert "No current tenant" not in capsys.readouterr().out


@pytest.mark.parametrize("case", CASES)
def test_every_spelling_opts_out_in_advance(case, capsys):
    kind, cell, other, name, spellings = CASES[case]
    for number, spelling in enumerate(spellings):
        data = provider(write("csv", "first"), name=f"site{number}")
        assert commands.run(["leave", f"site{number}", "--tenant", spelling]) == 0
        assert "No current tenant has the ID" in capsys.readouterr().out
        write(kind, cell, other)
        assert len(others := served(data)) == 1 and name not in others


@pytest.mark.parametrize(
    ("case", "release"), [("uuid", "0.5.0"), ("uuid", "0.6.0"), ("padded text", "0.5.0"), ("label", "0.6.0")]
)
def test_an_opt_out_that_an_earlier_release_missed_takes_effect(case, release):
    kind, cell, other, name, spellings = CASES[case]
    everyone = served(data := provider(write(kind, cell, other)))
    tenants, typed = data.tenants, spellings[-1 if release == "0.6.0" else 0]
    member = tenants.get(name)
    record = json.loads((file := member.folder.path / "tenant.json").read_text())
    file.write_text(json.dumps({key: value for key, value in record.items() if key != "spellings"}))
    markers = {"0.5.0": tenants.opt_out_marker(typed), "0.6.0": tenants.any_spelling_marker(typed)}
    for path in (markers[release], member.folder.tuned_weights):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()
    assert name not in served(data) and not member.folder.tuned_weights.exists()
    assert [line["event"] for line in member.journal.events()][-1] == "left"
    assert take_back(typed) == 0 and served(data) == everyone


def test_an_erasure_reaches_sites_that_store_the_id_in_other_types():
    binary = provider(Path(write(pa.uuid(), ONE.bytes, TWO.bytes)).rename("binary").name)
    text = provider(write("csv", str(ONE), str(TWO)), name="other")
    assert len(served(binary)) == len(served(text)) == 2
    datasets = [f"tenant {ONE.bytes!r}", f"tenant {ONE}"]
    ledger.path().write_text("".join(json.dumps({**CHARGE, "dataset": one}) + "\n" for one in datasets))
    assert leave(str(ONE), "--erase") == leave(ONE.hex.upper(), "--erase", "--all-workloads") == 0
    assert served(text) == [str(TWO)]
    assert served(binary) == served(provider("binary", name="later")) == [repr(TWO.bytes)]
    assert [entry["dataset"] for entry in ledger.entries()] == list(map(ledger.hashed, datasets))
    assert files_with(str(ONE)) == files_with(ONE.hex) == files_with(json.dumps(repr(ONE.bytes))) == []


def test_an_id_is_followed_when_its_column_changes_type():
    served(data := provider(write("csv", str(ONE), str(TWO))))
    write(pa.uuid(), ONE.bytes, TWO.bytes)
    everyone = served(data)
    assert find_tenant([data.tenants], str(ONE))[1].tenant == repr(ONE.bytes)
    assert leave(str(ONE)) == 0 and served(data) == [repr(TWO.bytes)]
    assert take_back(str(ONE)) == 0 and served(data) == everyone


def test_an_opt_out_outlasts_the_value_labels():
    served(data := provider(write("dta", "Ann Ltd", "Bob Ltd")))
    assert leave("0") == 0
    write("csv", "0", "1")
    assert served(data) == ["1"]


def test_a_list_may_have_another_type_than_the_data():
    Path("list.csv").write_text(f"tenant\n{str(ONE).upper()}\n")
    assert served(provider(write(pa.uuid(), ONE.bytes, TWO.bytes), list="list.csv")) == [repr(ONE.bytes)]


def test_a_similar_id_is_another_tenant(capsys):
    data = provider(write(pa.binary(1), b"\x10", b"\xff"))
    served(data)
    with pytest.raises(FederatedError, match="has no tenant"):
        find_tenant([data.tenants], "10")
    write("csv", "10", "010")
    assert served(data) == ["010", "10"]
    assert leave("10") == 0 and served(data) == ["010"]
    assert '"010" has a similar ID, and still takes part' in capsys.readouterr().out


def test_ids_that_a_float_cannot_hold_get_a_warning():
    assert "lose their last digits" in provider(write(pa.float64(), float(2**53 + 1))).notes[0]
    assert not provider(write(pa.int64(), 2**53 + 1), name="other").notes
