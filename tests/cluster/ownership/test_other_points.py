"""Members agree on the owners of keys while their ring.points or ring.identity differ."""
import concurrent.futures
import signal
import threading

import pytest

from keyed import WAIT_SECONDS
from store_case import FileTest
from support import run
from keys.test_state import count

pytestmark = pytest.mark.keyed
KEYS = [f"k{number}" for number in range(40)]
MORE_POINTS = ["--ring-points", "200"]


class OtherPoints(FileTest):
    def wait_ring(self, owners, points):
        def has_it(host):
            ring = host.ring()
            return ({member["name"] for member in ring["members"]}, ring["points"]) == ({owner.name for owner in owners}, points)

        self.wait(lambda: all(has_it(host) for host in self.cluster.hosts if host.daemon.running()),
                  f"each ring has {len(owners)} members with {points} points")

    def check_served_by_all(self, hosts):
        for number, host in enumerate(hosts, 1):
            self.assertEqual([count(host, key) for key in KEYS], [number] * len(KEYS))

    def test_a_member_that_joins_with_other_points_only_forwards_until_the_others_are_gone(self):
        joins, serves = hosts = [self.add("a", None, *MORE_POINTS), self.add("b")]
        self.cluster.start([serves])
        self.cluster.start([joins])
        self.wait_ring([serves], 100)
        self.check_served_by_all(hosts)
        self.assertEqual(run("wait", "--for", "members=2", "--addr", serves.api_address)[0], 0, "a rollout could not go on")
        warning = f"the member {joins.name} has ring.points: 200"
        for host in hosts:
            self.wait_logged(host, "points_differ", warning)
            self.assertIn(warning, run("status", "--addr", host.api_address)[1])
            code, output, _ = run("partitions", "--addr", host.api_address)
            self.assertEqual((code, warning in output), (1, True), output)
        serves.kill()
        self.wait_ring([joins], 200)
        self.assertEqual([count(joins, key) for key in KEYS], [3] * len(KEYS))

    def test_a_rollout_of_other_points_loses_no_request(self):
        a, b, c = hosts = [self.add(name) for name in "abc"]
        self.start()
        counts = {key: [] for key in KEYS}

        def play(entry, keys, done):
            while not done.is_set():
                for key in keys:
                    counts[key].append(count(entry, key))

        for host, owners, points in (a, [b, c], 100), (b, [c], 100), (c, hosts, 200):
            entries, done = [other for other in hosts if other is not host], threading.Event()
            with concurrent.futures.ThreadPoolExecutor() as clients:
                plays = [clients.submit(play, entries[number % 2], KEYS[number::4], done) for number in range(4)]
                try:
                    host.daemon.kill(signal.SIGTERM)
                    host.daemon.wait(WAIT_SECONDS)
                    host.flags += MORE_POINTS
                    host.start_daemon()
                    self.cluster.wait_ready(host)
                    self.wait_ring(owners, points)
                finally:
                    done.set()
                for each in plays:
                    each.result()
        for key, seen in counts.items():
            self.assertEqual(seen, list(range(1, len(seen) + 1)), key)
        self.assertEqual([host.get("/v1/self").json()["warnings"] for host in hosts], [[]] * 3)

    def test_members_with_either_identity_share_a_ring(self):
        hosts = [self.add("a"), self.add("b", None, "--ring-identity", "address")]
        self.cluster.start()
        for host in hosts:
            host.version_of_ring(2)
        self.assertEqual(*([host.owner(key) for key in KEYS] for host in hosts))
        self.check_served_by_all(hosts)
