"""A store that is silent, fails over or is restored. A loss of confirmed state is reported, and memory then follows the store."""
import concurrent.futures
import pathlib
import re
import time

import pytest

from keyed import WAIT_SECONDS, state
from store_case import FileTest, ServerTest, StoreTest, logged, needs_postgres
from support import metric, route
from postgres import Postgres
from keys.test_state import count

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]


def store_of_both(primary, standby):
    return primary.store().replace("/postgres?", f",127.0.0.1:{standby.port}/postgres?target_session_attrs=read-write&")


def unaccepted_connections(port):
    """The length of a listener's queue."""
    rows = (line.split() for line in pathlib.Path("/proc/net/tcp").read_text(encoding="ascii").splitlines())
    return next(int(row[4].partition(":")[2], 16) for row in rows if row[1] == f"0100007F:{port:04X}" and row[3] == "0A")


class Losses:
    def check_loss(self, host, back_up, restore):
        """No key gets a request between the restore and the report."""
        self.assertEqual([count(host, key) for key in ("kept", "cart", "order")], [1, 1, 1])
        back_up()
        self.assertEqual([self.count_when_served(host, key) for key in ("cart", "cart", "order", "new")], [2, 3, 2, 1])
        self.assertEqual(logged(host, "state_lost"), [])
        restore()
        self.wait(lambda: len(logged(host, "error", "state_lost", "had=", "has=", "remedy=")) >= 3, "the losses are logged")
        self.wait(lambda: metric(host, "ringside_state_store_up") == 1, "the store works")
        self.assertEqual([host.get(route(key)).body for key in ("kept", "cart", "order", "new")], [b"1", b"1", b"1", b""])
        self.assertEqual(state(host, "new").status, 404)
        self.assertEqual([self.count_when_served(host, key) for key in ("kept", "cart", "order", "new")], [2, 2, 2, 1])
        self.assertEqual(metric(host, "ringside_state_lost_total"), 3)
        self.assertEqual(sorted(re.search(r'key="?(\w+)', line)[1] for line in logged(host, "state_lost")), ["cart", "new", "order"])


class Restores(Losses):
    def test_a_change_notices_that_its_row_was_set_back(self):
        host = self.start_alone()
        self.assertEqual(count(host, "k"), 1)
        version = self.select("SELECT version FROM ringside_state")
        self.assertEqual([count(host, "k") for _ in range(2)], [2, 3])
        self.execute(f"UPDATE ringside_state SET version = {version}, value = '1'")
        self.assertIn(count(host, "k"), ("state_changed", 2))
        self.wait_logged(host, "error", "state_lost")
        self.assertEqual(metric(host, "ringside_state_lost_total"), 1)


class File(Restores, FileTest):
    def test_a_backup_that_is_restored_into_the_live_file_is_reported_as_a_loss(self):
        def copy(source, target):
            with self.connect(source) as old, self.connect(target) as new:
                old.backup(new)

        backup = self.folder / "backup.db"
        self.check_loss(self.start_alone(), lambda: copy(self.file, backup), lambda: copy(backup, self.file))


class Server(Restores, ServerTest):
    def test_a_restored_dump_is_reported_as_a_loss(self):
        """The members keep their connections."""
        dump = self.server.folder / "dump"
        self.check_loss(self.start_alone(), lambda: self.server.run("pg_dump", "--format=custom", "--file", dump, self.server.url),
                        lambda: self.server.run("pg_restore", "--clean", "--single-transaction", "--dbname", self.server.url, dump))

    def test_a_restored_data_folder_is_reported_as_a_loss(self):
        data, backup = self.server.folder / "data", self.server.folder / "backup"

        def restore():
            self.server.stop()
            data.rename(self.server.folder / "lost")
            backup.rename(data)
            self.server.start()

        self.check_loss(self.start_alone(), lambda: self.server.run("pg_basebackup", "--pgdata", backup, "--checkpoint=fast", "--no-sync",
                                                                    "--dbname", self.server.url), restore)

    def test_a_restart_of_the_server_is_no_loss(self):
        host = self.start_alone()
        self.assertEqual([count(host, key) for key in ("changed", "deleted")], [1, 1])
        self.assertEqual(state(host, "deleted", "DELETE").status, 204)
        self.assertEqual(state(host, "absent").status, 404)
        reads = metric(host, "ringside_state_reads_total")
        self.server.stop()
        self.server.start()
        self.wait(lambda: metric(host, "ringside_state_reads_total") > reads, "the member compares its keys")
        self.assertEqual([self.count_when_served(host, key) for key in ("changed", "deleted", "absent")], [2, 1, 1])
        self.assertEqual(metric(host, "ringside_state_lost_total"), 0)

    def test_reads_are_refused_before_the_silent_statement_is_abandoned(self):
        """A member abandons a statement after 3 s. From then on a refusal names that failure instead."""
        def refusal(number):
            time.sleep(number / 10)  # the later reads are queued behind the first
            answer = host.get(route(f"new{number}"), method="POST", timeout=WAIT_SECONDS)
            return answer["Ringside-Error"], answer.json()["detail"]

        host = self.start_alone()
        self.assertEqual(count(host, "known"), 1)
        self.server.pause()
        self.addCleanup(self.server.resume)
        with concurrent.futures.ThreadPoolExecutor(4) as clients:
            for error, detail in clients.map(refusal, range(4)):
                self.assertEqual(error, "store_unreachable")
                self.assertIn("it has not responded for 1s", detail)
        self.server.resume()
        self.assertEqual(self.count_when_served(host, "new0"), 1)


@needs_postgres
class Promotion(Losses, StoreTest):
    def setUp(self):
        self.primary = self.enterContext(Postgres(fsync=False))
        self.standby = self.enterContext(Postgres(fsync=False, standby_of=self.primary))
        super().setUp()
        self.host = self.start_alone(store_of_both(self.primary, self.standby))

    def wait_replayed(self):
        position = self.primary.sql("SELECT pg_current_wal_lsn()")
        self.wait(lambda: self.standby.sql(f"SELECT pg_last_wal_replay_lsn() >= '{position}'") == "t", "the standby has all changes")

    def test_the_promotion_of_a_lagging_standby_is_reported_as_a_loss(self):
        def cut_off():
            self.wait_replayed()
            self.standby.stop()

        def fail_over():
            self.primary.stop()
            self.standby.start()
            self.standby.promote()

        self.check_loss(self.host, cut_off, fail_over)

    def test_a_member_leaves_a_silent_primary_without_calling_it_again(self):
        """Each new connection to the silent server would cost another timeout."""
        self.assertEqual(count(self.host, "k"), 1)
        self.wait_replayed()
        self.standby.promote()
        self.primary.pause()
        began = time.monotonic()
        self.assertEqual(count(self.host, "k"), "state_unconfirmed")
        self.assertEqual(self.count_when_served(self.host, "new"), 1)
        print(f"requests work again after {time.monotonic() - began:.1f} s")
        self.assertEqual(self.count_when_served(self.host, "k"), 3)
        self.assertEqual(self.standby.sql("SELECT key FROM ringside_state WHERE value = '3'"), "k")
        self.assertEqual(unaccepted_connections(self.primary.port), 0)
        self.assertEqual(logged(self.host, "state_lost"), [])
