"""The public `connect()` and `Server`. The package itself uses `Coordinator` and `Creator`."""

from __future__ import annotations

import warnings
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, SupportsIndex

from .._util.tables import Table
from .._util.text import say
from .._util.values import plain
from ..errors import FederatedError
from .base_transfer.upload import NO_BASE, Upload, upload_by_default
from .connections.coordinator import Database, open_database
from .connections.web import Web, token_of
from .creation import WorkloadDraft, define_workload, draft_workload, publish_workload, untrained_workload
from .creator import Creator, Judging
from .display import NOT_METRICS, Judgement
from .invitations import create_invitation, invitation_notice
from .option_change import OptionChange
from .run import Run
from .stored_versions import named_version, trace_export
from .versions import Version


def connect(
    dsn: str = "",
    *,
    env: Mapping[str, object] | None = None,
    url: str | None = None,
    token: str | None = None,
    token_file: str | Path | None = None,
    ca_file: str | Path | None = None,
    insecure: bool = False,
) -> Server:
    """Connect to a coordinator as a creator, to manage workloads and sessions.

    Without arguments it connects as psql does, with PGHOST, PGSERVICE, PGPASSFILE and so on. As in every command
    of `fed`, a database on another machine needs `sslmode=verify-full`.

    Args:
        dsn: A PostgreSQL connection string.
        env: Additional environment variables for the connection.
        url: The coordinator's HTTPS address, instead of `dsn`.
        token: The access token for `url`.
        token_file: A file that contains the token. Defaults to the environment variable FED_TOKEN_FILE.
        ca_file: A CA bundle, for a private CA or a proxy that intercepts TLS.
        insecure: Do not verify the identity of a remote coordinator.
    """
    if url is None:
        return Server(Creator(open_database(dsn, env, insecure)))
    web = Web(url, token_of(token, token_file), None if insecure else ca_file, env, insecure=insecure)
    return Server(Creator(web))


class Server:
    """A connection to a coordinator, as returned by `connect()`.

    Attributes:
        dsn: The PostgreSQL connection string. Empty over HTTPS.
    """

    def __init__(self, inner: Creator) -> None:
        self._inner = inner
        self._coordinator = inner.coordinator
        self.dsn = inner.coordinator.dsn if isinstance(inner.coordinator, Database) else ""

    def query(self, sql: str, *parameters: object) -> list[dict[str, Any]]:
        """Run an SQL statement and return its rows as a list of dicts. Not available over HTTPS.

        Args:
            sql: The statement, with `%s` for each parameter.
            *parameters: The values of the parameters.

        Raises:
            FederatedError: The statement failed.
        """
        if not isinstance(self._coordinator, Database):
            raise FederatedError("SQL queries are not available over HTTPS; call connect() with dsn instead of url")
        return self._coordinator.query(sql, *parameters)

    def islands(self, workload: str) -> Table:
        """List the Islands that can train a workload, and the reason why each of the others cannot.

        Args:
            workload: The name of the workload.
        """
        found = self._coordinator.ask("eligible_islands", workload_id=self._coordinator.workload_id(workload))
        rows = [{"host_id": row["host_id"], "ready": row["eligible"], "why_not": row["reason"]} for row in found]
        return Table(sorted(rows, key=lambda row: (not row["ready"], row["host_id"])))

    def sites(self, workload: str) -> Table:
        """List the data summaries that sites shared in `fed join`, to compare them before the first round.

        Args:
            workload: The name of the workload.
        """
        found = self._coordinator.ask("site_data", workload_id=self._coordinator.workload_id(workload))
        # These keys serve only the coordinator's planning.
        hidden = ("terms", "samples")
        return Table(
            [
                {"host_id": row["host_id"], **{key: value for key, value in row["data"].items() if key not in hidden}}
                for row in found
            ]
        )

    def publish(self, workload: str, model: Any) -> Version:
        """Upload a model as the workload's current version, and create the workload if it does not exist.

        Args:
            workload: The name of the workload.
            model: A PyTorch module, PEFT model, Hugging Face Trainer or dict of numpy arrays.
        """
        return Version(self, self._inner.publish(workload, model))

    def create(
        self,
        workload: str,
        recipe: str | None = None,
        *,
        like: str | Path | None = None,
        ignore: Sequence[str] | None = None,
        base: str | None = None,
        revision: str | None = None,
        config: Mapping[str, Any] | None = None,
        epsilon: float | None = None,
        privacy: Mapping[str, Any] | None = None,
        upload_base: bool | None = None,
        public_examples: str | Path | None = None,
        answers: Mapping[str, str] | None = None,
        **options: Any,
    ) -> Version:
        """Create a workload that uses a built-in recipe, and return its first version.

        Sites join such a workload with `fed join` and need only their data.

        Args:
            workload: The name of the workload.
            recipe: "chat", "text", "image", "table" or "regression". By default it follows from `like` and `target`.
            like: A sample file or folder, from which a table's columns, a classifier's labels or a chat model's task
                are drafted. The draft is printed and accepted, as with `fed workload create --yes`.
            ignore: Columns of the sample that the model must not use.
            base: The base model: a name on the Hugging Face Hub, or a folder. For "chat" it defaults to
                ibm-granite/granite-4.0-350m.
            revision: The branch, tag or commit of the base model on the Hub.
            config: Defaults for the config of the workload's sessions. They override the recipe's defaults.
                `{"dp_mode": "record"}` applies only to sessions that set `dp_sigma` or `epsilon_budget`.
            epsilon: Turns on record-level differential privacy, with this total over all sessions. It protects each
                row, or with the option `group` each person.
            privacy: With `epsilon`, other values for `delta`, `sampling_rate`, `steps`, `learning_rate` or `clip_norm`.
                For a chat model that writes free text and has public examples, pass `{"trains": "adapter"}`.
            upload_base: Whether to store the base model on the coordinator, as `upload_base()` does. By default, a
                public, ungated base of up to 2 GB from the Hub is stored.
            public_examples: For "chat" and "text", a file of examples on which the first version is trained. They get
                no protection, so everybody must be allowed to see them.
            answers: Answers to questions about the sample or the public examples, such as `{"encoding": "cp1252"}`.
            **options: Options of the recipe, such as `max_length=512`. For "chat", `inputs`, `target` and `system`
                declare the task, and `schema` takes the JSON Schema of its answers, as a dict. With `like`, `target`
                names the column to predict.
        """
        from ..recipes import public, recipe_class

        # Refuse the name before the sample is read.
        untrained_workload(self._coordinator, workload)
        files: dict[str, Any] = {"like": like, "ignore": ignore, "public_examples": public_examples, "answers": answers}
        # A custom recipe can have options with the names of these arguments.
        for name in files.keys() & (recipe_class(recipe).options if recipe else ()):
            if (value := files.pop(name)) is not None:
                options[name] = value
        request = WorkloadDraft(recipe or "", plain(options), base, revision, config or {}, epsilon, privacy)
        draft = draft_workload(request, **files)
        if upload_base and draft.base is None:
            raise FederatedError(NO_BASE)
        review = partial(public.read_unattended, answers=answers or {})
        new = define_workload(self._coordinator, workload, draft, review)
        version = Version(self, publish_workload(self._inner, new))
        if upload_base:
            self.upload_base(workload)
        elif upload_base is None and draft.base is not None:
            upload_by_default(self._coordinator, self._coordinator.workload_id(workload))
        return version

    def set_options(self, workload: str, **options: Any) -> list[str]:
        """Change options of a workload that has no active session, and return the sites that must consent again.

        Existing model versions keep the options that they were trained with.

        Args:
            workload: The name of the workload.
            **options: `max_length`, and for a declared task `system` and `schema`. An empty system message removes it.
        """
        return OptionChange(self._coordinator, self._coordinator.workload_id(workload), plain(options)).apply()

    def upload_base(self, workload: str, *, may_redistribute: bool = False) -> None:
        """Store a workload's base model on the coordinator, so that its sites need no other source.

        It first prints the size, the license and who can download the model. Call it again to resume an upload.

        Args:
            workload: The name of the workload.
            may_redistribute: Confirm that you may pass a gated model on to the sites.
        """
        upload = Upload(self._coordinator, self._coordinator.workload_id(workload))
        if upload.is_stored:
            return
        say(*upload.screen())
        if upload.is_gated and not may_redistribute:
            raise FederatedError(
                f'the base model is gated. If you may pass it on, call upload_base("{workload}", may_redistribute=True)'
            )
        upload.run()

    def invite(self, workload: str, island: str, *, ca: str | None = None) -> str:
        """Invite a site to a workload, and return the invitation code for `fed join`.

        The site's earlier codes for this workload are revoked.

        Args:
            workload: The name of the workload.
            island: The name that the site's Island will have.
            ca: The certificate of the coordinator's CA in PEM format, if that is a private CA.
        """
        return self.invitation(workload, island, ca=ca)["code"]

    def invitation(self, workload: str, island: str, *, ca: str | None = None) -> dict[str, str]:
        """Invite a site like `invite()`, and return a dict with the `code` and the coordinator's `url` and `ca`.

        The `url` is empty if the coordinator does not know its public address, and `ca` if no private CA is needed.

        Args:
            workload: The name of the workload.
            island: The name that the site's Island will have.
            ca: The certificate of the coordinator's CA in PEM format, if that is a private CA.
        """
        number = self._coordinator.workload_id(workload)
        # A program that turns warnings into errors gets this one while no code exists.
        if notice := invitation_notice(self._coordinator, number, island):
            warnings.warn(notice, stacklevel=2)
        invitation = create_invitation(self._coordinator, number, island, ca)
        invitation.pop("max_islands", None)
        return invitation

    def revoke_invitation(self, workload: str, island: str) -> None:
        """Revoke a site's unused invitation code.

        Args:
            workload: The name of the workload.
            island: The name of the Island that was invited.
        """
        self._coordinator.call("revoke_invitation", workload_id=self._coordinator.workload_id(workload), host_id=island)

    def remove_site(self, workload: str, island: str, *, reason: str | None = None) -> list[str]:
        """Remove a site from a workload, and return the running sessions that it has left.

        It can take part again after a new invitation, or after `readmit_site()`.

        Args:
            workload: The name of the workload.
            island: The name of the site's Island.
            reason: Why the site is removed.
        """
        removal = self._coordinator.call(
            "remove_site", workload_id=self._coordinator.workload_id(workload), host_id=island, reason=reason
        )
        return list(removal["left_sessions"] or ())

    def readmit_site(self, workload: str, island: str) -> None:
        """Let a removed site take part again with the credential that it has.

        Args:
            workload: The name of the workload.
            island: The name of the site's Island.
        """
        self._coordinator.call("readmit_site", workload_id=self._coordinator.workload_id(workload), host_id=island)

    def share(self, workload: str, creator: str | None = None, *, all_creators: bool = False) -> None:
        """Allow another creator to start sessions and validations on your workload, and so to see the sites' results.

        Args:
            workload: The name of the workload.
            creator: The name of the creator.
            all_creators: Allow all creators, instead of one.
        """
        arguments = {"creator": creator, "all_creators": all_creators}
        self._coordinator.call("share_workload", workload_id=self._coordinator.workload_id(workload), **arguments)

    def unshare(self, workload: str, creator: str | None = None, *, all_creators: bool = False) -> None:
        """Undo `share()`, and pause the sessions of the creators who lose the right.

        Args:
            workload: The name of the workload.
            creator: The name of the creator.
            all_creators: Undo `share(all_creators=True)`.
        """
        arguments = {"creator": creator, "all_creators": all_creators}
        self._coordinator.call("unshare_workload", workload_id=self._coordinator.workload_id(workload), **arguments)

    def show(self, workload: str) -> dict[str, Any]:
        """Return the facts that `fed workload show` prints: the recipe, protections, sites and who may train.

        Args:
            workload: The name of the workload.
        """
        return dict(self._coordinator.ask("workload", workload_id=self._coordinator.workload_id(workload)))

    def version(self, workload: str, number: SupportsIndex | None = None) -> Version:
        """Return a model version of a workload.

        Args:
            workload: The name of the workload.
            number: The version number. Defaults to the current version.
        """
        return Version(self, named_version(self._coordinator, workload, number))

    def version_of(self, path: str | Path) -> Version:
        """Return the model version from which a file or folder was exported.

        Args:
            path: A file or folder that `Version.save()` or `fed model export` wrote, in any export format.
        """
        return Version(self, trace_export(self._coordinator, path))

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
        """Start a session from the workload's current version, and return without waiting for it.

        Args:
            workload: The name of the workload.
            rounds: The number of rounds.
            name: The name of the session. Defaults to the name of the workload.
            held_out: `held_out(model)` evaluates each round's model on this machine, and returns a number or a dict of
                numbers. `patience` and `Run.best()` use the first metric. Higher is better, unless the metric's name
                is "mae", "mse", "rmse" or "brier", or contains "loss", "error" or "perplexity", in any case.
                A single number is named after the function.
            model: The model that is copied for `held_out`. Defaults to the one that was passed to `publish()`.
            patience: Early stopping: end the session after this many rounds without improvement.
            **config: Keys of the session's config, such as `learning_rate=0.1`.
        """
        return Run(self, self._inner.start(workload, rounds, config, Judging(held_out, model, patience), name))

    def run(
        self,
        session: str,
        *,
        held_out: Callable[[Any], Any] | None = None,
        model: Any = None,
        patience: SupportsIndex | None = None,
    ) -> Run:
        """Return an existing session.

        Args:
            session: The id of the session.
            held_out: Evaluates the session's models, as in `start()`. Stored results are reused.
            model: The model that is copied for `held_out`, as in `start()`.
            patience: Early stopping on the metric of `held_out`, as in `start()`.
        """
        return Run(self, self._inner.session(session, Judging(held_out, model, patience)))

    def runs(self) -> Table:
        """List all sessions that you may see, newest first."""
        found = self._inner.sessions()
        for row in found:
            if row.get("judgement"):
                row["judgement"] = Judgement(row["judgement"])
        return Table(found)

    def compare(self, *runs: Run) -> Table:
        """Return the evaluation metrics of several sessions side by side, with a row for each round.

        Args:
            *runs: The sessions to compare.
        """
        rows: dict[int, dict[str, Any]] = {}
        for number, run in enumerate(runs, 1):
            label = run.name if len({other.name for other in runs}) == len(runs) else f"{run.name} {number}"
            rounds = run.rounds
            metrics = [key for key in rounds.columns if key not in NOT_METRICS and not key.startswith("train_")]
            for row in rounds:
                line = rows.setdefault(row["round"], {"round": row["round"]})
                line.update({f"{label} {key}": row[key] for key in metrics if key in row})
        return Table([rows[number] for number in sorted(rows)])
