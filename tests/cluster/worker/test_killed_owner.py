"""The links of a killed daemon close with its process, so the next request goes to the next owner.

A request that is written to a link of a dead owner may have run, and is not repeated. io_uring would keep such a link open for some
milliseconds (decision 0073).
"""
import contextlib
import itertools

import pytest

from worker import test_tchannel
from support import ECHO, ClusterTest, route, run

pytestmark = pytest.mark.data_plane
KILLS = 3


class KilledOwner(ClusterTest):
    def tls(self):
        file = self.folder / "ring_key"
        file.touch(0o600)
        file.write_text(run("keygen")[1], encoding="ascii")
        return ["--cluster-key-file", file]

    def check(self, ask, flags):
        """`ask(entry, key)` sends a request that may not run twice, and returns the name of the app that answered."""
        entry, owner = self.cluster.hosts
        for host in self.cluster.hosts:
            host.flags += ["--workers", "1", *flags]
        self.cluster.start()
        for _ in range(KILLS):
            self.cluster.wait_ready(owner)
            self.cluster.wait_agreed()
            key = next(key for key in map(str, itertools.count()) if entry.owner(key) == owner.name)
            for _ in range(40):  # more than limits::uring_short_reads
                self.assertEqual(ask(entry, key), owner.name)
            owner.daemon.stop()
            self.assertEqual(ask(entry, key), entry.name)
            owner.start_daemon()

    def check_http(self, flags=()):
        def post(entry, key):
            answer = entry.get(route(key, "/echo"), method="POST")
            self.assertEqual(answer.status, 200, answer.body)
            return answer.json()["app"]

        for name in "ab":
            self.cluster.add(name, app_command=ECHO)
        self.check(post, flags)

    def check_tchannel(self, flags=()):
        def call(entry, key):
            with contextlib.closing(test_tchannel.dial(entry.tchannel)) as connection:
                return connection.call(test_tchannel.keyed(key)).arg3.decode().removesuffix(":")

        for name in "ab":
            test_tchannel.add_host(self.cluster, name, app_command=test_tchannel.APP)
        self.check(call, flags)

    def test_http(self):
        self.check_http()

    def test_http_over_tls(self):
        self.check_http(self.tls())

    def test_tchannel(self):
        self.check_tchannel()

    def test_tchannel_over_tls(self):
        self.check_tchannel(self.tls())
