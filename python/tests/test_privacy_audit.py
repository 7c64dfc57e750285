"""Audits the privacy that screens and model cards promise, on real sites whose files differ by one unit.

The first site's consent screen names the unit. Each site has a coordinator of its own, so that both can have the same
names, and thus the same held-out split. They draw the same noise, and go through the same history of sessions.
"""

import random
import zlib
from contextlib import ExitStack
from dataclasses import dataclass
from itertools import product

import pytest

torch = pytest.importorskip("torch")
pytest.importorskip("opacus")

import audit_checks as checks  # noqa: E402
import chat_bases  # noqa: E402
from audit_files import LAYOUTS, PERSON, TICKET, Files, write_rows  # noqa: E402
from audit_sites import Site, new_coordinator  # noqa: E402

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

CAP = 3
SESSIONS = {
    "plain": {},
    "central": {"dp_mode": "central", "dp_sigma": 4, "dp_clip_norm": 0.01},
    "local": {"dp_mode": "local", "dp_sigma": 4, "dp_clip_norm": 0.01},
    "record": {"dp_mode": "record", "epsilon_budget": 1},
    "long": {"dp_mode": "record", "epsilon_budget": 1, "rounds": 2},
    # This one promises conversations if the screen does.
    "strict": {"dp_mode": "record", "epsilon_budget": 1, "dp_unit": "conversation"},
    "excessive": {"dp_mode": "record", "epsilon_budget": 10 * CAP},
}
OPTIONS = {
    "default": [],
    "group-tickets": ["--group", TICKET],
    "group-persons": ["--group", PERSON],
    "name-tickets": ["--answer", f"conversation={TICKET}"],
    "redact": ["--redact=yes"],
    "share-none": ["--share=none"],
    "require-noise": ["--require=record-noise"],
}
# A session after ">" continues the result before it, and one after "," starts from the untrained version.
NOISY_HISTORIES = ["record", "strict", "long", "strict>record", "record>restart>strict", "record,strict"]
MIXED_HISTORIES = ["plain,strict", "record>plain>record", "record>central", "central>central,record"]
MIXED_HISTORIES += ["plain>local,record", "local>local,strict", "central>record,record", "record,excessive"]
# With their first seed these cases hold out no unit, and a site refuses such a file as too small.
RESEEDED = {
    "answers-odd-share-none-plain>local,record-site-protects_persons-grows_later": 1,
    "text-missing-group-persons-long-workload": 1,
    "task-complete-default-record-workload-protects_persons-trains_adapter": 1,
}


@dataclass(frozen=True)
class Case:
    layout: str
    ids: str = "complete"
    option: str = "default"
    history: str = "record"
    # The workload is created with --group.
    protects_persons: bool = False
    # This is "site" for --max-epsilon, "workload" for --epsilon, or "inherited" if the site gave --max-epsilon only to
    # a workload with the other unit.
    cap: str = "site"
    # The neighbour gets its further unit only after it has consented.
    grows_later: bool = False
    # The workload starts from public examples, and trains its adapter with noise.
    trains_adapter: bool = False

    def __str__(self):
        flags = [name for name in ("protects_persons", "grows_later", "trains_adapter") if getattr(self, name)]
        return "-".join([self.layout, self.ids, self.option, self.history, self.cap, *flags])

    @property
    def seed(self):
        return zlib.crc32(str(self).encode()) + RESEEDED.get(str(self), 0)


QUICK_CASES = [
    Case("answers", option="group-tickets", history="strict"),
    Case("log", "missing", history="strict"),
    Case("table", history="plain>central,record"),
    Case("table", history="record,excessive", protects_persons=True, cap="inherited"),
    Case("task", "odd", "name-tickets", "record>record", cap="workload", trains_adapter=True),
    Case("histories", "missing", "require-noise", grows_later=True),
]


def slow_cases():
    """Pair each layout with each option that it takes, and with each kind of IDs. Draw the other choices."""
    draw = random.Random(0)
    for number, (layout, option) in enumerate(product(LAYOUTS, OPTIONS)):
        if LAYOUTS[layout].recipe != "chat" and option in ("name-tickets", "redact"):
            continue
        kinds = ["complete", "missing", "odd", "merged"] if "log" in layout else ["complete", "missing", "odd"]
        # A site that redacts must approve an epsilon for each workload.
        cap = draw.choice(["site", "site", "workload", "site" if option == "redact" else "inherited"])
        is_always_noisy = cap == "workload" or option == "require-noise"
        history = draw.choice(NOISY_HISTORIES if is_always_noisy else MIXED_HISTORIES)
        if cap == "inherited" and "excessive" not in history:
            history += ",excessive"
        protects_persons = not option.startswith("group") and draw.random() < 0.35
        case = Case(layout, kinds[number % len(kinds)], option, history, protects_persons, cap, draw.random() < 0.3)
        yield pytest.param(case, marks=pytest.mark.slow)
    # With so many missing IDs, only an answer makes this layout protect conversations.
    yield pytest.param(Case("answers", "missing", "name-tickets", "strict"), marks=pytest.mark.slow)
    yield pytest.param(Case("task", "odd", "name-tickets", "record>record", cap="workload"), marks=pytest.mark.slow)
    yield pytest.param(Case("task", protects_persons=True, cap="workload", trains_adapter=True), marks=pytest.mark.slow)


@pytest.fixture(scope="module")
def coordinators():
    with ExitStack() as stack:
        yield new_coordinator(stack), new_coordinator(stack)


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return chat_bases.write_base(tmp_path_factory.mktemp("base"), chat_bases.TOOLS)


@pytest.fixture
def sites(case, coordinators, tmp_path_factory):
    name = f"rows{LAYOUTS[case.layout].suffix}"
    with ExitStack() as stack:
        yield [Site(one, tmp_path_factory.mktemp("site") / name, stack) for one in coordinators]


def join(site, case, base):
    layout, name = LAYOUTS[case.layout], f"audit-{case.seed}"
    answers = ["--answer", "missing-ids=continue"] if case.ids == "merged" else []

    def join_workload(name, protects_persons, *arguments):
        options = layout.options | ({"group": PERSON} if protects_persons else {})
        options |= {"base": str(base)} if layout.recipe == "chat" else {}
        if case.trains_adapter:
            write_rows(public := site.file.with_stem("public"), Files(layout, "complete", False, 0).original())
            options |= {"public_examples": public, "privacy": {"trains": "adapter"}}
        torch.manual_seed(0)
        site.coordinator.creator.create(name, layout.recipe, epsilon=CAP if case.cap == "workload" else None, **options)
        is_grouped = protects_persons or any(one.startswith("--group") for one in arguments)
        if case.cap == "inherited" and not is_grouped:
            # The file has the persons of the workload with the other unit, and an epsilon needs an answer about them.
            arguments = (*arguments, "--group=none")
        site.join(name, [*answers, *arguments])

    if case.cap == "inherited":
        join_workload(f"{name}-other", not case.protects_persons, f"--max-epsilon={CAP}")
        site.stop()
        # The other workload's own screen covers these.
        site.requests.clear()
    cap = [f"--max-epsilon={CAP}"] if case.cap == "site" else []
    join_workload(name, case.protects_persons, *OPTIONS[case.option], *cap)


def run_history(site, history):
    for lineage in history.split(","):
        parent = None
        for step in lineage.split(">"):
            if step == "restart":
                site.restart()
                continue
            config = dict(SESSIONS[step])
            if checks.unit_on(site.screen) != "conversation":
                config.pop("dp_unit", None)
            parent = session = site.train(config, parent)
            # A site that declined everything would pass every check.
            if step != "excessive":
                assert session.version, f"{step}: {session.reason}\n{site.process.log.read_text()}"
                assert bool(session.first_step) == (config.get("dp_mode") == "record")
    site.stop()


@pytest.mark.parametrize("case", [*QUICK_CASES, *slow_cases()], ids=str)
def test_neighbouring_sites_keep_their_promises(case, sites, base):
    site, neighbour = sites
    has_persons = case.protects_persons or case.cap == "inherited" or case.option == "group-persons"
    files, violations = Files(LAYOUTS[case.layout], case.ids, has_persons, case.seed), []
    write_rows(site.file, files.original())
    join(site, case, base)
    run_history(site, case.history)
    if not (unit := checks.unit_on(site.screen)):
        violations.append("the screen names no unit")
        unit = "person" if case.protects_persons else "row"

    rows = files.neighbour(unit)
    write_rows(neighbour.file, files.original() if case.grows_later else rows)
    join(neighbour, case, base)
    if case.grows_later:
        write_rows(neighbour.file, rows)
    run_history(neighbour, case.history)

    violations += [*checks.check_sums(site, neighbour, unit), *checks.check_messages(site, neighbour)]
    for one in sites:
        violations += checks.check_ledgers(one, CAP)
        for session in one.sessions:
            if session.version:
                violations += checks.check_card(one, session, unit, case.cap == "workload")
    distance = max(checks.distances(site, neighbour))
    print(f"{case}: one more {unit} moves the sum by {distance:.3f} clip norms")
    if violations:
        pytest.fail("\n".join(dict.fromkeys(violations)), pytrace=False)
    # The other cases also cover a unit that is held out.
    assert distance > 0.01 or case not in QUICK_CASES, "the added unit must be trained on"
