"""fed model export --as FORMAT: a model in the format that another program takes."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from .._bases.loading import DEVICES, choose_device, device
from .._client.stored_versions import StoredVersion, named_version
from .._site.model.install import export_tuned, site_answers
from .._site.model.loading import load_folder, local_model, name_clash
from .._site.model.lookup import tuned_model
from .._site.site import Site, all_sites
from .._site.status import State
from .._use.exports.formats import FORMS
from .._use.exports.ollama import model_name
from .._use.exports.sql.script import TITLE, default_name, sql_script
from .._use.exports.system_message import write_system
from .._use.predictors.table import SITE_ANSWERS, TablePredictor
from .._use.training_file import training_of, write_training
from .._util.text import print_wrapped, shell_words, warn
from .._workload.training import TrainingSpec, descriptor_of
from ..errors import FederatedError
from ..recipes import TABULAR
from .answer_files import STREAM
from .connection import CONNECTION, add_answers, add_maps, answers_of, coordinator_of, parser, print_json
from .options import given_options

NEXT = {
    "peft": "load it on top of its base model with PeftModel.from_pretrained()",
    "merged": "load it with from_pretrained(), like any other transformers model",
    "ollama": "next: ollama create {name} -f {folder}/Modelfile && ollama run {name}",
    "table": "next: fed ask {folder} --file NEW.csv",
    "sql": "next: psql -v ON_ERROR_STOP=1 -f {folder} DATABASE, then SELECT r.* FROM your_table t, {name}(t) r",
}
TUNED = "this model has no privacy guarantee; do not share it. For the joint model, add --version {version}"


def joint_version(args: argparse.Namespace, stack: ExitStack) -> StoredVersion:
    """Try the user's own connection first, because a creator may read more than an Island on the same machine."""
    try:
        return named_version(coordinator_of(args), args.workload, args.version)
    except FederatedError:
        joined = all_sites(args.workload)
        if not joined or given_options(args, *CONNECTION):
            raise
    site = min(joined, key=lambda site: site.status.state is State.LEFT)
    site.connection.save_ca_bundle()
    stack.enter_context(site.members.acting(coordinator := site.connection.open()))
    return named_version(coordinator, args.workload, args.version)


def include_site_answers(args: argparse.Namespace, sites: Sequence[Site]) -> None:
    """Add the maps or the system message of the site at which a model is exported."""
    folder = Path(args.folder)
    if len(messages := {site.settings.system for site in sites}) > 1:
        warn(
            f"the sites {', '.join(site.name for site in sites)} have different system messages, so the export has none"
        )
    elif messages:
        write_system(folder, messages.pop())
    if sites and descriptor_of(training := training_of(folder)).is_tabular:
        write_training(folder, {**training, SITE_ANSWERS: shared_answers(training, sites)})


def shared_answers(training: Mapping[str, Any], sites: Sequence[Site]) -> dict[str, str]:
    first, *others = [site_answers(training, site.settings) for site in sites] or [{}]
    if all(other == first for other in others):
        return first
    warn(f"the sites {', '.join(site.name for site in sites)} have different maps, so the export includes none")
    return {}


def local_sites(args: argparse.Namespace) -> list[Site]:
    """Return the sites whose maps apply. With --dsn or --url the model is the coordinator's, as for fed ask."""
    return [] if args.dsn or args.url else all_sites(args.workload)


def export_folder(args: argparse.Namespace, is_remote: bool) -> tuple[str, str]:
    """Write the folder, and return the model's name and what to do next."""
    if is_remote or (tuning := tuned_model(args.workload, args.tenant)) is None:
        with ExitStack() as stack:
            version = joint_version(args, stack)
            version.save(args.folder, args.form, args.base)
            training, name = version.training, f"version {version.number} of {args.workload}"
        include_site_answers(args, local_sites(args))
    else:
        model, member = tuning.model, tuning.member
        if args.base is None:
            tuning.site.obtain_base()
        export_tuned(member.folder.tuned_weights, model, Path(args.folder), args.form, args.base)
        include_site_answers(args, [tuning.site])
        training, name = model["training"], f"version {model['version']} of {args.workload}, tuned at {member.host_id},"
        warn(TUNED.format(**model))
    advice = NEXT["table" if descriptor_of(training).has_no_base else args.form]
    return name, advice.format(folder=shell_words(args.folder), name=model_name(args.workload))


def table_model(args: argparse.Namespace, is_remote: bool) -> TablePredictor:
    """Return the model that this machine uses, or else the coordinator's."""
    if not is_remote and args.tenant is None and (problem := name_clash(args.workload)):
        # A site's script would load the wrong model into its database, with nobody there to read a warning.
        if all_sites(args.workload):
            raise FederatedError(problem)
        warn(problem)
    with ExitStack() as stack:
        folder = None if is_remote else stack.enter_context(local_model(args.workload, args.tenant))
        training = training_of(folder) if folder else (version := joint_version(args, stack)).training
        if not (spec := TrainingSpec.parse(training)).descriptor.is_tabular:
            used = f'the recipe "{spec.recipe}"' if spec.recipe else "no recipe"
            raise FederatedError(f'--as sql needs the recipe {" or ".join(TABULAR)}, but "{args.workload}" uses {used}')
        predictor = load_folder(folder) if folder else version.predictor()
    assert isinstance(predictor, TablePredictor)
    if not folder:
        predictor.site_answers = shared_answers(training, local_sites(args))
    elif not predictor.origin:
        raise FederatedError(f'"{folder}" does not record its workload and version; export it with --version')
    return predictor


def export_function(args: argparse.Namespace, is_remote: bool) -> tuple[str, str]:
    """Write the SQL file, and return the model's name and what to do next."""
    predictor, file = table_model(args, is_remote), Path(args.folder)
    origin = predictor.origin
    if args.tenant is not None:
        if args.name is None and args.schema is None:
            raise FederatedError("--tenant needs --name or --schema, so that the tenant gets a function of its own")
        origin["tenant"] = args.tenant
    name = default_name(origin["workload"]) if args.name is None else args.name
    script = sql_script(predictor, name, args.schema, answers_of(args)).encode()
    if origin["digest"] == "tuned":
        warn("this model has no privacy guarantee, and every role in the database will be able to read its weights")
    # A site's query is an SQL file too, and may well be named after the workload.
    if file.is_file() and file.read_bytes()[: len(TITLE)] not in (b"", TITLE.encode()):
        raise FederatedError(f'"{file}" exists and is not an earlier export; choose another name')
    if file == STREAM:
        sys.stdout.buffer.write(script)
    else:
        file.write_bytes(script)
    advice = NEXT["sql"].format(folder=shell_words(args.folder), name=".".join(filter(None, (args.schema, name))))
    return "version {version} of {workload}".format(**origin), advice


def command(arguments: list[str]) -> int:
    cli = parser("model export", "Exports a model version as a folder that other programs can load, or as SQL.")
    add, formats = cli.add_argument, [*FORMS, "sql"]
    add("workload", metavar="WORKLOAD")
    add("folder", metavar="DIR", help="with --as sql: a file, or - for standard output")
    add("--as", dest="form", metavar="FORMAT", choices=formats, required=True, help=", ".join(formats))
    add("--version", type=int, metavar="N", help="version to export (default: the current one)")
    add("--base", metavar="MODEL", help="the base model, if the workload does not specify one")
    add("--tenant", metavar="ID", help="export the model that is tuned on this tenant's data")
    add("--device", choices=DEVICES, metavar="DEVICE", help="auto, cpu, cuda or mps; merging always uses the CPU")
    sql = cli.add_argument_group("With --as sql")
    sql.add_argument("--name", help="name of the function (default: WORKLOAD_predict)")
    sql.add_argument("--schema", help="its schema (default: the first in the search path)")
    add_answers(sql)
    add_maps(sql, "replace values of a column, such as smoker:Y=yes")
    args = cli.parse_args(arguments)
    if (remote := given_options(args, "--version", *CONNECTION)) and args.tenant is not None:
        cli.error(f"--tenant cannot be used with {remote[0]}, because a tuned model exists only at its site")
    is_sql = args.form == "sql"
    if unused := given_options(
        args, *(["--base", "--device"] if is_sql else ["--name", "--schema", "--answer", "--map"])
    ):
        cli.error(f"{unused[0]} cannot be used with --as {args.form}")
    if (is_piped := is_sql and Path(args.folder) == STREAM) and args.json:
        cli.error("--json needs a file name, because the SQL would go to standard output too")
    if args.device:
        choose_device(args.device)
        # This refuses a device that the machine lacks.
        device()
    name, advice = (export_function if is_sql else export_folder)(args, bool(remote))
    if is_piped:
        return 0
    message = f"{name} was exported to {args.folder}"
    if args.json:
        # The same keys as without --as.
        now = datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        print_json(time=now, level="info", event="exported", message=message)
    else:
        print_wrapped(message, advice)
    return 0
