"""Issues the administrator's tokens that the dashboard's links carry, without letting them pile up."""

from __future__ import annotations

import base64
import json
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import psycopg

from .trial import TrialCoordinator

LASTING, TEMPORARY = "token", "temporary-token"


def write_secret(file: Path, text: str) -> None:
    file.touch(0o600)
    file.write_text(f"{text}\n")


def token_id(file: Path) -> str | None:
    with suppress(OSError, ValueError, LookupError):
        return str(json.loads(base64.urlsafe_b64decode(file.read_text().split(".")[1] + "=="))["jti"])
    return None


def is_valid(trial: TrialCoordinator, file: Path, days: int = 0) -> bool:
    """Return whether the token in a file is still accepted in so many days."""
    query = """SELECT FROM federated.tokens t
               WHERE jti::text = %s AND revoked_at IS NULL AND expires_at > now() + %s * interval '1 day'"""
    with trial.connect() as admin:
        return bool(admin.execute(query, [token_id(file), days]).rowcount)


def issue(trial: TrialCoordinator, file: Path) -> str:
    # The file is written first, so that no crash leaves a token that the next start does not know.
    with trial.connect() as admin, admin.transaction():
        ((token,),) = admin.execute("SELECT federated_issue_token(%s, 'admin')", [trial.user])
        write_secret(file, token)
    return str(token)


def lasting_token(trial: TrialCoordinator) -> str:
    """Return the token of an earlier start, unless it is about to expire. It may have been saved with fed login."""
    file = trial.directory / LASTING
    return file.read_text().strip() if is_valid(trial, file, days=15) else issue(trial, file)


def end_temporary_token(trial: TrialCoordinator) -> None:
    """Revoke the temporary token. Every start does so too, in case the last process was killed."""
    if (file := trial.directory / TEMPORARY).exists():
        with trial.connect() as admin:
            query = "SELECT federated_revoke_token(jti) FROM federated.tokens WHERE jti::text = %s"
            admin.execute(query, [token_id(file)])
        file.unlink()


@contextmanager
def temporary_token(trial: TrialCoordinator) -> Iterator[str]:
    """Provide a token that ends with the context. Afterwards anybody could listen on the port of its link."""
    try:
        yield issue(trial, trial.directory / TEMPORARY)
    finally:
        with suppress(psycopg.OperationalError):
            end_temporary_token(trial)
