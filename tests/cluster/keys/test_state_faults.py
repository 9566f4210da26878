"""No confirmed change of a key's state is lost, and none counts twice, while apps and ringsides are killed, stopped, cut off and
restarted: clients count by POST, and their answers are compared with the numbers that are stored in the end.

RINGSIDE_STATE_ROUNDS faults for each store (one of each kind), RINGSIDE_LOAD_RATE POSTs a second (300);
`scripts/dev nightly state` has the figures of the acceptance test.
"""
import os
import sys
import unittest

import pytest

from faulty_cluster import FaultyCluster
from keyed import state
from store_case import FileTest
from stores import new_server, store_of
from support import ROOT, route, wait_until
from postgres import programs

sys.path.insert(0, str(ROOT / "tests" / "support"))
import counts  # noqa: E402
from open_load import OpenLoad  # noqa: E402

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
# The load does not wait for answers. Under ThreadSanitizer on a busy machine, 300 a second pile up without end.
RATE = float(os.environ.get("RINGSIDE_LOAD_RATE", 60 if "tsan" in os.environ.get("TSAN_OPTIONS", "") else 300))
KEYS = [f"counter:{number}" for number in range(50)]


class Faults(FaultyCluster):
    def begin(self, store):
        self.start(store)
        self.load = OpenLoad({host.name: host.api_port for host in self.cluster.hosts}, RATE, self.folder / "record", KEYS, ["POST"])
        self.addCleanup(setattr, self.load, "stopping", True)
        self.go_on()

    def go_on(self):
        """Until half a second's requests have been answered."""
        until = self.load.ended + RATE / 2
        wait_until(lambda: self.load.ended >= until, 60, "requests are answered")

    def settle(self):
        self.load.stop()
        entry, stored = self.cluster.hosts[0], {}
        for key in KEYS:
            wait_until(lambda: entry.get(f"/v1/state/{key}").status == 200, 30, f"{key} can be read")  # the load was too much for some
            stored[key] = int(entry.get(f"/v1/state/{key}").body)
        result = counts.compare(counts.read(self.folder / "record"), stored)
        print(f"\n{result}")
        self.assertTrue(result.good(), result)

    def test_a_file_loses_no_confirmed_change_and_counts_none_twice(self):
        self.begin(f"file:{self.folder}/state.db")
        self.play(self.cut_off)
        self.settle()

    @unittest.skipUnless(programs(), "PostgreSQL is not installed")
    def test_postgresql_loses_no_confirmed_change_and_counts_none_twice(self):
        with new_server() as server:
            def restart_server(_):
                server.stop()
                self.go_on()
                server.start()

            self.begin(server.store())
            self.play(self.cut_off, restart_server)
            self.settle()


class Return(FaultyCluster):
    """A member had lost its keys without knowing it. When it has them again, it has not kept their former state."""

    def go_on(self):
        """Another member changes the key."""
        self.assertEqual(self.cluster.hosts[1].get(f"/v1/state/{self.key}", method="PUT", body=b"new").status, 204)

    def check(self, fault):
        self.start(store_of(self.folder))
        former = self.cluster.hosts[0]
        self.key = next(key for key in KEYS if former.owner(key) == former.name)
        self.assertEqual(former.get(f"/v1/state/{self.key}", method="PUT", body=b"old").status, 204)
        fault(former)
        self.cluster.wait_agreed(30)
        self.assertEqual(former.owner(self.key), former.name)
        self.assertEqual([host.get(route(self.key)).body for host in self.cluster.hosts], [b"new"] * 3)

    def test_after_it_was_cut_off(self):
        self.check(self.cut_off)

    def test_after_it_was_stopped(self):
        self.check(self.stop_ringside)


class OutdatedMemory(FileTest):
    """The store has newer rows than the member's memory. The member must not take its memory for a reason to change nothing."""

    def change_in_store(self, host, key):
        """Gives the key the row of another one. Returns its ETag."""
        etags = [state(host, f"newer-{key}", "PUT", value)["ETag"] for value in (b"1", b"2")]
        self.execute(f"UPDATE OR REPLACE ringside_state SET key = '{key}' WHERE key = 'newer-{key}'")
        return etags[-1]

    def test_a_condition_and_a_deletion_are_decided_by_the_store(self):
        host = self.start_alone()
        self.assertEqual((state(host, "changed", "PUT", b"old").status, state(host, "deleted").status), (204, 404))
        self.assertEqual(state(host, "changed", "PUT", b"newest", If_Match=self.change_in_store(host, "changed")).status, 204)
        self.change_in_store(host, "deleted")
        self.assertEqual(state(host, "deleted", "DELETE").status, 204)
        self.assertEqual([each["key"] for each in host.get("/v1/state").json()["keys"]], ["changed"])


class Comparison(unittest.TestCase):
    """The comparison finds each kind of fault."""

    @staticmethod
    def request(said, due, ended, status=200, executed="maybe"):
        return {"key": "k", "said": said, "due": due, "ended": ended, "status": status, "executed": executed, "code": "", "error": ""}

    def faults(self, requests, stored):
        result = counts.compare(requests, {"k": stored})
        return [name for name in ("lost", "added", "twice", "back") if getattr(result, name)]

    def test_a_right_history_is_good(self):
        history = [self.request("1", 0, 1), self.request("3", 2, 3), self.request("", 2, 3, 0), self.request("", 2, 3, 503, "no")]
        self.assertEqual(self.faults(history, 3), [])

    def test_each_fault_is_found(self):
        one = self.request("1", 0, 1)
        self.assertEqual(self.faults([one], 0), ["lost"])
        self.assertEqual(self.faults([one, self.request("", 2, 3, 503, "no")], 2), ["added"])
        self.assertEqual(self.faults([one, self.request("1", 0, 1)], 2), ["twice"])
        self.assertEqual(self.faults([self.request("2", 0, 1), self.request("1", 2, 3)], 2), ["back"])
