#!/usr/bin/env python3
"""A PostgreSQL server of Debian's package, in a temporary folder, that dies with this process.

  scripts/lib/postgres.py COMMAND...   runs COMMAND with the server's URL in RINGSIDE_TEST_POSTGRES; without it if no server
                                       is installed (`scripts/bootstrap test` does that)
"""
import base64
import contextlib
import hashlib
import hmac
import os
import pathlib
import secrets
import shutil
import signal
import subprocess
import sys
import tempfile

from processes import Process, accepts, free_port, wait_until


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


def quick_verifier(password, iterations=64):
    """The stored form of a password for SCRAM (RFC 5803). With PostgreSQL's 4,096 iterations, a few logins of a sanitized
    daemon on a busy machine take longer than the second after which a store counts as unreachable."""
    salt = secrets.token_bytes(16)
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, iterations)
    client, server = (hmac.digest(salted, name, "sha256") for name in (b"Client Key", b"Server Key"))
    parts = (base64.b64encode(part).decode() for part in (salt, hashlib.sha256(client).digest(), server))
    return "SCRAM-SHA-256${}:{}${}:{}".format(iterations, *parts)


class Postgres:
    """Runs from `with` to its end. `url` stays the same when it is stopped and started again."""

    def __init__(self, fsync=True, settings=None, standby_of=None, folder_of_programs=None, password=None):
        """`settings`: more of postgresql.conf. `standby_of`: a running Postgres that this one copies and follows, under the
        application_name `standby`."""
        self.settings, self.standby_of = {"fsync": "on" if fsync else "off", **(settings or {})}, standby_of
        self.programs = folder_of_programs or programs()
        self.port, self.password = free_port(), standby_of.password if standby_of else password or secrets.token_hex(8)
        self.url = f"postgres://ringside:{self.password}@127.0.0.1:{self.port}/postgres"
        self.user = "postgres" if os.getuid() == 0 else None  # the server refuses to run as root
        self.folder = self.process = None

    def __enter__(self):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="ringside-postgres-"))
        try:
            password = self.folder / "password"
            password.write_text(quick_verifier(self.password) if "TSAN_OPTIONS" in os.environ else self.password, encoding="ascii")
            if self.user:
                for path in (self.folder, password):
                    shutil.chown(path, self.user, self.user)
            if self.standby_of:
                self.run("pg_basebackup", "--pgdata", self.folder / "data", "--write-recovery-conf", "--checkpoint=fast", "--no-sync",
                         "--dbname", f"{self.standby_of.url}?application_name=standby")
            else:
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

    def store(self, port=None, database="postgres"):
        """The value of state.store, which takes no password: it is in a file that only this user can read. `port`: that of a
        relay before the server."""
        file = self.folder / "passfile"
        file.write_text(f"127.0.0.1:*:*:ringside:{self.password}\n", encoding="ascii")
        file.chmod(0o600)
        return f"postgres://ringside@127.0.0.1:{port or self.port}/{database}?passfile={file}"

    def run(self, program, *arguments):
        subprocess.run([self.programs / program, *arguments], cwd=self.folder, user=self.user, group=self.user,
                       extra_groups=[] if self.user else None, check=True, stdout=subprocess.DEVNULL)

    def sql(self, text, port=None, database="postgres"):
        """Runs statements in a session of their own. Returns the rows, each on a line with `|` between its columns. `port`: that
        of a pool before the server."""
        url = f"{self.url}?port={port or self.port}&dbname={database}"
        done = subprocess.run([self.programs / "psql", "--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "--command", text, url],
                              capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise RuntimeError(f"{text}: {done.stderr}")
        return done.stdout.strip()

    @contextlib.contextmanager
    def transaction(self, statements):
        """An operator's session that has run statements without output, and keeps their transaction open."""
        with subprocess.Popen([self.programs / "psql", "-XqAt", "-v", "ON_ERROR_STOP=1", self.url],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as psql:
            print(f"BEGIN; {statements}; SELECT 'done';", file=psql.stdin, flush=True)
            if (line := psql.stdout.readline()) != "done\n":
                raise RuntimeError(f"{statements}: psql has printed {line!r}")
            yield

    def promote(self):
        self.sql("SELECT pg_promote()")

    def start(self):
        self.process = Process("postgres", [
            self.programs / "postgres", "-D", self.folder / "data", "-p", self.port, "-c", "listen_addresses=127.0.0.1",
            "-c", f"unix_socket_directories={self.folder}", *(f"--{name}={value}" for name, value in self.settings.items()),
        ], self.folder / "log", cwd=self.folder, user=self.user)
        ready = [self.programs / "pg_isready", "--quiet", "--host=127.0.0.1", f"--port={self.port}"]
        wait_until(lambda: subprocess.run(ready, check=False).returncode == 0, 60, "PostgreSQL takes connections",
                   [self.process])

    def stop(self):
        """Ends all connections, as an operator's restart does."""
        self.resume()
        self.process.kill(signal.SIGINT)
        self.process.wait(60)

    def kill(self):
        """All its processes end at once. `start` recovers from that."""
        shared_memory = (self.folder / "data" / "postmaster.pid").read_text(encoding="utf-8").splitlines()[6].split()[1]
        self.pause()
        self.signal_children(signal.SIGKILL)
        self.process.stop()
        subprocess.run(["ipcrm", "--shmem-id", shared_memory], check=True)  # it would stay until the next boot

    def pause(self):
        """The server keeps its connections and says nothing."""
        self.process.kill(signal.SIGSTOP)  # first, so that it starts no others
        self.signal_children(signal.SIGSTOP)

    def resume(self):
        self.signal_children(signal.SIGCONT)
        self.process.kill(signal.SIGCONT)

    def signal_children(self, sig):
        for pid in children(self.process.pid):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, sig)


class PgBouncer:
    """Debian's PgBouncer in front of a Postgres, from `with` to its end. `server.store(pool.port)` reaches it."""
    PROGRAM = pathlib.Path("/usr/sbin/pgbouncer")

    def __init__(self, server, **settings):
        self.server, self.settings, self.port = server, {"pool_mode": "transaction", **settings}, free_port()
        self.folder = self.process = None

    def __enter__(self):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="ringside-pgbouncer-"))
        if self.server.user:
            shutil.chown(self.folder, self.server.user, self.server.user)
        (self.folder / "users").write_text(f'"ringside" "{self.server.password}"\n', encoding="ascii")
        self.point_to(self.server.port)
        self.start()
        return self

    def __exit__(self, *_):
        self.process.kill(signal.SIGKILL)
        self.process.wait(60)
        shutil.rmtree(self.folder)

    def point_to(self, port):
        """New transactions go to the server at this port. Clients keep their connections."""
        settings = {"listen_addr": "127.0.0.1", "listen_port": self.port, "unix_socket_dir": "", "auth_type": "scram-sha-256",
                    "auth_file": self.folder / "users", **self.settings}
        (self.folder / "ini").write_text(f"[databases]\npostgres = host=127.0.0.1 port={port}\n[pgbouncer]\n" + "".join(
            f"{name} = {value}\n" for name, value in settings.items()), encoding="ascii")
        if self.process:
            self.process.kill(signal.SIGHUP)

    def start(self):
        self.process = Process("pgbouncer", [self.PROGRAM, self.folder / "ini"], self.folder / "log", cwd=self.folder, user=self.server.user)
        wait_until(lambda: accepts(self.port), 60, "PgBouncer takes connections", [self.process])


class Pgpool:
    """Debian's Pgpool-II in front of a Postgres and its standby, from `with` to its end. It sends every statement that it takes for a
    read to the standby. `primary.store(pool.port)` reaches it."""
    PROGRAM = pathlib.Path("/usr/sbin/pgpool")

    def __init__(self, primary, standby):
        self.primary, self.standby, self.port = primary, standby, free_port()
        self.folder = self.process = None

    def __enter__(self):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="ringside-pgpool-"))
        settings = {"backend_clustering_mode": "streaming_replication", "listen_addresses": "127.0.0.1", "port": self.port,
                    "pcp_listen_addresses": "127.0.0.1", "pcp_port": free_port(), "num_init_children": 12,
                    "socket_dir": self.folder, "pcp_socket_dir": self.folder, "logdir": self.folder, "pid_file_name": self.folder / "pid",
                    "pool_passwd": self.folder / "users", "sr_check_user": "ringside", "sr_check_password": self.primary.password}
        for number, server in enumerate((self.primary, self.standby)):
            settings |= {f"backend_hostname{number}": "127.0.0.1", f"backend_port{number}": server.port, f"backend_weight{number}": number}
        (self.folder / "conf").write_text("".join(f"{name} = '{value}'\n" for name, value in settings.items()), encoding="ascii")
        (self.folder / "users").write_text(f"ringside:TEXT{self.primary.password}\n", encoding="ascii")
        (self.folder / "pcp").touch()
        self.process = Process("pgpool", [self.PROGRAM, "-n", "-f", self.folder / "conf", "-F", self.folder / "pcp"], self.folder / "log")
        try:
            wait_until(lambda: "successfully started" in self.process.log(), 60, "Pgpool-II takes connections", [self.process])
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.process.kill(signal.SIGINT)  # SIGKILL would leave its children and its shared memory behind
        self.process.wait(60)
        shutil.rmtree(self.folder)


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
