"""Joins chat workloads with and without masking, and runs sites that mask."""

import json
import re
import signal
from dataclasses import replace

import pytest
import torch
from forked import Forked
from sites import set_tuning_harm, settings_with
from support.site import FED, NO_MODEL, clinic, idle, journalled, sites  # noqa: F401 - fixtures
from support.waiting import has_ended
from test_recital import ADDRESS, CONFIG, PLANTED, STREET, USUAL, base  # noqa: F401 - a fixture

from federated import FederatedError
from federated._client.invitations import create_invitation
from federated._site.folder import read_json
from federated._site.gate import Gate
from federated._site.model.compare import pending_comparisons
from federated._site.options import apply_options
from federated._site.site import folder_of

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
DECLINED = """
SELECT array_agg(t.reason) FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id
WHERE r.session_id = %s AND t.state = 'declined'
"""
SCORES = {"token_accuracy", "exact_match"}


@pytest.fixture
def shop(clinic, base):  # noqa: F811
    """Return a site that is invited to a chat workload without masking."""
    clinic.name = f"{clinic.name[:40]}-chat"
    clinic.home = folder_of(clinic.name)
    # The initial adapter decides how soon the street is memorised.
    torch.manual_seed(0)
    clinic.training = clinic.creator.create(clinic.name, "chat", base=base).training
    rows = [*USUAL, *PLANTED, f"Who?,{ADDRESS}"]
    clinic.file.write_text("\n".join(["question,answer", *rows, "Where?,No"]))
    return clinic


def add_ratings(file):
    """Rate all answers but the last as good, on a scale that fed does not know."""
    header, *rows, last = file.read_text().splitlines()
    file.write_text("\n".join([f"{header},rating", *(f"{row},A" for row in rows), f"{last},B"]))


def unwrapped(text):
    return " ".join(text.split())


@pytest.mark.parametrize(
    ("required", "options", "message"),
    [
        ({}, {"--keep": ("a",), "--redact": False}, "--keep needs redaction"),
        ({}, {"--mask-pattern": ("a",), "--mask": False}, "--redact-pattern needs redaction"),
        ({"mask": True}, {"--mask": False}, "the workload requires masking"),
        ({"mask": True}, {"--redact-tuning": False, "--redact": False}, "--redact-tuning needs redaction"),
        ({"redact": True}, {"--redact": False}, "the workload requires redaction"),
        ({}, {"--redact": True, "--mask": False}, "redaction includes it"),
    ],
)
def test_contradictory_options_are_refused(required, options, message):
    settings = settings_with(training={"recipe": "chat", "recipe_revision": 2, "options": required})
    with pytest.raises(FederatedError, match=message):
        apply_options(settings, options, {})


@pytest.mark.usefixtures("idle")
def test_a_site_that_does_not_redact_gets_counts_and_warnings(shop):
    add_ratings(shop.file)
    join = ("join", *shop.invitation(), "--yes", "--redact=no")
    assert '"rating" may rate the answers' in shop.fed(*join, status=1)
    screen = unwrapped(shop.fed(*join, "--answer=good=all"))
    assert "your file has identifiers (e-mail addresses: 1)" in screen
    assert "token accuracy and exact matches" in screen and not shop.site.settings.masks


@pytest.mark.usefixtures("idle")
def test_a_terminal_asks_for_ratings_and_redaction(shop, monkeypatch):
    add_ratings(shop.file)
    prompts = []
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("builtins.input", lambda prompt: prompts.append(prompt) or ("a" if "all" in prompt else "yes"))
    screen = unwrapped(shop.fed("join", *shop.invitation()))
    assert 'Which values of "rating" mark good answers?' in screen and "Redact your rows" in screen
    # The badly rated answer is left out of both figures.
    lost, left = re.search(r"replace about (\d+)% of your.* leaves about (\d+)%", screen).groups()
    assert int(lost) + int(left) == 100 and int(lost) > 0
    assert "Redacted before training (e-mail addresses: 1)" in screen and len(prompts) == 3
    assert shop.site.settings.redacts and shop.site.settings.summary["left_out"] == 1
    assert "Rare phrases are not learned" in screen and "redaction is no guarantee" in screen
    monkeypatch.setattr("sys.stdin.isatty", lambda: False)
    less = shop.fed("join", "--resume", shop.name, "--redact=no", "--mask=yes", status=1)
    assert "share more (rare phrases)" in unwrapped(less) and shop.site.settings.redacts


@pytest.mark.usefixtures("idle")
def test_masking_less_needs_consent(shop):
    resume = ("join", "--resume", shop.name)
    screen = shop.fed("join", *shop.invitation(), "--yes", "--mask=yes", r"--mask-pattern=Q\w+", "--keep", ADDRESS)
    assert f"reach all sites through the model: {ADDRESS}" in unwrapped(screen) and "addresses: 1" not in screen
    assert "consent" not in shop.fed(*resume, "--keep", "")
    before = shop.site.settings
    assert not before.keep and list(before.mask_patterns) == [r"Q\w+"]
    for less in (["--mask=no"], ["--keep", ADDRESS], ["--mask-pattern", ""], ["--mask-pattern=other"]):
        assert "strings that it has masked so far" in shop.fed(*resume, *less, status=1)
        assert shop.site.settings == before
    shop.fed(*resume, "--mask=no", "--accept-changes")
    assert not shop.site.settings.masks


@pytest.mark.usefixtures("idle")
def test_a_consent_without_the_scores_withholds_them(shop):
    def released():
        message = {"evaluation": dict.fromkeys(("loss", *SCORES), 1)}
        return Gate(shop.site.settings).ask(message=message)["message"]["evaluation"].keys()

    shop.fed("join", *shop.invitation(), "--yes", "--redact=no")
    site = shop.site
    site.settings = replace(site.settings, agreed=tuple(set(site.settings.agreed) - {"answer_scores"}))
    site.save()
    assert "does not send token accuracy and exact matches" in shop.fed("join", "--resume", shop.name, "--yes")
    assert released() == {"loss"}
    shop.fed("join", "--resume", shop.name, "--accept-changes")
    assert released() == {"loss", *SCORES}


@pytest.mark.usefixtures("idle")
def test_a_site_stores_its_layout(shop):
    rows = (f"T{n},{row}" for n in range(12) for row in (f"user,Q{n},a", "agent,No,b", "agent,Yes,a"))
    shop.file.write_text("\n".join(["Vorgang,role,text,Art", *rows]))
    shop.fed("join", *shop.invitation(), "--yes", "--redact=no")
    assert shop.site.settings.layout["conversation"] == "Vorgang"
    resume = ("join", "--resume", shop.name)
    assert "matches no row" in unwrapped(shop.fed(*resume, "--answer", "internal:Art=c", status=1))


@pytest.mark.usefixtures("idle")
def test_all_tenants_get_the_layout_of_the_largest(shop, sites):  # noqa: F811
    rows = [f"a,T{n},{row}" for n in range(13) for row in (f"user,Q{n},a", "agent,No,b", "agent,Yes,a")]
    rows += [f"b,T{n},{row}" for n in range(12) for row in (f"user,Q{n},a", "agent,Yes,a")]
    shop.file.write_text("\n".join(["tenant,Vorgang,role,text,Art", *rows]))
    code = create_invitation(
        sites.admin._coordinator, sites.admin._coordinator.workload_id(shop.name), shop.name, None, 2
    )["code"]
    (code_file := shop.folder / "code").write_text(code)
    options = ("--by=tenant", "--answer=internal=Art", "--yes", "--redact=no")
    shop.fed("join", shop.api.url, shop.file, "--code-file", code_file, *options)
    settings = shop.site.settings
    assert settings.layout.items() >= {("conversation", "Vorgang"), ("internal:Art", "b")}
    assert settings.summary["tenants"] == 2


def finished(shop, count=1, **config):
    run = shop.creator.start(shop.name, 1, min_participants=count, heartbeat_timeout=600, **CONFIG | config)
    shop.until(lambda: has_ended(run))
    return run


def test_a_site_outlives_declining_and_its_list_a_kill(shop, monkeypatch):
    # Without repeats, the site declines any round in which it trains on the street.
    monkeypatch.setattr("support.site.FED", f"{NO_MODEL}import federated._site.guard as g; g.MAX_REPEATS = 0\n{FED}")
    shop.start(*shop.invitation(), "--yes", "--mask=yes", "--max-epochs=99")
    run = finished(shop)
    assert shop.sql(DECLINED, run.id) == [
        "the update did not pass the site's own check; try a lower learning rate or fewer epochs"
    ]
    assert finished(shop, local_epochs=1).status == "completed"
    assert "Quorn" not in shop.log.read_text() + str(run.document) + shop.home.journal.read_text()

    shop.stop(signal.SIGKILL)
    shop.start("--resume", shop.name)
    assert finished(shop).status == "completed" and "declines" not in shop.log.read_text()
    assert "begun to memorise them: 1." in unwrapped(shop.fed("status"))


def test_tenants_have_their_own_lists(shop, sites):  # noqa: F811
    rows = [f"{tenant},{row}" for tenant in "abc" for row in USUAL + PLANTED * (tenant == "a")]
    shop.file.write_text("\n".join(["tenant,question,answer", *rows]))
    code = create_invitation(
        sites.admin._coordinator, sites.admin._coordinator.workload_id(shop.name), shop.name, None, 3
    )["code"]
    options = ("--by=tenant", "--mask=yes", "--compare=no", "--max-epochs=99", "--yes")
    shop.process = Forked(FED, "join", shop.api.url, shop.file, *options, log=shop.log, typed=code)
    shop.until(lambda: "are ready" in shop.log.read_text())

    run = finished(shop, 3, secure_aggregation=True, publish="last", make_current="always")
    before, after = run.rounds
    assert (
        before["token_accuracy"] < after["token_accuracy"] <= 1 and 0 <= before["exact_match"] <= after["exact_match"]
    )
    assert journalled(shop.name, run)["answer_scores"] == "masked" and not sites.received(run) - {"samples"}
    lists = [shop.site.members.folder_of(tenant).memorised for tenant in "abc"]
    assert list(map(read_json, lists)) == [{"masked": [STREET]}, {}, {}]
    assert 'Tenant "a": Strings that are redacted' in shop.fed("status")
    assert "Strings that are redacted" in shop.fed("status", "--tenant=a")

    shop.until(lambda: (shop.home.models / "newest.json").exists() and not pending_comparisons(shop.site))
    set_tuning_harm(shop.site, "")
    said = shop.fed("ask", shop.name, "Zorla a?", "--tenant=a", "--compare", "--max-new-tokens=20", "--json")
    models = [json.loads(line)["model"] for line in said.split("\n") if line.startswith("{")]
    assert models == ["base", "joint", "tuned"] and "Quorn" not in said
    shop.fed("leave", shop.name, "--tenant=a")
    assert not lists[0].exists()


def test_the_warning_about_the_unit_waits_for_a_session_with_noise(shop, sites):  # noqa: F811
    rows = (f"T{n // 2},Q{n},Yes" for n in range(200))
    shop.file.write_text("\n".join(["ticket_id,question,answer", *rows, ",Q,No"]))
    sites.workload = shop.name
    log = sites.log(sites.join("unit-warning"))

    def counts():
        """Count the warnings on the consent screen, and those of the running site."""
        return [part.count("Record-level privacy leaves such a row") for part in log.read_text().split(" has read ")]

    sites.train(1)
    assert counts() == [1, 0]
    sites.train(1, dp_mode="record", dp_sigma=2, make_current="never")
    assert counts() == [1, 1]
