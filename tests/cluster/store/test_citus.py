"""Keyed state on Citus, with a coordinator and two workers. RINGSIDE_CITUS names the installation (scripts/lib/citus.py).
test_servers.py tests the code for several servers without Citus."""
import concurrent.futures
import contextlib
import os
import signal
import subprocess
import time

import pytest

from keyed import WAIT_SECONDS, state
from senders import send
from store.several_servers import SeveralServers
from stores import TABLES, drop_tables, slice_of
from support import metric, run, wait_until
from citus import MISSING, Citus, installation
from postgres import Postgres

pytestmark = [pytest.mark.keyed, pytest.mark.skipif(not installation(), reason=MISSING)]
OTHERS = [f"other:{number}" for number in range(20)]  # keys that the load does not change
WITH_JOBS = [f"job:{number}" for number in range(20)]
FAULT_SECONDS = 8  # enough for a member to give up a statement (3 s) and then a login (2 s)


class OnCitus(SeveralServers):
    """The tests of a class share one Citus. Each begins without tables."""
    settings = {}

    @classmethod
    def setUpClass(cls):
        cls.database = cls.enterClassContext(Citus(fsync=False, settings=cls.settings))

    def setUp(self):
        super().setUp()
        drop_tables(self.database)

    def fill(self):
        """Gives each of OTHERS the value 1, a stored response, and an alarm that is not due."""
        for key in OTHERS:
            self.set_alarm(key, "1h")
            self.assertEqual(self.post(key, "first").body, b"1")

    def assert_filled(self):
        self.assertCountEqual([each["key"] for each in self.entry.get("/v1/alarms").json()["alarms"]], OTHERS)
        self.assertEqual([each["key"] for each in self.entry.get("/v1/state").json()["keys"]], sorted(OTHERS))
        for key in OTHERS:
            repeat = self.post(key, "first")
            self.assertEqual((key, repeat.body, repeat["Ringside-Repeat"], self.post(key).body), (key, b"1", "replayed", b"2"))

    def distributed_schema(self):
        """Returns a value of state.store. Citus keeps all tables of this schema at one worker."""
        self.database.sql("SET citus.enable_schema_based_sharding = on; CREATE SCHEMA shop")
        self.addCleanup(self.database.sql, "DROP SCHEMA shop CASCADE")
        return self.database.store() + "&options=-csearch_path%3Dshop"

    @staticmethod
    def connections(node):
        return int(node.sql("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'ringside'"))


class Distribution(OnCitus):
    def assert_distributed(self):
        tables = self.database.sql("""SELECT logicalrelid, column_to_column_name(logicalrelid, partkey), count(*) OVER (PARTITION BY colocationid)
                                      FROM pg_dist_partition WHERE partmethod = 'h'""")
        existing = [table for table in TABLES if self.database.sql(f"SELECT to_regclass('{table}')")]  # a build may lack some features
        self.assertCountEqual(tables.splitlines(), [f"{table}|slice|{len(existing)}" for table in existing])
        shards = self.database.sql("SELECT nodeport, count(*) FROM citus_shards WHERE table_name = 'ringside_state'::regclass GROUP BY 1")
        self.assertCountEqual(shards.splitlines(), [f"{worker.port}|3" for worker in self.database.workers])
        for table in ("ringside_state", "ringside_answers"):
            self.assertCountEqual(self.database.sql(f"SELECT key, slice FROM {table}").splitlines(),
                                  [f"{key}|{slice_of(key)}" for key in OTHERS])
        self.wait_servers(3)

    def check_first_start(self, names):
        self.start(self.database.store(), names)
        self.fill()
        self.assert_distributed()
        self.assert_filled()
        for node in self.database.workers:
            self.assertIn(self.connections(node), range(1, 3 * len(names) + 1))

    def test_the_first_member_distributes_the_tables(self):
        self.check_first_start("a")

    def test_three_members_that_start_at_once_distribute_the_tables(self):
        self.check_first_start("abc")

    def test_an_existing_store_is_distributed_with_its_values_responses_and_alarms(self):
        """The store of a plain server is restored at the coordinator."""
        with Postgres(fsync=False, folder_of_programs=installation()) as plain:
            self.start(plain.store(), "a")
            self.fill()
            self.stop()
            dump = subprocess.check_output([plain.programs / "pg_dump", plain.url])
        self.database.sql("DROP FUNCTION IF EXISTS ringside_send; DROP SEQUENCE IF EXISTS ringside_enqueued_numbers")  # left by earlier tests
        subprocess.run([installation() / "psql", "-Xq", "-v", "ON_ERROR_STOP=1", self.database.url], input=dump, check=True,
                       stdout=subprocess.DEVNULL)
        self.start(self.database.store(), "abc")
        self.assert_distributed()
        self.assert_filled()
        self.database.sql("UPDATE ringside_state SET alarm = 1, value = '0', version = version + 16777216")  # as a former owner would
        self.wait_alarms(OTHERS)

    def test_a_url_of_a_worker_is_refused(self):
        code, out, _ = run("state", "check", self.database.workers[0].store(), "--write", timeout=WAIT_SECONDS)
        self.assertEqual(code, 1)
        self.assertIn("point state.store at the coordinator", out)

    def test_a_schema_that_citus_distributes_as_a_whole_is_used_through_the_coordinator(self):
        store = self.distributed_schema()
        self.start(store)
        self.fill()
        self.stop()
        for stores in [store, f"file:{self.folder}/backup.db"], [f"file:{self.folder}/backup.db", store, "--replace"]:
            code, _, said = run("state", "copy", *stores, timeout=WAIT_SECONDS)
            self.assertEqual(code, 0, said)
        self.start(store)
        self.assert_filled()
        code, out, _ = run("state", "check", store, timeout=WAIT_SECONDS)
        self.assertEqual(code, 0)
        self.assertRegex(out, "warning +Citus keeps the tables at workers, but not by slices")

    def test_a_store_is_copied_into_citus_and_out_of_it(self):
        def copy(*arguments):
            code, _, text = run("state", "copy", *arguments, timeout=WAIT_SECONDS)
            self.assertEqual(code, 0, text)

        first, second = (f"file:{self.folder}/{name}.db" for name in ("first", "second"))
        self.start(first, "a")
        self.fill()
        self.stop()
        copy(first, self.database.store())
        self.start(self.database.store(), "a")  # it distributes the tables
        self.stop()
        copy(first, self.database.store(), "--replace")
        copy(self.database.store(), second)
        self.start(second, "a")
        self.assert_filled()
        self.stop()
        self.start(self.database.store(), "a")
        self.assert_distributed()
        self.assert_filled()

    def test_a_store_in_use_is_neither_copied_nor_replaced(self):
        backup = f"file:{self.folder}/backup.db"
        self.start(self.database.store(), "a")
        self.stop()
        self.assertEqual(run("state", "copy", self.database.store(), backup, timeout=WAIT_SECONDS)[0], 0)
        self.start(self.database.store(), "a")
        for stores, remedy in ([self.database.store(), backup], "citus_create_restore_point"), ([backup, self.database.store()], "stop all"):
            code, _, said = run("state", "copy", *stores, "--replace", timeout=WAIT_SECONDS)
            self.assertEqual((code, "is in use" in said, remedy in said), (1, True, True), said)

    def test_workers_refuse_the_changes_of_an_earlier_generation(self):
        """Without the coordinator a member cannot learn of the generation before it writes."""
        self.start(self.database.store(), "a")
        self.wait_servers(1 + len(self.database.workers))
        self.assertEqual(self.post("k").body, b"1")
        daemon = self.cluster.hosts[-1].daemon

        def is_stopped_without_locks():
            """A member that is stopped in the middle of a transaction, such as its first sweep, would block `state renew`."""
            daemon.kill(signal.SIGSTOP)
            os.waitid(os.P_PID, daemon.pid, os.WSTOPPED)
            locks = "SELECT count(*) FROM pg_locks JOIN pg_class ON oid = relation WHERE relname LIKE 'ringside%'"
            is_idle = all(node.sql(locks) == "0" for node in self.database.nodes)
            if not is_idle:
                daemon.kill(signal.SIGCONT)
            return is_idle

        wait_until(is_stopped_without_locks, WAIT_SECONDS, "the member is stopped between two transactions")
        code, _, said = run("state", "renew", self.database.store(), timeout=WAIT_SECONDS)
        self.assertEqual(code, 0, said)
        self.database.sql("DELETE FROM ringside_state")
        self.database.coordinator.stop()
        self.addCleanup(self.database.coordinator.start)
        daemon.kill(signal.SIGCONT)
        time.sleep(2)  # a member doubts its memory for a second after a pause
        self.assertEqual([self.post("k")["Ringside-Error"], self.post("k").body], ["state_changed", b"1"])


class Commits(OnCitus):
    settings = {"log_statement": "all", "log_parameter_max_length": 0}

    def prepared(self):
        """A sample of pg_prepared_xacts misses most two-phase commits. The logs have all."""
        return sum(node.process.log().count("PREPARE TRANSACTION") for node in self.database.nodes)

    def sample(self):
        while not self.load.stopping:
            self.assertEqual([node.sql("SELECT gid FROM pg_prepared_xacts") for node in self.database.nodes], [""] * 3)

    def repeat_erase_and_set_alarms(self):
        with concurrent.futures.ThreadPoolExecutor(len(OTHERS)) as pool:  # at once, so that a batch has keys of both workers
            for repeat in (None, "replayed"):
                self.assertEqual({(each.body, each["Ringside-Repeat"]) for each in pool.map(lambda key: self.post(key, "first"), OTHERS)},
                                 {(b"1", repeat)})
            erased = pool.map(lambda key: self.entry.get(f"/v1/state/{key}?erase=true", method="POST", timeout=WAIT_SECONDS), OTHERS)
            self.assertEqual({each.status for each in erased}, {204})
            list(pool.map(lambda key: self.set_alarm(key, "500ms"), OTHERS))
        self.wait_alarms(OTHERS)

    def test_no_commit_has_two_phases(self):
        expired = "SELECT key FROM ringside_state WHERE expires = 1 UNION ALL SELECT key FROM ringside_answers WHERE expires = 1"
        self.start(self.database.store())
        before = self.prepared()
        old = "(VALUES " + ", ".join(f"('old:{number}', {slice_of(f'old:{number}')})" for number in range(100)) + ") old (key, slice)"
        self.database.sql(f"""INSERT INTO ringside_state (key, version, was, value, type, expires, changed, slice)
                              SELECT key, 16777216, 0, '1', '', 1, 1, slice FROM {old};
                              INSERT INTO ringside_answers (id, key, answer, expires, slice) SELECT key, key, '', 1, slice FROM {old}""")
        self.assertGreater(self.prepared(), before, "the logs show the two phases of this statement, which spans the workers")
        before = self.prepared()
        self.begin_load()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            samples = pool.submit(self.sample)
            try:
                self.repeat_erase_and_set_alarms()
                self.start(self.database.store(), "c")  # a member deletes expired rows when it starts
                self.wait(lambda: not self.database.sql(expired), "the expired rows are deleted")
                self.assertEqual(self.entry.get("/v1/state?prefix=other:").status, 200)
                self.go_on(2)
            finally:
                self.end_load()
            samples.result()
        self.assert_counts()
        self.assertEqual(self.prepared(), before)


class Detour(OnCitus):
    settings = Commits.settings

    def test_a_failed_check_of_a_worker_does_not_make_a_member_read_its_keys_again(self):
        """A member tries a direct login once a minute. The worker accepts it here, but seems to be another store's."""
        def wait_logged(node, words, times, seconds=WAIT_SECONDS):
            until = node.process.log().count(words) + times
            self.wait(lambda: node.process.log().count(words) >= until, f"the server gets {words}", seconds)

        self.start(self.database.store(), "a")
        self.stop()
        worker, mark = self.database.workers[0], "ringside_" + self.database.sql("SELECT id FROM ringside_store")
        worker.sql(f"UPDATE pg_constraint SET conname = 'other' WHERE conname = '{mark}'")
        self.start(self.database.store(), "a")
        self.wait(lambda: "through the coordinator" in self.entry.daemon.log(), "a warning names the worker")
        self.fill()
        reads = metric(self.entry, "ringside_state_reads_total")
        wait_logged(worker, "starts_with(conname, $1)", 1, 60 + WAIT_SECONDS)
        wait_logged(self.database.coordinator, "pg_postmaster_start_time", 6)  # two checks a second
        self.assertEqual(metric(self.entry, "ringside_state_reads_total"), reads)


@contextlib.contextmanager
def killed(node):
    node.kill()
    try:
        yield
    finally:
        node.start()


@contextlib.contextmanager
def stopped(node):
    node.pause()
    try:
        yield
    finally:
        node.resume()


class Faults(OnCitus):
    def check_loss_of_a_worker(self, fault):
        self.start(self.database.store())
        self.wait_servers(3)
        lost, left = self.database.workers
        keys, others, with_jobs = self.keys_by_port(), self.keys_by_port(OTHERS), self.keys_by_port(WITH_JOBS)
        for key in OTHERS:
            self.set_alarm(key, "1h")
        for key in WITH_JOBS:
            self.assertEqual(send(self.entry, key, path="/", Ringside_Delay="1h").status, 202)
        self.begin_load()
        self.go_on(0.3)  # too short for all keys, so the rest is first read during the fault
        with fault(lost):
            self.wait_servers(3, failing=1)
            for key in others[left.port]:  # the members can find these alarms only in the store
                left.sql(f"UPDATE ringside_state SET alarm = 1, version = version + 16777216 WHERE slice = {slice_of(key)} AND key = '{key}'")
            self.wait_alarms(others[left.port])
            for key in with_jobs[left.port]:
                row = f"slice = {slice_of(key)} AND key = '{key}'"
                left.sql(f"UPDATE ringside_messages SET due = 1 WHERE {row}; "
                         f"UPDATE ringside_state SET next_message = 1, version = version + 16777216 WHERE {row}")
            for key in with_jobs[left.port]:
                self.wait(lambda key=key: state(self.entry, key).body == b"1", f"the job of {key} has run")
            self.go_on(FAULT_SECONDS)
            requests = self.end_load()
            self.assertEqual(self.post(keys[lost.port][0]).status, 503)
        self.assert_succeed(requests, keys[left.port])
        self.wait_servers(3)
        self.assert_counts()

    def test_the_keys_alarms_and_jobs_of_one_worker_go_on_while_the_other_is_killed(self):
        self.check_loss_of_a_worker(killed)

    def test_the_keys_alarms_and_jobs_of_one_worker_go_on_while_the_other_is_stopped(self):
        self.check_loss_of_a_worker(stopped)

    def test_keys_and_alarms_go_on_and_listings_fail_while_the_coordinator_is_down(self):
        self.start(self.database.store())
        self.wait_servers(3)
        self.begin_load()
        self.go_on(0.3)
        with killed(self.database.coordinator):
            self.wait_servers(3, failing=1)
            self.assertEqual(self.entry.get("/v1/state", timeout=WAIT_SECONDS).status, 503)
            for key in OTHERS:
                self.set_alarm(key, "2s")
            self.wait_alarms(OTHERS)
            self.go_on(2)
            self.assert_succeed(self.end_load())
        self.wait(lambda: self.entry.get("/v1/state", timeout=WAIT_SECONDS).status == 200, "listings work again")
        self.assert_counts()

    def test_a_worker_that_refuses_the_members_is_reached_through_the_coordinator(self):
        direct, refusing = self.database.workers
        passfile = self.folder / "passfile"
        passfile.touch(0o600)
        passfile.write_text("".join(f"127.0.0.1:{node.port}:*:ringside:{node.password}\n" for node in (self.database.coordinator, direct)),
                            encoding="ascii")
        self.start(f"postgres://ringside@127.0.0.1:{self.database.coordinator.port}/postgres?passfile={passfile}")
        for host in self.hosts:
            self.wait(lambda host=host: any("store_warning" in line and str(refusing.port) in line for line in host.daemon.log().splitlines()),
                      "a warning names the worker")
        self.begin_load()
        self.fill()
        for key in OTHERS:
            self.assertEqual(self.post(key, "first")["Ringside-Repeat"], "replayed")
            self.set_alarm(key, "100ms")
        self.wait_alarms(OTHERS)
        self.go_on(2)
        self.assert_succeed(self.end_load())
        self.assert_counts()
        self.assertEqual((self.connections(direct) > 0, self.connections(refusing)), (True, 0))

    def test_a_locked_row_stops_only_its_key(self):
        self.start(self.database.store())
        self.assertEqual(self.post("locked").body, b"1")
        with self.database.coordinator.transaction(f"UPDATE ringside_state SET changed = 0 WHERE slice = {slice_of('locked')} AND key = 'locked'"):
            self.begin_load()
            for _ in range(5):
                answer = self.post("locked")
                self.assertEqual(answer["Ringside-Error"], "state_not_stored")
                self.assertIn("locked the row", answer.json()["detail"])
                self.go_on(1)
            self.assert_succeed(self.end_load(), share=0.999)
            # Three for each member, and two extra writers if a busy machine makes the round trips slow.
            self.assertLessEqual(max(map(self.connections, self.database.nodes)), 5 * len(self.hosts))
        self.wait(lambda: self.post("locked").status == 200, "the key can be changed again")
        self.assertEqual(state(self.entry, "locked").body, b"2")
        self.assert_counts()

    def test_a_locked_row_in_a_distributed_schema_stops_only_its_key(self):
        self.start(self.distributed_schema())
        self.assertEqual(self.post("locked").body, b"1")
        with self.database.coordinator.transaction("UPDATE shop.ringside_state SET changed = 0"):
            self.assertEqual(self.post("locked")["Ringside-Error"], "state_not_stored")
            self.fill()


class Growth(OnCitus):
    def test_the_number_of_shards_changes_under_load_if_the_tables_are_locked_first(self):
        """As the guide says. Without the lock Citus 13.2 loses the writes that reach the workers directly."""
        self.start(self.database.store())
        self.begin_load()
        self.go_on(1)
        self.database.sql("BEGIN; LOCK TABLE ringside_state, ringside_answers; "
                          "SELECT alter_distributed_table('ringside_state', shard_count => 8, cascade_to_colocated => true); COMMIT")
        self.go_on(2)
        self.end_load()
        self.assert_counts()

    def check_distribution_after(self, change):
        self.start(self.database.store())
        self.fill()
        self.stop()
        self.database.sql(change)
        self.start(self.database.store())
        self.wait_servers(1 + len(self.database.workers))
        self.assertEqual({self.post(key, "first")["Ringside-Repeat"] for key in OTHERS}, {"replayed"})

    def test_tables_that_are_no_longer_distributed_are_distributed_again(self):
        """As after the restore of a dump."""
        self.check_distribution_after("SELECT undistribute_table(logicalrelid) FROM pg_dist_partition")

    def test_tables_are_distributed_again_if_only_the_values_are_not(self):
        self.check_distribution_after("SELECT undistribute_table('ringside_state')")

    def test_a_local_table_that_citus_manages_is_distributed(self):
        self.check_distribution_after("SELECT undistribute_table('ringside_state'); SELECT citus_add_local_table_to_metadata('ringside_state')")

    def test_shards_move_to_a_third_worker_under_load_without_a_wrong_count(self):
        self.start(self.database.store())
        self.assertEqual(run("state", "renew", self.database.store(), timeout=WAIT_SECONDS)[0], 0)  # the new worker needs the new mark
        self.fill()
        self.begin_load()
        self.go_on(1)
        third = self.database.add_worker()
        self.database.sql("SELECT rebalance_table_shards(rebalance_strategy => 'by_shard_count')")
        self.assertTrue(self.keys_by_port()[third.port], "the third worker has no keys")
        self.wait_servers(4)
        self.go_on(2)
        self.assert_succeed(self.end_load())
        self.assert_counts()
        self.assertGreater(self.connections(third), 0)
        self.stop()
        self.start(self.database.store())
        self.assertCountEqual([each["key"] for each in self.entry.get("/v1/alarms").json()["alarms"]], OTHERS)
        self.assertEqual({self.post(key, "first")["Ringside-Repeat"] for key in OTHERS}, {"replayed"})
