"""Log a session's metrics to TensorBoard or MLflow, with one step for each round."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from ._client.run import Run

__all__ = ["mlflow", "tensorboard"]


def numbers_of(row: dict[str, Any]) -> dict[str, float]:
    """What a round has measured. Places such as the version's id are no metrics."""
    return {
        name: value
        for name, value in row.items()
        if name not in ("round", "version_id") and isinstance(value, (int, float))
    }


def tensorboard(run: Run, folder: str | Path) -> None:
    """Log a session's metrics to TensorBoard: completed rounds at once, and later ones during `run.wait()`.

    Args:
        run: The session.
        folder: The log directory.
    """
    from torch.utils.tensorboard import SummaryWriter

    writer = SummaryWriter(str(folder))

    def write(row: dict[str, Any]) -> None:
        for name, value in numbers_of(row).items():
            writer.add_scalar(name, value, row["round"])
        writer.flush()

    run.follow(write)


def mlflow(run: Run) -> None:
    """Log a session's metrics to MLflow: completed rounds at once, and later ones during `run.wait()`.

    If no MLflow run is active, a new one is started with the session's config as its parameters.

    Args:
        run: The session.
    """
    import mlflow

    active = mlflow.active_run()
    if active is None:
        active = mlflow.start_run(run_name=run.name)
        mlflow.log_params(run.document["config"])
    run.follow(lambda row: mlflow.log_metrics(numbers_of(row), step=row["round"], run_id=active.info.run_id))
