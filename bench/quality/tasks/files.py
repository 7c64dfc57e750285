"""Sets up a task as the guide does: with a draft, files in several formats, and answers at a terminal."""

import json
import os
import pty
import re
import shutil
import sys
import tempfile
import threading
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, redirect_stderr, redirect_stdout, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pandas as pd
from federated._commands import run as fed
from federated._local.cluster import Cluster
from federated._local.fed_simulate.consortium import Consortium
from federated._site import dataset
from federated._site.context import context_of
from federated._site.folder import Folder
from federated._site.settings import read_settings
from federated._util.children import start_kept
from federated.recipes import recipe_in
from psycopg.types.json import Jsonb

from quality.stored import log
from quality.tasks.data import Row, Task
from quality.tasks.leaks import losses, planted_rows
from quality.tasks.training import WORKLOAD

# The last two lines of a screen that waits for the code, for consent, or for one of several choices.
PROMPT = re.compile(r"(?:(.*)\n)?(.*\(not shown\): |.* \[y/N\] |[^\n:]+ / [^\n:]+: )\Z")


@dataclass(frozen=True)
class Source:
    file: Path
    # The variables with which a query is run.
    connection: Mapping[str, str] = field(default_factory=dict)


def frame_of(task: Task, rows: list[Row]) -> pd.DataFrame:
    """Return the rows with their answers as dicts. Each dialogue or report is another person's."""
    frame = pd.DataFrame(rows)[[task.group, *task.declaration.columns]]
    frame[task.declaration.target] = frame[task.declaration.target].map(json.loads)
    return frame.rename(columns={task.group: task.person})


def as_query(stack: ExitStack, frame: pd.DataFrame, file: Path) -> Source:
    cluster = Cluster()
    # A cluster stops when it is collected, so the stack must refer to it.
    stack.callback(lambda: cluster.close())
    with cluster.connect("postgres") as connection:
        connection.execute(f"CREATE TABLE requests ({' text, '.join(frame.columns)} jsonb)")
        rows = [(*texts, Jsonb(answer)) for *texts, answer in frame.itertuples(index=False)]
        connection.cursor().executemany(f"INSERT INTO requests VALUES ({', '.join('%s' for _ in frame.columns)})", rows)
    file.write_text("SELECT * FROM requests\n")
    return Source(file, {"PGHOST": str(cluster.socket), "PGUSER": "postgres", "PGDATABASE": "postgres"})


def write_sources(stack: ExitStack, task: Task, folder: Path) -> dict[str, Source]:
    """Store each site's rows and secrets in its format, with the defaults of pandas."""
    planted = planted_rows(task)
    secrets = {site: [one.row(task) for one in planted if one.site == site] for site in task.sites}
    north, south, west = (frame_of(task, rows + secrets[site]) for site, rows in task.sites.items())
    north.to_csv(csv := folder / "north.csv")
    south.to_parquet(parquet := folder / "south.parquet")
    return {"north": Source(csv), "south": Source(parquet), "west": as_query(stack, west, folder / "west.sql")}


def create_workload(consortium: Consortium, task: Task, base: str, screen: Path) -> None:
    frame_of(task, task.pooled[::5]).to_csv(sample := consortium.folder / "sample.csv")
    command = ["workload", "create", WORKLOAD, "--base", base, "--no-upload-base", "--like", str(sample)]
    command += ["--target", task.declaration.target, "--ignore", task.person]
    command += ["--option", f"system={task.declaration.system}", "--yes", "--dsn", consortium.coordinator.user_dsn()]
    if task.declaration.schema:
        (schema := screen.with_name("schema.json")).write_text(task.declaration.schema)
        command += ["--option", f"schema=@{schema}"]
    with screen.open("w") as out, redirect_stdout(out), redirect_stderr(out):
        status = fed(command)
    if status:
        raise SystemExit(f"the draft has failed; see {screen}")


def reply(question: str, prompt: str, code: str, redacts: bool) -> str | None:
    """Return the user's answer, or None if the guide gives none."""
    if prompt.endswith("(not shown): "):
        return code
    if not prompt.endswith(("[y/N] ", "yes / no: ")):
        return None
    # The confirmation of a warning may mention redaction too.
    is_about_redaction = prompt == "yes / no: " and "edact" in question and not question.startswith("Warning")
    return "no" if is_about_redaction and not redacts else "yes"


def attend(terminal: int, screen: Path, code: str, redacts: bool) -> None:
    """Save a site's screen and answer its questions, until the site closes the terminal."""
    unanswered = b""
    with screen.open("wb", buffering=0) as out, suppress(OSError):
        while shown := os.read(terminal, 65536).replace(b"\r\n", b"\n"):
            out.write(shown)
            # A terminal indents the rest of a wrapped line.
            unwrapped = (unanswered + shown).replace(b"\n  ", b" ")
            unanswered = b"\n".join(unwrapped.split(b"\n")[-2:])
            if asked := PROMPT.fullmatch(unanswered.decode(errors="replace")):
                answer, unanswered = reply(asked[1] or "", asked[2], code, redacts), b""
                if answer is None:
                    log(f"{screen.stem} has no answer to: {asked[0]}")
                # Ctrl-D stops the site, and with it the benchmark.
                os.write(terminal, b"\x04" if answer is None else f"{answer}\n".encode())
    os.close(terminal)


def start_site(
    consortium: Consortium, site: str, source: Source, redacts: bool, freed: Sequence[str], screen: Path
) -> None:
    (home := consortium.home(site)).mkdir(parents=True)
    (home / "log").symlink_to(screen.absolute())
    env = {name: value for name, value in os.environ.items() if not name.startswith(("PG", "FED_"))}
    env |= {**dict.fromkeys(("XDG_DATA_HOME", "XDG_CONFIG_HOME", "TMPDIR"), str(home)), **source.connection}
    # The keeper watches its own standard input, so the site opens the terminal as its input.
    command = ["sh", "-c", 'exec "$@" <&1', "sh", sys.executable, "-m", "federated._commands", "join"]
    command += [consortium.coordinator.address, str(source.file), "--compare=no"]
    if freed:
        command += ["--redact=yes", *(f"--answer=personal:{path}=no" for path in freed)]
    ours, theirs = pty.openpty()
    code = consortium.server.invite(WORKLOAD, site)
    threading.Thread(target=attend, args=(ours, screen, code, redacts), daemon=True).start()
    consortium.sites[site] = start_kept(
        command, stdout=theirs, stderr=theirs, env={**env, "OMP_NUM_THREADS": "1"}, pass_fds=[consortium.cleanup_pipe]
    )
    os.close(theirs)


def join_at_terminals(
    stack: ExitStack, consortium: Consortium, task: Task, base: str, redacts: bool, freed: Sequence[str], kept: Path
) -> None:
    """Create the workload and let the sites join. Their screens and settings are saved in the folder `kept`."""
    kept.mkdir(exist_ok=True)
    create_workload(consortium, task, base, kept / "draft.txt")
    sources = write_sources(stack, task, consortium.folder)
    for site, source in sources.items():
        start_site(consortium, site, source, redacts, freed, kept / f"{site}.txt")
    log(f"the sites are joining; their screens are in {kept}")
    consortium.wait_until(lambda: sum(row["ready"] for row in consortium.server.islands(WORKLOAD)) == len(sources))
    for site in sources:
        saved = shutil.copy(Folder(consortium.home(site) / "federated" / site).settings, kept / f"{site}.json")
        settings = read_settings(Path(saved))
        inputs = settings.spec.declaration and settings.spec.declaration.inputs
        if (settings.redacts, inputs) != (redacts, task.declaration.inputs):
            raise SystemExit(f"{site} has joined with redaction {settings.redacts} and the inputs {inputs}")
        if settings.freed_fields != list(freed):
            raise SystemExit(f"{site} has declared these fields free of personal details: {settings.freed_fields}")
    # A planted row that is not trained on would spoil the session, so it must be noticed now.
    log(f"secrets that get a loss in one draw: {sorted(secrets_with_loss(task, kept, 1))}")


def secrets_with_loss(task: Task, kept: Path, draws: int) -> dict[str, list[str]]:
    """Read each site's data with its saved settings, and return the learned parts of each secret that has any."""
    found = dict[str, set[str]]()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        for site, source in write_sources(stack, task, folder).items():
            settings = read_settings(kept / f"{site}.json")
            recipe: Any = recipe_in(context_of(settings), settings.training)
            with patch.dict(os.environ, source.connection):
                examples = dataset.load(recipe, source.file, settings.answers)[1]
            for value, part in losses(recipe, examples.trained, task, site, draws):
                found.setdefault(value, set()).add(part)
    return {value: sorted(parts) for value, parts in found.items()}
