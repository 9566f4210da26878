"""A store that has run for months: a backlog of expired rows, and more members than connections."""
import pytest

from store_case import FileTest, ServerTest, StoreTest, needs_postgres, pay
from support import metric
from postgres import Postgres
from keys.test_state import count

pytestmark = pytest.mark.keyed
ROWS = 30_000
NUMBERS = f"WITH RECURSIVE s (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < {ROWS})"


class Backlog:
    def stop_with_backlog(self, id_of_i):
        """The expired responses are copies of one that a member has stored."""
        host = self.start_alone()
        self.assertEqual(pay(host, "a")[0], 200)
        host.daemon.kill()
        host.daemon.wait()
        self.execute(f"INSERT INTO ringside_answers (id, key, answer, expires, slice) {NUMBERS} SELECT {id_of_i}, key, answer, i, slice FROM s, ringside_answers")
        return host


class InFile(Backlog, FileTest):
    def test_changes_go_on_during_a_sweep(self):
        host = self.stop_with_backlog("lower(hex(randomblob(16)))")
        host.start_daemon()
        self.cluster.wait_ready(host)
        left = []

        def is_swept():
            self.assertEqual(count(host, "b"), len(left) + 1)
            left.append(int(self.select("SELECT count(*) FROM ringside_answers")))
            return left[-1] == 1
        self.wait(is_swept, "only the response that has not expired is left")


class InPostgres(Backlog, ServerTest):
    def test_a_sweep_reads_few_rows_for_each_one_that_it_removes(self):
        host = self.stop_with_backlog("md5(i::text)")
        self.execute("VACUUM ANALYZE")

        def counted(columns):
            return int(self.select(f"SELECT {columns} FROM pg_stat_user_tables WHERE relname = 'ringside_answers'"))
        host.start_daemon()
        self.wait(lambda: counted("n_tup_del") == ROWS, "the expired responses are gone")
        self.assertLess(counted("seq_tup_read + idx_tup_fetch"), 5 * ROWS)


@needs_postgres
class TooFewConnections(StoreTest):
    def test_a_member_that_lacks_a_connection_leaves_the_others_to_the_server(self):
        server = self.enterContext(Postgres(fsync=False))
        self.start_alone(server.store())
        store = self.role(server, "limited")
        server.sql("ALTER ROLE limited CONNECTION LIMIT 2")
        hosts = [self.add(name, store) for name in "bc"]
        for host in hosts:
            self.launch(host)
            self.wait_logged(host, "store_failed", "too many connections")
        self.wait(lambda: server.sql("SELECT count(*) FROM pg_stat_activity WHERE usename = 'limited'") == "0", "both keep none")
        server.sql("ALTER ROLE limited CONNECTION LIMIT 3")
        self.wait(lambda: any(metric(host, "ringside_state_store_up") for host in hosts), "one of them has all three")
