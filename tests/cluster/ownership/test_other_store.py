"""A member with another store than the others, or with none, owns no keys."""
import signal

import pytest

from support import ClusterTest, run, wait_until
from keyed import WAIT_SECONDS
from keys.test_state import COUNTER, count

pytestmark = [pytest.mark.data_plane, pytest.mark.keyed]


class OtherStore(ClusterTest):
    def test_a_member_that_an_operator_joins_to_another_store_leaves_the_ring(self):
        hosts = [self.cluster.add(name, app_command=COUNTER, flags=["--state-store", f"file:{self.folder}/{name}.db"]) for name in "ab"]
        for host in hosts:
            host.seeds = [host.peer]
            host.start_app()
            host.start_daemon()
            self.cluster.wait_ready(host)
            host.version_of_ring(1)
        stays, yields = hosts
        self.assertEqual(run("join", stays.peer, "--addr", yields.api_address, timeout=WAIT_SECONDS)[0], 0)
        wait_until(lambda: [member["name"] for member in yields.members() if member["in_ring"]] == [stays.name], WAIT_SECONDS,
                   "only one store is in the ring", [yields.daemon])

    def test_a_member_without_a_store_owns_no_keys_beside_one_with_a_store(self):
        without = self.cluster.add("a", app_command=COUNTER)
        self.cluster.start()
        stores = self.cluster.add("b", app_command=COUNTER, flags=["--state-store", f"file:{self.folder}/state.db"])
        stores.seeds = [without.peer]
        stores.start_app()
        stores.start_daemon()
        wait_until(lambda: [member["name"] for member in without.members() if member["in_ring"]] == ["b"], WAIT_SECONDS,
                   "only the member with the store is in the ring", [without.daemon])
        wait_until(lambda: "store_differs" in without.daemon.log(), WAIT_SECONDS, "the log says why", [without.daemon])
        keys = [f"k{number}" for number in range(20)]
        self.assertEqual([count(without, key) for key in keys * 2], [1] * 20 + [2] * 20)

    def test_a_member_that_joins_without_a_store_never_serves_a_key(self):
        """Its app is up before it joins, and gossip spaces the changes that an app causes."""
        stores = self.cluster.add("a", app_command=COUNTER, flags=["--state-store", f"file:{self.folder}/state.db"])
        self.cluster.start()
        without = self.cluster.add("b", app_command=COUNTER)
        without.seeds = [stores.peer]
        without.start_app()
        stores.daemon.kill(signal.SIGSTOP)
        self.addCleanup(stores.daemon.kill, signal.SIGCONT)
        without.start_daemon()
        wait_until(lambda: "app_up" in without.daemon.log(), WAIT_SECONDS, "the app is up", [without.daemon])
        stores.daemon.kill(signal.SIGCONT)
        wait_until(lambda: "store_differs" in without.daemon.log(), WAIT_SECONDS, "it has joined", [without.daemon])
        self.assertEqual([count(stores, f"k{number}") for number in [*range(20)] * 2], [1] * 20 + [2] * 20)
