"""A command exits quietly, although it has exempted its imports from garbage collection."""

import importlib.util
import subprocess
import sys

import pytest


@pytest.mark.skipif(not importlib.util.find_spec("triton"), reason="only PyTorch for GPUs has Triton")
def test_triton_reports_no_leaks():
    code = "import gc, triton; from federated._commands import main; gc.freeze(); main()"
    ended = subprocess.run([sys.executable, "-c", code, "ask", "--help"], capture_output=True, text=True)
    assert (ended.returncode, ended.stderr) == (0, "")
