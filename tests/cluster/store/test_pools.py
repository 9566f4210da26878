"""PostgreSQL behind a pool, and writes that wait in the server. Counts stay exact, and the number of connections stays bounded."""
import concurrent.futures
import contextlib
import time
import unittest

import pytest

from keyed import state
from store_case import MOST_CONNECTIONS, ServerTest, keys_of, logged, needs_pgbouncer, pay
from postgres import PgBouncer, Pgpool, Postgres
from keys.test_state import count

pytestmark = pytest.mark.keyed
SILENCE = 3  # seconds after which a member abandons a statement


class Pools(ServerTest):
    def lagging_standby(self):
        """The standby has what the primary has now, and applies nothing more."""
        standby = self.enterContext(Postgres(fsync=False, standby_of=self.server))
        standby.sql("SELECT pg_wal_replay_pause()")
        return standby

    @needs_pgbouncer
    def test_no_request_fails_behind_pgbouncer_in_transaction_mode(self):
        """Nine connections share two sessions in turn, so no session remembers anything for a member."""
        pool = self.enterContext(PgBouncer(self.server, default_pool_size=2, server_round_robin=1))
        hosts = [self.add(name, self.server.store(pool.port)) for name in "abc"]
        self.start()
        keys = [f"k{number:02}" for number in range(20)]

        def play(key):
            return [count(host, key) for host in hosts], [pay(host, key) for host in hosts[:2]]

        with concurrent.futures.ThreadPoolExecutor(4) as clients:
            self.assertEqual(list(clients.map(play, keys)), [([1, 2, 3], [(200, b"4", None), (200, b"4", "replayed")])] * len(keys))
        self.assertEqual([entry["key"] for entry in hosts[0].get("/v1/state?prefix=k").json()["keys"]], keys)
        self.assertEqual(hosts[0].get("/v1/state/k00?erase=true", method="POST").status, 204)
        self.assertEqual([line for host in hosts for line in logged(host, "store_failed")], [])
        self.assertEqual(self.select("SELECT count(*) FROM ringside_state WHERE value = '4'"), str(len(keys) - 1))

    @unittest.skipUnless(Pgpool.PROGRAM.exists(), "Pgpool-II is not installed")
    def test_a_repeat_counts_once_behind_pgpool_with_a_lagging_standby(self):
        self.start_alone().kill()  # the standby needs the tables, or a read there would fail instead of being wrong
        standby = self.lagging_standby()
        pool = self.enterContext(Pgpool(self.server, standby))
        self.assertEqual(self.server.sql("SELECT inet_server_port()", pool.port), str(standby.port), "the pool does not balance reads")
        host = self.add("b", self.server.store(pool.port))
        self.start([host])
        keys = [f"k{number}" for number in range(10)]
        for key in keys:
            self.assertEqual([pay(host, key) for _ in range(2)], [(200, b"1", None), (200, b"1", "replayed")])
        host.kill()  # after a restart, values and the ids of responses must come from the store too
        self.start([host])
        for key in keys:
            self.assertEqual((state(host, key).body, pay(host, key)), (b"1", (200, b"1", "replayed")))
        self.assertEqual([entry["key"] for entry in host.get("/v1/state?prefix=k").json()["keys"]], keys)
        self.assertEqual(self.select("SELECT count(*) FROM ringside_state WHERE value = '1'"), str(len(keys)))
        self.assertEqual(logged(host, "state_lost"), [])

    @needs_pgbouncer
    def test_a_read_that_a_pool_sends_to_a_standby_fails_and_names_the_pool(self):
        pool = self.enterContext(PgBouncer(self.server))
        host = self.start_alone(self.server.store(pool.port))
        standby = self.lagging_standby()
        self.assertEqual(count(host, "k"), 1)
        host.kill()
        self.start()
        pool.point_to(standby.port)
        self.wait(lambda: self.server.sql("SELECT pg_is_in_recovery()", pool.port) == "t", "the pool uses the standby")
        self.assertEqual(state(host, "k")["Ringside-Error"], "store_unreachable")
        self.wait_logged(host, "store_failed", "pool")
        pool.point_to(self.server.port)
        self.assertEqual(self.count_when_served(host, "k"), 2)


@needs_pgbouncer
class WaitingWrites(ServerTest):
    """A server process that waits does not notice that its client has gone. One member connects directly, and one through PgBouncer."""

    def check_bounded(self, obstacle, waits):
        pool = self.enterContext(PgBouncer(self.server))
        hosts = [self.add("direct", self.role(self.server, "direct")), self.add("pooled", self.server.store(pool.port))]
        self.start()
        keys = {host: keys_of(host, 1)[0] for host in hosts}
        self.assertEqual([count(host, key) for host, key in keys.items()], [1, 1])
        most = most_waiting = 0
        with obstacle, concurrent.futures.ThreadPoolExecutor(2) as clients:
            changes = [clients.submit(count, host, key) for host, key in keys.items()]
            self.wait(lambda: len(self.sessions(waits)) == 2, "both writes wait")
            end = time.monotonic() + 2.3 * SILENCE  # a member that sends its write again does so twice in this time
            while time.monotonic() < end:
                most = max(most, *self.sessions().values())
                most_waiting = max(most_waiting, 0, *self.sessions("wait_event_type IN ('Lock', 'IPC')").values())
                time.sleep(0.2)
            results = [change.result() for change in changes]
        print(f"most connections of a member: {most}, of which {most_waiting} wait; the changes got {results}")
        self.assertLessEqual(most, MOST_CONNECTIONS)
        self.assertEqual(most_waiting, 1)
        for (host, key), result in zip(keys.items(), results):
            self.assertIn(result, ("state_unconfirmed", "state_not_stored"))
            self.assertEqual(self.count_when_served(host, key), 3 if result == "state_unconfirmed" else 2)

    def test_a_locked_table_does_not_use_up_the_connections(self):
        self.check_bounded(self.server.transaction("LOCK TABLE ringside_state IN SHARE MODE"), "wait_event_type = 'Lock'")

    def test_a_missing_synchronous_standby_confirms_nothing_and_does_not_use_up_the_connections(self):
        def require(names):
            self.execute(f"ALTER SYSTEM SET synchronous_standby_names = '{names}'")
            self.execute("SELECT pg_reload_conf()")
            self.wait(lambda: self.select("SHOW synchronous_standby_names") == names, "the server has the setting")
            self.execute("CHECKPOINT")  # commits follow the setting only once the checkpointer has read it

        @contextlib.contextmanager
        def missing_standby():
            require("gone")
            try:
                yield
            finally:
                require("")

        self.check_bounded(missing_standby(), "wait_event = 'SyncRep'")
