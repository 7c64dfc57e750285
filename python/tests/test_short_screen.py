"""Checks that the consent screen is short, and that it leaves only methods and advice to --dry-run."""

# ruff: noqa: F811 - the tests take imported fixtures
import random
import re
import runpy
from pathlib import Path

import pytest
import test_text
from support.coordinator import TREE
from support.site import COLUMNS, clinic, idle, sites  # noqa: F401 - fixtures
from test_gate_sites import divide
from test_public_examples import FAQ, bert, in_own_folder, labelled, llama, write  # noqa: F401 - fixtures

from federated._client.invitations import create_invitation
from federated._site.consent import forms, screen
from federated._site.consent.sent import Sent

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
PATIENTS = TREE / "examples/patients/data.py"


def create(owner, name, *options):
    owner.name = name
    owner.fed("workload", "create", name, *options, "--yes", f"--dsn={owner.cluster.dsn('alice')}")


def starting(pattern, lines):
    return [line for line in lines if re.match(pattern, line.strip())]


@pytest.fixture
def checked_screen(idle, monkeypatch):
    """Return a function that runs fed join, compares its screen with a dry run's, and returns the screen's lines."""
    described = []

    def record(*arguments):
        described.append(Sent(*arguments))
        return described[-1]

    def check(*options):
        short = idle.fed("join", *options, "--yes").splitlines()
        full = idle.fed("join", "--resume", idle.name, "--dry-run").splitlines()
        opening, sent = short[: short.index("")], described[-2]
        assert len(opening) <= 15 and opening[0].startswith("Workload") and "fed leave" in opening[-1]
        in_use = [line.strip() for line in starting("(Noise|Secure aggregation): yes", full)]
        assert starting("Noise: |Secure aggregation: ", short) == in_use
        assert len(starting("Noise: |Secure aggregation: ", full)) == 2
        assert starting("Sent |Also sent", opening) == starting("Sent |Also sent", full)
        assert screen.AUDIENCE in "\n".join(opening) and screen.AUDIENCE in "\n".join(full)
        for content in sent.contents:
            assert content.label in starting(f"Sent {sent.occasion(content)}: ", opening)[0]
            assert content.share or (content.note or "") in " ".join(short)
        assert ("paired sums" in " ".join(opening)) == ("paired sums of the changes" in " ".join(full))
        assert starting("Warning: ", short) == starting("Warning: ", full)
        return [*short, "Take part? [y/N]"]

    monkeypatch.setattr(screen, "Sent", record)
    return check


def test_the_tutorial(idle, checked_screen):
    patients, rng = runpy.run_path(str(PATIENTS)), random.Random(1)
    for name, count in (("sample.csv", 100), ("north.csv", 3000)):
        patients["write"](name, [patients["make_patient"](rng, 62) for _ in range(count)])
    config = ("--config=dp_mode=record", "--config=auto_settings=true")
    create(idle, "short-table", "--recipe=table", "--like=sample.csv", "--target=died", *config)
    idle.file = "north.csv"
    lines = checked_screen(*idle.invitation([]))
    assert len(lines) <= 25 and not starting("Warning|.*fed keys", lines)
    # The screen does not wrap, so only its lists may be long.
    assert all(len(line) <= 130 for line in lines if not line.startswith("Sent "))


def test_a_private_chat_model(idle, checked_screen, llama):
    public = f"--public-examples={write('faq.jsonl', FAQ)}"
    create(idle, "short-chat", "--recipe=chat", f"--base={llama}", "--upload-base", public, "--epsilon=8")
    rows = [*FAQ, ("Is it late?", "No"), ("Hello?", ""), *((f"Parcel {n}?", "it left today") for n in range(100))]
    idle.file = write("tickets.jsonl", rows)
    for redacts in ("no", "yes"):
        lines = checked_screen(*idle.invitation(["--redact", redacts]))
        (last,) = starting(".*The loss covers only", lines)
        del lines[lines.index("  The model will see:") : lines.index(last) + 1]
        assert len(lines) <= 35 and lines[-2].startswith("Warning: ")
        assert starting("Record-level .* epsilon 8", lines[:15]) and starting("They do not cover", lines)
    assert "Peak memory, measured: loading" in idle.fed("join", "--resume", idle.name, "--dry-run")


@pytest.mark.parametrize(
    "option",
    [
        "--share=none",
        "--validate-only",
        "--use=tuned",
        "--max-epsilon=40",
        "--require=noise",
        "--require=record-noise",
        "--require=secure-aggregation",
    ],
)
def test_every_option_keeps_the_summary_short_and_complete(idle, checked_screen, option):
    idle.name = f"short{option.replace('=', '-')}"
    idle.creator.create(idle.name, "table", columns=COLUMNS, target="ill")
    checked_screen(*idle.invitation([option]))


@pytest.mark.parametrize("kind", ["regression", "epsilon", "words", "encoder", "chat"])
def test_every_recipe_keeps_the_summary_short_and_complete(idle, checked_screen, kind, bert, llama):
    table, labels = {"columns": COLUMNS, "target": "ill"}, list(test_text.TOPICS)
    texts = labelled("texts.jsonl", [(f"Note {n}", labels[n % len(labels)]) for n in range(30)])
    talks = write("talks.jsonl", [(f"Parcel {n}?", "it left today") for n in range(60)])
    recipe, options, idle.file = {
        "regression": ("regression", table, idle.file),
        "epsilon": ("table", {**table, "epsilon": 3}, idle.file),
        "words": ("text", {"labels": labels}, texts),
        "encoder": ("text", {"labels": labels, "base": bert}, texts),
        "chat": ("chat", {"base": llama, "redact": True}, talks),
    }[kind]
    idle.name = f"short-recipe-{kind}"
    idle.creator.create(idle.name, recipe, **options)
    assert not starting(".*any epsilon is for one row", checked_screen(*idle.invitation([])))


def test_with_tenants(idle, checked_screen, sites):
    divide(idle.file)
    invitation = create_invitation(
        sites.admin._coordinator, sites.admin._coordinator.workload_id(idle.name), idle.name, None, 2
    )
    Path("code").write_text(invitation["code"])
    lines = checked_screen(idle.api.url, idle.file, "--code-file=code", "--by=ward")
    assert starting(".*also covers future tenants", lines) and starting(".*reveal each tenant's label counts", lines)


def test_a_renewed_consent_lists_its_changes(idle):
    idle.fed("join", *idle.invitation(), "--yes", "--share=none")
    idle.redefine(age={"range": [0, 120]})
    changes, rest = idle.fed("join", "--resume", idle.name, "--share=counts", "--accept-changes").split("\nWorkload ")
    assert "to [0, 120]" in changes and "it would share more (counts)" in changes and "counts or sums" in rest


def test_no_mark_hides_a_warning():
    lines = [forms.detail("Warning: a"), "note", forms.detail("method"), forms.summary("long", "short")]
    assert forms.short_form(lines) == ["short", "", "  note", "Warning: a"]
    assert list(forms.full_form({"All:": lines})) == ["Warning: a", "", "All:", "  note", "  method", "  long"]
