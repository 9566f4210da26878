"""Streams in a file, in PostgreSQL and in Citus: what a restart finds, what a deletion leaves, copies, and the cost of an append."""
import contextlib
import json
import sqlite3
import unittest

import pytest

from followers import GONE, JSON, MIB, MISSING, StreamSteps, noise, producer, stream
from keyed import WAIT_SECONDS, state
from senders import OwnMembers, call
from store_case import needs_postgres
from stores import ON_CITUS, drop_tables
from support import run
from keys.test_shared_turns import at_once
import citus
from postgres import Postgres

pytestmark = pytest.mark.keyed
DELETED_AT_ONCE = 8 * MIB


class Stored(StreamSteps):
    def begin(self):
        self.start(store=self.store)

    def crash(self):
        self.a.kill()
        self.restart(self.a)

    def keys_with_rows(self):
        return [self.sql(f"SELECT DISTINCT key FROM {table} ORDER BY 1").split() for table in ("ringside_streams", "ringside_chunks")]

    def copy(self, *arguments):
        code, _, said = run("state", "copy", *arguments, timeout=WAIT_SECONDS)
        self.assertEqual(code, 0, said)

    def back_up(self, backup):
        self.copy(self.store, backup)

    def test_after_a_restart_each_offset_of_a_stream_of_many_pages_is_valid(self):
        self.begin()
        key, name = "k/'%", "ü/'%"
        parts = [noise(size, seed) for seed, size in enumerate((10, 1014, 2, 70_000, 500, 600, 300_000, 131_072, 40_000, 90_000, 20, 30))]
        messages = [part.decode() for part in parts]
        of_text = [self.create(key)] + [self.append(key, part) for part in parts]
        of_json = [self.create(key, name=name, Content_Type=JSON)] + [self.append(key, json.dumps(each), name=name, Content_Type=JSON) for each in messages]
        self.crash()
        for number, offsets in enumerate(zip(of_text, of_json)):
            self.assertEqual(self.content(key, offsets[0]), b"".join(parts[number:]))
            self.assertTrue(json.loads(self.content(key, offsets[1], name=name)) == messages[number:], number)
        reader = self.follow(key)
        self.append(key, b"x" * 2000)
        reader.expect(b"".join(parts) + b"x" * 2000)

    def test_a_restart_keeps_settings_producers_and_binary_data(self):
        self.begin()
        data, binary = bytes(range(256)), {"Content_Type": "image/png"}
        self.create("k", data * 8, Stream_TTL="3600", **binary)
        self.assertEqual(stream(self.a, "k", "POST", data, Stream_Seq="5", **producer(0, 2), **binary).status, 200)
        self.create("k", name="closed", Stream_Closed="true")
        self.crash()
        self.assertEqual([stream(self.a, "k", "POST", data, **binary, **fields).status
                          for fields in (producer(0, 2), producer(0, 1), {"Stream_Seq": "5"}, producer(1, 2))], [204, 403, 409, 200])
        answer = stream(self.a, "k")
        self.assertEqual((answer.body, answer["Content-Type"], answer["Stream-TTL"]), (data * 10, "image/png", "3600"))
        self.assertEqual(stream(self.a, "k", name="closed")["Stream-Closed"], "true")

    def test_deletion_and_erasure_leave_no_rows_and_a_delete_of_the_value_keeps_the_stream(self):
        self.begin()
        data = {key: self.fill(key, 300_000) for key in ("deleted", "erased", "kept")}
        self.create("erased", b"short", name="other")
        state(self.a, "kept", "PUT", b"v")
        self.assertEqual(self.keys_with_rows(), [list(data)] * 2)
        self.assertEqual([stream(self.a, "deleted", "DELETE").status, call(self.a, "POST", "/v1/state/erased?erase=true").status,
                          state(self.a, "kept", "DELETE").status], [204] * 3)
        self.assertEqual(self.keys_with_rows(), [["kept"]] * 2)
        self.assertTrue([self.content(key) for key in data] == [MISSING, MISSING, data["kept"]])
        listed = run("state", "ls", "--addr", self.a.api_address, timeout=WAIT_SECONDS)[1]
        self.assertEqual([key for key in data if key in listed], ["kept"])

    def test_the_sweep_removes_long_deleted_streams_and_expired_ones_but_no_successor(self):
        self.begin()
        for key in ("deleted", "erased"):
            self.fill(key, DELETED_AT_ONCE + MIB)
        self.create("expired", noise(2000), Stream_TTL="3600")
        stream(self.a, "deleted", "DELETE")
        call(self.a, "POST", "/v1/state/erased?erase=true")
        self.assertEqual([self.content("deleted"), self.content("erased")], [MISSING] * 2)
        self.assertEqual([each["key"] for each in call(self.a, "GET", "/v1/streams").json()["streams"]], ["expired"])
        successor = self.fill("deleted", 2000)
        self.a.kill()
        self.sql("UPDATE ringside_streams SET expires = 2 WHERE key = 'expired'")
        self.restart(self.a)  # a member sweeps when it starts
        self.wait(lambda: self.sql("SELECT count(*) FROM ringside_streams") == "1", "only the successor is left")
        self.assertEqual((self.sql("SELECT key, length(bytes) FROM ringside_chunks"), self.content("deleted")), ("deleted|2000", successor))

    def test_a_copy_has_the_streams_with_their_offsets_and_producers(self):
        source = f"file:{self.folder}/source.db"
        self.start(store=source)
        data = self.fill("k", 600_000)
        offset = self.append("k", b"1")
        stream(self.a, "k", "POST", b"2", **producer(0))
        self.create("k", noise(2000), name="closed", Stream_Closed="true")
        self.a.kill()
        self.copy(source, self.store)
        self.a.flags[self.a.flags.index(source)] = self.store
        self.restart(self.a)
        self.assertEqual((stream(self.a, "k", "POST", b"2", **producer(0)).status, self.content("k", offset)), (204, b"2"))
        self.assertEqual(self.content("k"), data + b"12")
        closed = stream(self.a, "k", name="closed")
        self.assertEqual((closed.body, closed["Stream-Closed"]), (noise(2000), "true"))

    def test_a_restored_backup_replaces_the_streams_and_makes_later_offsets_invalid(self):
        self.begin()
        data, backup = self.fill("k", 600_000), f"file:{self.folder}/backup.db"
        self.back_up(backup)
        offset = self.append("k", noise(2000))
        self.fill("k", 2000, name="later")
        self.a.kill()
        self.copy("--replace", backup, self.store)
        self.restart(self.a)
        self.append("k", b"x" * 4000)
        self.assertEqual(self.content("k"), data + b"x" * 4000)
        self.assertEqual((self.content("k", offset), self.content("k", name="later")), (GONE, MISSING))
        self.assertEqual(self.sql("SELECT sum(length(bytes)) FROM ringside_chunks"), "604000")

    def test_a_short_append_to_a_long_stream_writes_at_most_16_kb(self):
        self.begin()
        self.fill("k", 10_000_000)
        state(self.a, "k", "PUT", noise(100_000))  # an append must not write the value again
        self.keep_log()
        before = self.log_bytes()
        for seed in range(50):
            self.append("k", noise(100, seed))
        written = (self.log_bytes() - before) // 50
        print(f"{type(self).__name__}: {written} bytes of log for each append")
        self.assertIn(written, range(100, 16_001))


@unittest.skipIf(ON_CITUS, "the file is not the store of this run")
class File(Stored, OwnMembers):
    def setUp(self):
        super().setUp()
        self.store = f"file:{self.folder}/state.db"

    def keep_log(self):
        """Empties the log. An open read then keeps SQLite from reusing it."""
        file = self.enterContext(contextlib.closing(sqlite3.connect(self.folder / "state.db", timeout=WAIT_SECONDS, isolation_level=None)))
        self.wait(lambda: file.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()[0] == 0, "the log is empty")
        file.execute("BEGIN").execute("SELECT * FROM ringside_store").fetchall()

    def log_bytes(self):
        return (self.folder / "state.db-wal").stat().st_size


@needs_postgres
class Server(Stored, OwnMembers):
    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(Postgres(fsync=False, settings={"autovacuum": "off"}))
        cls.nodes = [cls.server]

    def setUp(self):
        super().setUp()
        drop_tables(self.server)
        self.store = self.server.store()

    def sql(self, statement):
        return self.server.sql(statement)

    def keep_log(self):
        """A position in PostgreSQL's log only grows."""

    def log_bytes(self):
        return sum(int(node.sql("SELECT pg_current_wal_insert_lsn() - '0/0'")) for node in self.nodes)


@unittest.skipUnless(citus.installation(), citus.MISSING)
class Citus(Server):
    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(citus.Citus(fsync=False, settings={"autovacuum": "off", "log_statement": "all", "log_parameter_max_length": 0}))
        cls.nodes = cls.server.nodes

    def back_up(self, backup):
        """Citus has no snapshot across its workers, so no member may run."""
        self.a.kill()
        super().back_up(backup)
        self.restart(self.a)

    def test_no_commit_has_two_phases(self):
        def prepared():
            return sum(node.process.log().count("PREPARE TRANSACTION") for node in self.nodes)

        def use(key):
            self.assertEqual(self.fill(key, 300_000), self.content(key))
            self.fill(key, 2000, name="other")
            self.assertEqual([stream(self.a, key, "DELETE").status, call(self.a, "POST", f"/v1/state/{key}?erase=true").status], [204] * 2)

        self.begin()
        keys = [self.key() for _ in range(20)]
        for key in keys:
            self.fill(f"expired-{key}", 2000)
        before = prepared()
        self.sql("UPDATE ringside_streams SET expires = 2")
        self.assertGreater(prepared(), before, "the logs show the two phases of this statement, which spans the workers")
        before = prepared()
        at_once(use, keys)  # so that a batch has keys of both workers
        self.crash()
        self.wait(lambda: self.keys_with_rows() == [[], []], "the expired streams are deleted")
        self.assertEqual(prepared(), before)
