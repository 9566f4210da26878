"""Held sockets and their store: a failover that loses commits, and the sweep for sockets whose entry has died."""
import time

import pytest

from senders import Hold, respond
from socket_case import Closed, OwnRooms, broadcast, with_ingress
from store_case import needs_postgres
from stores import store_of
from support import BINARY, Cluster
from postgres import Postgres
from store.test_failover import store_of_both

pytestmark = [pytest.mark.keyed]
CLOCK_SKEW_SECONDS = 0.25  # limits::output_clock_skew
SWEEP_SECONDS = 12 + 2 * 2  # for how long gossip must have missed an entry, and two periods of the sweep


def count(request):
    return 200, {"Ringside-State": int(request.value or 0) + 1}, request.body


@needs_postgres
class Failover(OwnRooms):
    """The standby lacks the last changes of each room. The sockets are at a gateway, which stays up."""

    def setUp(self):
        self.primary = self.enterContext(Postgres(fsync=False))
        self.standby = self.enterContext(Postgres(fsync=False, standby_of=self.primary))
        super().setUp()
        store = store_of_both(self.primary, self.standby)
        self.a, self.b = (with_ingress(self.add(name, store=store)) for name in "ab")
        self.entry = with_ingress(self.cluster.add("gateway", flags=["--state-store", store, "--workers", "1"]))
        self.restart()

    def room_of(self, owner):
        self.on(key := self.key(owner), message=count, resume=respond(broadcast("snapshot")))
        return key

    def stop_replication(self):
        position = self.primary.sql("SELECT pg_current_wal_lsn()")
        self.wait(lambda: self.standby.sql(f"SELECT pg_last_wal_replay_lsn() >= '{position}'") == "t", "the standby has all changes")
        self.standby.sql("ALTER SYSTEM SET primary_conninfo = ''")
        self.standby.sql("SELECT pg_reload_conf()")
        self.wait(lambda: self.standby.sql("SELECT count(*) FROM pg_stat_wal_receiver") == "0", "the standby is cut off")

    def announce(self, key, text):
        return self.turn(key, lambda request: respond(broadcast(text), Ringside_State=int(request.value or 0) + 1)(request)).status

    def expect_with_snapshot(self, client, *texts):
        """The snapshot that the app broadcasts for a resume may come at any point."""
        got = []
        while "snapshot" not in got or len(got) - got.count("snapshot") < len(texts):
            got.append(client.next())
            self.assertNotIsInstance(got[-1], Closed, got)
        self.assertEqual([each for each in got if each != "snapshot"], list(texts))

    def check(self, kills_owner):
        talker, listener = self.connect(self.room_of(self.b)), self.connect(self.room_of(self.b))
        self.stop_replication()
        forgotten = self.connect(self.room_of(self.b))
        for _ in range(40):
            talker.echo()
            self.assertEqual(self.announce(listener.key, "before"), 200)
            listener.expect("before")
        if kills_owner:
            self.b.kill()
            time.sleep(CLOCK_SKEW_SECONDS)  # a real failover takes longer; the last test of this class has a quicker one
        self.standby.promote()
        self.primary.stop()
        for client in (talker, listener):
            self.wait(lambda: self.value(client.key) is None, "the owner has noticed the loss")
        with self.subTest("a client that sends"):
            talker.send("a", "b", "c")
            self.expect_with_snapshot(talker, "a", "b", "c")
            self.assertEqual(self.value(talker.key), b"3")
        with self.subTest("a client that only listens"):
            self.assertEqual(self.announce(listener.key, "after"), 200)
            self.expect_with_snapshot(listener, "after")
        with self.subTest("a client whose open was lost"):
            self.assertEqual(forgotten.next().code, 1012)

    def test_output_continues_if_the_owner_fails_with_the_primary(self):
        self.check(kills_owner=True)

    def test_output_continues_if_the_owner_survives(self):
        self.check(kills_owner=False)

    def test_a_failover_within_the_clock_skew_causes_no_storm_of_resumes(self):
        """The entry cannot tell the new owner's first output from late output, and drops it."""
        listener = self.connect(self.room_of(self.b))
        self.stop_replication()
        self.standby.promote()
        for _ in range(2000):  # the new owner must not catch up with this count
            self.assertEqual(self.announce(listener.key, "before"), 200)
            listener.expect("before")
        self.b.kill()
        self.primary.stop()
        self.wait(lambda: self.announce(listener.key, "after") == 200, "the new owner serves the key")
        self.assertIn("snapshot", (listener.next() for _ in range(2)))
        self.assertLess(len(self.events(listener.key, "resume")), 10)


class Sweep(OwnRooms):
    def add_gateway(self, cluster, name, *flags):
        return with_ingress(cluster.add(name, flags=["--state-store", store_of(self.folder), "--workers", "1", *flags]))

    def test_a_socket_gets_its_close_if_only_its_dead_gateway_had_routes(self):
        """The open is committed after the gateway has died, and it is the only socket in the store."""
        self.a, self.entry = self.add("a"), self.add_gateway(self.cluster, "gateway")
        self.restart()
        hold = Hold(self, after=respond(Ringside_State="joined"))
        key = self.room(open=hold, close=respond(Ringside_State="left"))
        client = self.dial(key)
        hold.arrived()
        self.entry.kill()
        time.sleep(6)  # a slow open, which outlasts the sweep that the death of the gateway sets off
        hold.release()
        self.assertEqual((self.close_of(self.identified(client, key)).code, self.value(key)), (1006, b"left"))

    def test_two_clusters_on_one_store_sweep_only_the_sockets_of_dead_entries(self):
        """As in a blue-green deploy, where neither cluster's gossip knows the members of the other."""
        clients, orphans = [], []
        for name in ("blue", "green"):
            cluster = self.cluster if name == "blue" else self.enterContext(Cluster(BINARY, self.folder))
            self.a = with_ingress(self.apps.add(self, cluster, name, "--state-store", store_of(self.folder), "--cluster", name))
            gateway = self.add_gateway(cluster, f"{name}-gateway", "--cluster", name)
            cluster.start()
            cluster.wait_agreed()
            clients.append(self.connect(self.room(), self.a))
            orphans.append(self.connect(self.room(), gateway))
            gateway.kill()
        time.sleep(SWEEP_SECONDS)  # no live socket may be closed in this time
        for client in clients:
            client.echo()
            self.assertEqual(self.events(client.key, "close"), [])
        self.assertEqual([self.close_of(each).code for each in orphans], [1006, 1006])
