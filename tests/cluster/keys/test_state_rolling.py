"""Three hosts are restarted one after the other while clients change the state of many keys, 1 KB each: no request fails, and every
key has counted every request.

RINGSIDE_STATE_KEYS keys (500), at least RINGSIDE_STATE_REQUESTS requests (one round of restarts), RINGSIDE_LOAD_RATE a second
(100); `scripts/dev nightly state-rolling` has many more.
"""
import collections
import os
import sys

from stores import store_of
from support import ROOT, ClusterTest, wait_until

sys.path.insert(0, str(ROOT / "tests" / "support"))
import counts  # noqa: E402
from open_load import OpenLoad  # noqa: E402

RATE = float(os.environ.get("RINGSIDE_LOAD_RATE", 100))
KEYS = [f"cart:{number}" for number in range(int(os.environ.get("RINGSIDE_STATE_KEYS", 500)))]
REQUESTS = int(os.environ.get("RINGSIDE_STATE_REQUESTS", 1))


class StateRolling(ClusterTest):
    def test_restarts_one_by_one_fail_no_request_and_lose_no_state(self):
        for name in "abc":
            self.cluster.add(name, app_command=[sys.executable, ROOT / "tests" / "apps" / "counter.py"],
                             flags=["--state-store", store_of(self.folder), "--workers", "2", "--gossip-damping-enabled", "false"])
        self.cluster.start()
        self.cluster.wait_agreed()
        load = OpenLoad({host.name: host.api_port for host in self.cluster.hosts}, RATE, self.folder / "record", KEYS, ["POST"], "/1000")
        self.addCleanup(setattr, load, "stopping", True)
        self.go_on(load)
        while load.sent < max(REQUESTS, 2 * RATE):
            for host in self.cluster.hosts:
                self.redeploy(host)
                self.go_on(load)
        load.stop()
        requests = counts.read(self.folder / "record")
        result = counts.compare(requests, collections.Counter(request["key"] for request in requests))
        print(f"\n{result}")
        self.assertEqual(result.answered, result.sent, result)
        self.assertTrue(result.good(), result)

    def go_on(self, load):
        """Keeps the load for another second."""
        until = load.sent + RATE
        wait_until(lambda: load.sent >= until, 60, "a second's requests are sent")
