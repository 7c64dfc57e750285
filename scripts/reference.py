#!/usr/bin/env python3
"""Tables of docs/reference/, made from the extension that is installed, the command fed and the Python package.

A page has the tables between a line <!-- KIND ARGUMENT... --> and a line <!-- end -->; the text around
them is written by hand. Connects as libpq does. With --check nothing is written: differences are printed,
and the exit status is 1 if there are any.
"""

import difflib
import fnmatch
import json
import re
import subprocess
import sys
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import fed_reference
import python_reference

TOP = Path(__file__).resolve().parents[1]
PAGES = TOP / "docs" / "reference"
ACCESS = TOP / "expected" / "access.out"
GROUPS = TOP / "expected" / "group_rules.out"
SOURCES = TOP / "sql" / "install"

# The manual lists every view, but only these tables. A documented table must keep working in later releases.
USER_TABLES = {
    "config_keys",
    "events",
    "head_moves",
    "homes",
    "islands",
    "ledger",
    "metric_catalog",
    "participants",
    "rejections",
    "rounds",
    "session_privacy",
    "sessions",
    "tokens",
    "trash",
    "updates",
    "upper_rounds",
    "webhook_deliveries",
    "webhooks",
    "workloads",
}

# The manual groups functions by subject. A file's subject is its folder, unless this lists the file or the folder.
SUBJECT_PATHS = {
    "models": "commands/options commands/rollback commands/sharing maintenance/trash maintenance/workloads"
    " reports/card reports/statement",
    "validation": "commands/validation reports/estimates reports/study",
    "islands": "commands/consents engine/groups sessions/eligibility",
    "sessions": "commands engine maintenance",
    "decision": "commands/early-stopping",
    "monitoring": "reports",
    "privacy": "reports/privacy",
    "vectors": "sessions/inspect",
}
SUBJECTS = {path: subject for subject, paths in SUBJECT_PATHS.items() for path in paths.split()}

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

STAGE_LINKS = {
    "algorithm": "a [preset](algorithms.md#presets-algorithm)",
    "aggregation": "a [rule](algorithms.md#rules-aggregation)",
    "server_optimizer": "an [optimizer](algorithms.md#server-optimizers-server_optimizer)",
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
  AND pg_get_function_arguments(p.oid) !~ 'federated[.](workload|session)_ref' -- overloads for names and short ids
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
FROM pg_proc p, regexp_matches(p.prosrc,
    '(?:log_events?|log_webhook|purge_chain|store_sharing|log_change\(me)[(,][^,]*,([^,)]*)', 'g') call,
     regexp_matches(call[1], '''([a-z]+_[a-z_]+[a-z])''', 'g') word
UNION SELECT 'session_' || ending FROM unnest('{completed,failed,cancelled}'::text[]) ending"""

REFUSED = r"""
SELECT DISTINCT word[1] AS word
FROM pg_proc p, regexp_matches(p.prosrc, '\mreason := ([^;]*)|reject\(([^;]*)', 'g') part,
     regexp_matches(concat(part[1], part[2]), '''([a-z]+_[a-z_]+|incomplete)''', 'g') word
WHERE p.proargnames @> '{reason,detail}' OR p.prosrc LIKE '%federated.reject(%'"""

# Marks the sentences of an endpoint's description that do not hold for its SQL function.
HTTP_DETAIL = re.compile(r'X-Federated|Range|Accept:|request body|response|skip_rounds|"forgotten"|Returns the \w+$')

# Signatures omit the types of these arguments, which functions.md states once.
USUAL_TYPES = {
    **dict.fromkeys(["workload_id", "version_id", "round_id", "update_id"], "bigint"),
    **dict.fromkeys(["version", "round", "attempt", "slice"], "int"),
    **dict.fromkeys(["host_id", "name", "reason", "encoding"], "text"),
    "session_id": "uuid",
}

SHORTER = {
    "double precision": "float8",
    "timestamp with time zone": "timestamptz",
    "integer": "int",
    " DEFAULT ": " = ",
    "01:00:00": "1 hour",
}


def query(sql: str) -> list[Row]:
    """Rows of a query, as psql gets them."""
    wrapped = f"SELECT coalesce(json_agg(q), '[]') FROM ({sql}) q"
    run = subprocess.run(["psql", "-XAtqc", wrapped], check=True, capture_output=True, text=True)
    rows: list[Row] = json.loads(run.stdout)
    return rows


def table(*rows: list[str]) -> list[str]:
    """A table in Markdown; the first row is its head."""
    lines = ["| " + " | ".join(cell.replace("|", "\\|") for cell in row) + " |" for row in rows]
    return [lines[0], "|" + "---|" * len(rows[0]), *lines[1:]]


def disclosure_table(_: list[str]) -> list[str]:
    """List everything that a site can send, from the table that its gate applies."""
    run = subprocess.run(["fed", "island", "gate"], input="{}", check=True, capture_output=True, text=True)
    reply, rows = json.loads(run.stdout), []
    for one in reply["contents"]:
        share = f"`{one['share']}`" if one["share"] else ""
        scope = "all together" if one["is_total"] else "each"
        rows.append([one["when"], one["label"], share, scope, one["note"] or "", f"`{one['name']}`"])
    return table(["when", "what", "needs `--share`", "for which tenants", "note", "in the journal"], *rows)


def code_list(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def grouped(pairs: Iterable[tuple[str, Iterable[str]]]) -> dict[tuple[str, ...], list[str]]:
    """Collect the names that have the same values."""
    names: dict[tuple[str, ...], list[str]] = {}
    for name, values in pairs:
        names.setdefault(tuple(values), []).append(name)
    return names


def literal(value: object) -> str:
    return json.dumps(value).strip('"')


def callers(roles: list[str]) -> str:
    """Name the roles that may use something, without admin if it inherits the right."""
    inherited = {"auditor", "creator", "viewer"}
    if inherited | {"island"} <= set(roles):
        return "all"
    return ", ".join(role for role in roles if role != "admin" or inherited.isdisjoint(roles))


def tested_rights(kind: str) -> list[list[str]]:
    """Return the table of what sql/access.sql has found that each role can do, with its head."""
    found = re.search(rf"^{kind}\|admin\|.*\n(?:(?!function\|)[\w./]+\|.*\n)+", ACCESS.read_text(), re.M)
    assert found, f"{ACCESS} has no table of each {kind}"
    return [line.split("|") for line in found[0].splitlines()]


def scoped_callers(function: Row) -> str:
    """Name the roles that may call a function, and which of them only for their own objects."""
    head, *rows = tested_rights("function")
    names = {prefix + function["name"] for prefix in ("", "federated_", "/rpc/")}
    own = [role for row in rows if row[0] in names for role, right in zip(head, row) if right == "own"]
    roles = callers(function["roles"])
    if roles == "island" or not own:
        return roles
    if roles == "all":
        return f"all ({', '.join(own)}: own)"
    return ", ".join(f"{role} (own)" if role in own else role for role in roles.split(", "))


def is_documented(relation: Row) -> bool:
    return relation["is_view"] or relation["name"] in USER_TABLES


def short_types(text: str) -> str:
    for long, short in SHORTER.items():
        text = text.replace(long, short)
    return text


def parameters(function: Row) -> str:
    """Return a function's input arguments, with those that default to NULL in brackets."""
    text = re.sub(r"::[a-z0-9 ]+|(, )?OUT .*", "", short_types(function["arguments"]))
    text = re.sub(r"(\w+ \S+) = NULL", r"[\1]", text)
    for name, usual in USUAL_TYPES.items():
        text = re.sub(rf"\b{name} {usual}\b(?!\[)", name, text)
    return text


def result(function: Row) -> str:
    """An arrow and the type of what a function returns; of rows, the names of their columns."""
    text = short_types(function["result"])
    columns = re.fullmatch(r"TABLE\((.*)\)", text)
    if function["columns"]:
        text = f"({function['columns']})"
    elif columns:
        text = "(" + ", ".join(part.split()[0] for part in columns[1].split(", ")) + ")"
    elif text == "record":
        text = "(" + ", ".join(re.findall(r"OUT (\w+)", function["arguments"])) + ")"
    return "" if text == "void" else f" → {text}"


def typed(endpoint: Row) -> Row:
    """An endpoint takes text; its comment's last line has the types that the text is read as."""
    description, _, arguments = endpoint["description"].partition("\nArguments: ")
    return {**endpoint, "description": description, "arguments": arguments or endpoint["arguments"]}


def default_and_meaning(key: Row, stages: list[Row]) -> tuple[str, str]:
    """Return a config key's default, wherever it is stated, and the rest of its description."""
    meaning = key["description"].removeprefix("For the trainer: ")
    meaning = meaning[0].upper() + meaning[1:] if meaning != key["description"] else meaning
    meaning = re.sub(r"^With (aggregation|server_optimizer) (?!.*server_optimizer)", "With ", meaning)
    if stated := re.search(r"\. If not set: (.*?)(?=\. |$)", meaning):
        return stated[1], meaning.replace(stated[0], "")
    values = [key["default_value"], *(stage["settings"].get(key["key"]) for stage in stages)]
    defaults = {literal(value) for value in values if value is not None}
    assert len(defaults) <= 1, f"{key['key']} has several defaults, so its description must state them"
    return "".join(defaults), meaning


def subject_of(path: Path) -> str:
    folder = path.parent.name
    return SUBJECTS.get(f"{folder}/{path.stem}") or SUBJECTS.get(folder, folder)


class Reference:
    """What there is to list, and what has been listed."""

    def __init__(self) -> None:
        self.config = {row["key"]: row for row in query(CONFIG_KEYS)}
        self.settings = query(SETTINGS)
        functions = query(FUNCTIONS)
        self.endpoints = [typed(f) for f in functions if f["schema"] == "federated_api"]
        self.functions = [f for f in functions if f["schema"] != "federated_api"]
        relations = [r for r in query(RELATIONS) if r["roles"] or r["column_roles"]]
        self.relations = [r for r in relations if r["schema"] == "federated" and is_documented(r)]
        self.lists = [r for r in relations if r["schema"] == "federated_api"]
        self.listed: set[str] = set()
        self.kinds: dict[str, Callable[[list[str]], list[str]]] = {
            "config": self.config_table,
            "disclosures": disclosure_table,
            "stages": self.stage_table,
            "pairs": self.pair_table,
            "settings": self.settings_table,
            "functions": self.function_table,
            "endpoints": self.endpoint_table,
            "mirrors": self.mirror_table,
            "types": self.type_table,
            "lists": self.list_table,
            "views": self.view_table,
            "tables": self.relation_table,
            "metrics": self.metric_table,
            "access": self.access_table,
            "groups": self.group_table,
            "index": lambda _: table(["subject", "commands"], *fed_reference.index()),
            "connection": lambda _: [f"```\n{fed_reference.connection_options()}```"],
            "options": lambda _: [f"```\n{''.join(fed_reference.shared_parameters())}```"],
            "commands": self.command_entries,
            "python": self.python_entries,
            "recipe": lambda methods: table(["method", "purpose"], *python_reference.recipe_rows(methods)),
        }

    def config_table(self, patterns: list[str]) -> list[str]:
        rows = [["key", "allowed", "default", "meaning"]]
        stages = query(STAGES["rules"]) + query(STAGES["steps"])
        for pattern in patterns:
            for key in sorted(fnmatch.filter(self.config, pattern)):
                if f"config {key}" in self.listed:
                    continue
                self.listed.add(f"config {key}")
                rule = self.config[key]
                rows.append([f"`{key}`", STAGE_LINKS.get(key) or rule["allowed"], *default_and_meaning(rule, stages)])
        return table(*rows)

    def stage_table(self, kind: list[str]) -> list[str]:
        stages = query(STAGES[kind[0]])
        needs = ["updates"] if "needs" in stages[0] else []
        rows = [["name", "meaning", "keys", *needs]]
        for stage in stages:
            keys = code_list(stage["settings"])
            if kind == ["presets"]:
                plain = next(other for other in stages if other["name"] == "fed_avg")
                own = (item for item in stage["settings"].items() if stage is plain or item not in plain["settings"].items())
                keys = ", ".join(f"`{key}` {literal(value)}" for key, value in own)
            rows.append([f"`{stage['name']}`", stage["description"], keys, *(str(stage["needs"]) for _ in needs)])
        return table(*rows)

    def pair_table(self, _: list[str]) -> list[str]:
        """List the server optimizers that each rule refuses."""
        pairs = query(PAIRS)
        refused = {pair["rule"]: [p["step"] for p in pairs if p["rule"] == pair["rule"] and not p["legal"]] for pair in pairs}
        rows = [[code_list(rules), code_list(steps)] for steps, rules in grouped(refused.items()).items() if steps]
        return table(["rules", "cannot be used with"], *rows)

    def settings_table(self, context: list[str]) -> list[str]:
        rows = [["name", "default", "allowed", "meaning"]]
        for s in (s for s in self.settings if s["context"] in context):
            self.listed.add(f"setting {s['name']}")
            unit = f" {s['unit']}" if s["unit"] else ""
            allowed = {"bool": "on, off", "enum": ", ".join(s["enumvals"] or []), "string": "text"}.get(
                s["vartype"], f"{s['min_val']} to {s['max_val']}{unit}"
            )
            meaning = " ".join(filter(None, [s["short_desc"], s["extra_desc"]]))
            default = f"`{s['boot_val']}{unit}`" if s["boot_val"] else "empty"
            rows.append([f"`{s['name']}`", default, allowed, meaning.rstrip(".")])
        return table(*rows)

    def of_subject(self, subject: str) -> list[Row]:
        """Functions for users that the files of a subject define; a name with a point is one function."""
        if "." in subject:
            return [f for f in self.functions if f"{f['schema']}.{f['name']}" == subject]
        text = "".join(path.read_text() for path in SOURCES.glob("*/*.sql") if subject_of(path) == subject)
        names = set(re.findall(r"(?:FUNCTION|AGGREGATE) @extschema@\.(federated_\w+) ?\(", text))
        return [f for f in self.functions if f["name"] in names]

    def function_table(self, subjects: list[str]) -> list[str]:
        rows = [["function", "for", "purpose"]]
        previous = ""
        for function in (f for subject in subjects for f in self.of_subject(subject)):
            self.listed.add(f"function {function['name']}")
            name = f"{function['name']}({parameters(function)})"
            if function["schema"] == "federated":
                name = f"federated.{name}"
            returns = result(function)
            entry = f"`{name}` → as above" if "," in returns and returns == previous else f"`{name}{returns}`"
            previous = returns
            rows.append([entry, scoped_callers(function), function["description"]])
        return table(*rows)

    def type_table(self, _: list[str]) -> list[str]:
        names = grouped((name, [usual]) for name, usual in USUAL_TYPES.items())
        return table(["arguments", "type"], *([code_list(group), *usual] for usual, group in names.items()))

    def is_mirror(self, endpoint: Row) -> bool:
        """Tell whether the entry of an SQL function also describes this endpoint."""
        return not HTTP_DETAIL.search(endpoint["description"]) and any(
            f["name"] == f"federated_{endpoint['name']}" and parameters(f) == parameters(endpoint) and callers(f["roles"]) == callers(endpoint["roles"])
            for f in self.functions
        )

    def mirror_table(self, _: list[str]) -> list[str]:
        mirrors = [e for e in self.endpoints if self.is_mirror(e)]
        self.listed |= {f"endpoint {e['name']}" for e in mirrors}
        names = grouped(
            (e["name"], ["GET or POST" if e["reads"] else "POST, with status 201" if "with 201" in e["description"] else "POST"]) for e in mirrors
        )
        return [f"- **{method}:** {code_list(group)}" for (method,), group in sorted(names.items())]

    def difference(self, endpoint: Row) -> str:
        """Return the part of an endpoint's description that its SQL function lacks."""
        description: str = endpoint["description"]
        if not any(f["name"] == f"federated_{endpoint['name']}" for f in self.functions):
            return description
        own = [sentence for sentence in description.split(". ") if HTTP_DETAIL.search(sentence) or "with 201" in sentence]
        return ". ".join(own) or "Same effect"

    def endpoint_table(self, _: list[str]) -> list[str]:
        rows = [["function", "for", "purpose"]]
        for endpoint in (e for e in self.endpoints if not self.is_mirror(e)):
            self.listed.add(f"endpoint {endpoint['name']}")
            method = "GET " if endpoint["reads"] else ""
            rows.append([f"{method}`{endpoint['name']}({parameters(endpoint)})`", scoped_callers(endpoint), self.difference(endpoint)])
        return table(*rows)

    def list_table(self, _: list[str]) -> list[str]:
        """Describe the lists of the HTTP API. Those with the columns of an SQL view only name it."""
        self.listed |= {f"relation federated_api.{view['name']}" for view in self.lists}
        views = {frozenset(r["columns"]): r["name"] for r in self.relations if r["is_view"]}
        rows, same = [["list", "columns"]], []
        for view in self.lists:
            if twin := views.get(frozenset(view["columns"])):
                same.append(f"`{twin}`" if twin == view["name"] else f"`{view['name']}` (`{twin}` in SQL)")
            else:
                in_sql = any(r["name"] == view["name"] for r in self.relations)
                notes = [sentence for sentence in view["description"].split(". ") if not in_sql or sentence.split()[0] in view["columns"]]
                rows.append([f"`{view['name']}`", ". ".join([", ".join(view["columns"]), *notes])])
        return [f"These lists have the columns of their [SQL views](views.md#views): {', '.join(same)}. The others are:", "", *table(*rows)]

    def view_table(self, _: list[str]) -> list[str]:
        rows = [["view", "columns", "content"]]
        for view in (r for r in self.relations if r["is_view"]):
            self.listed.add(f"relation federated.{view['name']}")
            rows.append([f"`{view['name']}`", ", ".join(view["columns"]), view["description"]])
        return table(*rows)

    def relation_table(self, _: list[str]) -> list[str]:
        rows = [["table", "content"]]
        for relation in (r for r in self.relations if not r["is_view"]):
            self.listed.add(f"relation federated.{relation['name']}")
            partly = ", ".join(relation["column_roles"])
            rows.append([f"`{relation['name']}`", relation["description"] + (f" (only some columns for {partly})" if partly else "")])
        return table(*rows)

    def metric_table(self, _: list[str]) -> list[str]:
        rows = [["metric", "type", "labels", "meaning"]]
        rows += [[f"`{m['name']}`", m["kind"], ", ".join(m["labels"]), m["description"]] for m in query(METRICS)]
        return table(*rows)

    def access_table(self, _: list[str]) -> list[str]:
        head, *rows = tested_rights("relation")
        documented = {relation["name"] for relation in self.relations}
        rows = [row for row in rows if "." in row[0] or row[0] in documented]
        # A list of the HTTP API is named only if no table or view has its name and its rights.
        rows = [[name, *rights] for name, *rights in rows if "." not in name or [name.split(".")[1], *rights] not in rows]
        names = grouped((name, rights) for name, *rights in rows)
        return table(head, *([code_list(names[rights]), *rights] for rights in sorted(names, key=lambda r: (-r.count("all"), r.count("-"), r))))

    def group_table(self, _: list[str]) -> list[str]:
        """Return the rules that the test sql/group_rules.sql checks."""
        found = re.search(r"^name\|for a group\|.*\n(?:`.*\n)+", GROUPS.read_text(), re.M)
        assert found, f"{GROUPS} has no table of rules"
        return table(*(line.removesuffix("as for any Island").split("|") for line in found[0].splitlines()))

    def command_entries(self, _: list[str]) -> list[str]:
        self.listed |= {f"fed {name}" for members in fed_reference.groups().values() for name, _ in members}
        return ["\n\n".join(fed_reference.sections())]

    def python_entries(self, names: list[str]) -> list[str]:
        self.listed |= {f"federated.{name}" for name in names}
        return ["\n\n".join(block for name in names for block in python_reference.entries(name))]

    def forgotten(self) -> list[str]:
        """What no page lists."""
        there = {f"config {key}" for key in self.config}
        there |= {f"setting {s['name']}" for s in self.settings}
        there |= {f"function {f['name']}" for f in self.functions if f["schema"] != "federated"}
        there |= {f"endpoint {e['name']}" for e in self.endpoints}
        there |= {f"relation {r['schema']}.{r['name']}" for r in self.relations + self.lists}
        there |= {f"federated.{name}" for name in python_reference.public_names()}
        there |= {f"fed {name}" for name in fed_reference.commands()}
        return sorted(there - self.listed)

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
    rejections = (TOP / "docs/dev/protocol.md").read_text().split("## Rejections")[1].split("\n## ")[0]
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
