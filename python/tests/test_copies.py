"""A file with copies of a user's rows is no more readable than their source."""

import errno
import io
import os
import stat
import struct
from pathlib import Path

import pandas as pd
import pytest
from table_models import ROW, saved_model
from test_documents import ngram_recipe

from federated._commands import run as fed
from federated._island.models import adapt
from federated._read.copies import restrict_copy
from federated._use.training_file import write_training
from federated.errors import FederatedError

COPY, ROWS = Path("copy.csv"), pd.DataFrame([ROW]).to_csv(index=False)


@pytest.fixture(autouse=True)
def usual_umask(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    before = os.umask(0o022)
    yield
    os.umask(before)


def file_with(mode, name="rows.csv", text=ROWS):
    (path := Path(name)).parent.mkdir(exist_ok=True)
    path.write_text(text)
    path.chmod(mode)
    return path


def mode_of(path):
    return stat.S_IMODE(os.stat(path).st_mode)


def copied(*sources, copy=COPY):
    restrict_copy(copy, sources)
    copy.write_text(ROWS)
    return mode_of(copy)


def refuse(*_, **__):
    raise PermissionError(errno.EPERM, "Operation not permitted")


@pytest.mark.parametrize(
    ("source", "umask", "expected"),
    [
        (0o644, 0o022, 0o644),
        (0o444, 0o002, 0o664),
        (0o644, 0o077, 0o600),
        (0o640, 0o022, 0o640),
        (0o640, 0o077, 0o600),
        (0o604, 0o022, 0o600),
        (0o400, 0o022, 0o600),
    ],
)
def test_a_new_copy_follows_its_source_and_the_umask(source, umask, expected, capsys):
    os.umask(umask)
    assert copied(file_with(source)) == expected and not capsys.readouterr().err


@pytest.mark.parametrize(("existing", "expected"), [(0o666, 0o660), (0o600, 0o600)])
def test_an_existing_copy_only_loses_permissions(existing, expected, capsys):
    Path("link.csv").symlink_to(file_with(existing, COPY))
    assert copied(file_with(0o640), copy=Path("link.csv")) == expected
    assert ("now has mode 0660" in capsys.readouterr().err) == (existing != expected)


@pytest.mark.parametrize("is_member", [True, False])
def test_only_the_group_of_the_source_may_read(is_member, monkeypatch):
    source = file_with(0o640)
    groups = {os.getegid() + 1} if os.geteuid() == 0 else set(os.getgroups()) - {os.getegid()}
    if not groups:
        pytest.skip("needs a second group")
    os.chown(source, -1, group := groups.pop())
    assert copied(source, file_with(0o640, "other.csv"), copy=Path("of both.csv")) == 0o600
    if not is_member:
        monkeypatch.setattr(os, "chown", refuse)
    assert (copied(source), COPY.stat().st_gid) == ((0o640, group) if is_member else (0o600, os.getegid()))


def test_a_closed_folder_counts_unless_it_also_holds_the_copy():
    Path("link.csv").symlink_to(source := file_with(0o644, "closed/rows.csv"))
    source.parent.chmod(0o700)
    assert copied(Path("link.csv")) == 0o600 and copied(source, copy=Path("closed/copy.csv")) == 0o644


def test_a_folder_is_as_readable_as_its_most_private_file():
    assert copied(file_with(0o644, "letters/a.txt").parent) == 0o644
    assert copied(file_with(0o600, "letters/b.txt").parent) == 0o600


def test_a_new_folder_can_be_entered_by_the_group_of_its_source():
    restrict_copy(Path("results/first"), [file_with(0o640)], is_folder=True)
    assert mode_of("results/first") == 0o750


def give_acl(path, name, user, group, others):
    """Set an ACL that names one further user."""
    entries = [(1, 6, -1), (2, user, 12345), (4, group, -1), (16, 4, -1), (32, others, -1)]
    try:
        os.setxattr(path, name, struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries))
    except OSError:
        pytest.skip("needs a file system with ACLs")


@pytest.mark.parametrize(("entries", "expected"), [((4, 4, 4), 0o644), ((0, 4, 4), 0o600), ((4, 0, 0), 0o600)])
def test_the_acl_of_a_source_is_not_mistaken_for_its_mode(entries, expected):
    give_acl(source := file_with(0o644), "system.posix_acl_access", *entries)
    assert copied(source) == expected


def test_an_inherited_acl_admits_nobody():
    source = file_with(0o640)
    give_acl(".", "system.posix_acl_default", 4, 4, 0)
    assert copied(source) == 0o600


def test_a_mode_that_cannot_be_changed_is_reported(monkeypatch, capsys):
    source, _ = file_with(0o600), file_with(0o666, COPY)
    monkeypatch.setattr(Path, "chmod", refuse)
    assert copied(source) == 0o666 and "keeps no permissions" in capsys.readouterr().err
    monkeypatch.setattr(os, "geteuid", lambda: COPY.stat().st_uid + 1)
    with pytest.raises(FederatedError, match="belongs to another user"):
        restrict_copy(COPY, [source])


def test_a_query_is_private_and_a_pipe_is_left_alone():
    query = file_with(0o644, "rows.sql", "SELECT 1")
    assert copied(query) == 0o600
    os.mkfifo("pipe")
    restrict_copy(Path("pipe"), [query])
    assert mode_of("pipe") == 0o644


@pytest.mark.parametrize("suffix", ["csv", "jsonl", "xlsx", "parquet"])
def test_answers_follow_their_input(suffix, monkeypatch):
    model, out = str(saved_model(Path("model"))), Path(f"answers.{suffix}")
    for mode in (0o644, 0o640):
        assert fed(["ask", model, f"--file={file_with(mode)}", f"--out={out}"]) == 0
        assert mode_of(out) == mode and out.stat().st_size
    out.unlink()
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(ROWS.encode())))
    assert fed(["ask", model, "--file=-", f"--out={out}"]) == 0 and mode_of(out) == 0o600


def test_answers_follow_the_documents_that_a_table_lists():
    recipe, model = ngram_recipe(), Path("model")
    model.mkdir()
    adapt(recipe.build()).save(model / "model.safetensors")
    write_training(model, recipe.training)
    table = file_with(0o644, text="path\nletter.txt\nabsent.txt\n")
    for mode in (0o644, 0o600):
        file_with(mode, "letter.txt", "A cough.")
        assert fed(["ask", "model/", f"--file={table}"]) == 0 and mode_of("rows-answers.csv") == mode


def test_a_draft_follows_its_sample():
    sample = file_with(0o600, text="age,ill\n" + "".join(f"{20 + n},{['no', 'yes'][n % 2]}\n" for n in range(40)))
    assert fed(["workload", "create", "w", "--recipe=table", f"--like={sample}", "--target=ill", "--draft=d.json"]) == 0
    assert mode_of("d.json") == 0o600
