"""Everything in documented.txt still exists, and takes what it took."""

import functools
import http.client
import inspect
import os
import pkgutil
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import federated
import numpy as np
import pytest

TREE = Path(__file__).parents[2]
LITERAL = r"""(?<=['"])\w+(?=['"=])"""

FUNCTIONS = """
SELECT n.nspname AS schema, p.proname AS name, p.provolatile <> 'v' AS only_reads,
       pg_get_function_result(p.oid) AS result,
       ARRAY(SELECT json_build_array(a.name, format_type(a.type, NULL), pg_get_function_arg_default(p.oid, a.n::int))
             FROM unnest(coalesce(p.proallargtypes, p.proargtypes::oid[]), p.proargmodes, p.proargnames)
                  WITH ORDINALITY a (type, mode, name, n)
             WHERE coalesce(a.mode, 'i') = 'i' ORDER BY a.n) AS arguments,
       ARRAY(SELECT name FROM unnest(p.proargmodes, p.proargnames) a (mode, name) WHERE mode IN ('o', 't')) ||
       ARRAY(SELECT attname::text FROM pg_attribute JOIN pg_type t ON t.typrelid = attrelid
             WHERE t.oid = p.prorettype AND attnum > 0 AND NOT attisdropped ORDER BY attnum) AS columns
FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace
WHERE n.nspname IN ('public', 'federated', 'federated_api')"""

COLUMNS = """
SELECT relname::text AS name, array_agg(attname::text ORDER BY attnum) AS words
FROM pg_class c JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped
WHERE relnamespace = '{}'::regnamespace AND relkind IN ('r', 'v') GROUP BY 1"""

# Each query returns the words that a name has today.
CATALOGS = {
    "views and tables": COLUMNS.format("federated"),
    "http lists": COLUMNS.format("federated_api"),
    "config keys": """
        SELECT key AS name, ARRAY[type, minimum || '..' || maximum] || choices AS words FROM federated.config_keys""",
    "settings": """
        SELECT name, ARRAY[vartype, unit, min_val || '..' || max_val] || enumvals AS words
        FROM pg_settings WHERE starts_with(name, 'federated.')""",
}


def entries(section):
    """Return the entries of a section. An indented line continues the previous one."""
    text = re.sub(r"\n +", " ", (Path(__file__).parent / "documented.txt").read_text())
    body = text.split(f"\n[{section}]\n")[1].split("\n[")[0]
    return [line for line in body.splitlines() if line and not line.startswith("#")]


def words_by_name(section):
    return {name: words.split() for name, _, words in (entry.partition(":") for entry in entries(section))}


def covers(words, wanted):
    if ".." not in wanted:
        return wanted in words
    low, high = map(float, wanted.split(".."))
    ranges = (map(float, word.split("..")) for word in words if word and ".." in word)
    return any(first <= low and high <= last for first, last in ranges)


def missing(section, found):
    """Return the names and words of a section that `found` lacks."""
    lost = []
    for name, wanted in words_by_name(section).items():
        if name not in found:
            lost.append(name)
        else:
            lost += [f"{name}: {word}" for word in wanted if not covers(found[name], word)]
    return lost


@pytest.fixture(scope="module")
def trained():
    """Return a completed session, and a task of it."""
    tasks = []

    def loss(weights):
        return float(abs(2 - weights["w"][0]))

    def train(weights, task):
        tasks.append(task.document)
        weights["w"] = weights["w"] + 0.9 * (task.data.mean() - weights["w"])
        return {"loss": loss(weights)}

    sites = {"north": np.full(50, 1.0), "south": np.full(50, 3.0), "west": np.full(50, 2.0)}
    start = {"w": np.zeros(1, np.float32)}
    return federated.simulate("number", start, train, sites=sites, rounds=2, evaluate=loss, show=False), tasks[0]


@pytest.fixture(scope="module")
def server(trained):
    """Connect as the superuser, who sees all settings."""
    return federated.connect(trained[0].server.dsn + " user=postgres")


@pytest.fixture(scope="module")
def functions(server):
    return server.query(FUNCTIONS)


@pytest.mark.parametrize("section", CATALOGS)
def test_catalog(server, section):
    assert missing(section, {row["name"]: row["words"] for row in server.query(CATALOGS[section])}) == []


def parameters_of(function):
    """Return each argument as `name type` and its default, which is None if the argument is required."""
    return [
        (f"{name} {kind}", default and re.sub(r"::[a-z ]+(\[\])?$", "", default))
        for name, kind, default in function["arguments"]
    ]


def accepts(function, arguments, result):
    """Return whether a call with these arguments still works. The function may have gained optional ones."""
    today = parameters_of(function)
    if len(today) < len(arguments) or any(default is None for _, default in today[len(arguments) :]):
        return False
    for argument, (declaration, default) in zip(arguments, today):
        if argument not in (declaration, f"{declaration} = {default}"):
            return False
    if result.startswith("("):
        columns = result.strip("()").split(", ")
        return function["columns"][: len(columns)] == columns
    return result in ("", function["result"])


def test_sql_functions(functions):
    lost = []
    for entry in entries("sql functions"):
        name, arguments, result = re.fullmatch(r"([\w.]+)\((.*?)\)(?: -> (.*))?", entry).groups("")
        schema, _, name = name.rpartition(".")
        overloads = [one for one in functions if (one["schema"], one["name"]) == (schema or "public", name)]
        if not any(accepts(one, arguments.split(", ") if arguments else [], result) for one in overloads):
            lost.append(entry)
    assert lost == []


def test_names_in_place_of_ids(functions):
    found = {}
    for function in functions:
        for _, kind, _ in function["arguments"]:
            found.setdefault(kind.removeprefix("federated.").removesuffix("_ref"), []).append(function["name"])
    assert missing("names in place of ids", found) == []


def test_http_functions(functions):
    found = {}
    for function in functions:
        if function["schema"] == "federated_api":
            words = found.setdefault(function["name"], [])
            words += [name or kind for name, kind, _ in function["arguments"]]
            if function["only_reads"]:
                words.append("GET")
    assert missing("http functions", found) == []


@pytest.fixture
def nginx():
    """Run the shipped site without TLS, in front of a server that echoes each request. Return its socket."""
    with tempfile.TemporaryDirectory() as folder:
        os.chmod(folder, 0o755)
        site = (TREE / "http/nginx-site.conf").read_text()
        for pattern, replacement in {
            r"(?s)^server \{\n\tlisten 80;.*?^\}\n": "",
            r"server 127\.0\.0\.1:3000;": f"server unix:{folder}/echo;",
            r"-f /etc/federated/": f"-f {folder}/",
            r"^\tlisten 443 ssl[^;]*;": f"\tlisten unix:{folder}/site;",
            r"^\t(listen \[::\]:443|ssl_).*\n": "",
        }.items():
            site, count = re.subn(pattern, replacement, site, flags=re.M)
            assert count, pattern
        paths = "".join(f"{name}_temp_path {name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        echo = f'server {{ listen unix:{folder}/echo; return 200 "$request_method $request_uri"; }}'
        Path(folder, "nginx.conf").write_text(
            f"daemon off; pid pid; error_log stderr; events {{}} http {{ access_log off; {paths} {echo}\n{site} }}"
        )
        program = shutil.which("nginx") or "/usr/sbin/nginx"
        with subprocess.Popen([program, "-e", "stderr", "-p", folder, "-c", "nginx.conf"]) as process:
            while not Path(folder, "pid").exists():
                assert process.poll() is None
                time.sleep(0.01)
            yield f"{folder}/site"
            process.terminate()


def test_http_routes(nginx):
    lost = []
    headers = {"Authorization": "Bearer a.b.c", "Content-Type": "application/json", "X-Federated-Digest": "00"}
    for entry in entries("http routes"):
        request, forwarded = entry.replace("{uuid}", "6f1c9b2e-0000-4000-8000-000000000001").split(" -> ")
        connection = http.client.HTTPConnection("localhost")
        with socket.socket(socket.AF_UNIX) as connection.sock:
            connection.sock.connect(nginx)
            connection.request(*request.replace("…", "/api/v1/federated").split(), headers=headers)
            answer = connection.getresponse().read().decode()
        if not re.match(re.escape(forwarded) + "($|[?&])", answer):
            lost.append(f"{entry}, but got {answer}")
    assert lost == []


@pytest.mark.parametrize(("command", "options"), words_by_name("commands").items(), ids=words_by_name("commands"))
def test_command(command, options, tmp_path):
    package = tmp_path / "fed-python"
    package.write_text(f'#!/bin/sh\nexec "{sys.executable}" -m federated.commands "$@"\n')
    package.chmod(0o755)
    # Both parsers read the options in order, and refuse a wrong one before they reach --help.
    words = [os.environ.get("FEDERATED_FED", "fed"), *command.split()[1:]]
    words += [f"{option}1" if option.endswith("=") else option for option in options]
    env = {**os.environ, "FEDERATED_PYTHON": str(package)}
    done = subprocess.run([*words, "--help"], env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert done.returncode == 0 and done.stdout.startswith("usage:"), done.stderr
    assert "has no effect" not in done.stderr
    assert [flag for flag in options if re.search(rf"^  {flag} [^ \[]", done.stdout, re.M)] == [], "now need a value"


def documents_of(run, task):
    session = run.document
    found = {
        "session": session,
        "session.participants": session["participants"][0],
        "session.rounds": session["rounds"][0],
        "session.ending": session["ending"],
        "session.ending.next_steps": session["ending"]["next_steps"][0],
        "session.outcome": session["outcome"],
        "judgement": session["outcome"]["judgement"],
        "judgement.figure": session["outcome"]["judgement"]["figure"],
        "task": task,
        "task.config": task["config"],
    }
    for event in run.server.query("SELECT kind, detail FROM federated.events ORDER BY id DESC"):
        found[f"event {event['kind']}"] = event["detail"]
    return found


def test_json_keys(trained):
    assert missing("json keys", documents_of(*trained)) == []


@functools.cache
def words_in(pattern, *globs):
    paths = (path for glob in globs for path in TREE.glob(glob) if "test" not in path.relative_to(TREE).parts)
    return {word for path in paths for word in re.findall(pattern, path.read_text())}


@pytest.mark.parametrize(
    ("section", "search"),
    [
        ("other keys", (LITERAL, "sql/install/**/*.sql", "client/**/*.c", "python/federated/**/*.py")),
        ("javascript", (r"[\w-]+", "javascript/src/*.ts")),
    ],
)
def test_names_in_source(section, search):
    assert missing(section, dict.fromkeys(words_by_name(section), words_in(*search))) == []


def resolve(name):
    """Return an object of the package. Its top level imports names on first use, and so does not list them."""
    owner, _, attribute = f"federated.{name}".rpartition(".")
    return getattr(pkgutil.resolve_name(owner), attribute)


def signature_breaks(documented, today):
    """Yield each change that breaks a call by the documented signature."""
    before, after = list(documented.parameters.values()), list(today.parameters.values())
    after = [one for one in after if one.name != "self"]
    for place, old in enumerate(before):
        new = today.parameters.get(old.name)
        if new is None or old.default not in (old.empty, new.default):
            yield f"{old.name} is gone, or has another default"
        elif old.kind is old.POSITIONAL_OR_KEYWORD and (new.kind, after.index(new)) != (old.kind, place):
            yield f"{old.name} has moved"
    for new in after:
        is_variadic = new.kind in (new.VAR_POSITIONAL, new.VAR_KEYWORD)
        if new.name not in documented.parameters and new.default is new.empty and not is_variadic:
            yield f"{new.name} is new and required"


def test_python_functions():
    lost = []
    for entry in entries("python functions"):
        name, parameters = re.fullmatch(r"([\w.]+)\((.*)\)", entry).groups()
        documented = inspect.signature(eval(f"lambda {parameters}: None"))
        lost += [f"{name}: {one}" for one in signature_breaks(documented, inspect.signature(resolve(name)))]
    assert lost == []


def test_python_attributes():
    found = {}
    for name in words_by_name("python attributes"):
        owner = resolve(name) if name != "federated" else federated
        found[name] = dir(owner)
        for base in getattr(owner, "__mro__", ()):
            if base.__module__.startswith("federated."):
                assigned = re.findall(r"self\.(\w+)(?=[\w., ]*(?::.*)? = )", inspect.getsource(base))
                found[name] += [base.__name__, *inspect.get_annotations(base), *assigned]
    assert missing("python attributes", found) == []
