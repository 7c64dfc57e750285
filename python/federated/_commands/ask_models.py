"""Finds the models that fed ask is to use, on this machine or at the coordinator, and opens their predictors."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any

from .._client.stored_versions import StoredVersion, find_version, named_version
from .._site.model.install import installed
from .._site.model.loading import is_weights_file, load_folder, local_model, name_clash, prompt_reader, saved_model
from .._site.model.lookup import models_to_compare, site_of
from .._site.site import all_sites, readable_sites
from .._use.exports.formats import BASE_FILE, open_base_of, open_folder
from .._use.origins import origin_of
from .._use.predictors.chat import GenerativePredictor
from .._use.predictors.loading import AnyPredictor, classifier_of
from .._use.scorecards.scorecard import BASE
from .._use.training_file import training_of
from .._util.text import one_line, print_wrapped, warn
from .._workload.training import TrainingSpec
from ..errors import FederatedError, with_exit_code
from .connection import CONNECTION, connection_options, coordinator_of, settings_of
from .options import given_options, warn_ignored


@dataclass
class Models:
    """Holds the asked model and those to compare it with: either a folder, or versions by name."""

    args: argparse.Namespace
    # The definition of the asked model's workload.
    training: dict[str, Any]
    folder: Path | None = None
    versions: dict[str, StoredVersion] = field(default_factory=dict)

    @cached_property
    def spec(self) -> TrainingSpec:
        return TrainingSpec.parse(self.training)

    @cached_property
    def site_answers(self) -> Mapping[str, str]:
        return site.settings.answers if self.folder and (site := site_of(self.folder)) else {}

    def predictors(self) -> Iterator[tuple[str, AnyPredictor]]:
        """Yield each model's name and predictor. A language model can be used only until the next one is opened."""
        recipe = self.spec.descriptor
        if recipe.is_tabular or recipe.uses_ngrams:
            yield from self.predictors_without_base().items()
            return
        if self.args.compare == BASE and recipe.has_head:
            raise FederatedError("the base model is not a classifier, so --compare needs a version number")
        for name, training, opened in self.networks():
            if recipe.has_predictor:
                yield name, classifier_of(training, *opened)
            else:
                yield name, (predictor := self.chat_predictor(training, *opened))
                # Two models may need too much memory.
                predictor.unload()
            del opened

    def predictors_without_base(self) -> dict[str, AnyPredictor]:
        if self.args.compare == BASE:
            raise FederatedError(f'"{self.args.workload}" has no base model, so --compare needs a version number')
        if self.folder is not None:
            return {self.folder.resolve().name: load_folder(self.folder)}
        return {name: version.predictor() for name, version in self.versions.items()}

    def networks(self) -> Iterator[tuple[str, dict[str, Any], tuple[Any, Any]]]:
        """Open each model with its tokenizer. An earlier version may have been trained with another definition."""
        compare, base = self.args.compare, self.args.base
        if self.folder is None:
            for name, version in self.versions.items():
                yield name, version.training, version.open_as_trained(base)
            if compare == BASE:
                yield BASE, self.training, next(iter(self.versions.values())).open_as_trained(base, trained=False)
        elif compare and (site := site_of(self.folder)):
            for name, opened in models_to_compare(site, self.folder):
                yield name, self.training, opened
                del opened
        elif compare:
            yield BASE, self.training, open_base_of(self.folder)
            yield "federated", self.training, open_folder(self.folder)
        else:
            yield self.folder.resolve().name, self.training, open_folder(self.folder)

    def chat_predictor(self, training: dict[str, Any], net: Any, tokenizer: Any) -> GenerativePredictor:
        if not net.can_generate():
            warn_ignored(self.args, "on a classifier", "--max-new-tokens")
        predictor = GenerativePredictor(training, net, tokenizer, prompt_reader(training, self.folder))
        if self.args.system is not None and not predictor.answerer.chats:
            raise FederatedError("--system needs a chat model")
        predictor.freeze()
        return predictor


@contextmanager
def find_models(args: argparse.Namespace) -> Iterator[Models]:
    """Provide the models that the arguments name. A folder may exist only within the block."""
    with model_folder(args) as folder:
        if folder is not None:
            check_folder(args, folder)
            yield Models(args, training_of(folder), folder)
        else:
            asked = version_of(args)
            versions = {f"version {one.number}": one for one in (asked, compared_version(args, asked)) if one}
            yield Models(args, asked.training, versions=versions)


@contextmanager
def model_folder(args: argparse.Namespace) -> Iterator[Path | None]:
    """Provide the model on this machine, or None if the coordinator's is meant."""
    path = Path(args.workload)
    is_saved = args.record and (is_weights_file(path) or saved_model(path))
    if is_saved and origin_of(saved_model(path) or path).get("workload") != args.workload:
        raise FederatedError(f'--record needs the name of a workload, but "{args.workload}" is a saved model')
    if args.dsn or args.url or args.record:
        yield None
        return
    if needs_login(args):
        print_wrapped("fed: the model comes from the coordinator, with your login", file=sys.stderr)
        yield None
        return
    if not args.tenant and (problem := name_clash(args.workload)):
        warn(problem)
    with local_model(args.workload, args.tenant, args.fallback) as folder:
        yield folder


def needs_login(args: argparse.Namespace) -> bool:
    """Return whether a site on this machine lacks the version, and the user has a login that has it."""
    if args.tenant is not None or saved_model(Path(args.workload)) or not (sites := all_sites(args.workload)):
        return False
    names_version = args.version is not None or args.compare not in (None, BASE)
    if not names_version and any(installed(site.folder.models) for site in sites):
        return False
    try:
        # Without a login, libpq would connect to any database on this machine.
        if settings_of(connection_options(args))["source"] == "libpq's defaults":
            return False
        current = named_version(coordinator_of(args), args.workload)
    except FederatedError as error:
        warn(f"could not get the model with your login: {error}")
        return False
    # An untrained model must not stand in for the result that the site is waiting for.
    return names_version or current.number > 1


def check_folder(args: argparse.Namespace, folder: Path) -> None:
    """Refuse the options that need other versions than the folder's, and say if its model is a tuned one."""
    site = site_of(folder) if args.compare == BASE else None
    has_base = site.settings.spec.descriptor.generates_text if site else (folder / BASE_FILE).exists()
    if given_options(args, "--version") or (args.compare and not (args.compare == BASE and has_base)):
        remedy = "To get another version from the coordinator, add --url or --dsn"
        if site and not has_base:
            remedy = "It has no base model, so --compare needs a version number, and a login, --url or --dsn"
        if (folder / "comparison.json").exists():
            remedy = f"The simulation's comparison with other models is in {folder / 'report.html'}"
        raise FederatedError(f"{folder} has only one model version. {remedy}")
    if not args.compare and folder.name.endswith("-tuned") and (owner := site_of(folder)):
        print_wrapped(one_line(f"fed: this model is tuned on the data of {args.tenant or owner.name}"), file=sys.stderr)
    warn_ignored(args, f"on the model in {folder}", "--base", *CONNECTION)


def version_of(args: argparse.Namespace) -> StoredVersion:
    try:
        coordinator = coordinator_of(args)
    except FederatedError as error:
        if args.dsn or args.url or args.record:
            raise
        message = f'"{args.workload}" is not a model folder, and looking it up on the coordinator failed: {error}'
        if joined := sorted({site.settings.workload for site in readable_sites()}):
            message = f'there is no model "{args.workload}" here; this machine has joined {", ".join(joined)}'
        raise with_exit_code(message, error.exit_code) from None
    return named_version(coordinator, args.workload, args.version)


def compared_version(args: argparse.Namespace, asked: StoredVersion) -> StoredVersion | None:
    if args.compare in (None, BASE):
        return None
    if not args.compare.isdecimal():
        raise FederatedError(f'--compare is "{args.compare}", but must be a version number or "{BASE}"')
    if int(args.compare) == asked.number:
        warn(f"--compare {args.compare} names the version that is asked, so nothing is compared")
    return find_version(asked.coordinator, asked.facts["workload_id"], int(args.compare))
