"""Finds the model that a site or a tenant uses, for `fed ask` and exports. Only a missing base is downloaded."""

from __future__ import annotations

import contextlib
import sys
import tempfile
from collections.abc import Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import Any

from ..._bases.fallback import with_cpu_fallback
from ..._bases.files import fetch
from ..._bases.loading import choose_device, device, load, load_for_training
from ..._use.adapters import is_chat_adapter
from ..._use.exports.formats import open_folder
from ..._use.exports.system_message import tokenizer_of, write_system
from ..._util.text import one_line, print_wrapped, warn
from ...errors import FederatedError
from ..folder import Folder, joined_folders
from ..site import Site, all_sites
from ..status import State
from ..tenants.members import find_tenant, groups_among
from .compare import Comparison, wants_tuned_model
from .evaluate import current_report, weakness
from .install import TENANT_PREFIX, form_in_use, installed, write_model


def staleness(site: Site) -> str | None:
    if site.status.state is State.LEFT:
        return f"{site.name} has left, so its model may be out of date"
    if outdated := site.status.outdated:
        return f"the model of {site.name} is out of date: {outdated}; see fed status"
    return (
        None
        if site.folder.is_attended()
        else f"{site.name} is stopped, so its model may be out of date; see fed status"
    )


def uses_tuned_model(site: Site) -> bool:
    return wants_tuned_model(site, installed(site.folder.models) or {})


def folder_in_use(site: Site, model: Mapping[str, Any]) -> Path:
    """Choose between the joint and the tuned folder of an installed model."""
    return Path(model["folder"] if wants_tuned_model(site, model) else model.get("joint", model["folder"]))


def model_in_use(workload: str) -> Path | None:
    """Return the folder of the site's model, and warn if it is doubtful. Return None if no site here has joined."""
    sites = all_sites(workload)
    for site in sorted(sites, key=lambda site: staleness(site) is not None):
        if model := installed(site.folder.models):
            choose_device(site.settings.device, is_default=True)
            if len(sites) > 1:
                print_wrapped(f"fed: using the model of {site.name}, version {model['version']}", file=sys.stderr)
            if site.settings.keeps_adapter or is_chat_adapter(Path(model["folder"])):
                site.obtain_base()
            weak = weakness(current_report(model, site.settings) or {}, model.get("previous", {}))
            for problem in filter(None, (staleness(site), weak)):
                warn(problem)
            if uses_tuned_model(site) and "joint" not in model:
                warn("the tuned model is not ready yet, so the joint model is used instead")
            return folder_in_use(site, model)
    if sites:
        raise FederatedError(
            f'this site has not received a model of "{workload}" yet; see fed status.'
            " To use the coordinator's model, add --url or --dsn"
        )
    return None


def site_of(model: Path) -> Site | None:
    """Return the site that keeps a model's folder."""
    parents = model.resolve().parents
    return next((Site(folder) for folder in joined_folders() if folder.models.resolve() in parents), None)


def tuned_model(workload: str, tenant: str | None) -> Comparison | None:
    """Return the tuning of a tenant, or else of a site, that uses its tuned model."""
    if tenant is not None:
        return tuned_tenant(workload, tenant)
    for site in filter(uses_tuned_model, all_sites(workload)):
        if "joint" not in (model := installed(site.folder.models) or {}):
            hint = f". For the joint model, add --version {model['version']}" if model else ""
            raise FederatedError(f"the tuned model of {site.name} is not ready yet; see fed status{hint}")
        return Comparison(site, site.members.known()[0], model)
    return None


def tuned_tenant(workload: str, tenant: str) -> Comparison | None:
    tenants, member = find_tenant([site.members for site in all_sites(workload)], tenant)
    site = Site(tenants.folder, tenants.settings)
    if (model := installed(site.folder.models)) is None or site.settings.use != "tuned":
        return None
    if (tuning := Comparison(site, member, model)).has_tuned:
        if problem := staleness(site):
            warn(problem)
        return None if tuning.rejection else tuning
    reason = " yet" if tenants.serves(member) else ", because it does not take part"
    warn(one_line(f'tenant "{tenant}" has no tuned model{reason}. The joint model is used'))
    return None


@contextlib.contextmanager
def tenant_model(workload: str, tenant: str, fallback: bool = False) -> Iterator[Path | None]:
    """Provide the folder of a tenant's model. That of a tuned model exists only within the block."""
    groups = groups_among([site.members for site in all_sites(workload)], "--tenant")
    is_unknown = not any(group.has_seen(group.stored_name(tenant)) for group in groups)
    if (fallback and is_unknown) or (tuning := tuned_tenant(workload, tenant)) is None:
        yield model_in_use(workload)
        return
    with written_out(tuning) as folder:
        yield folder


@contextlib.contextmanager
def written_out(tuning: Comparison) -> Iterator[Path]:
    """Provide a temporary folder with a tuned model of which the site keeps only the weights."""
    choose_device(tuning.site.settings.device, is_default=True)
    tuning.site.obtain_base()
    models = tuning.site.folder.models
    with tempfile.TemporaryDirectory(prefix=TENANT_PREFIX, dir=models) as temporary, Folder(Path(temporary)).lock():
        folder = Path(temporary, f"{Path(tuning.model['folder']).name}-tuned")
        training = tuning.model["training"]
        write_model(
            tuning.member.folder.tuned_weights, folder, None, training, form_in_use(tuning.site.settings, training)
        )
        write_system(folder, tuning.site.settings.system)
        yield folder


def models_to_compare(site: Site, folder: Path) -> Iterator[tuple[str, tuple[Any, Any]]]:
    """Open a site's base, joint and tuned language models in turn. `folder` is the one in use, or a tenant's."""
    from ..._bases.layers import language_model_class

    model = installed(site.folder.models) or {}
    joint, training = Path(model.get("joint", model["folder"])), model["training"]
    site.obtain_base()
    base, in_4bit = fetch(training["base"]), site.settings.keeps_adapter
    load_base = partial(load_for_training, load_in_4bit=True) if in_4bit else partial(load, dtype="auto")
    yield (
        "base",
        (with_cpu_fallback(device(), lambda: load_base(language_model_class(base), base)), tokenizer_of(joint)),
    )
    yield "joint", open_folder(joint)
    if folder.resolve() != joint.resolve():
        yield "tuned" if folder.name.endswith("-tuned") else folder.name, open_folder(folder)
    elif (
        not site.settings.tenants and "tuning_rounds" in (own := Comparison(site, site.members.known()[0], model)).state
    ):
        with written_out(own) as tuned:
            yield "tuned", open_folder(tuned)
