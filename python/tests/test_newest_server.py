"""fed model serve works on the newest uvicorn and Starlette, which Flower's bounds keep from the other tests."""

import json
import os
import subprocess
import sys
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

from support.waiting import PATIENCE
from table_models import ROW, saved_model

import federated

FED = [sys.executable, "-c", "from federated._commands import main; main()"]


def test_two_requests_share_a_connection(tmp_path):
    model, libraries = saved_model(tmp_path / "risk"), tmp_path / "libraries"
    libraries.mkdir()
    newest = next(Path(os.environ["CLIENTS_PYTHON"]).parents[1].glob("lib/*/site-packages"))
    for name in ("starlette", "uvicorn"):
        (libraries / name).symlink_to((newest / name).resolve(strict=True))
    path = os.pathsep.join(filter(None, [str(libraries), os.environ.get("PYTHONPATH")]))
    command = [*FED, "model", "serve", str(model), "--port", "0"]
    with subprocess.Popen(command, env=os.environ | {"PYTHONPATH": path}, stdout=subprocess.PIPE, text=True) as server:
        try:
            port = int(server.stdout.readline().rpartition(":")[2])
            with closing(HTTPConnection("127.0.0.1", port, timeout=PATIENCE)) as connection:
                for _ in range(2):
                    connection.request("POST", "/v1/predict", json.dumps({"rows": [ROW]}))
                    assert json.load(connection.getresponse())["predictions"] == federated.load(model).predict([ROW])
        finally:
            server.kill()
