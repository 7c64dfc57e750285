#!/usr/bin/env python3
"""Tables of docs/reference/, made from the extension that is installed, the command fed and the Python package.

A page has the tables between a line <!-- KIND ARGUMENT... --> and a line <!-- end -->; the text around
them is written by hand. Connects as libpq does. With --check nothing is written: differences are printed,
and the exit status is 1 if there are any.
"""

import difflib
import fnmatch
import functools
import json
import os
import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import python_reference

TOP = Path(__file__).resolve().parents[1]
PAGES = TOP / "docs" / "reference"
ACCESS = TOP / "expected" / "access.out"
GROUPS = TOP / "expected" / "group_rules.out"
SOURCES = TOP / "sql" / "install"

Row = dict[str, Any]

USER_ROLES = "SELECT oid, substr(rolname, 11) AS name FROM pg_roles WHERE rolname LIKE 'federated\\_%'"
ROLES = (
    "(SELECT coalesce(json_agg(DISTINCT r.name ORDER BY r.name), '[]') FROM aclexplode({acl}) a "
    f"JOIN ({USER_ROLES}) r ON r.oid = a.grantee)"
)

COLUMN_ACL = "(SELECT array_agg(item) FROM pg_attribute t, unnest(t.attacl) item WHERE t.attrelid = c.oid)"

CONFIG_KEYS = (
    "SELECT key, federated.allowed_config(k) AS allowed, default_value, description FROM federated.config_keys k"
)

# A rule or a step, its keys with their defaults, and how many updates it needs with these.
STAGES = {
    "rules": """
SELECT name, settings, description,
       federated.least_updates(jsonb_build_object('aggregation', name) || jsonb_strip_nulls(settings)) AS needs
FROM federated.aggregation_rules ORDER BY reports <> '{}', measures NULLS FIRST, name""",
    "steps": "SELECT name, settings, description FROM federated.server_optimizers ORDER BY name",
    # The number of a preset's buffer_size is only its limit: see federated.resolve_buffer().
    "presets": """
SELECT name, description, CASE WHEN settings ? 'buffer_size' THEN settings || jsonb_build_object(
           'buffer_size', format('half of min_participants, at most %s', settings -> 'buffer_size')) ELSE settings END AS settings
FROM federated.algorithms ORDER BY name""",
}

PAIRS = """
SELECT a.name AS rule, o.name AS step, federated.stage_conflict(a.name, o.name) IS NULL AS legal
FROM federated.aggregation_rules a, federated.server_optimizers o ORDER BY 1, 2"""

SETTINGS = """
SELECT name, vartype, unit, boot_val, min_val, max_val, enumvals, context, short_desc, extra_desc
FROM pg_settings WHERE name LIKE 'federated.%' ORDER BY name"""

FUNCTIONS = f"""
SELECT n.nspname AS schema, p.proname AS name, pg_get_function_arguments(p.oid) AS arguments,
       pg_get_function_result(p.oid) AS result,
       (SELECT string_agg(a.attname, ', ' ORDER BY a.attnum) FROM pg_type t JOIN pg_attribute a ON a.attrelid = t.typrelid
        WHERE t.oid = p.prorettype AND a.attnum > 0 AND NOT a.attisdropped) AS columns, provolatile IN ('s', 'i') AS reads,
       obj_description(p.oid, 'pg_proc') AS description, {ROLES.format(acl="p.proacl")} AS roles
FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace
WHERE (p.proname LIKE 'federated\\_%' OR n.nspname IN ('federated', 'federated_api'))
  AND pg_get_function_arguments(p.oid) <> 'json' -- those that refuse arguments
ORDER BY p.proname, p.pronargs"""

RELATIONS = f"""
SELECT n.nspname AS schema, c.relname AS name, c.relkind = 'v' AS is_view,
       obj_description(c.oid, 'pg_class') AS description, {ROLES.format(acl="c.relacl")} AS roles,
       {ROLES.format(acl=COLUMN_ACL)} AS column_roles,
       (SELECT json_agg(a.attname ORDER BY a.attnum) FROM pg_attribute a
        WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped) AS columns
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE n.nspname IN ('federated', 'federated_api') AND c.relkind IN ('r', 'v') ORDER BY c.relname"""

# Each row of such a function begins with name, kind and help of a metric, and the names of its labels. The functions are
# read, not called: metrics of what an empty database lacks have no rows. A string may continue on the next line.
METRICS = r"""
SELECT 'federated_' || part[1] AS name, part[2] AS kind, rtrim(replace(part[3], '''''', ''''), '.') AS description,
       ARRAY(SELECT label[1] FROM regexp_matches(part[4], '''([a-z]+)''', 'g') label) AS labels
FROM pg_proc p, regexp_matches(regexp_replace(p.prosrc, '''\s*\n\s*''', '', 'g'),
     '''([a-z_]+)'', ''(gauge|counter)'', ''((?:[^'']|'''')*)'',\s*(''\{\}''|jsonb_build_object\([^)]*\))', 'g') part
WHERE p.prorettype = 'federated.measurement'::regtype ORDER BY 1"""

# Words that functions of the extension write into the log of events, and those with which they refuse an update:
# the pages describe them by hand, and must have all of them and no others.
LOGGED = r"""
SELECT DISTINCT word[1] AS word
FROM pg_proc p, regexp_matches(p.prosrc, '(?:log_event|log_webhook|purge_chain)\([^,]*,([^,)]*)', 'g') call,
     regexp_matches(call[1], '''([a-z]+_[a-z_]+[a-z])''', 'g') word
UNION SELECT 'session_' || ending FROM unnest('{completed,failed,cancelled}'::text[]) ending"""

REFUSED = r"""
SELECT DISTINCT word[1] AS word
FROM pg_proc p, regexp_matches(p.prosrc, '\mreason := ([^;]*)|reject\(([^;]*)', 'g') part,
     regexp_matches(concat(part[1], part[2]), '''([a-z]+_[a-z_]+|incomplete)''', 'g') word
WHERE p.proargnames @> '{reason,detail}' OR p.prosrc LIKE '%federated.reject(%'"""

OPTION = re.compile(r"^  (--\S+)", re.M)

SHORTER = {
    "double precision": "float8",
    "timestamp with time zone": "timestamptz",
    "integer": "int",
    " DEFAULT ": " = ",
}


def query(sql: str) -> list[Row]:
    """Rows of a query, as psql gets them."""
    wrapped = f"SELECT coalesce(json_agg(q), '[]') FROM ({sql}) q"
    run = subprocess.run(["psql", "-XAtqc", wrapped], check=True, capture_output=True, text=True)
    rows: list[Row] = json.loads(run.stdout)
    return rows


@functools.cache
def help_of(*command: str) -> str:
    """Return the help of a command."""
    # The list of commands marks those that need the Python package only if the package is missing.
    env = {**os.environ, "FEDERATED_PYTHON": "/nonexistent"} if command == ("fed",) else None
    return subprocess.run([*command, "--help"], check=True, stdout=subprocess.PIPE, text=True, env=env).stdout


def commands() -> list[str]:
    """Return the names of all commands of fed."""
    names = re.findall(r"^  (\S+(?: \S+)?)  ", help_of("fed"), re.M)
    assert names, "fed --help lists no commands"
    return names


def table(*rows: list[str]) -> list[str]:
    """A table in Markdown; the first row is its head."""
    lines = ["| " + " | ".join(cell.replace("|", "\\|") for cell in row) + " |" for row in rows]
    return [lines[0], "|" + "---|" * len(rows[0]), *lines[1:]]


def callers(roles: list[str]) -> str:
    """Who may use something, in short."""
    return "all" if {"admin", "auditor", "creator", "island", "viewer"} <= set(roles) else ", ".join(roles)


def readers(relation: Row) -> str:
    """Who may read a view or table, and who only some of its columns."""
    partly = callers(relation["column_roles"])
    return callers(relation["roles"]) + (f"; some columns: {partly}" if partly else "")


def signature(function: Row) -> str:
    """Name, arguments and result, without what a reader can do without."""
    text = function["arguments"]
    for long, short in SHORTER.items():
        text = text.replace(long, short)
    return f"{function['name']}({re.sub(r'::[a-z0-9 ]+', '', text)})"


def result(function: Row) -> str:
    """An arrow and the type of what a function returns; of rows, the names of their columns."""
    text: str = function["result"]
    for long, short in SHORTER.items():
        text = text.replace(long, short)
    columns = re.fullmatch(r"TABLE\((.*)\)", text)
    if function["columns"]:
        text = f"({function['columns']})"
    elif columns:
        text = "(" + ", ".join(part.split()[0] for part in columns[1].split(", ")) + ")"
    return "" if text == "void" else f" → {text}"


def typed(endpoint: Row) -> Row:
    """An endpoint takes text; its comment's last line has the types that the text is read as."""
    description, _, arguments = endpoint["description"].partition("\nArguments: ")
    return {**endpoint, "description": description, "arguments": arguments or endpoint["arguments"]}


class Reference:
    """What there is to list, and what has been listed."""

    def __init__(self) -> None:
        self.config = {row["key"]: row for row in query(CONFIG_KEYS)}
        self.settings = query(SETTINGS)
        functions = query(FUNCTIONS)
        self.endpoints = [typed(f) for f in functions if f["schema"] == "federated_api"]
        self.functions = [f for f in functions if f["schema"] != "federated_api"]
        self.relations = query(RELATIONS)
        self.listed: set[str] = set()
        self.kinds: dict[str, Callable[[list[str]], list[str]]] = {
            "config": self.config_table,
            "stages": self.stage_table,
            "pairs": self.pair_table,
            "settings": self.settings_table,
            "functions": self.function_table,
            "endpoints": self.endpoint_table,
            "views": self.view_table,
            "tables": self.relation_table,
            "metrics": self.metric_table,
            "access": self.access_table,
            "groups": self.group_table,
            "usage": self.usage,
            "python": self.python_entries,
            "recipe": lambda methods: ["\n\n".join(python_reference.recipe_entries(methods))],
        }

    def config_table(self, patterns: list[str]) -> list[str]:
        rows = [["key", "allowed", "default", "meaning"]]
        for pattern in patterns:
            for key in sorted(fnmatch.filter(self.config, pattern)):
                if f"config {key}" in self.listed:
                    continue
                self.listed.add(f"config {key}")
                rule = self.config[key]
                default = (
                    "" if rule["default_value"] is None else f"`{json.dumps(rule['default_value']).strip(chr(34))}`"
                )
                rows.append([f"`{key}`", rule["allowed"], default, rule["description"]])
        return table(*rows)

    def stage_table(self, kind: list[str]) -> list[str]:
        stages = query(STAGES[kind[0]])
        needs = ["updates"] if "needs" in stages[0] else []
        rows = [["name", "", "keys", *needs]]
        for stage in stages:
            keys = [f"`{key}`" + ("" if value is None else f" {json.dumps(value).strip(chr(34))}") for key, value in stage["settings"].items()]
            rows.append([f"`{stage['name']}`", stage["description"], ", ".join(keys), *(str(stage[name]) for name in ["needs"] if needs)])
        return table(*rows)

    def pair_table(self, _: list[str]) -> list[str]:
        """Which rule goes with which server step."""
        pairs = query(PAIRS)
        steps = sorted({pair["step"] for pair in pairs})
        legal = {(pair["rule"], pair["step"]) for pair in pairs if pair["legal"]}
        rules = dict.fromkeys(pair["rule"] for pair in pairs)
        rows = [[f"`{rule}`", *("yes" if (rule, step) in legal else "no" for step in steps)] for rule in rules]
        return table(["", *(f"`{step}`" for step in steps)], *rows)

    def settings_table(self, _: list[str]) -> list[str]:
        rows = [["name", "default", "allowed", "change", "meaning"]]
        for s in self.settings:
            unit = f" {s['unit']}" if s["unit"] else ""
            allowed = {"bool": "on, off", "enum": ", ".join(s["enumvals"] or []), "string": "text"}.get(
                s["vartype"], f"{s['min_val']} to {s['max_val']}{unit}"
            )
            meaning = " ".join(filter(None, [s["short_desc"], s["extra_desc"]]))
            default = f"`{s['boot_val']}{unit}`" if s["boot_val"] else "empty"
            change = "superuser" if s["context"] == "superuser" else "reload"
            rows.append([f"`{s['name']}`", default, allowed, change, meaning.rstrip(".")])
        return table(*rows)

    def of_subject(self, subject: str) -> list[Row]:
        """Functions for users that the folder of a subject defines; a name with a point is one function."""
        if "." in subject:
            return [f for f in self.functions if f"{f['schema']}.{f['name']}" == subject]
        text = "".join(path.read_text() for path in sorted((SOURCES / subject).rglob("*.sql")))
        names = set(re.findall(r"(?:FUNCTION|AGGREGATE) @extschema@\.(federated_\w+) ?\(", text))
        return [f for f in self.functions if f["name"] in names]

    def function_table(self, subjects: list[str]) -> list[str]:
        rows = [["function", "for", ""]]
        for function in (f for subject in subjects for f in self.of_subject(subject)):
            self.listed.add(f"function {function['name']}")
            name = signature(function)
            if function["schema"] == "federated":
                name = f"federated.{name}"
            rows.append([f"`{name}{result(function)}`", callers(function["roles"]), function["description"]])
        return table(*rows)

    def endpoint_table(self, subjects: list[str]) -> list[str]:
        rows = [["function", "for", ""]]
        for subject in subjects:
            text = (SOURCES / "http" / "endpoints" / f"{subject}.sql").read_text()
            names = set(re.findall(r"define_endpoint\('(\w+)'", text))
            for endpoint in (e for e in self.endpoints if e["name"] in names):
                self.listed.add(f"endpoint {endpoint['name']}")
                method = "GET " if endpoint["reads"] else ""
                rows.append([f"{method}`{signature(endpoint)}`", callers(endpoint["roles"]), endpoint["description"]])
        return table(*rows)

    def view_table(self, schema: list[str]) -> list[str]:
        rows = [["view", "columns", "for", ""]]
        for view in (r for r in self.relations if r["is_view"] and r["schema"] == schema[0] and r["roles"]):
            self.listed.add(f"relation {view['schema']}.{view['name']}")
            rows.append([f"`{view['name']}`", ", ".join(view["columns"]), readers(view), view["description"]])
        return table(*rows)

    def relation_table(self, _: list[str]) -> list[str]:
        rows = [["table", "for", ""]]
        for relation in (r for r in self.relations if not r["is_view"] and r["roles"]):
            self.listed.add(f"relation {relation['schema']}.{relation['name']}")
            rows.append([f"`{relation['name']}`", readers(relation), relation["description"]])
        return table(*rows)

    def metric_table(self, _: list[str]) -> list[str]:
        rows = [["metric", "type", "labels", "meaning"]]
        rows += [[f"`{m['name']}`", m["kind"], ", ".join(m["labels"]), m["description"]] for m in query(METRICS)]
        return table(*rows)

    def access_table(self, kind: list[str]) -> list[str]:
        """What the test sql/access.sql has found that each role can do."""
        found = re.search(rf"^{kind[0]}\|admin\|.*\n(?:(?!function\|)[\w./]+\|.*\n)+", ACCESS.read_text(), re.M)
        assert found, f"{ACCESS} has no table of each {kind[0]}"
        head, *rows = (line.split("|") for line in found[0].splitlines())
        return table(head, *([f"`{name}`", *cells] for name, *cells in rows))

    def group_table(self, _: list[str]) -> list[str]:
        """Return the rules that the test sql/group_rules.sql checks."""
        found = re.search(r"^name\|for a group\|.*\n(?:`.*\n)+", GROUPS.read_text(), re.M)
        assert found, f"{GROUPS} has no table of rules"
        return table(*(line.split("|") for line in found[0].splitlines()))

    def usage(self, command: list[str]) -> list[str]:
        """The help of a command, without the connection options that the page lists once."""
        text = help_of(*command)
        self.listed.add(text)
        if command != ["fed", "connection"]:
            shared = help_of("fed", "connection").split("\n", 2)[2]
            text = text.removesuffix(shared)
            # The Python commands have them as a group, which stays if it has any other option.
            for group in re.findall(r"\n\S.*:\n(?:  .*\n)+", text):
                if OPTION.findall(group) == OPTION.findall(shared):
                    text = text.replace(group, "")
        return ["```", *text.splitlines(), "```"]

    def python_entries(self, names: list[str]) -> list[str]:
        self.listed |= {f"federated.{name}" for name in names}
        return ["\n\n".join(block for name in names for block in python_reference.entries(name))]

    def forgotten(self) -> list[str]:
        """What no page lists."""
        there = {f"config {key}" for key in self.config}
        there |= {f"function {f['name']}" for f in self.functions if f["schema"] != "federated"}
        there |= {f"endpoint {e['name']}" for e in self.endpoints}
        there |= {f"relation {r['schema']}.{r['name']}" for r in self.relations if r["roles"]}
        there |= {f"federated.{name}" for name in python_reference.public_names()}
        # Commands are compared by their help, because some share one.
        unlisted = [f"fed {name}" for name in commands() if help_of("fed", *name.split()) not in self.listed]
        return sorted(there - self.listed) + unlisted

    def wrong_words(self, text: str, sql: str) -> list[str]:
        """Words that tables lack in their first column, or have there without reason."""
        cells = re.findall(r"^\| (`.*?) \|", text, re.M)
        described = {word for cell in cells for word in re.findall(r"`(\w+)`", cell)}
        return sorted(described ^ {row["word"] for row in query(sql)})

    def fill(self, text: str) -> str:
        """A page with its tables made anew."""

        def made(match: re.Match[str]) -> str:
            kind, *arguments = match[1].split()
            return "\n".join([f"<!-- {match[1]} -->", "", *self.kinds[kind](arguments), "", "<!-- end -->"])

        kinds = "|".join(self.kinds)
        return re.sub(rf"<!-- ((?:{kinds})\b.*?) -->\n.*?<!-- end -->", made, text, flags=re.S)


def main() -> int:
    check = sys.argv[1:] == ["--check"]
    reference = Reference()
    differences = 0
    for page in sorted(PAGES.glob("*.md")):
        old = page.read_text()
        new = reference.fill(old)
        if new != old and check:
            differences += 1
            name = str(page.relative_to(TOP))
            sys.stdout.writelines(
                difflib.unified_diff(old.splitlines(True), new.splitlines(True), name, f"{name}, made anew")
            )
        elif new != old:
            page.write_text(new)
            print(f"{page.relative_to(TOP)} written")
    for name in reference.forgotten():
        differences += 1
        print(f"no page of docs/reference lists {name}")
    rejections = (PAGES / "protocol.md").read_text().split("## Rejections")[1].split("\n## ")[0]
    for word in [
        *reference.wrong_words((PAGES / "events.md").read_text(), LOGGED),
        *reference.wrong_words(rejections, REFUSED),
    ]:
        differences += 1
        print(f"only the page or only the extension has {word}")
    if check:
        print(f"{'not ok' if differences else 'ok'} 1 - docs/reference says what is installed")
    return 1 if differences else 0


if __name__ == "__main__":
    sys.exit(main())
