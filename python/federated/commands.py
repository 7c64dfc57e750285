"""Runs the command fed. Installed systemd units start a site with `python -m federated.commands`."""

from ._commands import main

if __name__ == "__main__":
    main()
