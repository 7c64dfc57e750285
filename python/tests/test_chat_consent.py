"""Checks that a chat site's consent screen describes the training that will take place."""

# ruff: noqa: F811 - the tests take imported fixtures
import pytest
from sites import proposal_of, saved_site
from test_neighbouring_files import write_units
from test_sources import base, chat, loaded, name_of  # noqa: F401 - fixtures

from federated._site.consent import screen
from federated._site.consent.dry_run import DryRun
from federated._site.data import SiteData
from federated._site.options import apply_options

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
APPROVED = {"--max-epsilon": 3}
REQUIRED = {**APPROVED, "--require": ("record-noise",)}


def rare_name(number):
    return "Zorla" + "".join("abcdefghij"[int(digit)] for digit in str(number))


def tickets(cells_of=lambda _: {}):
    return [
        {"ticket_id": f"T{n // 2}", "question": f"I am {rare_name(n)}", "answer": "Yes", **cells_of(n)}
        for n in range(120)
    ]


@pytest.fixture
def screen_of(chat, tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    monkeypatch.setattr(SiteData, "dry_run", lambda _: DryRun(1, 1, {}, []))

    def show(rows, options, **answers):
        values = {"layout": None, "split_salt": "a", "redact": True, "answers": answers}
        file = write_units(tmp_path / "rows.jsonl", [rows])
        site = saved_site("north", training=chat.training, file=str(file), **values)
        site.settings = apply_options(site.settings, options, {})
        screen.show(proposal_of(site))
        return " ".join("".join(capsys.readouterr()).split())

    return show


@pytest.mark.parametrize(("options", "has_name"), [({}, [False]), (APPROVED, [False, True]), (REQUIRED, [True])])
def test_each_kind_of_session_has_its_example(screen_of, options, has_name):
    text = screen_of(tickets(), options)
    assert ["Zorla" in example for example in text.split("model will see:")[1:]] == has_name
    assert ("Rare phrases are not learned" in text) == (not all(has_name))
    assert ("customers' and agents' names" in text) == any(has_name)


def test_the_screen_names_the_terms_that_are_sent(screen_of):
    line = screen_of(tickets(), REQUIRED).partition("Also sent:")[2].partition(".")[0]
    assert "limit on epsilon" in line and "protects your conversations" in line


def test_data_that_are_unfit_for_noise_get_a_warning(screen_of):
    turns = [{"role": role, "content": f"It is {n}"} for n in range(30) for role in ("user", "assistant")]
    assert "cannot be used in sessions with dp_mode record" in screen_of(turns, APPROVED)


@pytest.mark.parametrize(
    ("cells_of", "answers", "column"),
    [
        (lambda n: {"Kundennr": f"K{300 + n // 6}"}, {"group-column": "Kundennr"}, "Kundennr"),
        (lambda n: {"Wer": name_of(n // 6)}, {"person": "Wer"}, "Wer"),
        (lambda n: {"meta": {"von": f"c{n // 6}@example.org"}}, {}, "meta.von"),
    ],
)
def test_customers_with_several_tickets_get_a_warning(screen_of, cells_of, answers, column):
    text = screen_of(tickets(cells_of), REQUIRED, **answers)
    assert f'"{column}" repeats, up to 6 times' in text and text.count("only single conversations") == 1
    assert "can learn about one conversation" in text


def test_a_site_that_is_too_small_for_noise_is_told_before_it_agrees(screen_of):
    files = (tickets()[start : start + 14] for start in range(0, 112, 14))
    screens = [screen_of(rows, {**APPROVED, "--redact": False}) for rows in files]
    assert {"cannot be used in sessions with dp_mode record" in text for text in screens} == {True, False}
