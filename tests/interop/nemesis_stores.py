"""The databases of test_nemesis.py: a primary, a standby, and a pool or etcd. Every connection to one of them passes a relay.

Each of the three parts has `kill`, `start`, `pause` and `resume`. Servers run without fsync, because no fault loses the page cache.
"""
import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

import mixed  # noqa: F401 (finds the modules of the cluster tests)
from support import ROOT, fetch, free_port, wait_until
from postgres import PgBouncer, Postgres, children, programs
from processes import Process, accepts

sys.path.append(str(ROOT / "tests" / "scenarios"))
from relay import Relay, Weather  # noqa: E402

WAIT_SECONDS = 90  # a bound, not an expectation
MEMBERS = ["a", "b", "c"]
ANYONE = ["?"]  # what the relay calls a process that it does not know
HELD, SWALLOWED, RESET = Weather(cut=True), Weather(half_open=True), Weather(loss=1, loss_resets=True)
SETTINGS = {"wal_keep_size": "256MB", "wal_retrieve_retry_interval": "100ms", "shared_buffers": "16MB",
            "dynamic_shared_memory_type": "mmap"}  # a killed server leaves nothing in /dev/shm


class Store(contextlib.ExitStack):
    """`parts` has the primary, the standby and the third part by these names. `urls` has each member's state.store."""
    loses = False  # whether a failover may lose confirmed changes

    def __init__(self, folder, seed):
        super().__init__()
        self.folder, self.relay, self.parts, self.urls = folder, self.enter_context(Relay(seed)), {}, []
        self.links = {}  # the name of a doorway: who dials it, and the part behind it

    @classmethod
    def missing(cls):
        """The programs that are not installed."""
        return [str(each) for each in cls.PROGRAMS if not shutil.which(each)] + ([] if programs() else ["PostgreSQL"])

    @property
    def primary(self):
        return self.parts["primary"]

    @property
    def standby(self):
        return self.parts["standby"]

    def link(self, client, part):
        """The port at which `client` reaches the part. Each pair has a doorway of its own, because the relay is too slow
        at telling processes apart while all of them connect again."""
        name = str(len(self.links))
        self.links[name] = client, part
        return int(self.relay.add(name, "127.0.0.1", part.port).rpartition(":")[2])

    def set_urls(self, parts, password, parameters=""):
        file = self.folder / "passfile"
        file.write_text(f"127.0.0.1:*:postgres:ringside:{password}\n", encoding="ascii")
        file.chmod(0o600)
        for member in MEMBERS:
            servers = ",".join(f"127.0.0.1:{self.link(member, part)}" for part in parts)
            self.urls.append(f"postgres://ringside@{servers}/postgres?passfile={file}{parameters}")

    def disturb(self, weather, *ends):
        """The links that have all these ends."""
        names = [name for name, link in self.links.items() if all(end in link for end in ends)]
        self.relay.set_both(ANYONE, names, weather)
        if weather is RESET:
            self.relay.reset(ANYONE, names)

    def cut_replication(self, weather):
        self.disturb(weather, self.primary, self.standby)

    def cut(self, name, weather):
        """Cuts a part or a member off from the parts, and a part also from the members."""
        self.disturb(weather, self.parts.get(name, name))

    def rows(self):
        """The version and the value of each key at the primary."""
        lines = self.primary.sql("SELECT key, version, convert_from(value, 'UTF8') FROM ringside_state").splitlines()
        return {key: (int(version), value) for key, version, value in (line.split("|") for line in lines)}


class Signals:
    """Faults of a part that is one process."""

    def kill(self):
        self.process.stop()

    def pause(self):
        self.process.kill(signal.SIGSTOP)

    def resume(self):
        self.process.kill(signal.SIGCONT)


class Pool(Signals, PgBouncer):
    pass


class Sync(Store):
    """A synchronous standby, and PgBouncer in transaction mode. The test promotes the standby."""
    PROGRAMS = [PgBouncer.PROGRAM]
    REPLICATION = {"synchronous_standby_names": "standby"}

    def start(self):
        self.callback(self.remove, "primary")
        self.callback(self.remove, "standby")
        self.parts["primary"] = Postgres(fsync=False, settings=SETTINGS | self.REPLICATION).__enter__()
        self.add_standby()
        # By default the pool waits 15 s after a failed login at the server.
        pool = self.parts["pool"] = self.enter_context(Pool(self.primary, server_login_retry=0.1))
        pool.point_to(self.link(pool, self.primary))
        self.set_urls([pool], self.primary.password)

    def add_standby(self):
        server = Postgres(fsync=False, settings=SETTINGS | self.REPLICATION, standby_of=self.primary)
        server.settings["primary_conninfo"] = (f"host=127.0.0.1 port={self.link(server, self.primary)} user=ringside "
                                               f"password={server.password} application_name=standby")
        self.parts["standby"] = server.__enter__()

    def remove(self, name):
        if server := self.parts.pop(name, None):
            if server.process.running():
                server.kill()
            server.__exit__()

    def settle(self):
        """Until the standby has what the primary has now."""
        position = self.primary.sql("SELECT pg_current_wal_flush_lsn()")
        question = f"SELECT sync_state FROM pg_stat_replication WHERE state = 'streaming' AND flush_lsn >= '{position}'"
        wait_until(lambda: ("async" if self.loses else "sync") in self.primary.sql(question).split(), WAIT_SECONDS, "the standby follows",
                   [self.primary.process, self.standby.process])

    def promote(self):
        """The standby becomes the primary. The pool does not know that yet."""
        self.standby.promote()
        self.parts["primary"], self.parts["standby"] = self.standby, self.primary

    def rebuild(self):
        """Replaces the former primary by a new standby. If it was only stopped or cut off, it first meets its connections again."""
        self.parts["pool"].point_to(self.link(self.parts["pool"], self.primary))
        former = self.standby
        former.resume()
        self.relay.mend()
        self.parts["former"] = self.parts.pop("standby")
        try:
            self.add_standby()
        finally:
            self.remove("former")


class Async(Sync):
    loses = True
    REPLICATION = {}


class Etcd(Signals):
    def __init__(self, folder):
        self.folder, self.port, self.peer, self.process = folder, free_port(), f"http://127.0.0.1:{free_port()}", None

    def start(self):
        url = f"http://127.0.0.1:{self.port}"
        self.process = Process("etcd", [
            "etcd", "--data-dir", self.folder / "etcd", "--listen-client-urls", url, "--advertise-client-urls", url,
            "--listen-peer-urls", self.peer, "--initial-advertise-peer-urls", self.peer, "--initial-cluster", f"default={self.peer}",
            "--heartbeat-interval", 20, "--election-timeout", 200, "--unsafe-no-fsync", "--enable-v2"], self.folder / "etcd.log")
        wait_until(lambda: accepts(self.port), WAIT_SECONDS, "etcd takes connections", [self.process])

    def value(self, name):
        """Of one of Patroni's keys; empty if it is missing."""
        return fetch(self.port, f"/v2/keys/service/nemesis/{name}").json().get("node", {}).get("value", "")


class Node(Postgres):
    """A Patroni and its server. Patroni detaches the server, so both run in a namespace of processes, which dies with the test."""
    NAMESPACE = ["unshare", "--map-current-user", "--pid", "--ipc", "--mount-proc", "--fork", "--kill-child"]

    def __init__(self, name, password=None):
        super().__init__(password=password)
        self.name, self.api_port = name, free_port()

    def configure(self, relayed_port, etcd_port):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="ringside-patroni-"))
        if self.user:
            shutil.chown(self.folder, self.user, self.user)
        (self.folder / "patroni.yaml").write_text(json.dumps({
            "scope": "nemesis", "name": self.name,
            "restapi": {"listen": f"127.0.0.1:{self.api_port}", "connect_address": f"127.0.0.1:{self.api_port}"},
            # With version 3 of etcd's API, a Patroni 3.0 that wakes after a failover can take the leader's key back from the new primary.
            "etcd": {"hosts": [f"127.0.0.1:{etcd_port}"], "use_proxies": True},
            "bootstrap": {
                # Without the strict mode a primary confirms changes alone while its standby is away.
                "dcs": {"ttl": 5, "loop_wait": 1, "retry_timeout": 2, "synchronous_mode": True, "synchronous_mode_strict": True,
                        "postgresql": {"use_pg_rewind": True, "parameters": {**SETTINGS, "fsync": "off", "logging_collector": "on"}}},
                "initdb": ["no-sync", {"encoding": "UTF8"}, {"locale": "C"}, {"auth": "scram-sha-256"}]},
            "postgresql": {
                "listen": f"127.0.0.1:{self.port}", "connect_address": f"127.0.0.1:{relayed_port}", "bin_dir": str(self.programs),
                "data_dir": str(self.folder / "data"), "pgpass": str(self.folder / "pgpass"), "parameters": {"unix_socket_directories": ""},
                "basebackup": ["no-sync", {"checkpoint": "fast"}],
                "remove_data_directory_on_rewind_failure": True, "remove_data_directory_on_diverged_timelines": True,
                "authentication": {"superuser": {"username": "ringside", "password": self.password},
                                   "replication": {"username": "replicator", "password": self.password}}},
            "watchdog": {"mode": "off"}}), encoding="ascii")

    def start(self):
        (self.folder / "data" / "postmaster.pid").unlink(missing_ok=True)  # a new namespace uses the same process ids again
        self.process = Process(f"patroni {self.name}", [*self.NAMESPACE, "patroni", self.folder / "patroni.yaml"], self.folder / "log",
                               cwd=self.folder, user=self.user)

    def kill(self):
        """The first process of a namespace ends last, and `unshare` waits for it."""
        self.process.kill(signal.SIGCONT)
        for pid in children(self.process.pid):
            os.kill(pid, signal.SIGKILL)
        self.process.wait(WAIT_SECONDS)

    stop = kill

    def signal_children(self, sig):
        parents = [self.process.pid]
        while parents:
            for pid in children(parents.pop()):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, sig)
                parents.append(pid)

    def is_a(self, role):
        """What Patroni tells a load balancer."""
        try:
            return fetch(self.api_port, f"/{role}", timeout=2).status == 200
        except OSError:
            return False


class Patroni(Store):
    """Two nodes in synchronous mode, and etcd. Members have both nodes in their URL. Patroni may fail over in any fault."""
    PROGRAMS = ["patroni", "etcd"]

    @classmethod
    def missing(cls):
        user = Postgres().user
        refused = subprocess.run([*Node.NAMESPACE, "true"], user=user, group=user, cwd="/", capture_output=True, check=False).returncode
        return super().missing() + (["user namespaces"] if refused else [])

    def start(self):
        etcd = self.parts["etcd"] = Etcd(self.folder)
        etcd.start()
        self.callback(etcd.kill)
        first = Node("one")
        self.nodes = [first, Node("two", first.password)]
        for node, other in zip(self.nodes, reversed(self.nodes)):
            node.configure(self.link(other, node), self.link(node, etcd))
            self.push(node)
            node.start()
        self.set_urls(self.nodes, first.password, "&target_session_attrs=read-write")
        self.settle()

    def settle(self):
        """Until one node leads, and the other could take over. A node's own view can be outdated after a fault, so etcd must agree."""
        def roles():
            leader, sync = self.parts["etcd"].value("leader"), json.loads(self.parts["etcd"].value("sync") or "{}")
            for primary, standby in (self.nodes, reversed(self.nodes)):
                if ((leader, sync.get("sync_standby")) == (primary.name, standby.name) and primary.is_a("primary")
                        and standby.is_a("synchronous")):
                    return {"primary": primary, "standby": standby}
            return None

        self.parts |= wait_until(roles, WAIT_SECONDS, "Patroni has a primary and a synchronous standby", [each.process for each in self.nodes])

    def promote(self):
        wait_until(lambda: self.standby.is_a("primary"), WAIT_SECONDS, "Patroni promotes the standby", [self.standby.process])
        self.parts["primary"], self.parts["standby"] = self.standby, self.primary

    def rebuild(self):
        """Patroni rewinds the former primary."""
        self.relay.mend()
        if self.standby.process.running():
            self.standby.resume()
        else:
            self.standby.start()


SETUPS = {"sync": Sync, "async": Async, "patroni": Patroni}
