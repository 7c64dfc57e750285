"""The ways to use each command of fed, and the effect of each option. test_options.py runs them."""

from __future__ import annotations

import shlex
from dataclasses import dataclass, field

KEY = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a"

# What a run with the option shows, and the run without it does not.
IGNORED = "warning: OPTION has no effect"
REFUSED = r"exit [12]\n(?s:.*)^fed: .*OPTION"
JSON = r"exit \d\n[\[{]"
BATCH = "python/tests/test_batch.py"
BASES = "python/tests/test_base_transfer.py"
OWNER = "python/tests/test_workload_owner.py"
PUBLIC = "python/tests/test_public_examples.py"
STUDY = "python/tests/test_study.py"
TENANTS = "python/tests/test_tenants.py"
TERMINAL = "python/tests/test_terminal.py"
PARTNERS = "python/tests/test_partners.py"
VALIDATION = "python/tests/test_validation.py"


@dataclass
class Mode:
    """One way to use a command, and the effect of each option that its arguments lack.

    An effect is a pattern, or the test that shows it because it takes a session. Connection options need none:
    the conventions cover them.
    """

    command: str
    arguments: str = ""
    effects: dict[str, str] = field(default_factory=dict)
    # A query whose result is part of what a run shows.
    probe: str = ""
    # SQL that precedes each run. If it returns an invitation, that is in the file "invitation".
    prepare: str = ""
    exit_code: int = 0
    # The site has joined before the run.
    joined: bool = False

    @property
    def words(self) -> list[str]:
        return [*self.command.split(), *shlex.split(self.arguments)]


def all_of(effect: str, *options: str) -> dict[str, str]:
    return dict.fromkeys(options, effect)


PURPOSE = all_of(PARTNERS, "--purpose triage", "--until 2999-01-31")
NEW_SESSION = (
    "SELECT federated_cancel_session(id) FROM federated.sessions WHERE finished_at IS NULL;"
    " SELECT federated_delete_session(id) FROM federated.sessions;"
    " SELECT federated_start_session('nightly', id, 2, '{\"min_participants\": 9}')"
    " FROM federated.workloads WHERE name = 'toy';"
)
ENDED_SESSION = NEW_SESSION + "SELECT federated_cancel_session(id) FROM federated.sessions"
PAUSED_SESSION = NEW_SESSION + "SELECT federated_pause_session(id) FROM federated.sessions"
SESSION = "SELECT status, reason, config -> 'min_participants' FROM federated.sessions"
NO_WORKLOAD = "SELECT federated_delete_workload(id, true) FROM federated.workloads WHERE name = 'fresh'"
NEW_WORKLOAD = NO_WORKLOAD + "; SELECT federated_create_workload('fresh')"
WORKLOAD = "SELECT trainable, training FROM federated.workloads WHERE name = 'fresh'"

ISLAND = {
    "--host-id south": "south",
    "--members none.json": REFUSED,
    "--worker cat": "one of --train, --worker or --region",
    "--region host=nowhere": "test/perl/FederatedTest/Region.pm",
    "--region-config {}": REFUSED,
    "--state-dir elsewhere": "file elsewhere",
    "--train-timeout 5": "test/t/050_islands.pl",
    "--once SESSION": "test/t/066_island_ends.pl",
    """--capabilities '{"gpus": 3}'""": "gpus",
    "--update-encoding f16": "test/t/047_encodings.pl",
    "--download-encoding f16": "test/t/047_encodings.pl",
    "--policy sample.csv": "exit 2\n.*sample.csv",
    "--record-privacy {}": "exit 2\n.*--record-privacy is invalid: .*required keys",
    "--dp-sgd site": "exit 2\n.*--dp-sgd must be row or person",
    "--identity identity": REFUSED,
    "--trust trust": IGNORED,
    "--journal journal": "file journal",
    "--heartbeat 5": "test/t/058_deleted_sessions.pl",
    "--poll 5": IGNORED,
    "--only toy": "test/t/053_island_state.pl",
    "--exit-when-done": "test/t/066_island_ends.pl",
    "--on-version true": "python/tests/test_options.py",
    "--json": JSON,
}
TRAINER = """cp "$FED_MODEL" "$FED_UPDATE" && echo '{"num_samples": 1}' >"$FED_RESULT" """
AS_NORTH = f"--host-id north --train {shlex.quote(TRAINER)} --dsn user=north"
ISLAND_PROBE = "SELECT capabilities FROM federated_api.islands WHERE host_id = 'north'"
NO_CAPABILITIES = "SET SESSION AUTHORIZATION north; SELECT federated_heartbeat('{}'); RESET SESSION AUTHORIZATION;"

REGRESSION_ONLY = all_of('needs the recipe "regression"', "--min-class-rows 1", "--min-rows-per-term 1", "--adjust yes")
CHAT_ONLY = all_of('OPTION needs the recipe "chat"', "--redact yes", "--redact-pattern K-[0-9]+", "--keep 555-0100")
CHAT_ONLY |= all_of('OPTION needs the recipe "chat"', "--mask yes", "--redact-tuning no", "--system Hello")
CHAT_ONLY["--redact-pattern ("] = "exit 2\n.*is not a regular expression"
NO_TIME = {"--time age": 'has no option "time"', "--exposure age": 'has no option "exposure"'}
DEVICE = {"--device mps": 'exit 1\n(?s:.*)the device "mps" is not available'}
TABLE_ONLY = all_of(REFUSED, "--threshold 0.1", "--map a:1=2", "--coefficients")
IN_A_FOLDER = {
    **all_of("has only one model", "--version 1", "--compare"),
    **all_of(IGNORED, "--base base", "--token-file token", "--ca-file ca.pem", "--insecure"),
    "--json": JSON,
}
ROWS = {
    "--out other.csv": "file other.csv",
    "--format jsonl": "file rows-answers.jsonl",
    "--file questions.csv --allow absent-columns": "there is no column age, so it counts as missing",
    "--threshold 0.999": "^60,yes,no,",
    "--map age:60=20": "^60,yes,no,",
    "--answer header=no": "has no header",
    **all_of(IGNORED, "--max-new-tokens 1", "--device cpu"),
    "--coefficients": REFUSED,
}
DRAFTING = {
    "--public-examples sample.csv": REFUSED,
    **NO_TIME,
    "--group site": '"group": "site"|group=site',
    "--epsilon 3": '"epsilon": 3|--epsilon 3',
    """--epsilon 3 --option 'privacy={"steps": 77}'""": '"steps": 77',
    "--columns a,b,c": "its columns are a, b, c",
    "--map ill:yes=true": '"map"',
    "--missing age=20": r'"missing": \[20',
    "--ignore site": '"site", "ignore": "by the creator"',
    "--answer colour=red": "colour.* does not apply",
    "--option hidden=3": 'hidden(": |=)3',
    "--config batch_size=7": 'batch_size(": |=)7',
    **all_of(REFUSED, "--base base", "--revision main"),
    "--json": JSON,
}
NEEDS_SAMPLE = NO_TIME | all_of(
    REFUSED, "--columns a", "--map a:1=2", "--missing a=1", "--ignore a", "--answer a=b", "--draft d", "--yes"
)

INVITE = "SELECT federated_invite_site(id, 'site') AS invitation FROM federated.workloads WHERE name = 'risk'"
JOIN = "URL sample.csv --code-file invitation"
DIVIDING = ("--by ward", "--tenant-list rows.csv", "--tenant-role {}", "--tenant-setting app.id")
SITE_DATA = {
    **all_of("exit 1\n.*OPTION needs an invitation for many Islands", *DIVIDING),
    "--tenant 7": REFUSED,
    "--answer colour=red": '"colour" does not apply',
    "--answer personal:age=no": '"personal:age" does not apply',
    "--map colour:a=b": REFUSED,
    "--group colour": "exit 1\n(?s:.*)colour",
    "--ca-file sample.csv": "has no certificates",
    "--policy rows.csv": "exit [12]\n(?s:.*)rows.csv",
    "--recipe ward:Notes": 'not "ward:Notes"',
    "--max-epochs 7": "Local epochs: at most 7 ",
    "--require noise": "Noise: yes",
    "--use tuned": "you use the tuned model",
    "--compare no": "python/tests/test_comparison.py",
    **all_of("python/tests/test_site_tests.py", "--test rows.csv", "--accept-version 2"),
    "--on-version true": "python/tests/test_predict_guide.py",
    "--share counts": r"counts: (?!(?s:.*)site-results: )",
    "--validate-only": "You join only to validate",
    "--validate-only --no-validate-only --use tuned": "you use the tuned model",
    **DEVICE,
    "--max-evaluations 7": r"at\s+most\s+7\s+versions",
    **REGRESSION_ONLY,
    **CHAT_ONLY,
    "--install peft": "python/tests/test_installed_adapter.py",
    "--max-epsilon 5": r"up\s+to\s+epsilon\s+5\s",
    "--dataset ward": "python/tests/test_shared_budget.py",
}

MODES = [
    # This run ends before a coordinator starts, because its sites are too small.
    Mode(
        "simulate",
        "sample.csv --by site --target ill",
        {
            **all_of(REFUSED, "--out rows.csv", "--config {", "--min-class-rows 1", "--min-rows-per-term 1"),
            **all_of(REFUSED, "--option target=age", "--keep 1", "--redact-pattern x", "--redact no"),
            "--sites 2": "--by cannot be used with --sites",
            "--recipe none": 'no recipe "none"',
            **all_of("python/tests/test_study_answers.py", "--device", "--epsilon"),
            "--public-examples sample.csv": REFUSED,
            **all_of(STUDY, "--rounds", "--compare", "--base", "--revision", "--group", "--like"),
            **all_of(STUDY, "--time", "--exposure", "--columns", "--map", "--missing", "--ignore", "--answer"),
        },
        exit_code=1,
    ),
    Mode(
        "join",
        f"{JOIN} --yes",
        {
            **SITE_DATA,
            **all_of(REFUSED, "--resume site", "--accept-changes", "--address a", "--report page.html"),
            "--share counts": "Sent in each evaluation: .*counts or sums.*\nSent when you agree",
            "--dry-run": "You have not joined",
            "--once": BATCH,
            "--background": "as a service",
        },
        prepare=INVITE,
    ),
    Mode(
        "join",
        f"{JOIN} --dry-run",
        {
            **SITE_DATA,
            **all_of(IGNORED, "--yes", "--background", "--once", "--accept-changes"),
            **all_of(REFUSED, "--resume site", "--address a"),
            "--report page.html": "file page.html",
        },
        prepare=INVITE,
    ),
    Mode(
        "join",
        "--resume site",
        {
            **all_of("python/tests/test_site.py", "--answer a=b", "--map a:1=2", "--ca-file f", "--policy f"),
            **all_of("python/tests/test_site.py", "--recipe r", "--code-file f", "--dry-run", "--yes"),
            "--accept-changes": "python/tests/test_site_migration.py",
            **all_of("python/tests/test_consent.py", "--max-epochs 7", "--require noise"),
            **{option: SITE_DATA[option] for option in ("--group colour", "--use tuned", "--compare no")},
            **{option: SITE_DATA[option] for option in ("--test rows.csv", "--accept-version 2", "--install peft")},
            **all_of("python/tests/test_hospitals.py", "--max-epsilon 5", "--dataset ward"),
            **{option: SITE_DATA[option] for option in (*DIVIDING, "--tenant 7", "--on-version true")},
            "--background": "as a service",
            "--once": BATCH,
            "--background --once": REFUSED,
            "--address a": "python/tests/test_mishaps.py",
            "--report page.html": REFUSED,
            **DEVICE,
            "--share none": VALIDATION,
            **REGRESSION_ONLY,
            **CHAT_ONLY,
            "--dry-run --validate-only": SITE_DATA["--validate-only"],
            "--dry-run --max-evaluations 7": SITE_DATA["--max-evaluations 7"],
            "--validate-only --no-validate-only --use tuned": SITE_DATA["--use tuned"],
        },
        prepare=INVITE,
        joined=True,
    ),
    Mode(
        "status",
        "",
        {
            "--json": r'^\[{"host_id": "site", .* "state": "joined"',
            "--check": "exit 1",
            **all_of(TENANTS, "--tenant 7", "--tenants"),
        },
        prepare=INVITE,
        joined=True,
    ),
    Mode("keys", "site", {"--words 'a b'": "python/tests/test_join.py"}, exit_code=1),
    Mode("batch", "nobody --submit true", {"--max-wait 0": "exit 2\n.*number of hours"}, exit_code=1),
    Mode(
        "partners",
        "--workload toy",
        {
            "--json": JSON,
            "--agree south": 'has no partner "south"',
            **all_of(REFUSED, "--accept-changes", "--any-partner no", "--alone yes"),
        },
    ),
    Mode(
        "leave",
        "site",
        {"--tenant 7": TENANTS, **all_of(REFUSED, "--erase", "--all-workloads")},
        prepare=INVITE,
        joined=True,
    ),
    Mode(
        "install-model",
        "models",
        {"--base project": "exit 1", "--settings settings.json": "fed ask risk --file", **DEVICE},
    ),
    Mode(
        "ask",
        "chat Fever",
        {
            "--version 9": "no version 9",
            "--compare": "^base: ",
            "--base project": "exit 1",
            **DEVICE,
            "--max-new-tokens 1": r"exit 0\n\w+\n",
            **all_of(IGNORED, "--out other.csv", "--answer header=no"),
            "--file sample.csv": REFUSED,
            "--json": JSON,
            **TABLE_ONLY,
        },
    ),
    Mode(
        "ask",
        "merged --file questions.csv",
        {
            "--out other.csv": "file other.csv",
            **DEVICE,
            "--max-new-tokens 1": r"^Fever,\w+$",
            "--answer colour=red": '"colour" does not apply',
            "--format csv": ",prediction,note$",
            **TABLE_ONLY,
            **IN_A_FOLDER,
        },
    ),
    Mode(
        "ask",
        "topic Fever",
        {
            "--version 9": "no version 9",
            "--compare 1": "^version 1: ",
            "--base project": "exit 1",
            **DEVICE,
            "--threshold 7": "exit 1\n.*threshold",
            **all_of(IGNORED, "--out other.csv", "--answer header=no", "--max-new-tokens 1"),
            **all_of(REFUSED, "--file sample.csv", "--map a:1=2", "--coefficients"),
            "--json": JSON,
        },
    ),
    Mode("ask", "table --file rows.csv", {**ROWS, **IN_A_FOLDER}),
    Mode(
        "ask",
        "risk --file rows.csv",
        {**ROWS, "--version 1": "version 1", "--compare 1": "version 1", "--base base": IGNORED, "--json": JSON},
    ),
    Mode(
        "ask",
        "risk --coefficients",
        {
            **all_of(REFUSED, "--threshold 0.1", "--map a:1=2", "--answer a=b", "--file rows.csv"),
            "--out other.csv": "file other.csv",
            "--format csv": "predicts,term,coefficient",
            **all_of("version 1", "--version 1", "--compare 1"),
            **all_of(IGNORED, "--base base", "--max-new-tokens 1", "--device cpu"),
            "--json": JSON,
        },
    ),
    Mode(
        "workload create",
        "fresh --recipe table --option columns=@columns.json --target ill",
        {
            "--public-examples sample.csv": REFUSED,
            "--group site": '"group": "site"',
            "--epsilon 3": '"epsilon": 3',
            "--config batch_size=7": '"batch_size": 7',
            **PURPOSE,
            **all_of(IGNORED, "--base base", "--revision main", "--upload-base", "--no-upload-base"),
            **DEVICE,
            "--like sample.csv": REFUSED,
            "--json": JSON,
            **NEEDS_SAMPLE,
        },
        WORKLOAD,
        NO_WORKLOAD,
    ),
    Mode(
        "workload create",
        "fresh --recipe chat --base base",
        {
            "--revision main": IGNORED,
            "--upload-base": BASES,
            "--no-upload-base": "python/tests/test_inference.py",
            **DEVICE,
            "--public-examples": PUBLIC,
            **PURPOSE,
            "--option rank=3": '"rank": 3',
            "--config batch_size=7": '"batch_size": 7',
            "--group site": '"group": "site"',
            "--epsilon 3": '"epsilon": 3',
            "--target ill": '"target" needs a declared task',
            "--like sample.csv": REFUSED,
            "--json": JSON,
            **NEEDS_SAMPLE,
        },
        WORKLOAD,
        NO_WORKLOAD,
    ),
    Mode(
        "workload create",
        "fresh --recipe table --like sample.csv --target ill",
        {
            **DRAFTING,
            "--draft draft.json": "file draft.json",
            **PURPOSE,
            "--yes": "python/tests/test_options.py",
            **DEVICE,
            **all_of(IGNORED, "--upload-base", "--no-upload-base"),
        },
        WORKLOAD,
        NO_WORKLOAD,
    ),
    Mode(
        "workload create",
        "fresh --recipe table --like sample.csv --target ill --draft draft.json",
        {
            **DRAFTING,
            **all_of("fed workload create .* OPTION", "--dsn x=y", "--url u", "--token-file t", "--ca-file c"),
            **all_of("fed workload create .* OPTION", "--insecure", "--device cpu"),
            **all_of("fed workload create .* OPTION", "--purpose triage", "--until 2999-01-31"),
            "--yes": REFUSED,
            **all_of(IGNORED, "--upload-base", "--no-upload-base"),
        },
    ),
    Mode(
        "workload invite",
        "risk clinic",
        {
            "--authority ca.pem": "BEGIN CERTIFICATE",
            "--max-islands 5": TENANTS,
            "--yes": "python/tests/test_inviting.py",
            "--json": JSON,
        },
        "SELECT ca FROM federated.invitations",
        "DELETE FROM federated.invitations",
    ),
    Mode("workload set", "chat --option max_length=64", {"--json": JSON, **PURPOSE}),
    Mode("workload upload-base", "chat", {"--yes": BASES, "--json": JSON}),
    Mode("workload cancel-upload", "chat", {"--json": JSON}),
    Mode("base upload", "chat base", {"--json": JSON}),
    Mode("base download", "topic copy", {"--version 0": REFUSED, "--json": JSON}, exit_code=1),
    Mode("workload revoke", "risk site", {"--json": JSON}, prepare=INVITE),
    Mode("workload show", "toy", {"--json": JSON}),
    Mode("workload share", "toy alice", {"--all-creators": REFUSED, "--json": JSON}),
    Mode("workload unshare", "toy --all-creators", {"--json": JSON}),
    Mode(
        "workload remove",
        "fresh north",
        {"--reason unpaid": "unpaid", "--undo": "may take part", "--yes": OWNER, "--json": JSON},
        "SELECT reason FROM federated.removed_sites WHERE workload_id = federated_find_workload('fresh')",
        NEW_WORKLOAD,
    ),
    Mode("workload list", "", {"--json": JSON}),
    Mode("workload delete", "fresh", {"--yes": "exit 0", "--yes --json": JSON}, WORKLOAD, NEW_WORKLOAD, exit_code=2),
    Mode("island list", "", {"--workload toy": "^north\t(yes|no)\t", "--json": JSON}),
    Mode("model list", "toy", {"--all": TERMINAL, "--json": JSON}),
    Mode("model report", "risk report.html", {"--version 1": "on version 1", "--json": JSON}),
    Mode(
        "model validate",
        "risk --at nowhere",
        {
            **all_of(REFUSED, "--folds 2", "--leave-one-site-out", "--rounds 1", "--start 1"),
            **all_of(VALIDATION, "--config {}", "--again", "--dry-run", "--yes", "--json"),
            "--version 9": "no version 9",
        },
        exit_code=1,
    ),
    Mode(
        "model rollback",
        "toy 1",
        {"--json": JSON},
        prepare="SELECT federated_rollback(id, 2) FROM federated_api.workloads"
        " WHERE name = 'toy' AND current_version = 1",
    ),
    Mode(
        "model import",
        "fresh toy.safetensors",
        {"--create": "exit 0", "--json": JSON, "--create --trainable w": r'\["w", '},
        WORKLOAD,
        exit_code=1,
    ),
    Mode(
        "model import",
        "toy toy.safetensors",
        {"--create": "python/tests/modes.py", "--trainable x": "exit 1", "--json": JSON},
    ),
    Mode(
        "model export",
        "toy out",
        {
            "--version 9": "exit 1",
            "--as peft": "exit 1",
            **all_of(REFUSED, "--base base", "--device cpu"),
            "--json": JSON,
        },
    ),
    Mode(
        "model export",
        "chat out --as peft",
        {"--version 9": "exit 1", "--base project": "exit 1", **DEVICE, "--json": JSON},
    ),
    Mode(
        "model export",
        "risk out --as merged",
        {"--version 9": "exit 1", "--base base": "exit 1", **DEVICE, "--json": JSON},
    ),
    Mode(
        "model export",
        "risk - --as sql",
        {
            "--version 1": "version 1, digest",
            "--name score": 'FUNCTION "score"',
            "--schema models": 'FUNCTION "models"."risk_predict"',
            "--answer age=years": "years",
            "--map age:old=77": '"old": "77.0"',
            **all_of(REFUSED, "--base base", "--device cpu"),
            "--json": "python/tests/test_sql_export.py",
        },
    ),
    Mode("trace", "merged", {"--json": JSON}),
    Mode(
        "session start",
        "weekly --workload toy --rounds 2",
        {
            """--config '{"min_participants": 7}'""": ", 7]",
            "--watch": "python/tests/test_consent.py",
            "--no-watch": TERMINAL,
            "--dry-run": "no session was started",
            "--json": JSON,
        },
        SESSION,
        NEW_SESSION,
    ),
    Mode(
        "session start",
        "--workload toy --rounds 2 --dry-run",
        {"--config seed=77": "seed=77", "--watch": IGNORED, "--no-watch": IGNORED, "--json": JSON},
    ),
    Mode("session list", "", {"--all": TERMINAL, "--json": JSON}, prepare=NEW_SESSION),
    Mode("session show", "nightly", {"--json": JSON}, prepare=NEW_SESSION),
    Mode("session watch", "nightly", {"--json": JSON}, prepare=ENDED_SESSION, exit_code=1),
    Mode("session pause", "nightly", {"--reason lunch": '"paused", "lunch"', "--json": JSON}, SESSION, NEW_SESSION),
    Mode("session resume", "nightly", {"--json": JSON}, prepare=PAUSED_SESSION),
    Mode("session cancel", "nightly", {"--reason typo": '"cancelled", "typo"', "--json": JSON}, SESSION, NEW_SESSION),
    Mode("session delete", "nightly", {"--yes": TERMINAL, "--json": JSON}, prepare=ENDED_SESSION),
    Mode("new", "another"),
    Mode("doctor", effects={"--json": "python/tests/test_doctor.py"}),
    Mode(
        "island enroll",
        "--invite @invitation",
        {
            "--url URL": "exit 0",
            "--url URL --token-file mine": "file mine",
            """--url URL --capabilities '{"gpus": 3}'""": "gpus",
            "--url URL --ca-file ca.pem": IGNORED,
            "--url URL --insecure": "fed island run .* --insecure",
            "--json": JSON,
        },
        "SELECT capabilities FROM federated_api.islands ORDER BY registered_at DESC LIMIT 1",
        "SELECT federated_invite_island('new-' || count(*)) AS invitation FROM federated.islands",
        exit_code=2,
    ),
    Mode(
        "island run",
        f"{AS_NORTH} --accept toy:1 --heartbeat 0.1 --exit-when-done",
        {**ISLAND, **all_of(REFUSED, "--interval 60")},
        ISLAND_PROBE,
        NO_CAPABILITIES + NEW_SESSION.replace(": 9", ": 1").replace("id, 2,", "id, 1,"),
    ),
    Mode(
        "island step",
        f"{AS_NORTH} --interval 60",
        {**ISLAND, "--accept toy:7": "accepted", "--interval 60": "test/t/066_island_ends.pl"},
        ISLAND_PROBE,
        NO_CAPABILITIES + ENDED_SESSION,
    ),
    Mode("island budget", "{}", exit_code=2),
    Mode("island policy", "columns.json", {"--json": JSON}, exit_code=2),
    Mode("island gate", ""),
    Mode("island keygen", "key", {"--json": JSON, **all_of(REFUSED, "--url u", "--dsn d", "--insecure")}),
    Mode("island trust", f"new-trust south {KEY}", {"--json": JSON, **all_of(REFUSED, "--list", "--remove west")}),
    Mode("island trust", "trust --list", {"--json": JSON, "--remove west": REFUSED}),
    Mode("island trust", "trust --remove west", {"--json": JSON, "--list": REFUSED}),
    Mode(
        "login",
        "TLS --token-file token",
        {"--ca-file ca.pem": "file .config/federated/login/ca.pem", "--insecure": "logged in", "--json": JSON},
        exit_code=3,
    ),
    Mode(
        "serve",
        "project/none --dump trial.sql",
        all_of(REFUSED, "--listen 127.0.0.1", "--port 7000", "--host here", "--dashboard"),
        exit_code=1,
    ),
    Mode(
        "model serve",
        "none --port 0",
        {
            **all_of(REFUSED, "--listen nowhere", "--token-file none", "--cert-file ca.pem", "--key-file key.pem"),
            "--insecure": IGNORED,
            "--background": REFUSED,
            "--device mps": "python/tests/test_model_server.py",
        },
        exit_code=1,
    ),
    Mode("logout", "", {"--json": JSON}),
    Mode(
        "connection",
        "",
        {
            "--dsn dbname=other": "dbname=other",
            "--url TLS --token-file token": "token file: token",
            "--token-file token": REFUSED,
            "--ca-file ca.pem": REFUSED,
            "--insecure": "not verified",
            "--json": JSON,
        },
    ),
    Mode("completion"),
    Mode("manpage"),
]
for mode in MODES:
    if mode.command in ("ask", "model export"):
        mode.effects["--tenant 7"] = REFUSED
    if mode.command == "ask":
        mode.effects["--fallback"] = REFUSED
        # None of these models has a schema. test_schema_tasks.py shows the effect.
        mode.effects["--positions"] = REFUSED
        mode.effects["--record"] = "python/tests/test_creator_test.py" if "--file" in mode.words else REFUSED
        is_chat = mode.words[1] in ("chat", "merged")
        mode.effects["--system Hello"] = "python/tests/test_answer_scores.py" if is_chat else REFUSED
        if "--file" not in mode.words:
            mode.effects.setdefault("--format csv", IGNORED)
        if "rows.csv" not in mode.words:
            mode.effects["--allow wrong-units"] = IGNORED
    if "--as" in mode.words and "sql" not in mode.words:
        mode.effects.update(all_of(REFUSED, "--name a", "--schema a", "--answer a=b", "--map a:1=2"))
