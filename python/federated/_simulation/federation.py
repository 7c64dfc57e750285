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

from .. import _program
from .._client.server import Server, connect
from .._connections.coordinator import words_of
from .._island.conversation import Conversation
from .._island.island import Island
from ..errors import FederatedError, SessionError
from .cluster import Cluster
from .sites import Site, serve_apart

# Ends the name of a temporary folder whose beginning is that of the server's.
ISLANDS = "-islands"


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
        self.errors: list[BaseException] = []
        self.threads: list[threading.Thread] = []
        self.conversations: list[Conversation] = []
        self.context = multiprocessing.get_context("fork")
        self.apart: list[Any] = []
        self.failed = self.context.SimpleQueue()
        self.roles = {host_id: f"island_{zlib.crc32(host_id.encode()):08x}" for host_id in sites}

    def register(self) -> None:
        with self.cluster.connect() as admin:
            known = {name for (name,) in admin.execute("SELECT rolname FROM pg_roles")}
            if "creator" not in known:
                admin.execute("CREATE ROLE creator LOGIN IN ROLE federated_creator")
            for host_id, role in self.roles.items():
                if role in known:
                    continue
                admin.execute(f"CREATE ROLE {role} LOGIN IN ROLE federated_island")
                try:
                    admin.execute("SELECT federated_register_island(%s, role_name => %s)", (host_id, role))
                except psycopg.Error as error:
                    raise FederatedError(f"sites[{host_id!r}]: {words_of(error)}") from None

    def creator(self, secure: bool) -> Server:
        """The server, which knows its Islands, as somebody who starts sessions there."""
        self.register()
        self.secure = secure
        if secure:
            self.exchange_identities()
        server = connect(self.cluster.dsn("creator"))
        # The server lives as long as somebody can still ask it.
        server._cluster = self.cluster
        return server

    def exchange_identities(self) -> None:
        """Everybody's keys, known to the server and to each other, as secure aggregation needs them."""
        trust = str(self.folder / "trust")
        with self.cluster.connect() as admin:
            for host_id, role in self.roles.items():
                if (self.folder / f"{role}.identity").exists():
                    continue
                key = _program.run("island", "keygen", str(self.folder / f"{role}.identity")).strip()
                admin.execute("SELECT federated_enroll_identity(%s, %s)", (host_id, bytes.fromhex(key)))
                _program.run("island", "trust", trust, host_id, key)

    def start(self, workload: str, workers: list[Site], apart: bool) -> None:
        for worker in workers:
            role = self.roles[worker.host_id]
            options: dict[str, Any] = {"state_dir": self.folder / role, "heartbeat": 1}
            if self.secure:
                options.update(identity=self.folder / f"{role}.identity", trust=self.folder / "trust")
            island = Island(worker.host_id, dsn=self.cluster.dsn(role), **options)
            worker.fetch = partial(island._fetch, workload)
            arguments = island._arguments(workload, worker.samples)
            if apart:
                self.apart.append(
                    self.context.Process(
                        target=serve_apart,
                        args=(worker, arguments, island._env, self.failed),
                        name=worker.host_id,
                    )
                )
                self.apart[-1].start()
                continue
            worker.tell = self.errors.append
            conversation = Conversation(arguments, island._env, worker.hear)
            conversation.keeps_task = True
            self.conversations.append(conversation)
            self.threads.append(threading.Thread(target=self.serve, args=(worker, conversation), daemon=True))
            self.threads[-1].start()

    def serve(self, worker: Site, conversation: Conversation) -> None:
        try:
            worker.serve(conversation)
        except BaseException as error:
            self.errors.append(error)

    def check(self) -> None:
        """What a user's function has raised is raised where simulate() was called."""
        while not self.failed.empty():
            error, where = self.failed.get()
            error.__cause__ = FederatedError(f"traceback from the site's process:\n{where}")
            self.errors.append(error)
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
        for conversation in self.conversations:
            conversation.close()
        for thread in self.threads:
            thread.join()
        # Each fed ends a moment after its process, and may still write.
        for _ in range(50 if self.is_temporary else 0):
            shutil.rmtree(self.folder, ignore_errors=True)
            if not self.folder.exists():
                break
            time.sleep(0.1)


def remove_left(base: Path) -> None:
    """Removes what the Islands of killed simulations have kept. Their servers' folders are gone."""
    for folder in base.glob(f"federated-*{ISLANDS}"):
        if not folder.with_name(folder.name.removesuffix(ISLANDS)).exists():
            shutil.rmtree(folder, ignore_errors=True)
