"""Makes a site's terms from its stored settings and the options of `fed join`. It reads none of the site's data."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from ..._bases.files import with_other_files
from ...errors import FederatedError
from .. import runner
from ..budget import caps
from ..consent import fields, policy
from ..consent.changes import is_replaced, workload_change
from ..options import apply_options, with_default_share
from ..settings import SECURE_AGGREGATION, Settings
from ..site import Site
from .request import Request


def terms_of(site: Site, request: Request) -> Settings:
    """Return the site's settings with the request's options and the defaults, or refuse those that do not fit."""
    terms = fields.with_answers(apply_options(site.settings, request.options, request.answers), request.answers)
    may_lower_cap = request.is_invited or request.seeks_changes
    terms = caps.with_lowered_cap(Site(site.folder, terms), request.options.get("--max-epsilon"), may_lower_cap)
    if terms.could_learn_expected_words and (request.is_invited or request.seeks_changes):
        terms = replace(terms, learns_expected_words=True)
    required = request.options.get("--require")
    # Only --require none opts out. Another --require replaces the list, but must not drop a protection unnoticed.
    if required or (required is None and request.is_invited):
        terms = with_workload_protection(terms)
    if request.is_invited or terms.validate_only:
        terms = with_default_share(terms)
    policy.refuse_forbidden(terms.training, terms.policy)
    return terms


def with_workload_protection(terms: Settings) -> Settings:
    """Require secure aggregation if the workload promises it, so that the site need not trust the coordinator."""
    if not terms.promises_secure_aggregation:
        return terms
    required = tuple(sorted({*terms.bounds.require, SECURE_AGGREGATION}))
    return replace(terms, bounds=replace(terms.bounds, require=required))


def following_workload(site: Site, workload: Mapping[str, Any]) -> Site:
    """Return the unsaved site with the workload's present definition, or refuse one that it cannot follow."""
    stored = site.settings
    if (change := workload_change(stored, workload)) is None:
        training = with_other_files(dict(stored.training), workload["training"] or {})
        return Site(site.folder, replace(stored, training=training))
    if is_replaced(stored, workload) or not workload["training"]:
        raise FederatedError(f"{change}. Ask for a new invitation, or run fed leave {site.name}")
    changed = Site(site.folder, stored.with_training(workload["training"]))
    if changed.settings.closed_reason:
        raise runner.Closed(changed)
    return changed
