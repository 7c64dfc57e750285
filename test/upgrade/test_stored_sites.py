"""The sites of each release keep their status and their choices, and resume without a question unless they must ask."""

import json
import re
import shutil

import pytest
from archives import CLOSED, WIDENED, unpacked
from comparing import assert_kept
from inputs import PUBLIC_ANSWERS
from releases import FLOOR, NEW
from store import SYSTEM
from trial import INTERRUPTED


def dry_run(workload):
    return workload, ["join", "--resume", f"{workload}-site", "--dry-run"]


@pytest.fixture(scope="session")
def screens(archive, readings):
    """Return the consent screens of the chat sites. The one of "support" first downloads its base again."""
    shutil.rmtree(archive.folder / "state/federated/bases/downloaded")
    names = [name for name in ("support", "chat", "triage", "orders") if name in archive.workloads]
    return {name: ended.words for name, ended in zip(names, archive.run(NEW, *map(dry_run, names)), strict=True)}


@pytest.mark.since("0.4.0")
def test_status_reads_the_folders(archive, before, status):
    states = {name: {"state": "closed"} for name in CLOSED.get(archive.version, [])}
    states |= {name: {"state": "needs consent"} for name in WIDENED.get(archive.version, [])}
    for name, facts in before.status.items():
        expected = json.dumps({key: value for key, value in facts.items() if key not in ("messages", "alerts")})
        if name == "triage" and not archive.since("0.9.0"):
            # Release 0.8.0 wrongly said that this private chat model reports an accuracy.
            expected = expected.replace("the updates, the models and the final accuracy", "the updates and the models")
            expected = expected.replace(" The accuracy and its number of examples include noise.", "")
        assert_kept(json.loads(expected) | states.get(name, {}), status[name])


@pytest.mark.since("0.9.0")
def test_a_site_keeps_its_scores_of_generated_answers(status):
    assert status["notes"]["answer_scores"]["examples"] > 0


@pytest.mark.since("0.4.0")
def test_open_sites_resume_with_their_keys_and_as_many_examples(archive, before, readings):
    assert len(before.identities) >= len(archive.workloads) and len(set(before.samples.values())) > 3
    assert archive.identities().items() >= before.identities.items()
    samples = archive.samples()
    for name, count in before.samples.items():
        assert name.partition("/")[0] not in readings or samples[name] == count, name


@pytest.mark.since("0.4.0")
def test_resuming_leaves_the_ledgers_whole(archive, before, readings):
    ledgers = archive.ledgers()
    assert any(before.ledgers.values())
    assert all(ledgers[name].startswith(content) for name, content in before.ledgers.items())


@pytest.mark.releases(*WIDENED)
def test_a_site_that_would_learn_or_send_more_waits_for_accept_changes(version, without_consent, readings):
    assert len(without_consent) == 2 * len(WIDENED[version])
    for refused in without_consent:
        assert refused.returncode == 1 and "--accept-changes" in refused.words, refused.output
    for name in WIDENED[version]:
        assert "needs new consent" in readings[name].output, readings[name].output


@pytest.mark.releases("0.4.0", FLOOR)
def test_yes_agrees_to_a_change_of_the_workload_and_records_it(archive, trained):
    journal = archive.home / "text-site/journal"
    known = len(journal.read_text())
    change = """SELECT federated_set_training(id, jsonb_set(training, '{options,max_length}', '17'))
                FROM federated.workloads WHERE name = 'text'"""
    archive.sql(change)
    output = archive.visit_sites(NEW, {"text": ["--yes"]})["text"].output
    for text in (output, journal.read_text()[known:]):
        assert any("max_length" in line and "to 17" in line for line in text.splitlines()), text


@pytest.mark.releases("0.5.0", FLOOR)
def test_earlier_evaluations_count_towards_the_limit(archive, readings):
    """The two folds before the update have used up the site's --max-evaluations."""

    def validate(workload):
        (refused,) = archive.attempt(NEW, ("", ["model", "validate", workload, "--at", "logistic-site"]))
        assert refused.returncode == 1 and "--max-evaluations" in refused.output, refused.output

    archive.visit_sites(NEW, {"logistic": []}, validate)


@pytest.mark.releases("0.8.0", "0.10.0")
def test_a_site_goes_on_masking(screens):
    screen = screens["chat"]
    assert "Masked before training" in screen and "nothing found" not in screen, screen


@pytest.mark.releases("0.8.0", "0.10.0")
def test_a_site_keeps_its_redaction_layout_and_system_message(screens):
    screen = screens["support"]
    # The example marks the tokens that redaction lets the model learn.
    assert "⟦" in screen and "Docket" in screen and SYSTEM in screen, screen


@pytest.mark.releases("0.8.0", "0.10.0")
def test_a_site_finds_its_downloaded_base_and_can_download_it_again(readings, screens):
    assert "Downloading" not in readings["support"].output and "Downloading" in screens["support"]


@pytest.mark.releases("0.8.0", "0.10.0")
def test_a_site_keeps_its_public_answers_units_and_noise(screens):
    screen = screens["triage"]
    assert all(answer in screen.partition("Public answers:")[2] for answer in PUBLIC_ANSWERS), screen
    assert "Docket" in screen and "Party" in screen and "declines all other sessions" in screen, screen


@pytest.mark.releases("0.10.0")
def test_a_site_goes_on_redacting_by_field(readings, screens):
    screen = screens["orders"]
    assert re.search(r"item \d+% \(replaced by made-up values\)", screen), screen
    assert "would redact" not in screen and "needs new consent" not in readings["orders"].output


@pytest.mark.releases("0.10.0", "0.12.0")
def test_a_json_site_starts_without_expected_words_and_is_offered_them(archive, readings):
    offer = "learn rare phrases and values that the model nearly expects"
    assert offer in readings["orders"].output and "needs new consent" not in readings["orders"].output
    assert offer in archive.run(NEW, ("orders", ["status", "orders-site"]))[0].words
    assert (offer in readings["support"].output) == (not archive.since("0.12.0"))


@pytest.mark.releases("0.4.0", FLOOR)
def test_the_command_of_an_installed_service_starts_a_site(archive, readings):
    """A unit sets this variable, and runs `python -m federated.commands` as the tests do."""
    assert archive.visit_sites(NEW | {"FEDERATED_SERVICE": "1"}, {"image": []})["image"].returncode == INTERRUPTED


@pytest.mark.releases(FLOOR)
def test_the_service_of_a_waiting_site_ends_without_a_failure(version):
    """Otherwise systemd would keep restarting it."""
    with unpacked(version) as archive:
        (ended,) = archive.run(NEW | {"FEDERATED_SERVICE": "1"}, ("invoices", ["join", "--resume", "invoices-site"]))
    assert "--accept-changes" in ended.words


@pytest.mark.releases(FLOOR)
def test_a_site_that_was_never_asked_begins_to_redact(version):
    with unpacked(version) as archive:
        (shown,) = archive.run(NEW, dry_run("notes"))
    assert "pass --redact no" in shown.words and "Redacted before training" in shown.words, shown.output
