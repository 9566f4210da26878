#!/usr/bin/env python3
"""A PostgreSQL server of Debian's package, in a temporary folder, that dies with this process.

  scripts/lib/postgres.py COMMAND...   runs COMMAND with the server's URL in RINGSIDE_TEST_POSTGRES; without it if no server
                                       is installed (`scripts/bootstrap test` does that)
"""
import os
import pathlib
import secrets
import shutil
import signal
import subprocess
import sys
import tempfile

from processes import Process, free_port, wait_until


def programs():
    """The folder of the newest server's programs; None if there is no server."""
    found = [folder for folder in pathlib.Path("/usr/lib/postgresql").glob("*/bin") if (folder / "initdb").exists()]
    return max(found, key=lambda folder: float(folder.parent.name), default=None)


def children(pid):
    """Processes whose parent is `pid`."""
    found = []
    for stat in pathlib.Path("/proc").glob("[0-9]*/stat"):
        try:
            parent = int(stat.read_text(encoding="utf-8", errors="replace").rpartition(")")[2].split()[1])
        except (FileNotFoundError, ProcessLookupError):  # it has just ended
            continue
        if parent == pid:
            found.append(int(stat.parent.name))
    return found


class Postgres:
    """Runs from `with` to its end. `url` stays the same when it is stopped and started again."""

    def __init__(self, fsync=True):
        self.fsync, self.port, self.password = fsync, free_port(), secrets.token_hex(8)
        self.url = f"postgres://ringside:{self.password}@127.0.0.1:{self.port}/postgres"
        self.user = "postgres" if os.getuid() == 0 else None  # the server refuses to run as root
        self.folder = self.process = None

    def __enter__(self):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="ringside-postgres-"))
        try:
            password = self.folder / "password"
            password.write_text(self.password, encoding="ascii")
            if self.user:
                for path in (self.folder, password):
                    shutil.chown(path, self.user, self.user)
            self.run("initdb", "--pgdata", self.folder / "data", "--username=ringside", "--pwfile", password,
                     "--auth=scram-sha-256", "--encoding=UTF8", "--locale=C", "--no-sync")
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        if self.process:
            self.stop()
        shutil.rmtree(self.folder)

    def store(self, port=None):
        """The value of state.store, which takes no password: it is in a file that only this user can read. `port`: that of a
        relay before the server."""
        file = self.folder / "passfile"
        file.write_text(f"127.0.0.1:*:postgres:ringside:{self.password}\n", encoding="ascii")
        file.chmod(0o600)
        return f"postgres://ringside@127.0.0.1:{port or self.port}/postgres?passfile={file}"

    def run(self, program, *arguments):
        subprocess.run([programs() / program, *arguments], cwd=self.folder, user=self.user, group=self.user,
                       extra_groups=[] if self.user else None, check=True, stdout=subprocess.DEVNULL)

    def start(self):
        self.process = Process("postgres", [
            programs() / "postgres", "-D", self.folder / "data", "-p", self.port, "-c", "listen_addresses=127.0.0.1",
            "-c", f"unix_socket_directories={self.folder}", "-c", f"fsync={'on' if self.fsync else 'off'}",
        ], self.folder / "log", cwd=self.folder, user=self.user)
        ready = [programs() / "pg_isready", "--quiet", "--host=127.0.0.1", f"--port={self.port}"]
        wait_until(lambda: subprocess.run(ready, check=False).returncode == 0, 60, "PostgreSQL takes connections",
                   [self.process])

    def stop(self):
        """Ends all connections, as an operator's restart does."""
        self.resume()
        self.process.kill(signal.SIGINT)
        self.process.wait(60)

    def pause(self):
        """The server keeps its connections and says nothing."""
        self.process.kill(signal.SIGSTOP)  # first, so that it starts no others
        self.signal_children(signal.SIGSTOP)

    def resume(self):
        self.signal_children(signal.SIGCONT)
        self.process.kill(signal.SIGCONT)

    def signal_children(self, sig):
        for pid in children(self.process.pid):
            try:
                os.kill(pid, sig)
            except ProcessLookupError:
                pass


def main():
    if len(sys.argv) < 2 or sys.argv[1] in ("-h", "--help"):
        sys.exit(__doc__.strip())
    if not programs():
        os.execvp(sys.argv[1], sys.argv[1:])
    with Postgres() as server:
        done = subprocess.run(sys.argv[1:], env={**os.environ, "RINGSIDE_TEST_POSTGRES": server.url}, check=False)
    sys.exit(done.returncode)


if __name__ == "__main__":
    main()
