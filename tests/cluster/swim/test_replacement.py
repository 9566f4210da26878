"""Members are replaced as the pods of a Deployment are: each successor has a new name and address, and the old address is silent.

RINGSIDE_MEMBERS members (6) are replaced, RINGSIDE_AT_ONCE at a time (2); `scripts/dev nightly replace-members` runs 100 and 10.
"""
import collections
import concurrent.futures
import contextlib
import itertools
import os
import re
import select
import signal
import socket
import sys
import time

import pytest

from keyed import WAIT_SECONDS
from support import ROOT, ClusterTest, fetch, free_port, run, wait_until
from processes import Process, accepts
from keys.test_state import COUNTER, count
from worker.test_upgrade import RESTARTING, Echo, WebSocket

sys.path.insert(0, str(ROOT / "tests" / "support"))
import counts  # noqa: E402
from open_load import KEYS, OpenLoad  # noqa: E402

pytestmark = pytest.mark.keyed
MEMBERS = int(os.environ.get("RINGSIDE_MEMBERS", 6))
AT_ONCE = int(os.environ.get("RINGSIDE_AT_ONCE", 2))
RATE = 100
ROUTES = '[{match: "/games/{room}", key: "{room}", pin: true, timeout: 0}, {match: "/{key}/**", key: "{key}"}]'


def was_dialled(silent):
    return bool(select.select([silent], [], [], 0)[0])


class ReplacementTest(ClusterTest):
    def setUp(self):
        super().setUp()
        port = free_port()
        app = Process("app", [*COUNTER, "shared", port], self.folder / "app.log")
        self.addCleanup(app.stop)
        wait_until(lambda: accepts(port), 60, "the app listens", [app])
        self.app_address = f"127.0.0.1:{port}"
        self.flags = ["--workers", "1"]

    def start(self, number, seeds=(), flags=()):
        """Starts this number of members with new names. Returns them when they are ready."""
        hosts = [self.cluster.add(f"pod-{len(self.cluster.hosts)}", app_address=self.app_address, flags=[*self.flags, *flags])
                 for _ in range(number)]
        for host in hosts:
            host.seeds = [seed.peer for seed in seeds or hosts[:1]]
            host.start_daemon()
        for host in hosts:
            self.cluster.wait_ready(host, 60)
        return hosts

    def start_with_ingress(self, seeds=(), flags=()):
        port = free_port()
        host, = self.start(1, seeds, ["--routes", ROUTES, "--listen-ingress", f"127.0.0.1:{port}", "--drain-notice", "0s", *flags])
        host.ingress_port = port
        return host

    def delete(self, *hosts):
        """Stops the members in good order. Returns a socket for each that keeps its address silent: the kernel accepts one
        connection that nobody reads, and drops the packets of all further ones."""
        def listen(host):
            with contextlib.suppress(OSError):  # io_uring closes the listener a moment after the exit
                return self.enterContext(socket.create_server(("127.0.0.1", host.peer_port), backlog=0))

        silent = {}

        def all_are_silent():
            silent.update({host: listen(host) for host in hosts if not silent.get(host) and not host.daemon.running()})
            return all(map(silent.get, hosts))

        for host in hosts:
            host.daemon.kill(signal.SIGTERM)
        wait_until(all_are_silent, 60, "the members have exited")
        self.assertEqual([host.daemon.wait() for host in hosts], [0] * len(hosts))
        return [silent[host] for host in hosts]


class Departed(ReplacementTest):
    def setUp(self):
        super().setUp()
        self.flags += ["--state-store", f"file:{self.folder}/state.db"]

    def keys_of(self, host):
        keys = [key for key in KEYS[:60] if host.owner(key) == host.name]
        self.assertGreaterEqual(len(keys), 5)
        return keys

    def test_members_that_left_without_a_goodbye_do_not_fail_a_rollout(self):
        first, = self.start(1)
        departed = self.start(16, [first])
        for host in departed:
            host.get("/v1/drain", method="POST")
        first.version_of_ring(size=1)
        for host in departed:
            host.daemon.kill(signal.SIGSTOP)  # unlike a killed process, it does not refuse connections
        old = self.cluster.add("old", app_command=COUNTER, flags=self.flags)
        old.seeds = [first.peer]
        old.start_app()
        old.start_daemon()
        new = self.start(3, [first])
        self.cluster.wait_ready(old)
        for host in (*new, old):
            host.version_of_ring(size=5)
        keys = self.keys_of(old)
        time.sleep(1)  # the pings that follow a join would carry the leave
        old.app.stop()  # Kubernetes stops the app before a native sidecar
        old.daemon.kill(signal.SIGTERM)
        wait_until(lambda: old.owner(keys[0]) != old.name, WAIT_SECONDS, "it has left the ring", [old.daemon])
        with concurrent.futures.ThreadPoolExecutor(len(keys)) as pool:
            self.assertEqual(set(pool.map(count, itertools.cycle(new), keys)), {1})

    def test_a_new_owner_does_not_ask_a_member_that_has_departed(self):
        """On a route that stays, a new owner asks all members which keys they hold. Other keys with state wait for the answers."""
        stays = self.start_with_ingress()
        old = self.start_with_ingress([stays])
        self.cluster.wait_agreed()
        silent, = self.delete(old)
        new = self.start_with_ingress([stays])
        for key in self.keys_of(new):
            self.assertEqual(fetch(stays.ingress_port, f"/games/{key}", timeout=WAIT_SECONDS).status, 200)
            self.assertEqual(count(stays, key), 1)
        self.assertFalse(was_dialled(silent))

    def test_players_return_without_a_detour_to_the_former_holder_of_their_room(self):
        app = Echo("app")
        self.addCleanup(app.recorder.close)
        self.app_address = f"127.0.0.1:{app.recorder.port}"

        def play(host):
            players = [self.enterContext(WebSocket(host.ingress_port, "", f"/games/{room}")) for room in range(8)]
            self.assertEqual({player.next() for player in players}, {(1, b"app")})
            return players

        old = self.start_with_ingress(flags=["--drain-timeout", "1s"])
        players = play(old)
        new = self.start_with_ingress([old])
        self.start_with_ingress([new])  # a member that is alone dials its seed every second
        self.cluster.wait_agreed()
        silent, = self.delete(old)
        self.assertEqual({player.next()[1][:2] for player in players}, {RESTARTING})
        play(new)
        self.assertFalse(was_dialled(silent))

    def test_the_keys_of_a_draining_member_that_is_killed_are_served_by_the_others(self):
        old = self.start_with_ingress(flags=["--drain-timeout", "10m"])
        rooms = [f"/games/{room}" for room in range(8)]
        self.assertEqual({fetch(old.ingress_port, room)["Ringside-Served-By"] for room in rooms}, {old.name})
        new = self.start_with_ingress([old])
        self.cluster.wait_agreed()
        old.get("/v1/drain", method="POST")
        new.version_of_ring(size=1)
        self.assertEqual({fetch(new.ingress_port, room)["Ringside-Served-By"] for room in rooms}, {old.name})
        old.kill()
        answers = [fetch(new.ingress_port, room, timeout=WAIT_SECONDS) for room in rooms]
        self.assertEqual({(answer.status, answer["Ringside-Served-By"]) for answer in answers}, {(200, new.name)})

    def test_members_that_are_gone_are_listed_only_on_request(self):
        self.flags += ["--gossip-reap-faulty", "1s"]  # it also shortens the 30 s of a member that has left
        stays, killed, departed = self.start(3)
        self.cluster.wait_agreed()

        def listed(*flags):
            return set(re.findall(r"pod-\d", run("members", "--addr", stays.api_address, *flags)[1]))

        self.delete(departed)
        killed.kill()
        wait_until(lambda: listed("--status", "tombstone") == {killed.name, departed.name}, WAIT_SECONDS, "both are tombstones", [stays.daemon])
        self.assertEqual((listed(), len(stays.members())), ({stays.name}, 3))


class MissingLocal(ReplacementTest):
    def test_a_route_for_the_local_app_goes_to_another_one_once_the_drain_is_over(self):
        stays, = self.start(1)
        port = free_port()
        drains, = self.start(1, [stays], ["--routes", '[{match: "/**", on_missing_key: local}]', "--listen-ingress", f"127.0.0.1:{port}",
                                          "--drain-notice", "0s"])
        self.cluster.wait_agreed()
        self.assertEqual(fetch(port, "/page")["Ringside-Served-By"], drains.name)
        drains.get("/v1/drain", method="POST")
        self.assertEqual(drains.get("/v1/drained", timeout=WAIT_SECONDS).status, 204)
        wait_until(lambda: fetch(port, "/page")["Ringside-Served-By"] == stays.name, WAIT_SECONDS, "the other app serves the page")


class Rollout(ReplacementTest):
    """The members have no store, because a hundred processes on few cores would wait for the lock of its file."""

    def test_each_member_is_replaced_once_and_no_request_fails(self):
        groups = [self.start(AT_ONCE)]
        while len(groups) < MEMBERS // AT_ONCE:
            groups.append(self.start(AT_ONCE, groups[0]))
        self.cluster.wait_agreed(120)
        # The balancer knows one member of each group, because it cannot probe a hundred ten times a second.
        load = OpenLoad({group[0].name: group[0].api_port for group in groups}, RATE, self.folder / "record", methods=("POST",))
        self.addCleanup(setattr, load, "stopping", True)
        wait_until(lambda: load.ended >= RATE // 2, 60, "requests are answered")
        rounds = []
        for old in list(groups):
            began = time.monotonic()
            new = self.start(AT_ONCE, [group[0] for group in groups])
            groups = [*groups[1:], new]
            load.put(new[0].name, new[0].api_port)
            load.take(old[0].name)  # a Service drops a pod at the moment of its deletion
            self.delete(*old)
            rounds.append((began, time.monotonic()))
        load.stop()
        requests = counts.read(self.folder / "record")
        self.report(rounds, requests)
        self.assertEqual(collections.Counter(counts.reason(each) for each in requests if each["status"] != 200), {})
        self.cluster.wait_agreed(120, [host for group in groups for host in group])

    def report(self, rounds, requests):
        figures = [(ended - began, max(each["ended"] - each["due"] for each in requests if began <= each["due"] < ended))
                   for began, ended in rounds]
        print(f"\n{len(requests)} requests")
        for number, (duration, slowest) in enumerate(figures, 1):
            print(f"round {number}: {duration:.1f} s, slowest request {slowest:.2f} s")
        print(f"last round to first: duration {figures[-1][0] / figures[0][0]:.2f}, slowest request {figures[-1][1] / figures[0][1]:.2f}")
