"""A file is replaced whole or not at all."""

import pytest

from federated._util.files import replacing


@pytest.mark.parametrize("is_durable", [False, True])
def test_a_file_is_replaced_only_when_the_writing_has_ended(tmp_path, is_durable):
    (path := tmp_path / "state.npz").write_text("old")
    with pytest.raises(KeyboardInterrupt), replacing(path, 0o600, is_durable) as new:
        new.write_text("half")
        raise KeyboardInterrupt
    assert list(tmp_path.iterdir()) == [path] and path.read_text() == "old"
    with replacing(path, 0o600, is_durable) as new:
        new.write_text("new")
        assert path.read_text() == "old" and new.stat().st_mode & 0o777 == 0o600
    assert list(tmp_path.iterdir()) == [path] and path.read_text() == "new"
