"""Faults inside a store. A row that is locked, or that the database rejects, harms its own key only (daemon/decisions/0079).
A fault of a table or of the file is reported."""
import contextlib
import fcntl
import signal
import sqlite3
import subprocess
import unittest

import pytest

from keyed import WAIT_SECONDS, App, state
from stores import new_server
from support import ClusterTest, metric, route, wait_until
from postgres import programs

pytestmark = pytest.mark.keyed


def keep_body(method, headers, body):
    """The body of a POST becomes the key's value. The response shows the value before."""
    return {"Ringside-State": body.decode()} if method == "POST" else {}, headers.get("Ringside-State", "").encode()


class Rows(ClusterTest):
    def start(self, store):
        self.host = self.cluster.add("a", app_address=App(self, keep_body).address, flags=["--state-store", store, "--workers", "1"])
        self.cluster.start()

    def post(self, key, value, **headers):
        return self.host.get(route(key), method="POST", body=value, headers=headers, timeout=WAIT_SECONDS)

    def stores(self, key, value):
        """On a loaded machine the whole store may count as away for a moment."""
        wait_until(lambda: self.post(key, value).status == 200, WAIT_SECONDS, f"{key} can be changed", [self.host.daemon])

    def settled(self, send):
        """The first answer that is not about the whole store."""
        return wait_until(lambda: (answer := send())["Ringside-Error"] != "store_unreachable" and [answer], WAIT_SECONDS, "the store answers",
                          [self.host.daemon])[0]

    def fails(self, send, cause):
        def is_not_stored():
            answer = send()
            self.assertEqual(answer.status, 503)
            return answer["Ringside-Error"] == "state_not_stored" and cause in answer.json()["detail"]

        wait_until(is_not_stored, WAIT_SECONDS, "the error names the cause", [self.host.daemon])

    def check_rejection(self, forbid):
        self.stores("k", b"good")
        forbid()
        self.fails(lambda: self.post("k", b"bad", **{"Idempotency-Key": "1"}), "no_bad")
        self.fails(lambda: self.post("k", b"bad", **{"Idempotency-Key": "1"}), "no_bad")  # its response was not kept
        self.fails(lambda: state(self.host, "k", "PUT", b"bad"), "no_bad")
        self.stores("other", b"1")
        self.assertEqual(self.host.get(route("k")).body, b"good")
        self.stores("k", b"better")
        self.assertEqual(state(self.host, "k").body, b"better")
        wait_until(lambda: "state_row_failed" in self.host.daemon.log(), WAIT_SECONDS, "it is logged", [self.host.daemon])

    def check_failing_erasure(self, hinder, cause, allow):
        def erase():
            return self.host.get("/v1/state/k?erase=true", method="POST", timeout=WAIT_SECONDS)

        def repeat():
            return self.post("k", b"Bob", **{"Idempotency-Key": "1"})

        self.stores("k", b"Alice")
        wait_until(lambda: repeat().status == 200, WAIT_SECONDS, "the response is stored", [self.host.daemon])
        hinder()
        self.fails(erase, cause)
        self.stores("other", b"1")
        self.assertEqual((self.settled(lambda: state(self.host, "k")).body, self.settled(repeat).body), (b"Bob", b"Alice"))
        allow()
        wait_until(lambda: erase().status == 204, WAIT_SECONDS, "the key is erased", [self.host.daemon])
        self.assertEqual((self.settled(lambda: state(self.host, "k")).status, self.settled(repeat)["Ringside-Error"]),
                         (404, "response_not_stored"))


class File(Rows):
    def wait_reported(self, cause):
        wait_until(lambda: any("store_failed" in line and cause in line for line in self.host.daemon.log().splitlines()), WAIT_SECONDS,
                   "the cause is logged", [self.host.daemon])

    def test_a_lock_that_another_process_keeps_is_reported_and_does_not_prevent_an_exit(self):
        self.start(f"file:{self.folder}/state.db")
        self.stores("k", b"1")
        with open(self.folder / "state.db-lock", encoding="ascii") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            self.assertEqual(self.post("k", b"2")["Ringside-Error"], "state_unconfirmed")
            self.wait_reported("state.db-lock")
            fcntl.flock(lock, fcntl.LOCK_UN)
            wait_until(lambda: state(self.host, "k").body == b"2", WAIT_SECONDS, "the change is stored", [self.host.daemon])
            self.stores("k", b"3")
            fcntl.flock(lock, fcntl.LOCK_EX)
            self.assertEqual(self.post("k", b"4").status, 503)
            self.host.daemon.kill(signal.SIGTERM)
            self.assertEqual(self.host.daemon.wait(WAIT_SECONDS), 0)
        self.assertRegex(self.host.daemon.log(), r"unconfirmed_changes_dropped.*keys\W+1\b")

    def check_deletion(self, name):
        """No request comes first, so that a connection that is opened late would make a new file."""
        self.start(f"file:{self.folder}/state.db")
        (self.folder / name).unlink()
        self.assertEqual(self.post("k", b"2").status, 503)
        self.wait_reported(f"{name} was deleted")

    def test_no_change_is_confirmed_after_the_file_was_deleted(self):
        self.check_deletion("state.db")

    def test_no_change_is_confirmed_after_the_log_was_deleted(self):
        self.check_deletion("state.db-wal")

    def test_a_deletion_after_a_change_is_noticed(self):
        self.start(f"file:{self.folder}/state.db")
        self.stores("k", b"1")
        (self.folder / "state.db-wal").unlink()
        wait_until(lambda: self.post("k", b"2").status == 503, WAIT_SECONDS, "changes are refused", [self.host.daemon])
        self.wait_reported("state.db-wal was deleted")

    def test_a_rejected_value_fails_alone(self):
        self.start(f"file:{self.folder}/state.db")
        with contextlib.closing(sqlite3.connect(self.folder / "state.db", timeout=WAIT_SECONDS)) as store:
            self.check_rejection(lambda: store.execute(
                "CREATE TRIGGER a BEFORE UPDATE ON ringside_state WHEN new.value = CAST('bad' AS BLOB) "
                "BEGIN SELECT RAISE(ABORT, 'no_bad'); END"))

    def test_a_rejected_erasure_fails_alone_and_erases_nothing(self):
        self.start(f"file:{self.folder}/state.db")
        forbid = "CREATE TRIGGER a BEFORE UPDATE ON ringside_answers BEGIN SELECT RAISE(ABORT, 'no_update'); END"
        with contextlib.closing(sqlite3.connect(self.folder / "state.db", timeout=WAIT_SECONDS)) as store:
            self.check_failing_erasure(lambda: store.execute(forbid), "no_update", lambda: store.execute("DROP TRIGGER a"))

    def test_an_erasure_that_a_trigger_skips_fails(self):
        self.start(f"file:{self.folder}/state.db")
        skip = "CREATE TRIGGER a BEFORE UPDATE ON ringside_answers BEGIN SELECT RAISE(IGNORE); END"
        with contextlib.closing(sqlite3.connect(self.folder / "state.db", timeout=WAIT_SECONDS)) as store:
            self.check_failing_erasure(lambda: store.execute(skip), "skipped the erasure", lambda: store.execute("DROP TRIGGER a"))


@unittest.skipUnless(programs(), "PostgreSQL is not installed")
class Server(Rows):
    def setUp(self):
        super().setUp()
        server = self.enterContext(new_server(fsync=False))
        self.start(server.store())
        self.psql = self.enterContext(subprocess.Popen([programs() / "psql", "-XqAt", "-v", "ON_ERROR_STOP=1", server.store()],
                                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))

    def sql(self, text):
        """Runs statements that print nothing in the operator's session."""
        print(f"{text}; SELECT 'done';", file=self.psql.stdin, flush=True)
        self.assertEqual(self.psql.stdout.readline(), "done\n")

    def test_a_rejected_value_fails_alone(self):
        self.check_rejection(lambda: self.sql("ALTER TABLE ringside_state ADD CONSTRAINT no_bad CHECK (value <> 'bad')"))

    def test_a_query_that_fails_while_the_store_works_is_logged(self):
        self.stores("k", b"good")
        self.sql("ALTER TABLE ringside_state RENAME type TO renamed")

        def is_logged():
            self.assertEqual(self.host.get("/v1/state?prefix=k").status, 503)
            return "state_query_failed" in self.host.daemon.log()

        wait_until(is_logged, WAIT_SECONDS, "the failure is logged", [self.host.daemon])

    def test_the_store_counts_as_failed_until_the_table_of_responses_is_back(self):
        def failures():
            return metric(self.host, "ringside_state_store_failures_total")

        self.stores("k", b"1")
        wait_until(lambda: self.post("k", b"2", **{"Idempotency-Key": "1"}).status == 200, WAIT_SECONDS, "the response is stored")
        self.sql("ALTER TABLE ringside_answers RENAME answer TO renamed")
        self.fails(lambda: self.post("k", b"3", **{"Idempotency-Key": "new"}), "answer")  # only a repeat needs a read
        self.assertEqual(self.post("k", b"2", **{"Idempotency-Key": "1"})["Ringside-Error"], "store_unreachable")
        before = failures()
        wait_until(lambda: failures() >= before + 3, WAIT_SECONDS, "the probes fail", [self.host.daemon])
        self.stores("k", b"2")
        self.assertEqual(metric(self.host, "ringside_state_store_up"), 0)
        self.sql("ALTER TABLE ringside_answers RENAME renamed TO answer")
        wait_until(lambda: metric(self.host, "ringside_state_store_up") == 1, WAIT_SECONDS, "the store works", [self.host.daemon])

    def test_a_value_that_is_rejected_at_the_commit_is_not_confirmed(self):
        """PostgreSQL 15 sends the statement's result first: findings/libpq-result-before-failed-commit.sh."""
        self.check_rejection(lambda: self.sql("""
            CREATE FUNCTION no_bad() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''no_bad''; END';
            CREATE CONSTRAINT TRIGGER a AFTER UPDATE ON ringside_state INITIALLY DEFERRED
                FOR EACH ROW WHEN (new.value = 'bad') EXECUTE FUNCTION no_bad()"""))

    def test_an_erasure_that_a_trigger_skips_fails(self):
        skip = """CREATE FUNCTION skip() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
                  CREATE TRIGGER a BEFORE UPDATE ON ringside_answers FOR EACH ROW EXECUTE FUNCTION skip()"""
        self.check_failing_erasure(lambda: self.sql(skip), "skipped the erasure", lambda: self.sql("DROP TRIGGER a ON ringside_answers"))

    def test_an_erasure_of_a_locked_response_fails_alone_and_erases_nothing(self):
        self.check_failing_erasure(lambda: self.sql("BEGIN; UPDATE ringside_answers SET expires = expires"), "locked the row",
                                   lambda: self.sql("COMMIT"))

    def test_locked_rows_fail_alone_and_work_again(self):
        locked = ["locked:1", "locked:2"]
        for key in locked:
            self.stores(key, b"before")
        self.sql("BEGIN; UPDATE ringside_state SET changed = 0")
        for key in locked:
            self.fails(lambda key=key: self.post(key, b"lost"), "locked the row")
            self.stores("other", key.encode())
            self.assertEqual(self.host.get(route(key)).body, b"before")
        self.sql("COMMIT")
        for key in locked:
            self.assertEqual(state(self.host, key).body, b"before")
            self.stores(key, b"after")
            self.assertEqual(state(self.host, key).body, b"after")
