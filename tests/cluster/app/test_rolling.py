"""Planned changes lose no request: members are restarted one after the other, added and removed, under an open load of GETs and
POSTs. Afterwards the sent requests are compared with the apps' journals (tests/support/ledger.py).

RINGSIDE_LOAD_RATE requests a second (500), RINGSIDE_ROLLING_ROUNDS rounds (1); `scripts/dev nightly rolling` runs twenty. The
goal is 3,000 a second on an idle machine.
"""
import os
import signal
import sys
import unittest.mock

import pytest

from support import ROOT, ClusterTest, run, sanitized, wait_until

sys.path.insert(0, str(ROOT / "tests" / "support"))
from ledger import balance  # noqa: E402
from open_load import OpenLoad, is_open  # noqa: E402

pytestmark = pytest.mark.data_plane
# Under a sanitizer the full rate needs more than a core. Beside other tests the balancer then falls seconds behind.
RATE = float(os.environ.get("RINGSIDE_LOAD_RATE", 150 if sanitized() else 500))
ROUNDS = int(os.environ.get("RINGSIDE_ROLLING_ROUNDS", 1))


class Rolling(ClusterTest):
    def add(self, name, flags=()):
        journal = self.folder / f"journal-{name}"
        host = self.cluster.add(name, app_command=[sys.executable, ROOT / "tests" / "apps" / "journal.py", journal],
                                flags=["--workers", "2", *flags])
        host.journal = journal
        return host

    def begin(self, hosts):
        self.cluster.start(hosts)
        self.cluster.wait_agreed(hosts=hosts)
        load = OpenLoad({host.name: host.api_port for host in hosts}, RATE, self.folder / "record")
        self.addCleanup(setattr, load, "stopping", True)
        self.go_on(load)
        return load

    def go_on(self, load):
        """Keeps the load for another second."""
        until = load.sent + RATE
        wait_until(lambda: load.sent >= until, 60, "a second's requests are sent", self.daemons())

    def daemons(self):
        return [host.daemon for host in self.cluster.hosts if host.daemon and host.daemon.running()]

    def settle(self, load):
        load.stop()
        account = balance(self.folder / "record", [host.journal for host in self.cluster.hosts])
        print(f"\n{account}")
        for host in self.cluster.hosts:
            self.assertGreater(account.by_app[str(host.journal)], 0, f"{host.name} had nothing to do")
        self.assertTrue(account.good(), account)

    def test_five_members_restarted_one_by_one_lose_and_repeat_nothing(self):
        hosts = [self.add(name, ["--node-data-dir", self.folder / f"data-{name}"]) for name in "abcde"]
        load = self.begin(hosts)
        for host in hosts:  # from here on they find each other by their remembered members (fault A18)
            host.seeds = []
        for _ in range(ROUNDS):
            self.restart(hosts, load)
        self.settle(load)

    def test_a_member_that_leaves_while_the_balancer_is_paused_costs_no_request(self):
        """A busy machine can pause the test's balancer for longer than a drain takes."""
        a, b = self.add("a"), self.add("b")
        load = self.begin([a, b])

        def pause_and_check(writer):
            if a.daemon.running() and writer.get_extra_info("peername") == ("127.0.0.1", a.api_port):
                a.daemon.kill(signal.SIGTERM)
                a.daemon.wait(30)  # blocks the balancer's loop just after it has chosen this member
            return is_open(writer)

        self.enterContext(unittest.mock.patch("open_load.is_open", pause_and_check))
        self.assertEqual(a.daemon.wait(30), 0, a.daemon.tail())
        self.go_on(load)
        self.settle(load)

    def restart(self, hosts, load):
        for host in hosts:
            self.redeploy(host)
            # As in any rollout, the next host goes only when the balancer uses this one again.
            checks = load.checks
            wait_until(lambda: load.checks > checks + 1 and host.name in load.ready, 60, "the balancer has it back", self.daemons())
            self.go_on(load)

    def test_from_three_members_to_six_and_back_loses_and_repeats_nothing(self):
        hosts = [self.add(name) for name in "abc"]
        load = self.begin(hosts)
        for _ in range(ROUNDS):
            more = []
            for name in "def":
                host = next((h for h in self.cluster.hosts if h.name == name), None) or self.add(name)
                host.seeds = [other.peer for other in self.cluster.hosts]
                host.start_app()
                host.start_daemon()
                self.cluster.wait_ready(host)
                load.put(host.name, host.api_port)
                more.append(host)
                self.go_on(load)
            for host in more:
                code, _, err = run("leave", "--addr", f"127.0.0.1:{host.api_port}", timeout=40)
                self.assertEqual(code, 0, err)
                self.assertEqual(host.daemon.wait(30), 0, host.daemon.tail())
                load.take(host.name)
                host.app.kill(signal.SIGTERM)
                host.app.wait()
                self.go_on(load)
        self.settle(load)
