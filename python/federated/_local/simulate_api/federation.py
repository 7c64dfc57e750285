"""The server and the Islands of a simulation."""

from __future__ import annotations

import multiprocessing
import shutil
import threading
import time
import zlib
from functools import partial
from pathlib import Path
from typing import Any

import psycopg

from ..._client.connections.coordinator import open_database, words_of
from ..._client.creator import Creator
from ..._island.island import Island, IslandRunner, write_members
from ..._util import program
from ...errors import FederatedError, SessionError
from ..cluster import Cluster
from .sites import SimulatedSite, Sites, serve_apart

# Ends the name of a temporary folder whose beginning is that of the server's.
ISLANDS = "-islands"
# The sites are the members of one group, which logs in with this role.
GROUP, ROLE = "simulation.sites", "sites"

FORK_REMEDY = (
    "Pass processes=1. Or set PYTORCH_NVML_BASED_CUDA_CHECK=1 before Python starts, load the model on the CPU, and"
    " move it to the GPU in train()"
)


class Federation:
    """A server with an Island for each site, while a session runs."""

    def __init__(self, sites: list[str], directory: Path | None = None) -> None:
        self.cluster = Cluster(directory)
        remove_left(self.cluster.folder.parent)
        self.is_temporary = directory is None
        # What the Islands keep from round to round. Not below the server's folder, which another user removes for root.
        beside = self.cluster.folder.with_name(self.cluster.folder.name + ISLANDS)
        self.folder = beside if directory is None else directory.absolute() / "islands"
        self.folder.mkdir(mode=0o700, exist_ok=not self.is_temporary)
        self.secure = False
        # The unit that the training function protects, if the session has record-level privacy.
        self.dp_sgd: str | None = None
        self.errors: list[BaseException] = []
        self.serving: list[tuple[Sites, threading.Thread]] = []
        self.context = multiprocessing.get_context("fork")
        self.apart: list[Any] = []
        self.failed = self.context.SimpleQueue()
        self.folders = {host_id: self.folder / f"island_{zlib.crc32(host_id.encode()):08x}" for host_id in sites}

    def register(self) -> None:
        with self.cluster.connect() as admin:
            known = {name for (name,) in admin.execute("SELECT rolname FROM pg_roles")}
            if "creator" not in known:
                admin.execute("CREATE ROLE creator LOGIN IN ROLE federated_creator")
            if ROLE not in known:
                admin.execute(f"CREATE ROLE {ROLE} LOGIN IN ROLE federated_island")
            registered = {host_id for (host_id,) in admin.execute("SELECT host_id FROM federated.islands")}
            for host_id in (host_id for host_id in self.folders if host_id not in registered):
                try:
                    admin.execute("SELECT federated_register_island(%s)", (host_id,))
                except psycopg.Error as error:
                    raise FederatedError(f"sites[{host_id!r}]: {words_of(error)}") from None
            admin.execute("SELECT federated_register_group(%s, %s, %s)", (GROUP, len(self.folders), ROLE))
            # federated_add_member() would put the group's name before each site's.
            admin.execute(
                "UPDATE federated.islands SET group_name = %s WHERE host_id = ANY (%s)", (GROUP, list(self.folders))
            )

    def creator(self, secure: bool) -> Creator:
        """Register the Islands, and connect to the coordinator as a creator."""
        self.register()
        self.secure = secure
        if secure:
            self.exchange_identities()
        coordinator = open_database(self.cluster.dsn("creator"))
        coordinator.private_cluster = self.cluster
        return Creator(coordinator)

    def exchange_identities(self) -> None:
        """Everybody's keys, known to the server and to each other, as secure aggregation needs them."""
        trust = str(self.folder / "trust")
        with self.cluster.connect() as admin:
            for host_id, own in self.folders.items():
                if own.with_suffix(".identity").exists():
                    continue
                key = program.run("island", "keygen", str(own.with_suffix(".identity"))).strip()
                admin.execute("SELECT federated_enroll_identity(%s, %s)", (host_id, bytes.fromhex(key)))
                program.run("island", "trust", trust, host_id, key)

    def island(self, host_id: str, **options: Any) -> Island:
        """One site with a fed of its own."""
        return Island(host_id, dsn=self.cluster.dsn(ROLE), env={"FED_MEMBER": host_id}, **options)

    def group(self, workload: str, sites: list[SimulatedSite]) -> IslandRunner:
        """Writes the members file of a fed that serves these sites."""
        members: dict[str, dict[str, Any]] = {}
        for site in sites:
            own = self.folders[site.host_id]
            members[site.host_id] = {"samples": site.samples, "state_dir": own}
            if self.secure:
                members[site.host_id]["identity"] = own.with_suffix(".identity")
        first = self.folders[sites[0].host_id]
        write_members(first.with_suffix(".members"), members)
        group = IslandRunner(
            GROUP,
            dsn=self.cluster.dsn(ROLE),
            members=first.with_suffix(".members"),
            state_dir=first.with_suffix(".group"),
            trust=self.folder / "trust" if self.secure else None,
            heartbeat=1,
            dp_sgd=self.dp_sgd,
        )
        for site in sites:
            site.fetch = partial(group.fetch, workload, member=site.host_id)
        return group

    def command(self, workload: str, sites: list[SimulatedSite]) -> tuple[list[str], dict[str, str]]:
        """Return the arguments and the environment of a fed that serves these sites."""
        group = self.group(workload, sites)
        return group.arguments(workload), group.env

    def start(self, workload: str, sites: list[SimulatedSite], apart: bool) -> None:
        """One fed serves all sites, unless each has its own process."""
        if apart:
            for site in sites:
                arguments = (site, *self.command(workload, [site]), self.failed)
                self.apart.append(self.context.Process(target=serve_apart, args=arguments, name=site.host_id))
                self.apart[-1].start()
            return
        for site in sites:
            site.tell = self.errors.append
        conversation = Sites(sites, *self.command(workload, sites))
        thread = threading.Thread(target=self.serve, args=(conversation,), daemon=True)
        self.serving.append((conversation, thread))
        thread.start()

    def serve(self, conversation: Sites) -> None:
        try:
            conversation.serve()
        except BaseException as error:
            self.errors.append(error)

    def check(self) -> None:
        """What a user's function has raised is raised where simulate() was called."""
        while not self.failed.empty():
            error, where = self.failed.get()
            error.__cause__ = FederatedError(f"traceback from the site's process:\n{where}")
            self.errors.append(explained(error))
        for process in self.apart:
            # Nothing came from it, so it was killed.
            if process.exitcode and not self.errors:
                raise SessionError(
                    f"the process of site {process.name!r} exited with status {process.exitcode}, perhaps because it"
                    " ran out of memory; try a lower value for processes"
                )
        if self.errors:
            raise self.errors[0]

    def stop(self) -> None:
        for process in self.apart:
            process.terminate()
        for process in self.apart:
            process.join()
        for conversation, _ in self.serving:
            conversation.close()
        for _, thread in self.serving:
            thread.join()
        # Each fed ends a moment after its process, and may still write.
        for _attempt in range(50 if self.is_temporary else 0):
            shutil.rmtree(self.folder, ignore_errors=True)
            if not self.folder.exists():
                break
            time.sleep(0.1)


def explained(error: BaseException) -> BaseException:
    """Replace PyTorch's advice on forks, which simulate() cannot follow.

    This cannot be refused in advance: a program that has only looked for a GPU may well train on the CPU.
    """
    if not (isinstance(error, RuntimeError) and "re-initialize CUDA in forked subprocess" in str(error)):
        return error
    reason = "the sites' processes cannot use the GPU, because torch.cuda.is_available() was called before simulate()"
    (clearer := FederatedError(f"{reason}, perhaps by a library. {FORK_REMEDY}")).__cause__ = error
    return clearer


def remove_left(base: Path) -> None:
    """Removes what the Islands of killed simulations have kept. Their servers' folders are gone."""
    for folder in base.glob(f"federated-*{ISLANDS}"):
        if not folder.with_name(folder.name.removesuffix(ISLANDS)).exists():
            shutil.rmtree(folder, ignore_errors=True)
