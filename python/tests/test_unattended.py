"""--yes consents and answers nothing: a doubt gets its safe answer, or stops the site and names the missing option."""

# ruff: noqa: F811 - the tests take imported fixtures
import random
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
from sites import as_agreed, proposal_of, saved_site, settings_with
from support.site import COLUMNS, clinic, idle  # noqa: F401 - fixtures
from support.waiting import has_ended
from test_costly_guesses import base, owner  # noqa: F401 - fixtures
from test_field_redaction import STOCK, training_of, write, write_notes
from test_public_examples import in_own_folder  # noqa: F401 - a fixture
from test_screens import paragraphs, use_terminal

from federated._client.invitations import create_invitation
from federated._read.sheet import GROUP
from federated._site import doubts, runner, service
from federated._site.data import SiteData
from federated._site.settings import Bounds
from federated._site.site import Site, folder_of, open_site
from federated._util import program
from federated.recipes import new_training

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
CHEAP, COSTLY = 6, 20
RESUME = ("join", "--resume", "north")
RIGHT = "--answer=values:dose=right"


def undecided_site(base, rare_letters, **values):
    """Save a chat site that has joined without being asked about redaction."""
    file = write_notes(Path("notes.csv").absolute(), rare_letters)
    values = {"split_salt": "a", "always_redacted": False, **values}
    site = saved_site("north", training=training_of(base, "text"), file=str(file), **values)
    site.save(as_agreed(site.settings))


def test_a_joined_site_that_never_answered_redacts_from_its_next_start(owner, base, monkeypatch):
    undecided_site(base, CHEAP)
    contexts = []
    monkeypatch.setattr(runner, "run", lambda data: contexts.append(data.largest.recipe.site_context))
    assert "pass --redact no" in owner.fed(*RESUME) and "--redact" not in owner.fed(*RESUME)
    assert [(one.redacts, one.has_always_redacted) for one in contexts] == [(True, False)] * 2
    assert not [line for line in open_site("north").journal.events() if line["event"] == "agreed"]
    assert "would share more" in owner.fed(*RESUME, "--redact=no", status=1)


def test_the_persons_that_redaction_counts_need_no_new_consent(owner, base):
    undecided_site(base, CHEAP, layout=None)
    rows = [{"note": f"Visit {n}", "out": STOCK, "customer": f"c{n}@example.org"} for n in range(40)]
    owner.fed(*RESUME, str(write(Path("notes.jsonl"), rows)), "--redact=no", "--yes")
    (site := open_site("north")).save(replace(site.settings, redact=None))
    assert "consent" not in owner.fed(*RESUME) and open_site("north").settings.redacts


@pytest.mark.parametrize("options", [(), ("--yes",), ("--accept-changes",), ("--dry-run",)])
def test_no_consent_chooses_a_costly_redaction(owner, base, options):
    undecided_site(base, COSTLY)
    assert "with --redact yes or --redact no" in paragraphs([owner.fed(*RESUME, *options, status=1)])
    assert open_site("north").settings.redact is None


def test_a_service_waits_for_the_choice_without_failing(owner, base, monkeypatch):
    undecided_site(base, COSTLY)
    monkeypatch.setenv("FEDERATED_SERVICE", "1")
    assert "has read" not in owner.fed(*RESUME)
    monkeypatch.delenv("FEDERATED_SERVICE")
    assert "--redact yes or --redact no" in owner.fed("status", "--check", status=1)
    assert "has read" in owner.fed(*RESUME, "--redact=no") and open_site("north").settings.redact is False


@pytest.mark.parametrize("values", [{"bounds": Bounds(require=("record-noise",))}, {"mask": True}, {"redact": False}])
def test_a_site_with_noise_or_a_choice_stays_as_it_is(owner, base, values):
    undecided_site(base, COSTLY, **values)
    assert "has read" in owner.fed(*RESUME) and not open_site("north").settings.redacts


def test_a_workload_that_requires_masking_does_not_turn_redaction_off(owner, base):
    undecided_site(base, CHEAP)
    site = open_site("north")
    site.save(as_agreed(replace(site.settings, training=training_of(base, "text", mask=True))))
    assert "pass --redact no" in owner.fed(*RESUME) and open_site("north").settings.redacts


@pytest.mark.parametrize("is_asked_for", [None, True])
def test_a_new_site_with_conversations_skips_a_long_comparison(owner, base, monkeypatch, is_asked_for):
    monkeypatch.setattr(SiteData, "dry_run", lambda _: SimpleNamespace(seconds=600))
    file = write(Path("tickets.jsonl"), [{"question": f"Visit {n}", "answer": STOCK} for n in range(20)])
    settings = settings_with(training={**new_training("chat"), "base": {"name": str(base)}}, file=str(file))
    proposal = proposal_of(Site(folder_of("north"), settings), options={"--compare": is_asked_for})
    assert proposal.skips_comparison == (not is_asked_for)


def test_a_new_chat_site_redacts_and_its_terms_count_the_tensors(idle, base):
    idle.name = "unattended-chat"
    idle.creator.create(idle.name, "chat", base=str(base), inputs=["note"], target="out")
    invitation = idle.invitation()
    write_notes(idle.file, COSTLY)
    assert "--redact yes or --redact no" in idle.fed("join", *invitation, "--yes", status=1)
    write_notes(idle.file, CHEAP)
    terms = idle.fed("join", *invitation, "--dry-run")
    assert "Rare phrases are not learned" in terms and " tensors with " in terms and "lora_A" not in terms
    idle.fed("join", *invitation, "--yes", "--keep=Visit")
    assert open_site(idle.name).settings.has_always_redacted


def write_visits(file, factors=(1,), **columns):
    """Write 120 rows for each ward. A factor above 1 puts a ward's doses into another unit."""
    draw, lines = random.Random(1), [",".join(["age", "dose", "ill", "ward", *columns])]
    for ward, factor in enumerate(factors):
        for row in range(120):
            cells = draw.randrange(20, 100), round(factor * draw.uniform(1, 10), 1), draw.choice(["yes", "no"]), ward
            lines.append(",".join(map(str, [*cells, *(cell_of(row) for cell_of in columns.values())])))
    file.write_text("\n".join(lines))


def test_doubtful_values_stop_a_join_until_the_owner_confirms_them(idle, monkeypatch):
    write_visits(idle.file, [1.6])
    invitation = idle.invitation()
    for options in ([], ["--yes"], ["--dry-run"], ["--yes", "--answer=values:dose=wrong"]):
        assert "--answer values:dose=right" in idle.fed("join", *invitation, *options, status=1)
    use_terminal(monkeypatch, ["wrong", "right", "y"])
    assert "Take part?" not in idle.fed("join", *invitation, status=1) and not idle.home.path.exists()
    idle.fed("join", *invitation)
    assert "dose" not in idle.fed("join", "--resume", idle.name)


def test_a_running_site_declines_while_its_values_are_in_doubt(clinic):
    clinic.start(*clinic.invitation(), "--yes")
    write_visits(clinic.file, [1.6])
    run = clinic.session()
    clinic.until(lambda: has_ended(run))
    assert run.status == "failed" and not clinic.events("sending") and "dose" not in str(run.document["reason"])
    assert "--answer values:dose=right" in clinic.fed("status", "--check", status=1)


def test_a_tenant_in_doubt_stays_out_and_one_answer_covers_all(idle, monkeypatch):
    served = []
    monkeypatch.setattr(runner, "run", lambda data: (data.record(), served.append(len(data.members))))
    write_visits(idle.file, [1, 1.6, 1.7])
    code = create_invitation(
        idle.admin._coordinator, idle.admin._coordinator.workload_id(idle.name), idle.name, None, 3
    )["code"]
    Path("code").write_text(code)
    assert 'Tenant "1": ' in idle.fed("join", idle.api.url, idle.file, "--code-file=code", "--by=ward", "--yes")
    assert 'Tenants in the state "in doubt": 2.' in idle.fed("status", "--check", status=1)
    idle.fed("join", "--resume", idle.name, RIGHT)
    assert served == [1, 3] and "Tenants: 3 taking part." in idle.fed("status")


def test_a_persons_column_groups_a_new_site_unless_it_has_an_epsilon(idle):
    write_visits(idle.file, patient_id=lambda row: f"P{row // 3}")
    invitation = idle.invitation()
    assert "--group none" in idle.fed("join", *invitation, "--yes", "--max-epsilon=3", status=1)
    assert "Groups by patient_id: 40." in idle.fed("join", *invitation, "--yes")
    assert idle.site.settings.split_changed_at is None


def test_a_new_split_needs_more_than_yes(idle):
    write_visits(idle.file)
    idle.fed("join", *idle.invitation(), "--yes")
    write_visits(idle.file, patient_id=lambda row: f"P{row // 3}")
    resume, before = ("join", "--resume", idle.name), idle.site.settings
    assert 'split by the column "patient_id"' in idle.fed(*resume, "--yes", status=1) and idle.site.settings == before
    assert 'split by the column "patient_id"' in idle.fed("status", "--check", status=1)
    assert "when your split changed" in idle.fed(*resume, "--accept-changes")
    agreed = idle.site.settings
    assert agreed.split_changed_at and agreed.answers[GROUP] == "patient_id"
    # The Island has not started, and its first task must already be marked.
    (island,) = idle.admin._coordinator.rows("islands", host_id=idle.name)
    assert island["capabilities"]["data"][idle.name]["terms"]["split_changed_at"] == agreed.split_changed_at
    assert "--group none, or add --accept-changes" in idle.fed(*resume, "--group=none", "--yes", status=1)
    idle.site.save(before)
    assert "consent" not in idle.fed(*resume, "--group=none") and idle.site.settings.split_changed_at is None


def test_the_group_of_the_workload_counts_as_the_split_of_a_site(idle):
    idle.name = "unattended-group"
    idle.home = folder_of(idle.name)
    idle.creator.create(idle.name, "table", columns=COLUMNS, target="ill", group="patient_id")
    write_visits(idle.file, patient_id=lambda row: f"P{row // 3}")
    idle.fed("join", *idle.invitation(), "--yes")
    resume = ("join", "--resume", idle.name, "--yes")
    assert "would be split by row" in idle.fed(*resume, "--group=none", status=1)
    assert "consent" not in idle.fed(*resume, "--group=Patient_ID") and idle.site.settings.split_changed_at is None
    said = paragraphs([idle.fed("join", *idle.invitation(), "--yes", "--group=none", status=1)])
    assert "would be split by row" in said and "use the invitation in a terminal" in said


def test_a_log_gets_each_warning_of_a_join_once(idle, monkeypatch):
    monkeypatch.setattr(runner, "run", lambda data: data.record())
    write_visits(idle.file, id=lambda row: f"P{row // 3}")
    assert idle.fed("join", *idle.invitation(), "--yes").count('Warning: "id" repeats') == 1


def test_a_site_requires_the_secure_aggregation_that_its_workload_promises(idle):
    idle.name = "unattended-masks"
    idle.home = folder_of(idle.name)
    idle.creator.create(idle.name, "table", columns=COLUMNS, target="ill", config={"secure_aggregation": True})
    resume = ("join", "--resume", idle.name)
    assert "Secure aggregation: yes" in idle.fed("join", *idle.invitation(), "--yes")
    idle.fed(*resume, "--require=noise")
    assert idle.site.settings.bounds.require == ("noise", "secure-aggregation")
    idle.fed(*resume, "--require=none", "--yes")
    idle.fed(*resume)
    assert not idle.site.settings.bounds.require


def test_a_plain_join_asks_the_gate_once_and_names_no_unused_feature(idle, monkeypatch):
    requests, run = [], program.run

    def record(*arguments, **options):
        if arguments == ("island", "gate") and '"agreed"' not in options["given"]:
            requests.append(options["given"])
        return run(*arguments, **options)

    monkeypatch.setattr(program, "run", record)
    said = idle.fed("join", *idle.invitation(), "--yes") + idle.fed("status")
    assert len(requests) == 1
    assert not [word for word in ("ecure aggregation", "Noise", "dp_mode", "fed keys", "redact") if word in said]


@pytest.mark.parametrize("cause", ["doubt", "question"])
def test_a_service_waits_for_an_answer_about_its_data_without_failing(idle, monkeypatch, tmp_path, cause):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    write_visits(idle.file)
    idle.fed("join", *idle.invitation(), "--yes")
    (unit := service.unit_of(idle.site)).parent.mkdir(parents=True)
    unit.touch()
    if cause == "doubt":
        write_visits(idle.file, [1.6])
        # Doubts about many columns make a long message, which ends with the command.
        monkeypatch.setattr(doubts, "one_line", lambda problem: problem * 20)
    else:
        idle.file.write_text(idle.file.read_text().replace("dose", "amount"))
    with monkeypatch.context() as patch:
        patch.setenv("FEDERATED_SERVICE", "1")
        said = idle.fed("join", "--resume", idle.name)
    assert not (idle.home.path / "failures").exists()
    for text in (said, idle.fed("status", "--check", status=1)):
        assert f"fed join --resume {idle.name} --background" in paragraphs([text])


def test_an_invitation_to_a_new_workload_of_the_same_name_can_accept_a_new_split(idle):
    write_visits(idle.file)
    invitation = idle.invitation()
    assert "use --yes" in paragraphs([idle.fed("join", *invitation, "--accept-changes", status=1)])
    idle.fed("join", *invitation, "--yes")
    idle.site.save(replace(idle.site.settings, workload_id=-1))
    write_visits(idle.file, patient_id=lambda row: f"P{row // 3}")
    assert "a new one has its name" in paragraphs([idle.fed("join", "--resume", idle.name, status=1)])
    invitation = idle.invitation()
    assert "or with --accept-changes" in paragraphs([idle.fed("join", *invitation, "--yes", status=1)])
    assert 'split by the column "patient_id"' in paragraphs([idle.fed("join", *invitation, "--accept-changes")])
    assert idle.site.settings.split_changed_at and idle.site.settings.answers[GROUP] == "patient_id"
