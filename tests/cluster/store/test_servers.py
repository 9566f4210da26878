"""The code for a store with several servers, without Citus. One PostgreSQL has stand-ins for what daemon/store/citus.cpp asks of Citus.
Its coordinator and its workers are relays to that server."""
import sys
import unittest

import pytest

from store.several_servers import SeveralServers
from support import ROOT
from postgres import Postgres, programs

sys.path.insert(0, str(ROOT / "tests" / "scenarios"))
from relay import CALM, Relay, Weather  # noqa: E402

pytestmark = pytest.mark.keyed
SILENT, DOWN = Weather(cut=True), Weather(loss=1, loss_resets=True)
CATALOG = """
    CREATE TABLE pg_dist_local_group AS SELECT 0 AS groupid;
    CREATE TABLE pg_dist_partition (logicalrelid regclass, partmethod "char" DEFAULT 'h', colocationid int DEFAULT 1);
    CREATE TABLE pg_dist_shard (logicalrelid regclass, shardid bigint);
    CREATE TABLE pg_dist_placement (shardid bigint, groupid int);
    CREATE TABLE pg_dist_node (groupid serial, nodeport int, nodename text DEFAULT '127.0.0.1', noderole text DEFAULT 'primary',
                               isactive bool DEFAULT true, shouldhaveshards bool DEFAULT true);
    CREATE FUNCTION create_distributed_table(name regclass, by text, colocate_with text, shard_count int DEFAULT 0) RETURNS void AS $$
        INSERT INTO pg_dist_partition VALUES (name);
        INSERT INTO pg_dist_shard SELECT name, generate_series(0, shard_count - 1);
        INSERT INTO pg_dist_placement SELECT shard, 1 + shard % 2 FROM generate_series(0, shard_count - 1) shard $$ LANGUAGE sql;
    CREATE FUNCTION undistribute_table(regclass) RETURNS void AS '' LANGUAGE sql;
    CREATE FUNCTION truncate_local_data_after_distributing_table(regclass) RETURNS void AS '' LANGUAGE sql;
    CREATE FUNCTION get_shard_id_for_distribution_column(regclass, slice bigint) RETURNS bigint AS 'SELECT slice % 6' LANGUAGE sql"""


@unittest.skipUnless(programs(), "PostgreSQL is not installed")
class StandIn(SeveralServers):
    def setUp(self):
        self.database, self.relay = self.enterContext(Postgres(fsync=False)), self.enterContext(Relay())
        super().setUp()
        self.database.sql(CATALOG)
        self.ports = {name: int(self.relay.add(name, "127.0.0.1", self.database.port).rpartition(":")[2])
                      for name in ("coordinator", "first", "second", "third")}
        self.database.sql(f"INSERT INTO pg_dist_node (nodeport) VALUES ({self.ports['first']}), ({self.ports['second']})")
        self.start(self.database.store(self.ports["coordinator"]), "a")
        self.wait_servers(3)

    def set_weather(self, weather, *names):
        self.relay.set_both(["?"], names, weather)

    def test_a_silent_worker_stops_only_its_keys_until_the_coordinator_reaches_it(self):
        keys, alarms = self.keys_by_port(), self.keys_by_port([f"alarm:{number}" for number in range(10)])
        first, second = self.ports["first"], self.ports["second"]
        self.set_weather(SILENT, "first")
        self.set_weather(DOWN, "coordinator")
        self.begin_load()
        for key in alarms[second]:
            self.set_alarm(key, "1s")
        self.wait_servers(3, failing=2)
        self.wait_alarms(alarms[second])
        self.assertEqual((self.post(keys[first][0]).status, self.entry.get("/v1/state").status), (503, 503))
        self.assert_succeed(self.end_load(), keys[second])
        self.set_weather(CALM, "coordinator")
        self.wait(lambda: f"the worker 127.0.0.1:{first} is reached through the coordinator" in self.entry.daemon.log(), "a warning")
        self.assert_counts()
        self.wait_servers(3)

    def test_requests_follow_shards_that_move_under_load(self):
        self.begin_load()
        self.go_on(0.5)
        self.database.sql(f"""INSERT INTO pg_dist_node (nodeport) VALUES ({self.ports['third']});
                              UPDATE pg_dist_placement SET groupid = 3 WHERE shardid < 3""")
        self.wait_servers(4)
        self.database.sql("UPDATE pg_dist_placement SET groupid = 3 WHERE groupid = 1")
        self.wait_servers(3)
        self.go_on(0.5)
        self.assert_succeed(self.end_load(), share=1)
        self.set_weather(DOWN, "first", "coordinator")  # so that the keys that have moved have only one way
        self.assert_counts()
