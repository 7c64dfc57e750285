"""The package's exceptions."""

# The package works without it.
NEEDED = (
    "To install the dependencies of the recipes, run the coordinator's installer or pip install './python[recipes]'"
)


class FederatedError(Exception):
    """The base class of all exceptions that this package raises."""

    # The exit status of a command that ends with this error.
    exit_code = 1


class ModelError(FederatedError):
    """A model does not match the tensors of the workload."""


class SessionError(FederatedError):
    """A session ended without a result."""


NO_CONNECTION = 3


def with_exit_code(message: str, exit_code: int) -> FederatedError:
    """An error with another of fed's exit codes than 1."""
    error = FederatedError(message)
    error.exit_code = exit_code
    return error
