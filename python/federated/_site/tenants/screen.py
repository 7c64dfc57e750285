"""The lines of the consent screen that are about tenants."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from .members import Tenants

MOST_LISTED = 10


def listed(reasons: Mapping[str, object]) -> Iterator[str]:
    for name in list(reasons)[:MOST_LISTED]:
        yield f'    Tenant "{name:.80}": {reasons[name]}'
    if len(reasons) > MOST_LISTED:
        yield f"    and {len(reasons) - MOST_LISTED:,} more"


def overview(tenants: Tenants, count: int, examples: int, errors: Mapping[str, Exception], found: int) -> Iterator[str]:
    opted_out, tenancy = found - count - len(errors), tenants.tenancy
    others = f"{len(errors):,} skipped" + f", {opted_out:,} opted out" * bool(opted_out)
    yield f"Tenants by {tenancy.column}: {count:,} with {examples:,} examples, {others}."
    if count + len(tenants.served_elsewhere()) > tenancy.max_islands:
        yield f"Warning: your invitation is for {tenancy.max_islands:,} Islands, so some tenants cannot join."


def redaction(shares: Sequence[float]) -> str:
    return (
        f"Phrases are counted within each tenant, which leaves {min(shares):.0%} to {max(shares):.0%} of a tenant's"
        " answer tokens."
    )


def terms(tenants: Tenants) -> Iterator[str]:
    tenancy, settings = tenants.tenancy, tenants.settings
    yield "Each tenant is an Island of its own, and your terms apply to it separately:"
    yield f"    Your consent also covers future tenants, up to {tenancy.max_islands:,} at a time."
    yield f"    To opt one out, run fed leave {tenants.folder.name} --tenant ID."
    yield f"    The column {tenancy.column} is neither trained on nor sent. The coordinator sees only pseudonyms."
    context = [f"the role {tenancy.role}"] if tenancy.role else []
    context += [f"{tenancy.setting} set to its ID"] if tenancy.setting else []
    if context:
        yield f"    Each tenant's query runs with {' and '.join(context)}."
    yield "    This process sees all tenants' rows and updates, also with secure aggregation."
    if settings.spec.descriptor.generates_text and not settings.redacts and not settings.is_always_noisy:
        yield "Warning: without redaction or noise, the shared model can recite one tenant's text to another."
