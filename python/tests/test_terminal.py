"""Lists and verdicts as fed and the Python client show them. A mock coordinator supplies the extreme cases."""

import copy
import http.server
import json
import re
import subprocess
import threading
import unicodedata
from types import SimpleNamespace

import pytest
from conftest import package_programs
from support.questions import CODE_PROMPT, GuideTerminal
from terminal import on_a_terminal

from federated import __version__
from federated._client.display import Judgement, card, summary, words
from federated._local.fed_simulate.study import held_out_metrics
from federated._util import program
from federated._util.tables import Table
from federated._util.terminal import wrap

ID = "1a2b3c4d-0000-4000-8000-000000000001"
TIME = "2030-01-31T12:00:00+00:00"
METRICS = {"num_examples": 144, "accuracy": 0.8611, "loss": 0.4123, "auc": 0.9134, "recall": 0.8, "precision": 0.7}
JUDGEMENT = {
    "label": "No clear change",
    "headline": "Version 7 is not clearly different from version 1",
    "figure": {"short": "accuracy 0.972", "text": "Accuracy fell from 0.979 to 0.972 on 144 held-out rows"},
    "caveat": {"code": "worse_than_base", "text": "It did not become current."},
    "details": ["Held-out rows: " + "a long remark " * 12 + "\033[2Jwith an end."],
}
VERDICT = [f"{JUDGEMENT['headline']}.", f"{JUDGEMENT['figure']['text']}.", "It did not become current."]
SESSION = {
    "id": ID,
    "name": "nightly",
    "workload": "digits",
    "status": "completed",
    "current_round": 10,
    "total_rounds": 10,
    "owner_role": "alice",
    **dict.fromkeys(["created_at", "started_at", "finished_at"], TIME),
    "evaluation": METRICS,
    "judgement": JUDGEMENT,
}
NORTH = {"host_id": "north", "status": "completed", "rounds_completed": 10}
DOCUMENT = {
    **{key: SESSION[key] for key in ("id", "name", "status", "current_round", "total_rounds")},
    "participants": [NORTH | {"metrics": METRICS, "result_evaluation": None}],
    "rounds": [{"kind": "evaluate", "round": 10, "evaluation": METRICS}],
    "notices": ["the noise is large. " * 8 + "Lower dp_sigma"],
    "result_version": 7,
    "reason": "no improvement for 4 rounds; the result is worse than its base",
    "reason_details": [
        {"code": "patience", "text": "no improvement for 4 rounds"},
        {"code": "worse_than_base", "text": "the result is worse than its base"},
    ],
    "outcome": {"code": "worse_than_base", "became_current": False, "judgement": JUDGEMENT},
}


def version(number, **columns):
    row = {"version": number, "current": False, "status": "ready", "kind": "training", "round": number - 1}
    return {**row, "created_at": TIME, "published_at": TIME, "metrics": METRICS, **columns}


ANSWERS = {
    "extension_version": {"extension_version": __version__},
    "workloads": [{"id": 1, "name": "digits", "owner": "a-long-name-" * 5, "current_version": 7, "created_at": TIME}],
    "versions": [
        *(version(number, kind="fold") for number in range(41, 11, -1)),
        version(11),
        *(version(number, published_at=None, status="retired") for number in (10, 9, 8)),
        version(7, current=True, judgement=JUDGEMENT),
        version(1, kind="import", round=None, metrics=None),
    ],
    "sessions": [
        *[{**SESSION, "name": "fold", "validation_run": "r", "judgement": None}] * 30,
        SESSION,
        {**SESSION, "name": "病院の学習 " * 9, "status": "training", "finished_at": None, "judgement": None},
    ],
    "islands": [{"host_id": "north-" * 20, "last_seen": TIME, "registered_at": TIME, "suspended_at": TIME}],
    "eligible_islands": [{"host_id": "north", "eligible": False, "reason": "it lacks a GPU, " * 9 + "so add one"}],
    "session": DOCUMENT,
    "plan_session": {},
    "create_session": DOCUMENT,
}


class Coordinator(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        path, _, query = self.path.partition("?")
        is_later_page = re.search("offset=[1-9]", query)
        answer = [] if is_later_page else self.server.answers[path.rpartition("/")[2]]
        body = json.dumps(answer() if callable(answer) else answer).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET

    def log_message(self, *_):
        pass


@pytest.fixture
def coordinator(tmp_path):
    (tmp_path / "token").touch(0o600)
    (tmp_path / "token").write_text("aaaa.bbbb.cccc")
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Coordinator) as server:
        server.answers = copy.deepcopy(ANSWERS)
        server.options = [f"--url=http://127.0.0.1:{server.server_port}", f"--token-file={tmp_path}/token"]
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        yield server
        server.shutdown()


def shown(coordinator, command, width=80):
    return on_a_terminal(*command.split(), *coordinator.options, width=width)


def piped(coordinator, command):
    arguments = [program.path(), *command.split(), *coordinator.options]
    return subprocess.run(arguments, capture_output=True, text=True, check=True)


def cells(line):
    return re.split("  +", line)


def columns_of(line):
    return sum(2 if unicodedata.east_asian_width(character) == "W" else 1 for character in line)


@pytest.mark.parametrize(
    "command",
    ["workload list", "model list digits", "session list", "island list", "island list --workload digits"],
)
def test_a_list_fits_the_terminal(coordinator, command):
    for width in (20, 47, 80, 132):
        lines = shown(coordinator, command, width)
        too_wide = [line for line in lines if columns_of(line) > width]
        assert len(lines) > 1 and (not too_wide or width == 20), lines
        assert all(re.fullmatch('"fed [^"]*"', line) for line in too_wide), "only a command stays whole"


def test_the_current_version_leads(coordinator):
    _, *rows, note, step = shown(coordinator, "model list digits")
    assert [cells(row)[:5] for row in rows] == [
        ["7", "yes", "usable", "No clear change", "accuracy 0.972"],
        ["11", "no", "usable", "-", "accuracy 0.861"],
        ["1", "no", "usable", "-", "-"],
    ]
    assert note.startswith("--all shows 33 more") and "fed model rollback" in step
    _, *everything, _ = shown(coordinator, "model list digits --all")
    assert [cells(row)[0] for row in everything[:4]] == ["7", "11", "1", "41"] and len(everything) == 36


def test_running_sessions_lead(coordinator):
    _, running, ended, note, step = shown(coordinator, "session list")
    assert cells(running)[1].endswith("…") and "training 10/10" in running
    assert cells(ended) == ["1a2b3c4d", "nightly", "digits", "No clear change", "accuracy 0.972"]
    assert note.startswith("--all shows 30 more") and len(shown(coordinator, "session list --all")) == 34
    assert "fed session show" in step
    _, running, ended, _, _ = shown(coordinator, "session list", width=400)
    assert ended.startswith(ID) and "completed 10/10: No clear change" in ended and "precision 0.7" in running


def test_only_a_version_that_can_become_current_is_usable(coordinator):
    others = [version(4, kind="fold"), version(3, published_at=None)]
    coordinator.answers["versions"] = [*others, version(2), version(1, status="retired")]
    _, *rows, _ = shown(coordinator, "model list digits --all")
    assert [cells(row)[2] for row in rows] == ["usable", "retired", "fold", "unpublished"]


def test_the_session_list_names_the_version_in_use(coordinator):
    coordinator.answers["sessions"] = [{**SESSION, "result_version": n, "current_version": 9} for n in (21, 9, None)]
    assert [cells(row)[5] for row in shown(coordinator, "session list")[:4]] == ["IN USE", "9, not 21", "9", "9"]


def test_a_reason_is_never_cut(coordinator):
    reason = ANSWERS["eligible_islands"][0]["reason"]
    assert " ".join(" ".join(shown(coordinator, "island list --workload digits")).split()).endswith(reason)


def test_a_pipe_gets_the_lists_of_earlier_releases(coordinator):
    versions = piped(coordinator, "model list digits").stdout.splitlines()
    assert [line.split("\t")[0] for line in versions] == [str(row["version"]) for row in ANSWERS["versions"]]
    assert versions[-2].startswith("7\tyes\tready\t6\t2030-01-31T12:00\tmean over Islands: 144 examples, accuracy")
    sessions = piped(coordinator, "session list").stdout.splitlines()
    assert len(sessions) == 32 and sessions[30] == f"{ID}  completed     10/10   digits               nightly"
    assert json.loads(piped(coordinator, "session list --json").stdout) == ANSWERS["sessions"]


@pytest.mark.parametrize("verb", ["show", "watch"])
def test_a_session_ends_with_one_verdict(coordinator, verb):
    lines = [re.sub(r"\033\[[JK]", "", line) for line in shown(coordinator, f"session {verb} {ID}")]
    text, start = "\n".join(lines), lines.index("completed: no improvement for 4 rounds")
    assert lines[start + 1 : start + 6] == ["published: version 7", "", *VERDICT]
    assert "worse" not in text and "0.861" not in text and "\033" not in text and "Lower dp_sigma" in text
    assert ("with an end." in text) == (verb == "show") and max(map(len, lines)) <= 80

    new = piped(coordinator, f"session {verb} {ID}")
    assert new.stderr.splitlines()[:5] == ["published: version 7", "", *VERDICT]
    del coordinator.answers["session"]["outcome"]
    assert new.stdout == piped(coordinator, f"session {verb} {ID}").stdout
    old = "\n".join(shown(coordinator, f"session {verb} {ID}", width=200))
    assert f"completed: {DOCUMENT['reason']}" in old and "accuracy 0.8611" in old and "Version 7" not in old


@pytest.mark.parametrize("verb", ["show", "watch"])
def test_an_ending_names_the_version_in_use_and_a_whole_command(coordinator, verb):
    command = f"fed ask '{'long name ' * 8}' --file test.csv --compare --record"
    document, before = coordinator.answers["session"], piped(coordinator, f"session {verb} {ID}")
    document["ending"] = {"text": "Version 1 is in use", "next_steps": [{"text": "To test it", "command": command}]}
    lines = ["Version 1 is in use.", "To test it:", f"  {command}"]
    assert shown(coordinator, f"session {verb} {ID}")[-3:] == lines
    after = piped(coordinator, f"session {verb} {ID}")
    assert after.stdout == before.stdout and after.stderr.splitlines()[-3:] == lines
    assert summary(document).splitlines()[-2:] == [lines[0], f"To test it: {command}"]


def test_a_dry_run_fits_the_terminal_and_cleans_names(coordinator):
    command = "session start --workload digits --rounds 10 --dry-run"
    ready = [f"north\033[2J{number}" for number in range(12)]
    plan = coordinator.answers["plan_session"] = {"config": {"min_participants": 2, "seed": 7}, "ready": ready}
    lines = shown(coordinator, command)
    text = " ".join(" ".join(lines).split())
    assert max(map(len, lines)) <= 80 and "\033" not in text and "12 can take part now" in text
    plan |= {"expected_duration": {"text": "about 89 minutes"}, "refusal": None}
    plan |= {"not_agreed": {"south": "requires secure aggregation"}}
    text = piped(coordinator, command).stdout
    assert "Duration  about 89 minutes\n" in text and not re.search("Credits|Epsilon", text)
    assert "south will not take part, because it requires secure aggregation\n" in text


def test_a_verdict_shows_the_interval_that_decided_it(coordinator):
    document = coordinator.answers["session"]
    document["outcome"]["judgement"]["interval"] = {"text": "It rests on this"}
    lines = [*VERDICT[:2], "It rests on this.", VERDICT[2]]
    assert shown(coordinator, f"session watch {ID}")[-4:] == lines == summary(document).splitlines()[1:]


@pytest.mark.parametrize(("metric", "added"), [("auc", ["AUC is 0.9."]), ("accuracy", [])])
def test_a_retraining_also_shows_the_metric_of_the_history(coordinator, metric, added):
    document = coordinator.answers["session"]
    judgement = document["outcome"]["judgement"]
    judgement["figure"]["metric"] = "accuracy"
    judgement["tracked"] = {"metric": metric, "text": "AUC is 0.9", "short": "AUC 0.9"}
    lines = [VERDICT[0], *added, *VERDICT[1:]]
    assert shown(coordinator, f"session watch {ID}")[-len(lines) :] == lines == summary(document).splitlines()[1:]
    assert cells(shown(coordinator, "model list digits")[1])[4] == "AUC 0.9"
    assert str(Judgement(judgement)) == "No clear change, AUC 0.9"
    for session in coordinator.answers["sessions"]:
        session["judgement"] = judgement if session.get("judgement") else None
    assert cells(shown(coordinator, "session list")[2])[4] == "AUC 0.9"


@pytest.mark.parametrize(("verdict", "place"), [({"test_verdict": "worse"}, 1), ({}, 3)])
def test_a_clear_test_follows_the_headline(coordinator, verdict, place):
    document = coordinator.answers["session"]
    document["outcome"]["judgement"].update(verdict, creator_test={"text": "On the test"})
    lines = [*VERDICT[:place], "On the test.", *VERDICT[place:]]
    assert shown(coordinator, f"session watch {ID}")[-4:] == lines == summary(document).splitlines()[1:]


def test_a_card_shows_the_published_version_on_the_metric_of_the_verdict():
    document = {"outcome": {"judgement": {"figure": {"metric": "loss"}}}}
    north = {**DOCUMENT["participants"][0], "metrics": {"evaluation": METRICS}}
    assert "loss 0.4123" in card(north, {})
    north["result_evaluation"] = {**METRICS, "loss": 0.25}
    assert "10 rounds, loss 0.25 on 144 examples<" in card(north, document)
    assert "loss" not in card({**north, "result_evaluation": None}, document)


def test_a_log_has_one_line_a_round_and_names_a_drop_out(coordinator):
    def training(number, status, reason=None):
        participants = [{"host_id": "north", "status": status, "reason": reason}]
        return {"status": "training", "current_round": number, "total_rounds": 2, "participants": participants}

    documents = [training(number, status) for number in (1, 2) for status in ("training", "gradient_sent")]
    documents += [training(2, "dropped", "no disk"), DOCUMENT]
    coordinator.answers["session"] = lambda: documents.pop(0)
    assert piped(coordinator, f"session watch {ID}").stdout.splitlines()[:4] == [
        "round 1/2 training  | north training",
        "round 2/2 training  | north training",
        "round 2/2 training  | north dropped",
        "  north: no disk",
    ]


def test_a_log_has_the_evaluation_of_every_round(coordinator):
    rounds = [{"kind": "train", "round": number, "evaluation": {"loss": 1 / number}} for number in (1, 2)]
    # The final evaluation has the same number and status as the last round.
    last_round = {"status": "training", "current_round": 2, "total_rounds": 2, "participants": []}
    documents = [*({**last_round, "rounds": rounds[:closed]} for closed in (1, 2, 2)), DOCUMENT]
    coordinator.answers["session"] = lambda: documents.pop(0)
    log = piped(coordinator, f"session watch {ID}").stdout
    assert re.findall(r"training \[after round (\d)", log) == ["0", "1"]


@pytest.mark.parametrize(("samples", "mode"), [(0, "none"), (1, "record"), (40, "none")])
def test_a_hidden_count_is_not_shown(coordinator, samples, mode):
    document, is_noisy = coordinator.answers["session"], mode == "record"
    document["privacy"], (north,) = {"mode": mode}, document["participants"]
    north.update(total_samples=samples, rounds_completed=None)
    line = next(line for line in shown(coordinator, f"session show {ID}") if "north" in line)
    for text in line, card(north, document), words({"samples": samples}, is_noisy=is_noisy):
        assert ("sample" in text) == (samples == 40) and "round" not in text


def test_a_notice_advises_a_command_instead_of_sql(coordinator):
    notice = {"text": "it is unchecked", "hint": "SELECT 1;", "fed_hint": "Run fed model rollback digits 2"}
    coordinator.answers["session"].update(notices=["it is unchecked. SELECT 1;"], notice_details=[notice])
    assert "notice: it is unchecked. Run fed model rollback digits 2" in shown(coordinator, f"session show {ID}")


def test_a_reason_advises_a_command_instead_of_sql(coordinator):
    document = coordinator.answers["session"]
    stop, veto = document["reason_details"]
    stop.update(hint="Raise patience")
    veto.update(hint="SELECT 1;", fed_hint="Run fed model rollback digits 7")
    document["outcome"]["judgement"] = None
    reason = f"{stop['text']}. Raise patience; {veto['text']}. Run fed model rollback digits 7"
    assert f"completed: {reason}" in shown(coordinator, f"session show {ID}", width=200)
    assert f"completed: {reason}\n" in piped(coordinator, f"session watch {ID}").stdout
    assert summary(document).endswith(reason)


def test_a_start_is_watched_only_on_a_terminal(coordinator):
    start = "session start --workload digits"
    assert VERDICT[0] in shown(coordinator, start)
    assert shown(coordinator, f"{start} --no-watch")[-1] == ID
    assert json.loads(shown(coordinator, f"{start} --json")[-1]) == {"id": ID}
    assert piped(coordinator, start).stdout == f"{ID}\n"


@pytest.mark.parametrize(
    ("option", "typed", "deletes"), [("", "y\n", True), ("", "\n", False), ("--yes", "", True), ("pipe", "", True)]
)
def test_a_deletion_asks_only_on_a_terminal(coordinator, option, typed, deletes):
    calls = []
    coordinator.answers["delete_session"] = lambda: calls.append("delete") or {}
    words = ["session", "delete", ID, *coordinator.options]
    if option == "pipe":
        subprocess.run([program.path(), *words], stdin=subprocess.DEVNULL, capture_output=True, check=True)
    else:
        lines = on_a_terminal(*words, *option.split(), typed=typed, status=0 if deletes else 1)
        assert any('Delete session "nightly"' in line for line in lines) == bool(typed)
    assert bool(calls) == deletes


def test_a_start_prints_each_notice_once(coordinator):
    lines = shown(coordinator, "session start --workload digits")
    assert lines[0].startswith("NOTICE:  the noise is large.") and max(map(len, lines)) <= 80
    assert " ".join(" ".join(lines).split()).count("Lower dp_sigma") == 1


def test_python_shows_the_same_verdict():
    state = "nightly: completed, round 10/10: "
    assert summary(DOCUMENT).splitlines() == [state + "no improvement for 4 rounds", *VERDICT]
    assert summary({**DOCUMENT, "outcome": None}) == state + DOCUMENT["reason"]
    assert Table([{"judgement": Judgement(JUDGEMENT)}]).cells() == [["No clear change, accuracy 0.972"]]
    assert list(held_out_metrics(SimpleNamespace(document=copy.deepcopy(DOCUMENT)), None)) == VERDICT[:2]


@pytest.mark.parametrize(
    "whole",
    [
        "fed join --resume north --address 'my host' --accept-changes",
        """fed keys north --words 'one, two and '"'"'three'""",
        "/opt/venv/bin/python -m pip install html-text pypdfium2",
        "cd project && . bin/activate",
        "SELECT federated_issue_token('NAME', 'creator');",
        "(--map 'ill:not known=no' --map ill:WAHR=yes)",
        '"/home/Anna Smith/the data of all our clinics, as of last year/patients and visits.csv"',
        '"date of birth"',
        "https://fed.example.org:7433/get/manual/reference/record-privacy/#the-budget",
    ],
)
def test_c_and_python_wrap_alike_and_keep_a_command_whole(coordinator, whole):
    text = f"The round has ended. To go on, use {whole} in a second terminal, and then wait for 病院の学習 to end"
    coordinator.answers["session"]["ending"] = {"text": text}
    for width in (30, 45, 80):
        lines = wrap(f"{text}.", width, indent=0)
        assert " ".join(lines) == f"{text}." and any(whole in line for line in lines)
        assert all(columns_of(line) <= width or line == whole for line in lines)
        assert shown(coordinator, f"session show {ID}", width)[-len(lines) :] == lines


@pytest.fixture
def python_commands(tmp_path, monkeypatch):
    monkeypatch.setenv("FEDERATED_PYTHON", str(package_programs(tmp_path / "bin") / "fed-python"))


@pytest.mark.usefixtures("python_commands")
@pytest.mark.parametrize("command", ["session list", "leave north"])
def test_an_error_wraps_only_on_a_terminal(command):
    words = [*command.split(), "surplus " * 15]
    lines = on_a_terminal(*words, status=2)
    in_pipe = subprocess.run([program.path(), *words], capture_output=True, text=True).stderr
    assert in_pipe.startswith("fed: unexpected argument")
    assert max(map(len, lines)) <= 80 < len(in_pipe.splitlines()[0]) and " ".join(lines).split() == in_pipe.split()


def test_the_help_has_the_main_commands_and_says_how_to_list_all():
    lines, everything = on_a_terminal("--help"), "\n".join(on_a_terminal("help", "--all"))
    in_pipe = subprocess.run([program.path(), "--help"], capture_output=True, text=True).stdout
    names, all_names = (re.findall(r"(?m)^  (\w[\w-]*(?: [\w-]+)?)  ", text) for text in (everything, in_pipe))
    main = [cells(line)[1] for line in lines[3 : lines.index("", 3)]]
    usual_way = ["simulate", "workload create", "workload invite", "join", "session start", "ask", "model serve"]
    assert [name for name in main if name in usual_way] == usual_way and len(main) <= 12
    assert len(lines) <= 24 and max(map(len, lines)) <= 80 and "fed help --all" in lines[-1]
    assert names == all_names and set(main) < set(names)


@pytest.mark.usefixtures("python_commands")
@pytest.mark.parametrize("command", ["session start", "model export", "island run", "join", "workload create"])
def test_the_help_of_a_command_fits_the_terminal(command):
    words = [*command.split(), "--help"]
    lines = on_a_terminal(*words)
    in_pipe = subprocess.run([program.path(), *words], capture_output=True, text=True).stdout
    assert max(map(len, lines)) <= 80 and "".join(" ".join(lines).split()) == "".join(in_pipe.split())


def test_enroll_asks_for_the_code_and_does_not_show_it(tmp_path):
    command = f"{program.path()} island enroll --invite -"
    terminal = GuideTerminal(command, str(tmp_path), {CODE_PROMPT: "secret.of.mine"}, set())
    assert terminal.wait_for_exit() != 0
    assert terminal.asked == {CODE_PROMPT}
    assert "the invitation does not contain the address" in terminal.screen()
    assert "secret" not in terminal.screen()
