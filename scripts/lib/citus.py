#!/usr/bin/env python3
"""A Citus cluster in temporary folders, that dies with this process. No registry has Citus, so RINGSIDE_CITUS names an installation of
PostgreSQL that has the extension: its folder, its `bin`, or its `pg_config`.

  scripts/lib/citus.py COMMAND...   runs COMMAND with the URL of a coordinator that has two workers in RINGSIDE_TEST_POSTGRES
"""
import contextlib
import os
import pathlib
import subprocess
import sys

from postgres import Postgres

MISSING = "RINGSIDE_CITUS does not name an installation of PostgreSQL with Citus"
SETTINGS = {
    "shared_preload_libraries": "citus",
    "wal_level": "logical",  # for moves of shards that do not block writes
    "citus.node_conninfo": "sslmode=disable",  # otherwise Citus turns TLS on, which the plain server of a benchmark does not have
}


def installation():
    """The folder of the programs; None if RINGSIDE_CITUS is not set. A wrong value is an error, so that it skips no test."""
    if not (named := os.environ.get("RINGSIDE_CITUS")):
        return None
    path = pathlib.Path(named).resolve()
    for folder in (path / "bin", path, *([path.parent] if path.is_file() else [])):
        if (folder / "initdb").is_file():
            return folder
    raise FileNotFoundError(f"RINGSIDE_CITUS is {named}, but there is no initdb")


class Citus:
    """Runs from `with` to its end. `coordinator` and each of `workers` is a Postgres. The whole can stand in for one Postgres."""

    def __init__(self, workers=2, fsync=True, settings=None):
        self.first_workers, self.fsync, self.settings = workers, fsync, {**SETTINGS, **(settings or {})}
        self.coordinator, self.workers, self.started = None, [], contextlib.ExitStack()

    def __enter__(self):
        try:
            self.coordinator = self.new_node()
            self.sql(f"SELECT citus_set_coordinator_host('127.0.0.1', {self.coordinator.port})")
            for _ in range(self.first_workers):
                self.add_worker()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        if self.coordinator:
            self.resume()  # a node's shutdown can wait for a node that is paused
        self.started.close()

    def new_node(self):
        node = self.started.enter_context(Postgres(self.fsync, self.settings, folder_of_programs=installation(),
                                                   password=self.coordinator and self.coordinator.password))
        node.sql("CREATE EXTENSION citus")
        node.sql(f"INSERT INTO pg_dist_authinfo VALUES (0, 'ringside', 'password={node.password}')")  # for its logins at all others
        return node

    def add_worker(self):
        """The new worker has no shards until they are rebalanced."""
        worker = self.new_node()
        self.sql(f"SELECT citus_add_node('127.0.0.1', {worker.port})")
        self.workers.append(worker)
        return worker

    @property
    def nodes(self):
        return [self.coordinator, *self.workers]

    @property
    def url(self):
        return self.coordinator.url

    def store(self):
        """The value of state.store. Its passfile is valid for all ports, and all nodes have the same password."""
        return self.coordinator.store()

    def sql(self, text):
        return self.coordinator.sql(text)

    def start(self):
        for node in reversed(self.nodes):
            node.start()

    def stop(self):
        for node in self.nodes:
            node.stop()

    def pause(self):
        for node in self.nodes:
            node.pause()

    def resume(self):
        for node in reversed(self.nodes):
            node.resume()


def main():
    if len(sys.argv) < 2 or sys.argv[1] in ("-h", "--help"):
        sys.exit(__doc__.strip())
    if not installation():
        sys.exit(MISSING)
    with Citus() as cluster:
        done = subprocess.run(sys.argv[1:], env={**os.environ, "RINGSIDE_TEST_POSTGRES": cluster.url}, check=False)
    sys.exit(done.returncode)


if __name__ == "__main__":
    main()
