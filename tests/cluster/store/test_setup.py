"""A store that is set up wrongly, or that an operator changes while members run. The member says what is wrong and how to mend it."""
import os
import time

import pytest

from keyed import WAIT_SECONDS, state
from store_case import FileTest, ServerTest, StoreTest, keys_of, needs_postgres
from postgres import Postgres
from keys.test_state import count
from volume import Volume

pytestmark = pytest.mark.keyed


class Tables:
    def check_refused(self, host, cause):
        self.wait_logged(host, "store_failed", cause)
        self.assertEqual(count(host, "new"), "store_unreachable")
        self.assertIn(count(host, "k"), ("store_unreachable", "state_unconfirmed"))

    def check_start_fails(self, host, cause):
        self.launch(host)
        self.assertNotEqual(host.daemon.wait(WAIT_SECONDS), 0)
        self.assertIn(cause, host.daemon.log())

    def drop_tables(self):
        self.execute("DROP VIEW IF EXISTS ringside_key_items; " + "; ".join(f"DROP TABLE {table}" for table in self.tables()))

    def test_dropped_tables_are_reported_and_not_created_again(self):
        host = self.start_alone()
        self.assertEqual(count(host, "k"), 1)
        self.drop_tables()
        self.check_refused(host, "dropped")
        self.assertEqual(self.tables(), [])

    def test_the_tables_of_another_store_are_not_used(self):
        host = self.start_alone()
        self.assertEqual(count(host, "k"), 1)
        self.execute("DELETE FROM ringside_state; UPDATE ringside_store SET id = '0123456789abcdef'")
        self.check_refused(host, "a different store")
        self.assertEqual(self.select("SELECT count(*) FROM ringside_state"), "0")

    def test_a_member_does_not_start_on_a_store_that_lacks_a_table(self):
        self.start_alone().kill()
        for table in "ringside_state", "ringside_answers":
            with self.subTest(table):
                self.execute(f"ALTER TABLE {table} RENAME TO away")
                self.check_start_fails(self.add(f"without-{len(self.cluster.hosts)}"), table)
                self.assertNotIn(table, self.tables())
                self.execute(f"ALTER TABLE away RENAME TO {table}")


class File(Tables, FileTest):
    def test_the_log_is_reported_while_a_reader_makes_it_grow_and_shrinks_afterwards(self):
        host = self.start_alone()
        log = self.folder / "state.db-wal"
        self.assertEqual(count(host, "k"), 1)
        with self.connect() as reader:
            reader.execute("BEGIN")
            reader.execute("SELECT count(*) FROM ringside_state").fetchall()
            for _ in range(40):
                self.assertEqual(state(host, "document", "PUT", os.urandom(900_000)).status, 204)
            self.assertGreater(log.stat().st_size, 32 << 20)
            self.wait_logged(host, "warn", "store_warning", "state.db-wal")
        self.wait(lambda: isinstance(count(host, "k"), int) and log.stat().st_size < 20 << 20, "a change is stored, and the log shrinks")


class Server(Tables, ServerTest):
    def end_sessions(self, role):
        self.execute(f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{role}'")

    def test_a_member_does_not_use_tables_from_a_later_schema_of_its_search_path(self):
        self.start_alone().kill()
        tables = self.tables()
        self.execute("CREATE SCHEMA b")
        self.check_start_fails(self.add("b", f"{self.store}&options=-csearch_path%3Db,public"), "search_path")
        self.assertEqual(self.tables(), tables)

    def test_a_wrong_password_is_tried_with_growing_pauses(self):
        host = self.start_alone(self.role(self.server, "member"))
        self.execute("ALTER ROLE member PASSWORD 'another'")
        self.end_sessions("member")
        self.wait_logged(host, "store_failed", "password")
        end = time.monotonic() + 2
        while time.monotonic() < end:  # requests must not cause logins either
            self.assertEqual(count(host, "k"), "store_unreachable")
            time.sleep(0.02)
        # The server's log also has the refused logins of the other tests, which use other roles.
        logins = self.server.process.log().count('password authentication failed for user "member"')
        print(f"{logins} logins in 2 s")
        self.assertIn(logins, range(1, 11))  # pauses that double from 0.1 s allow 5, and three connections can begin at once
        self.execute(f"ALTER ROLE member PASSWORD '{self.server.password}'")
        self.assertEqual(self.count_when_served(host, "k"), 1)

    def test_a_password_file_may_change_before_the_password_of_the_server_does(self):
        secret = Volume(self.folder / "secret")
        secret.swap(password=self.server.password + "\n")
        (secret / "password").chmod(0o440)  # the mode of a Secret with fsGroup, which libpq refuses for a passfile
        host = self.add("a", self.role(self.server, "rotated").partition("?")[0], "--state-password-file", secret / "password")
        self.start()
        self.assertEqual(count(host, "k"), 1)
        secret.swap(password="it's: new\\")
        self.wait_logged(host, " reloaded", "file change")
        self.wait_logged(host, "warn", "store_warning")
        self.check_connects_again(host, "before")
        self.execute("ALTER ROLE rotated PASSWORD 'it''s: new\\'")
        self.check_connects_again(host, "after")
        self.assertNotIn("s: new", host.daemon.log() + host.get("/v1/config").body.decode())

    def check_connects_again(self, host, key):
        self.execute("SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE usename = 'rotated'")
        self.assertEqual(self.count_when_served(host, key), 1)

    def test_the_error_for_a_passfile_that_others_can_read_names_the_password_file(self):
        store = self.role(self.server, "shared")
        (self.folder / "passfile-shared").chmod(0o440)
        self.check_start_fails(self.add("a", store), "state.password_file")

    def test_a_member_that_loses_its_connections_to_a_limit_owns_no_keys_until_it_has_them_again(self):
        other, limited = self.add("other"), self.add("limited", self.role(self.server, "limited"))
        self.start()
        [key] = keys_of(limited, 1)
        self.assertEqual(count(other, key), 1)
        self.execute("ALTER ROLE limited CONNECTION LIMIT 1")
        self.end_sessions("limited")
        self.wait_logged(limited, "store_failed", "too many connections")
        self.wait(lambda: other.owner(key) == other.name, "the other member owns the key")
        self.assertEqual(count(other, key), 2)
        self.execute("ALTER ROLE limited CONNECTION LIMIT -1")
        self.wait(lambda: other.owner(key) == limited.name, "the key returns")
        self.assertEqual(self.count_when_served(other, key), 3)


@needs_postgres
class FullServer(StoreTest):
    def test_a_member_that_gets_two_of_its_three_connections_is_not_ready_and_says_why(self):
        server = self.enterContext(Postgres(fsync=False, settings={"max_connections": 6, "superuser_reserved_connections": 0}))
        first = self.start_alone(server.store())
        late = self.add("late", server.store())
        keys = [f"k{number}" for number in range(20)]
        with server.transaction("SET application_name = 'report'"):  # takes one of the three free connections
            self.launch(late)
            self.wait_logged(late, "store_failed", "max_connections")
            self.wait(lambda: len(first.members()) == 2, "the late member has joined")
            self.assertEqual([count(first, key) for key in keys], [1] * len(keys))
            self.assertEqual({first.owner(key) for key in keys}, {first.name})
            self.assertFalse(late.ready())
        self.cluster.wait_ready(late, WAIT_SECONDS)
        self.cluster.wait_agreed()
        self.assertEqual([count(late, key) for key in keys], [2] * len(keys))
