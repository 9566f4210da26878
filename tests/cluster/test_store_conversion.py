"""A store from before slices is converted in place. Nothing is lost, and members of the earlier version can go on using it."""
import time
import unittest

import pytest

from keyed import state
from store_case import FileTest, ServerTest, logged, pay
from support import run
from test_state import count

pytestmark = pytest.mark.keyed
# The tables, the statements and the response are those of version 0.1.0. They must not follow changes of the daemon.
TABLES = """
    CREATE TABLE ringside_state (key {key} PRIMARY KEY, version {number} NOT NULL, was {number} NOT NULL, value {bytes}, type text NOT NULL,
                                 expires {number} NOT NULL, changed {number} NOT NULL, alarm {number} NOT NULL DEFAULT 0);
    CREATE INDEX ringside_state_alarm ON ringside_state (alarm, key) WHERE alarm > 0;
    CREATE INDEX ringside_state_expires ON ringside_state (expires) WHERE expires > 0;
    CREATE TABLE ringside_answers (id {key} PRIMARY KEY, key text NOT NULL, answer {bytes} NOT NULL, expires {number} NOT NULL);
    CREATE INDEX ringside_answers_expires ON ringside_answers (expires);
    CREATE INDEX ringside_answers_key ON ringside_answers (key);
    CREATE TABLE ringside_store (id text NOT NULL, format {format}, app text NOT NULL);
    INSERT INTO ringside_store VALUES ('4308647df433e978', 1, '')"""
WRITE = """
    INSERT INTO ringside_state (key, version, was, value, type, expires, changed, alarm) VALUES ('{key}', {version}, {was}, {value}, '', 0, 0, {alarm})
    ON CONFLICT (key) DO UPDATE
    SET version = excluded.version, was = excluded.was, value = excluded.value,
        type = excluded.type, expires = excluded.expires, changed = excluded.changed, alarm = excluded.alarm
    WHERE ringside_state.version = excluded.was"""
WRITE_RESPONSE = """
    INSERT INTO ringside_answers (id, key, answer, expires) VALUES ('a4598972f9b1a306da7e39fb0655fb5c', 'paid', {response}, {expires})
    ON CONFLICT (id) DO UPDATE SET key = excluded.key, answer = excluded.answer, expires = excluded.expires"""
RESPONSE = (b"HTTP/1.1 200 OK\r\nRingside-Credentials: b2f49f14f67378bb97440442086c19f7\r\n"
            b"Ringside-Body: e7dd3d1e0d79a010046730fda2e3a54b4ab9fda212bb1de7bdd3edf308c1a529\r\nContent-Length: 1\r\n\r\n1")  # to pay(host, "paid")
VERSION_STEP = 1 << 24


def in_seconds(seconds):
    return int((time.time() + seconds) * 1000)


class Conversion:
    def write(self, key, value, was=0, alarm=0):
        return WRITE.format(key=key, version=was + VERSION_STEP, was=was, value=self.BYTES.format(value.hex()), alarm=alarm)

    def write_response(self):
        return WRITE_RESPONSE.format(response=self.BYTES.format(RESPONSE.hex()), expires=in_seconds(3600))

    def make_earlier_store(self):
        self.due = [f"due{number}" for number in range(12)]
        self.execute(";".join([TABLES.format(**self.TYPES), self.write("counted", b"41"), self.write("paid", b"1"), self.write_response(),
                               self.write("later", b"1", alarm=in_seconds(3600)), *(self.write(key, b"7", alarm=1) for key in self.due)]))

    def wait_alarms(self, host, keys):
        """The app counts an alarm as it counts any POST."""
        self.wait(lambda: [alarm["key"] for alarm in host.get("/v1/alarms").json()["alarms"]] == ["later"], "the due alarms are over")
        self.assertEqual([state(host, key).body for key in keys], [b"8"] * len(keys))

    def test_members_that_start_together_keep_values_responses_and_alarms(self):
        self.make_earlier_store()
        hosts = [self.add(name) for name in "abc"]
        self.start()
        self.wait_alarms(hosts[0], self.due)
        self.assertEqual(pay(hosts[0], "paid"), (200, b"1", "replayed"))
        self.assertEqual([count(host, "counted") for host in hosts], [42, 43, 44])
        self.assertEqual(self.select("SELECT id, format FROM ringside_store"), "4308647df433e978|1")
        self.assertEqual(self.select("SELECT count(slice) FROM ringside_state"), str(len(self.due) + 3))
        self.assertEqual([line for host in hosts for line in logged(host, " error ")], [])

    def test_the_statements_of_the_earlier_version_work_after_the_conversion(self):
        self.make_earlier_store()
        host = self.start_alone()
        self.assertEqual([count(host, key) for key in ("counted", "new")], [42, 1])
        self.wait_alarms(host, self.due)
        self.assertEqual(self.select("SELECT count(*) FROM ringside_state WHERE key = 'new' AND slice >= 0"), "1")
        host.kill()
        for key in "counted", "new":
            self.execute(self.write(key, b"100", was=int(self.select(f"SELECT version FROM ringside_state WHERE key = '{key}'"))))
        self.execute(self.write_response())
        self.start()
        self.execute(self.write("beside", b"7", alarm=in_seconds(0)))
        self.wait_alarms(host, ["beside"])
        self.assertEqual([count(host, key) for key in ("counted", "new")], [101, 101])
        self.assertEqual(pay(host, "paid"), (200, b"1", "replayed"))
        self.assertEqual(self.select("SELECT count(*) - count(DISTINCT key) FROM ringside_state"), "0")

    def test_it_replaces_a_copy_without_being_converted(self):
        self.make_earlier_store()
        copy = f"file:{self.folder}/copy.db"
        for words in ([], ["--replace"]):
            code, _, said = run("state", "copy", *words, self.store, copy)
            self.assertEqual(code, 0, said)

    def test_state_check_converts_only_with_write(self):
        self.make_earlier_store()
        tables, rows = self.tables(), self.select("SELECT * FROM ringside_state ORDER BY key").splitlines()
        self.assertEqual(run("state", "check", self.store)[0], 0)
        self.assertEqual((self.tables(), self.select("SELECT * FROM ringside_state ORDER BY key").splitlines()), (tables, rows))
        self.assertEqual(run("state", "check", "--write", self.store)[0], 0)
        converted = self.select("SELECT * FROM ringside_state ORDER BY key").splitlines()
        self.assertEqual([row.rsplit("|", 4)[0] for row in converted], rows)


class File(Conversion, FileTest):
    TYPES = {"key": "TEXT", "number": "INTEGER", "bytes": "BLOB", "format": "INTEGER NOT NULL"}
    BYTES = "x'{}'"


class Server(Conversion, ServerTest):
    TYPES = {"key": 'text COLLATE "C"', "number": "bigint", "bytes": "bytea", "format": "bigint PRIMARY KEY"}
    BYTES = "'\\x{}'"


if __name__ == "__main__":
    unittest.main()
