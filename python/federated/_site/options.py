"""Applies the options of `fed join` to a site's settings, and refuses those that do not fit."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from .._read.sheet import MAP, VALUES
from .._read.tenants import PLACEHOLDER
from .._util.text import shell_words
from ..errors import FederatedError
from .budget import accounts
from .consent import policy
from .consent.fields import is_about_field
from .dataset import is_query
from .gate import Gate
from .settings import SHARES, Budget, Settings, Tenancy, options_of, with_options


def apply_options(settings: Settings, options: Mapping[str, Any], answers: Mapping[str, str]) -> Settings:
    """Return the settings with the given options and answers. An empty answer removes a saved one."""
    # The answers about fields wait for the workload's present schema.
    about_file = {key: text for key, text in answers.items() if not is_about_field(key, settings.spec.declaration)}
    merged = {**answers_for(settings, options.get("FILE") or settings.file), **about_file}
    merged = {key: text for key, text in merged.items() if text or key not in settings.answers or key.startswith(MAP)}
    new: Settings = replace(with_options(settings, options), answers=merged)
    new = replace(new, chose_share=new.chose_share or options.get("--share") is not None)
    given = [name for name, value in options.items() if value is not None]
    if new.tenants:
        check_tenancy(new, new.tenants, settings.tenants.column if settings.tenants else "")
    elif names := [name for name in given if name in options_of(Tenancy("", 0))]:
        raise FederatedError(
            f"{names[0]} needs an invitation for many Islands."
            " Ask an administrator of the coordinator for one: fed workload invite WORKLOAD NAME --max-islands N"
        )
    if new.spec.leaves_privacy_to_sessions or new.has_record_privacy:
        new = with_own_epsilon(new, settings.budget)
    elif names := [name for name in given if name in options_of(Budget())]:
        raise FederatedError(
            f"{names[0]} needs a workload with record-level privacy, but this one has none."
            " To decline sessions without noise, use --require noise"
        )
    for name in ("--min-class-rows", "--min-rows-per-term", "--adjust"):
        if name in given and not new.spec.descriptor.is_exact:
            raise FederatedError(f'{name} needs the recipe "regression", but the recipe is "{new.spec.recipe}"')
    check_test(new)
    check_sharing(new, options)
    check_conversations(new, options)
    if new.requires_record_noise:
        check_record_noise(new)
    return new


def answers_for(settings: Settings, file: str) -> Mapping[str, str]:
    """Return the saved answers that apply to a file. Values that were confirmed in another file are checked again."""
    if file == settings.file:
        return settings.answers
    return {key: text for key, text in settings.answers.items() if not key.startswith(VALUES)}


def with_own_epsilon(settings: Settings, saved: Budget) -> Settings:
    """Store --max-epsilon with the site. Only a new value sets the cap of all workloads, so no restart raises it."""
    budget, epsilon = settings.budget, settings.budget.max_epsilon
    if not epsilon:
        return settings
    if settings.has_record_privacy:
        budget = replace(budget, given_epsilon=epsilon)
    else:
        budget = replace(budget, session_epsilon=epsilon)
    return replace(settings, budget=saved if replace(budget, max_epsilon=None) == saved else budget)


def check_test(settings: Settings) -> None:
    if not settings.test:
        return
    if settings.tenants:
        raise FederatedError("--test cannot be used with --by: each tenant is evaluated on its own held-out rows")
    if settings.is_always_noisy:
        raise FederatedError(
            '--test cannot be used with record-level privacy, which allows no exact figures. Remove it with --test "",'
            " and test the model here with fed ask --file"
        )
    if settings.split_salt is None:
        raise FederatedError("--test cannot be used at this site, whose split cannot recognise rows in another file")


def check_record_noise(settings: Settings) -> None:
    """Refuse a requirement that no session could meet."""
    if not settings.spec.leaves_privacy_to_sessions:
        raise FederatedError(
            f'--require record-noise cannot be met: sessions cannot add it to the recipe "{settings.spec.recipe}"'
        )
    if settings.validate_only:
        raise FederatedError("--require record-noise allows no exact figures, so it needs --no-validate-only")
    if not Gate(settings, is_proposal=True).dp_sgd_unit:
        raise FederatedError(
            "--require record-noise needs --max-epsilon E here, because that noise replaces one of your safeguards"
        )


def check_conversations(settings: Settings, options: Mapping[str, Any]) -> None:
    if options.get("--redact") and not settings.spec.descriptor.can_redact:
        raise FederatedError(f'--redact needs the recipe "chat" or "text", but the recipe is "{settings.spec.recipe}"')
    given = [name for name in ("--mask", "--system", "--install", "--mask-pattern", "--keep") if options.get(name)]
    if options.get("--redact-tuning") is not None:
        given.append("--redact-tuning")
    for name in given:
        shown = "--redact-pattern" if name == "--mask-pattern" else name
        if not settings.spec.descriptor.generates_text:
            raise FederatedError(f'{shown} needs the recipe "chat", but the recipe is "{settings.spec.recipe}"')
        is_protected = settings.redacts if name == "--redact-tuning" else settings.masks
        if name not in ("--system", "--install") and not is_protected and not settings.redacts_by_default:
            raise FederatedError(f"{shown} needs redaction: add --redact yes")
    if options.get("--system") and (task := settings.spec.declaration) and task.system:
        raise FederatedError(
            "--system cannot be used, because the workload declares its own system message. Its owner can remove that"
            f" with {shell_words('fed', 'workload', 'set', settings.workload, '--option', 'system=')}"
        )
    if options.get("--redact") is False and settings.redacts:
        raise FederatedError(
            "--redact no cannot be used, because the workload requires redaction. Use --keep for exceptions"
        )
    if options.get("--mask") is False and settings.masks:
        reason = "redaction includes it" if settings.redacts else "the workload requires masking"
        raise FederatedError(f"--mask no cannot be used, because {reason}. Use --keep for exceptions")


def check_sharing(settings: Settings, options: Mapping[str, Any]) -> None:
    if settings.is_always_noisy and (options.get("--share") or options.get("--validate-only")):
        raise FederatedError(
            "--share and --validate-only cannot be used with record-level privacy, which allows no exact figures"
        )
    if settings.validate_only and settings.share is not None and "validation" not in settings.share:
        raise FederatedError('--validate-only needs "validation" in --share')
    if settings.validate_only and (options.get("--compare") or options.get("--use") == "tuned"):
        raise FederatedError("--validate-only trains nothing, so it cannot be used with --compare yes or --use tuned")


def with_default_share(settings: Settings) -> Settings:
    """Propose to share everything, unless the site has chosen. Its consent keeps what its other terms allow."""
    if settings.share is not None or settings.has_record_privacy:
        return settings
    needs_masks = "secure_aggregation" in policy.in_force(settings).get("require", ())
    return replace(settings, share=tuple(word for word in SHARES if word != "site-results" or not needs_masks))


def check_tenancy(settings: Settings, tenancy: Tenancy, saved_column: str) -> None:
    if not tenancy.column:
        raise FederatedError("the invitation is for many Islands; name the column of your tenants with --by COLUMN")
    if saved_column not in ("", tenancy.column) and accounts.tenants_have_spent(settings.workload):
        raise FederatedError(
            f'--by cannot change from "{saved_column}" to "{tenancy.column}": the tenants have spent privacy under'
            " their IDs, and new IDs would give the same rows a new budget"
        )
    if (tenancy.role or tenancy.setting) and not is_query(settings.file):
        raise FederatedError(f"--tenant-{'role' if tenancy.role else 'setting'} needs a query in a .sql file")
    if tenancy.role and PLACEHOLDER not in tenancy.role and not tenancy.setting:
        raise FederatedError(
            f'--tenant-role is "{tenancy.role}", but needs {PLACEHOLDER} for the tenant\'s ID, such as'
            f" tenant_{PLACEHOLDER}. For one role that all tenants share, add --tenant-setting"
        )
    if settings.budget.dataset:
        raise FederatedError("--dataset cannot be used with --by: each tenant is a dataset with a budget of its own")
