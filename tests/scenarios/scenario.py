"""Shared by the scenarios: hosts in namespaces, timelines of events from their logs, and figures with the load of the machine.

Observing must not disturb. Daemons are queried through unix sockets, which no network fault reaches, and the times of events
are read from their logs, whose lines have milliseconds. So even a short false alarm is seen.
"""
import collections
import contextlib
import datetime
import http.client
import json
import os
import pathlib
import shutil
import socket
import sys
import threading
import time
import unittest
from dataclasses import dataclass

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "cluster"))
from support import ROOT, Cluster, ClusterTest, free_port, wait_until  # noqa: E402,F401
from cluster import Answer, Host, route  # noqa: E402
from processes import Timeout  # noqa: E402
import network  # noqa: E402
from relay import Relay  # noqa: E402

NOBODY = "127.0.0.1:9"  # in place of an app: the member owns keys, and these tests forward nothing
USUAL = ["--workers", "1", "--observability-log-format", "json"]
LOGS = pathlib.Path(os.environ.get("RINGSIDE_BUILD") or ROOT / "build").resolve() / "scenarios"  # of failed tests


class UnixConnection(http.client.HTTPConnection):
    def __init__(self, path, timeout):
        super().__init__("localhost", timeout=timeout)
        self.path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(str(self.path))


def fetch_unix(path, target, method="GET", headers=None, body=None, timeout=10):
    """Like cluster.fetch, over a unix socket."""
    connection = UnixConnection(path, timeout)
    try:
        connection.request(method, target, body=body, headers=headers or {})
        response = connection.getresponse()
        return Answer(response.status, response.headers, response.read())
    finally:
        connection.close()


class NetworkHost(Host):
    """A host with its own namespace: the peer port is on its cable, the API a unix socket."""

    def __init__(self, binary, folder, name, namespace, address, **options):
        super().__init__(binary, folder, name, **options)
        self.namespace, self.address = namespace, address
        self.listens_everywhere = False  # the daemon itself must find the address that others can dial
        self.api_socket = self.folder / f"{name}.sock"

    @property
    def peer_listener(self):
        return "0.0.0.0:7601" if self.listens_everywhere else self.peer

    @property
    def peer(self):
        return f"{self.address}:7601"

    def agent_command(self):
        return self.namespace.enter(*super().agent_command())

    @property
    def api_address(self):
        return f"unix:{self.api_socket}"

    def get(self, path, **options):
        return fetch_unix(self.api_socket, path, **options)


class RelayHost(Host):
    """A host on the loopback that is reached through the relay."""

    def __init__(self, binary, folder, name, relay, **options):
        super().__init__(binary, folder, name, **options)
        self.relayed = relay.add(name, "127.0.0.1", self.peer_port, lambda: self.daemon and self.daemon.pid)
        self.flags += ["--advertise", self.relayed]

    @property
    def peer(self):
        return self.relayed


@dataclass(frozen=True)
class Change:
    """A change of a member's row in one host's log."""
    at: float  # seconds since 1970, by the clock of that host
    observer: str
    name: str
    before: str
    after: str


class Timeline:
    """Events about members in the logs of some hosts. Each look reads only new lines."""

    def __init__(self, hosts):
        self.hosts = hosts
        self.changes = []
        self.times = collections.defaultdict(list)  # (host, event): when it was logged
        self._read = collections.defaultdict(int)
        self._state = {}

    def skip(self):
        """Ignores everything logged so far."""
        for host in self.hosts:
            self._read[host.name] = os.path.getsize(host.daemon.log_path)

    def look(self):
        for host in self.hosts:
            try:
                with open(host.daemon.log_path, "rb") as log:
                    log.seek(self._read[host.name])
                    text = log.read()
            except FileNotFoundError:
                continue
            whole = text[:text.rfind(b"\n") + 1]
            self._read[host.name] += len(whole)
            for line in whole.splitlines():
                self._take(host.name, line)
        return self

    def _take(self, observer, line):
        try:
            entry = json.loads(line)
        except ValueError:  # not a log line, but output of a sanitizer or the loader
            return
        at = datetime.datetime.fromisoformat(entry["ts"]).timestamp()
        self.times[observer, entry["event"]].append(at)
        if entry["event"] == "member_changed":
            self.changes.append(Change(at, observer, entry["name"], entry["before"], entry["after"]))
            self._state[observer, entry["name"]] = entry["after"]

    def state(self, observer, name):
        """The status of `name` in the log of `observer`; None: not mentioned."""
        return self._state.get((observer, name))

    def all_see(self, observers, names, status):
        self.look()
        return all(self.state(observer, name) == status for observer in observers for name in names if observer != name)

    def became(self, status, since=0.0, names=None, observers=None):
        """The changes to a status, ordered by time."""
        return sorted((c for c in self.look().changes if c.after == status and c.at >= since
                       and (names is None or c.name in names) and (observers is None or c.observer in observers)),
                      key=lambda change: change.at)

    def last(self, event):
        """When any host logged this event last."""
        return max(self.times[host.name, event][-1] for host in self.look().hosts)

    def removals(self, since=0.0, **whom):
        return self.became("faulty", since, **whom)


class ScenarioTest(ClusterTest):
    """self.network_of(n) makes n hosts in namespaces; failed tests keep their logs."""

    def network_of(self, size, flags=(), app_command=None):
        """Hosts n1, n2, ... in namespaces; their apps, if they have any, listen on unix sockets. Nothing is started."""
        if why := network.unavailable():
            self.skipTest(f"no network namespaces: {why}")
        self.network = network.Network(size)
        self.addCleanup(self.network.close)
        for index in range(size):
            app_address = f"unix:{self.folder}/app-n{index + 1}.sock" if app_command else NOBODY
            host = NetworkHost(self.cluster.binary, self.folder, f"n{index + 1}", self.network.hosts[index],
                               self.network.address(index), app_command=app_command, app_address=app_address,
                               flags=["--insecure", *USUAL, *flags])
            self.cluster.hosts.append(host)
        self.timeline = Timeline(self.cluster.hosts)
        return self.cluster.hosts

    def relayed_hosts(self, host_names, flags=(), **options):
        """Hosts on the loopback, behind self.relay; nothing is started."""
        self.relay = self.enterContext(Relay())
        for name in host_names:
            host = RelayHost(self.cluster.binary, self.folder, name, self.relay, flags=[*USUAL, *flags], **options)
            self.cluster.hosts.append(host)
        self.timeline = Timeline(self.cluster.hosts)
        return self.cluster.hosts

    def agreed_network_of(self, size, **options):
        hosts = self.network_of(size, **options)
        self.cluster.start()
        self.cluster.wait_agreed(30)
        return hosts

    def begin_anew(self):
        """Kills every daemon, and ignores its log so far."""
        self.cluster.stop()
        self.timeline = Timeline(self.cluster.hosts)
        self.timeline.skip()

    def tell(self, text):
        """Prints a figure together with the load of the machine."""
        print(f"[{text}; load {os.getloadavg()[0]:.1f} on {len(os.sched_getaffinity(0))} cores] ", end="", flush=True)

    @contextlib.contextmanager
    def asking(self, entry, keys):
        """Two clients that GET all keys in turn, within the block. Returns the results: [(key, status, seconds)], with the kind
        of error as status if there was no answer."""
        answers, over = [], threading.Event()

        def client(number):
            while not over.is_set():
                for key in keys[number::2]:
                    started = time.monotonic()
                    try:
                        status = entry.get(route(key, "/echo"), timeout=20).status
                    except (OSError, http.client.HTTPException) as error:
                        status = type(error).__name__
                    answers.append((key, status, time.monotonic() - started))

        threads = [threading.Thread(target=client, args=[number]) for number in range(2)]
        for thread in threads:
            thread.start()
        try:
            yield answers
        finally:
            over.set()
            for thread in threads:
                thread.join()

    def let(self, seconds):
        """Lets time pass on purpose: for the duration of a fault, or to check that nothing happens."""
        end = time.monotonic() + seconds
        wait_until(lambda: time.monotonic() >= end, seconds + 10, "the time is over", self.running())
        return time.time()

    def running(self):
        return [host.daemon for host in self.cluster.hosts if host.daemon and host.daemon.running()]

    def _callTestMethod(self, method):
        try:
            super()._callTestMethod(method)
        except unittest.SkipTest:
            raise
        except Exception as error:
            if len(self.cluster.hosts) > 10:  # too many logs to print
                getattr(error, "__notes__", []).clear()
                if isinstance(error, Timeout):
                    error.args = (str(error).partition("\n")[0],)
            kept = LOGS / self.id().rpartition(".")[2]
            shutil.rmtree(kept, ignore_errors=True)
            kept.mkdir(parents=True)
            for log in self.folder.glob("*.log"):
                shutil.copy(log, kept)
            error.add_note(f"the logs are kept in {kept}")
            raise


def median(values):
    return sorted(values)[len(values) // 2]


def share(values, part):
    """The value that `part` of them do not exceed: share(values, 0.95) is the 95th percentile."""
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(part * len(ordered)))]


def names(hosts):
    return [host.name for host in hosts]
