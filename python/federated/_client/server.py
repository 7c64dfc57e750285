"""A coordinator, for those who start sessions on it."""

from __future__ import annotations

import difflib
import json
import re
import tempfile
import unicodedata
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, SupportsIndex

import psycopg
from safetensors import safe_open

from .._connections.coordinator import Coordinator, Database
from .._connections.web import Web, token_of
from .._values import plain, whole
from ..errors import FederatedError
from ..models import Model, adapt
from ..results.origins import origin_of
from .judge import Judge
from .run import Run
from .tables import Table
from .versions import Version, find_version

# Linux allows 128 KiB for an argument.
LONGEST = 120_000


def connect(
    dsn: str = "",
    *,
    env: Mapping[str, object] | None = None,
    url: str | None = None,
    token: str | None = None,
    token_file: str | Path | None = None,
    ca_file: str | Path | None = None,
) -> Server:
    """The coordinator as one of its creators. Without arguments it is found as psql finds it.

    Over HTTPS `url` is its address; the token is given, in a file, or in the one that FED_TOKEN_FILE names.
    """
    if url is None:
        return Server(dsn, env=env)
    return Server(way=Web(url, token_of(token, token_file), ca_file, env))


class Server:
    """What a creator can ask for: workloads, their models, and sessions."""

    def __init__(
        self, dsn: str = "", *, env: Mapping[str, object] | None = None, way: Coordinator | None = None
    ) -> None:
        self.way = way or Database(dsn, env)
        self.dsn = dsn
        self.env = self.way.env
        self.models: dict[str, Model] = {}
        self.cluster: object = None

    @property
    def database(self) -> Database:
        if not isinstance(self.way, Database):
            raise FederatedError("SQL needs a connection to the database: connect() without url")
        return self.way

    @property
    def connection(self) -> psycopg.Connection[dict[str, Any]]:
        return self.database.connection

    def open(self) -> psycopg.Connection[dict[str, Any]]:
        """Another connection to the same database."""
        return self.database.open()

    def query(self, sql: str, *parameters: object) -> list[dict[str, Any]]:
        """Rows. What the server refuses is a FederatedError with its words."""
        return self.database.query(sql, *parameters)

    def call(self, function: str, *parameters: object) -> Any:
        """The value of one of the extension's functions."""
        places = ", ".join(["%s"] * len(parameters))
        return self.query(f"SELECT {function}({places}) AS value", *parameters)[0]["value"]

    def fed(self, *arguments: str) -> str:
        return self.way.fed(*arguments)

    def workload(self, name: str) -> int:
        """Its id, by its name, however its accents are written, or by the id itself."""
        forms = dict.fromkeys((name, *(unicodedata.normalize(form, name) for form in ("NFC", "NFD"))))
        found = [row for form in forms for row in self.way.rows("workloads", name=form)]
        if not found and re.fullmatch("[1-9][0-9]{0,17}", name):
            found = self.way.rows("workloads", id=name)
        if not found:
            raise FederatedError(f'there is no workload "{name}"; fed workload create or publish() makes one')
        return int(found[0]["id"])

    def islands(self, workload: str) -> Table:
        """Who can take part, and why others cannot."""
        found = self.way.ask("eligible_islands", workload_id=self.workload(workload))
        rows = [{"host_id": row["host_id"], "ready": row["eligible"], "why_not": row["reason"]} for row in found]
        return Table(sorted(rows, key=lambda row: (not row["ready"], row["host_id"])))

    def sites(self, workload: str) -> Table:
        """What sites told of their data when they agreed to `fed join`: whether it fits together, before round 1."""
        found = self.way.ask("site_data", workload_id=self.workload(workload))
        return Table([{"host_id": row["host_id"], **row["data"]} for row in found])

    def publish(self, workload: str, model: Any) -> Version:
        """Makes a model the workload's current version, and the workload if there is none of that name."""
        if not isinstance(workload, str):
            raise FederatedError(f"workload is {workload!r:.80}, but must be a name")
        adapted = adapt(model)
        self.models[workload] = adapted
        with tempfile.TemporaryDirectory() as folder:
            path = Path(folder, "model.safetensors")
            trained = adapted.save(path)
            options = [] if trained is None else ["--trainable", expression(trained, path)]
            self.fed("model", "import", workload, str(path), "--create", *options)
        return self.version(workload)

    def create(
        self,
        workload: str,
        recipe: str,
        *,
        base: str | None = None,
        revision: str | None = None,
        config: Mapping[str, Any] | None = None,
        **options: Any,
    ) -> Version:
        """A workload that sites train with a ready recipe, and its first version. They bring data alone.

        `base` is a model of the Hugging Face Hub or a folder, `options` are the recipe's. Sessions use `config`, or
        else what suits the recipe, unless they say otherwise.
        """
        from ..recipes import add_evaluation, describe, first_revision, new_training, recipe_of

        known = self.way.rows("workloads", name=workload)
        if known and any(row["parent_id"] for row in self.way.rows("versions", workload_id=known[0]["id"])):
            # An untrained version would take the place of the current one.
            raise FederatedError(f'workload "{workload}" has been trained already; choose another name')
        training = new_training(recipe, **plain(options))
        if reason := self._why_revision_1(known[0] if known else {}, training):
            training = first_revision(training, plain(options), reason)
        if base is not None:
            training["base"] = describe(base, revision)
        ready = recipe_of(training)
        training["options"].update(ready.resolved_options())
        training["config"] = checked({**ready.config, **(config or {})})
        if not reason:
            add_evaluation(training, ready)
        # The server looks at the values, once there is a workload.
        allowed = sorted(row["key"] for row in self.way.rows("config_keys"))
        if unknown := sorted(training["config"].keys() - set(allowed)):
            hint = "".join(f'. Did you mean "{key}"?' for key in difflib.get_close_matches(unknown[0], allowed, 1))
            raise FederatedError(f'config key "{unknown[0]}" is not known; allowed keys: {", ".join(allowed)}{hint}')
        version = self.publish(workload, ready.build())
        self.way.tell("set_training", workload_id=self.workload(workload), training=training)
        return version

    def _why_revision_1(self, existing: Mapping[str, Any], training: Mapping[str, Any]) -> str | None:
        """Why a workload has to be defined as version 0.3.0 did; None if it does not."""
        before = existing.get("training") or {}
        if (
            before.get("recipe") == training["recipe"]
            and before.get("recipe_revision", 1) == 1 < training["recipe_revision"]
        ):
            # A workload's tensors never change.
            return f'workload "{existing["name"]}" exists with revision 1 of its recipe'
        version = self.way.extension_version()
        return f"the coordinator has version {version}" if version.startswith("0.3.") else None

    def invite(self, workload: str, island: str, *, ca: str | None = None) -> str:
        """A short code with which a site joins by `fed join`. `ca`: the certificate of an authority of your own."""
        return self.invitation(workload, island, ca=ca)["code"]

    def invitation(self, workload: str, island: str, *, ca: str | None = None) -> dict[str, str]:
        """Its `code`, and the `url` that the site needs, which is empty if the server does not know its address."""
        found = self.way.tell("invite_site", workload_id=self.workload(workload), host_id=island, ca=ca)
        if isinstance(self.way, Web):
            return {"url": self.way.url, **found}
        # federated.setting() is for the server alone.
        return {"url": self.call("current_setting", "federated.public_url", True) or "", "code": found}

    def version(self, workload: str, number: SupportsIndex | None = None) -> Version:
        """One version of a workload; without a number the current one."""
        return find_version(self, self.workload(workload), number)

    def version_of(self, path: str | Path) -> Version:
        """The version that a file was made from, or a folder that `save()` has written, in whatever form."""
        origin = origin_of(Path(path))
        if not origin:
            raise FederatedError(f'"{path}" does not say which version it was made from')
        found = [Version(self, facts) for facts in self.way.rows("versions", digest=origin["digest"])]
        if not found:
            raise FederatedError(
                f'"{path}" was made from version {origin["version"]} of workload "{origin["workload"]}",'
                f" but you see no version with its digest {origin['digest']}"
            )
        # The same weights may have been imported twice.
        return max(found, key=lambda one: (one.workload == origin["workload"], str(one.number) == origin["version"]))

    def start(
        self,
        workload: str,
        rounds: SupportsIndex = 10,
        *,
        name: str | None = None,
        held_out: Callable[[Any], Any] | None = None,
        model: Any = None,
        patience: SupportsIndex | None = None,
        **config: Any,
    ) -> Run:
        """Starts a session. `config` has the keys of its config.

        `held_out(model)` measures each round's model here, on data of your own. Then `patience` and `best()` go by
        it: more is better, unless the metric's name is "mae" or has "loss", "error" or "perplexity". A number alone
        has the name of the function. It gets a copy of the model that was published, or of `model`.
        """
        rounds = whole(rounds, "rounds")
        patience = None if patience is None else whole(patience, "patience")
        judge = self.judge(workload, held_out, model, patience)
        if judge is not None:
            config.setdefault("keep_versions", "all")
        elif patience is not None:
            config["patience"] = patience
        session = self.way.tell(
            "start_session",
            name=name or workload,
            base_workload_id=self.workload(workload),
            total_rounds=rounds,
            config=checked(config),
        )
        return Run(self, str(session), judge)

    def judge(
        self, workload: str, held_out: Callable[[Any], Any] | None, model: Any, patience: SupportsIndex | None
    ) -> Judge | None:
        if held_out is None:
            return None
        judged = self.models.get(workload) if model is None else adapt(model)
        if judged is None:
            raise FederatedError("held_out needs model=, as this connection has not published the workload's")
        return Judge(held_out, judged.for_site(None), None if patience is None else whole(patience, "patience"))

    def run(
        self,
        session: str,
        *,
        held_out: Callable[[Any], Any] | None = None,
        model: Any = None,
        patience: SupportsIndex | None = None,
    ) -> Run:
        """A session that was started before, by its id. `held_out` measures its models as in `start()`."""
        found = Run(self, str(session))
        if held_out is not None:
            found.judge = self.judge(found.document["workload"], held_out, model, patience)
            assert found.judge is not None
            found.judge.remember(self.way.rows("versions", workload_id=found.document["workload_id"]))
        return found

    def runs(self) -> Table:
        """All sessions that you may see, the newest first."""
        found = self.way.rows("session_list" if isinstance(self.way, Database) else "sessions")
        return Table(sorted(found, key=lambda row: str(row["created_at"]), reverse=True))

    def compare(self, *runs: Run) -> Table:
        """Sessions side by side: a row for each round."""
        rows: dict[int, dict[str, Any]] = {}
        for number, run in enumerate(runs, 1):
            label = run.name if len({other.name for other in runs}) == len(runs) else f"{run.name} {number}"
            for row in run.rounds:
                line = rows.setdefault(row["round"], {"round": row["round"]})
                line.update({f"{label} {key}": row[key] for key in run.measured if key in row})
        return Table([rows[number] for number in sorted(rows)])


def expression(trained: list[str], path: Path) -> str:
    """Matches these tensors of a file and no others. Names of thousands are too long for a command line."""
    exact = f"^({'|'.join(map(re.escape, trained))})$"
    if len(exact) < LONGEST:
        return exact
    with safe_open(path, "np") as file:
        others = {form(name) for name in set(file.keys()) - set(trained)}
    parts = dict.fromkeys(re.escape(name) if form(name) in others else form(name) for name in trained)
    return f"^({'|'.join(parts)})$"


def form(name: str) -> str:
    """Of all layers and experts that differ in their numbers alone."""
    return re.sub(r"\d+", "[0-9]+", re.escape(name))


def checked(config: Mapping[str, Any]) -> dict[str, Any]:
    """A session's config as JSON has it; the server knows what belongs there."""
    found = {}
    for name, value in config.items():
        found[name] = plain(value)
        try:
            json.dumps(found[name], allow_nan=False)
        except (TypeError, ValueError):
            raise FederatedError(
                f'config key "{name}" is {value!r:.80}, but must be of finite numbers, text, lists and dicts'
            ) from None
    return found
