"""Forbids senders other than the gate. Extend a list here only for a call that is behind the gate or has no figures."""

import ast
import re
import shutil
import subprocess

import pytest
from support.coordinator import TREE

SITE, CLIENT = TREE / "python/federated/_site", TREE / "client"
# These calls of the coordinator carry nothing that is computed from rows, as long as they have only these arguments.
WITHOUT_FIGURES = {
    "agree_to_terms": {"workload_id", "purpose", "ends_on", "any_partner", "trains_alone"},
    "enroll_identity": {"host_id", "identity_pk"},
    "find_version": {"workload_id", "version"},
    "identity_keys": {"workload_id"},
    "leave": {"session_id", "reason"},
    "members": set(),
    "partners": {"workload_id"},
    "refuse_workload": {"workload_id", "workload"},
    "report_trust": {"keys"},
    "retire_member": {"host_id"},
    "session": {"id"},
    "statement": {"version_id"},
}
# Each C function on the way to the coordinator has only these callers.
CALLERS = {
    "fed_accept_workload": {"island/accepts.c:send_consent"},
    "fed_add_member": {"island/group.c:send_pseudonym"},
    "fed_decline_task": {"island/contact.c:fed_island_decline"},
    "fed_heartbeat": {
        "island/contact.c:fed_island_remind",
        "island/island.c:fed_island_greet",
        "island/island.c:fed_island_run",
        "island/results.c:beat",
    },
    "fed_named_call": {
        "masks/answers.c:ask",
        "masks/messages.c:send_call",
        "model/base_manifest.c:fed_base_call",
        "round/rounds.c:tell",
        "trainer/region.c:ask",
    },
    "fed_result_read": {"island/training.c:run_trainer"},
    "fed_training_run": {"island/masked.c:train", "island/update.c:train"},
    "fed_spool_save": {"island/update.c:keep_result"},
    "fed_submit_evaluation": {"island/update.c:send"},
    "fed_upload_update": {"island/update.c:send"},
    "fed_commit_update": {"round/upload.c:send_once"},
    "fed_send_slices": {"model/base_upload.c:upload_file", "model/upload.c:put_section", "round/upload.c:send_once"},
    "fed_put_on_nodes": {"round/upload.c:send_once"},
    "fed_put_slice": {"masks/messages.c:fed_send_slice"},
    "fed_put_outgoing": set(),
    "fed_send_outgoing": set(),
    "fed_send_slice": {"masks/member_upload.c:send_slices"},
    "fed_send_aux": {"masks/member_upload.c:send_aux"},
    "fed_send_commit": {"masks/member_upload.c:send_update"},
    "fed_send_evaluation": {"masks/member_upload.c:send_update"},
    "fed_upload_vector": {"trainer/region.c:send_model"},
    "fed_upload_model": set(),
    # Only the creator's commands upload a base.
    "fed_base_call": {"model/base_upload.c:begin", "model/base_upload.c:commit"},
    "fed_upload_base": set(),
}
# Each of these functions asks the gate, or gets its result from one that does.
GUARDS = {
    "island/accepts.c:send_consent": "fed_gate_release",
    "island/contact.c:fed_island_decline": "fed_gate_reason",
    "round/gate.c:fed_gate_reason": "fed_gate_release",
    "island/group.c:send_pseudonym": "fed_gate_passes",
    "fed/cmd_island.c:choose_trainer": "fed_gate_passes",
    "island/training.c:fed_training_run": "fed_result_release",
    "round/result.c:fed_result_release": "fed_gate_release",
}

# Only these files put values into a reason. None of the values comes from the rows or from the trainer.
VALUES_IN_REASONS = {
    "common/error.c": "the text of errno",
    "island/contact.c": "the coordinator's error",
    "island/update.c": "the coordinator's rejection",
    "masks/member_step.c": "the coordinator's rejection",
    "masks/refuse.c": "the protocol's messages",
    "round/gate.c": "a fixed reason",
    "round/policy.c": "the policy and the task",
    "round/budget/account.c": "the site's budget and the task",
    "trainer/child.c": "the exit status or signal",
    "trainer/region.c": "a fixed reason",
    "trainer/trainer.c": "the timeout",
    "trainer/worker.c": "a fixed reason",
}


def calls_outside_gate(*names):
    """Yield the file and syntax of each call of a function or method with one of the names."""
    for file in sorted(set(SITE.rglob("*.py")) - {SITE / "gate.py"}):
        for node in ast.walk(ast.parse(file.read_text())):
            if isinstance(node, ast.Call) and getattr(node.func, "attr", getattr(node.func, "id", "")) in names:
                yield str(file.relative_to(SITE)), node


def test_only_the_gate_calls_the_coordinator_with_figures():
    found = {}
    for file, call in calls_outside_gate("call", "tell", "ask", "execute", "query"):
        if isinstance(call.func, ast.Attribute):
            assert call.args and isinstance(call.args[0], ast.Constant), f"{file}: {ast.unparse(call)}"
            found.setdefault(call.args[0].value, set()).update(keyword.arg for keyword in call.keywords)
    assert found == WITHOUT_FIGURES
    assert not list(calls_outside_gate("replace_summary"))


def test_enrollment_gets_its_summaries_from_the_gate():
    last_arguments = [(file, ast.unparse(call.args[-1])) for file, call in calls_outside_gate("redeem")]
    assert last_arguments == [
        ("connection.py", "capabilities"),
        ("enrollment.py", "{'data': summaries}"),
        ("lifecycle.py", "request.ca"),
    ]
    (line,) = re.findall(r"^ +summaries\b.*", (SITE / "enrollment.py").read_text(), re.MULTILINE)
    assert ": Gate(one.settings).summary(one.folder) for " in line
    assert {file.name for file in SITE.rglob("*.py") if "capabilities" in file.read_text()} == {
        "connection.py",
        "gate.py",
    }


def c_functions():
    """Return the names that each function uses. The transport and the creator's commands handle no site's rows."""
    files = [file for file in CLIENT.glob("*/*.[ch]") if file.parent.name not in ("server", "test", "fed")]
    return {
        f"{file.relative_to(CLIENT)}:{name}": set(re.findall(r"\w+", re.sub(r"(?s)/\*.*?\*/", "", body)))
        for file in (*files, CLIENT / "fed/cmd_island.c")
        for name, body in re.findall(r"(?ms)^(\w+)\([^;{]*^\{(.*?)^\}", file.read_text())
    }


def test_fed_sends_only_from_behind_the_gate():
    functions = c_functions()
    assert {sender: {name for name, used in functions.items() if sender in used} for sender in CALLERS} == CALLERS
    assert [name for name, guard in GUARDS.items() if guard not in functions[name]] == []


def test_a_reason_has_no_values_of_the_rows():
    sources = {str(file.relative_to(CLIENT)): file.read_text() for file in CLIENT.glob("**/*.c")}
    sources = {name: text for name, text in sources.items() if not name.startswith("test/")}
    with_values = r'\bfed_error_public\(|\bfed_error_reason\((?![&\w]+,(\s*"[^"%]*")+\))|\b(err|why)(->|\.)reason\b'
    assert {name for name, text in sources.items() if re.search(with_values, text)} == set(VALUES_IN_REASONS)
    assert re.findall(r"fed_decline_task\(.*", sources["island/contact.c"]) == [
        "fed_decline_task(island->t, task->round_id, fed_gate_reason(&gate, &why), err);"
    ]
    senders = {name for name, text in sources.items() if re.search(r'\{"(decline_task|leave)"', text)}
    assert senders == {"server/transport.c"}
    reasons = [one.value for _, call in calls_outside_gate("call") for one in call.keywords if one.arg == "reason"]
    assert reasons and all(isinstance(reason, ast.Constant) for reason in reasons)


@pytest.mark.skipif(not shutil.which("cc"), reason="needs a C compiler")
@pytest.mark.parametrize(
    ("old", "new", "error"),
    [
        ("", "", ""),
        ("CELLS(D, D,", "CELLS(D,", "CELLS"),
        ("CONTENT(reason)", "CONTENT(oldest)", "FOR_oldest"),
        ("\tFED_SAFEGUARDS\n", "\tFED_NEW, FED_SAFEGUARDS\n", "one argument for each safeguard"),
    ],
    ids=["complete", "cell", "line", "column"],
)
def test_only_a_complete_table_compiles(tmp_path, old, new, error):
    (tmp_path / "round").mkdir()
    for name in ("round/disclosures.c", "round/disclosures.h"):
        (tmp_path / name).write_text((CLIENT / name).read_text().replace(old, new, 1))
    command = ["cc", "-std=c11", "-fsyntax-only", "-I.", "round/disclosures.c"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert bool(done.returncode) == bool(error) and error in done.stderr, done.stderr
