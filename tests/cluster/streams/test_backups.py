"""Streams in `ringside state copy`, `restore` and `renew`, with a file and with PostgreSQL (config/guide/operations/backups.md)."""
import json
import time

import pytest

from followers import GONE, JSON, MIB, MISSING, StreamSteps, noise, producer, stream
from keyed import WAIT_SECONDS, state
from senders import OwnMembers, call, outcome, send
from store.backups import Databases, Files
from store_case import logged
from store.test_backups import Members, path_of

pytestmark = pytest.mark.keyed
DAY_MS = 86_400_000
COLUMNS = {  # without those that a copy changes
    "ringside_state": "key, slice, version, value, type, expires, changed, alarm, alarm_trace, next_message, streams_until, "
                      "value_version, calls",
    "ringside_answers": "*", "ringside_messages": "*", "ringside_chunks": "*",
    "ringside_streams": "key, slice, name, version, type, length, closed, lifetime, expires, producers, tail",
}


class MembersWithStreams(Members, StreamSteps):
    def rows(self, store):
        """Includes the column `sockets`, which only a build with held sockets has."""
        names = self.query(store, "SELECT name FROM pragma_table_info('ringside_state')" if store.startswith("file:") else
                           "SELECT column_name FROM information_schema.columns WHERE table_name = 'ringside_state'").split()
        wanted = COLUMNS | ({"ringside_state": COLUMNS["ringside_state"] + ", sockets"} if "sockets" in names else {})
        return {table: sorted(self.query(store, f"SELECT {columns} FROM {table}").splitlines()) for table, columns in wanted.items()}


class WholeStores(MembersWithStreams):
    def test_a_restore_leaves_exactly_the_rows_of_the_backup_and_undone_requests_run_again(self):
        def later_calls():
            return [self.post("ann", b"+", Idempotency_Key="one").status, send(self.a, "bob", b"+", Idempotency_Key="two").status,
                    stream(self.a, "room", "POST", b"+", Idempotency_Key="three").status]

        def check_effects():
            self.assertEqual(later_calls(), [200, 202, 204])
            self.wait_value("bob", b"+")
            self.assertEqual((self.value("ann"), self.content("room")), (b"a+", data + b"+"))

        self.begin()
        self.post("ann", b"a", Idempotency_Key="earlier")
        self.put("ü '%", b"", Ringside_Alarm="1h", Ringside_State_TTL="1h", Content_Type="text/csv")
        self.sent(send(self.a, "later", Ringside_Delay="1h", Ringside_Name="n"))
        data = self.fill("room", 300_000)
        before, backup = self.rows(self.store), self.back_up()
        self.assertTrue(all(before.values()))
        self.assertEqual(self.rows(backup), before)
        check_effects()
        self.fill("room", 2000, name="later")
        self.sent(send(self.a, "other", Ringside_Delay="1h"))
        self.a.kill()
        self.assertIn("--replace", self.copy(backup, self.store, code=1))
        self.assertIn("copied 4 keys", self.copy(backup, self.store, "--replace"))
        self.assertEqual(self.rows(self.store), before)
        self.restart(self.a)
        check_effects()

    def test_a_copy_names_every_column(self):
        """A column that the copy does not know would get its default."""
        self.begin()
        self.post("k", b"a", Idempotency_Key="one")
        self.sent(send(self.a, "k", Ringside_Delay="1h"))
        self.fill("k", 2000)
        self.close("k")
        self.a.kill()
        self.query(self.store, "UPDATE ringside_state SET alarm = next_message, alarm_trace = value, was = 7")
        self.query(self.store, "UPDATE ringside_streams SET forks = ' 1 2'")
        backup = self.back_up()
        for table in self.rows(backup):
            self.assertEqual(self.query(backup, f"SELECT * FROM {table}"), self.query(self.store, f"SELECT * FROM {table}"))

    def test_an_offset_is_still_right_or_gone_wherever_the_backup_is_used(self):
        self.begin()
        kept = self.create("k", b"one;")
        backup = self.back_up()
        lost = [self.append("k", b"two;")]
        self.copy(backup, empty := self.new_store())
        for store in empty, self.store, self.store, backup:
            self.a.kill()
            if store == self.store:
                self.copy(backup, store, "--replace")
            self.move_to(store)
            self.assertEqual(self.content("k", lost[0]), GONE)
            given = self.append("k", b"new;")
            self.append("k", b"last")
            self.assertEqual([self.content("k", offset) for offset in (kept, given, *lost)], [b"new;last", b"last", *[GONE] * len(lost)])
            self.assertGreater(given, kept)
            lost.append(given)

    def test_a_copy_that_fails_leaves_the_former_keys_or_a_store_that_nothing_accepts(self):
        self.begin()
        self.put("k", b"1")
        self.fill("k", 2000)
        backup, damaged = self.back_up(), self.back_up()
        self.query(damaged, "ALTER TABLE ringside_chunks RENAME TO once")
        self.query(damaged, "CREATE TABLE ringside_chunks AS SELECT * FROM once UNION ALL SELECT * FROM once")  # fails the last insert
        self.put("k", b"2")
        self.a.kill()
        before = self.rows(self.store)
        self.copy(damaged, self.store, "--replace", code=1)
        self.assertEqual(self.rows(self.store), before)

        self.copy(damaged, unfinished := self.new_store(), code=1)
        for words in ["check", unfinished], ["copy", unfinished, self.store, "--replace"], ["renew", unfinished], ["ls", "--from", unfinished]:
            self.assertIn("has not finished", self.command("state", *words, code=1))
        self.a.flags[1] = unfinished
        self.a.start_daemon()
        self.assertNotEqual(self.a.daemon.wait(WAIT_SECONDS), 0)
        self.assertIn("has not finished", self.a.daemon.log())
        self.copy(backup, unfinished)
        self.restart(self.a)
        self.assertEqual(self.value("k"), b"1")

    def test_a_backup_has_nothing_that_only_waits_for_a_sweep(self):
        self.begin()
        self.put("expired", b"SECRET", Ringside_State_TTL="1h", Ringside_Alarm="2h")
        self.post("answered", b"SECRET", Idempotency_Key="one")
        state(self.a, "answered", "DELETE")
        self.create("gone", b"SECRET" * 1000, Stream_TTL="3600")
        self.a.kill()
        for table in "ringside_state", "ringside_answers", "ringside_streams":
            self.query(self.store, f"UPDATE {table} SET expires = {int(time.time() * 1000) - 1000}")
        backup = self.back_up()
        self.assertNotIn(b"SECRET", path_of(backup).read_bytes())
        self.assertEqual([self.query(backup, f"SELECT {what}") for what in ("key FROM ringside_state WHERE alarm > 0", "key FROM ringside_answers")],
                         ["expired", ""])

    def test_an_expired_value_leaves_the_store_although_its_key_has_more(self):
        self.begin()
        for key in "stream", "message", "alarm":
            self.put(key, b"private", Ringside_State_TTL="1h", **({"Ringside_Alarm": "1h"} if key == "alarm" else {}))
        self.create("stream")
        self.sent(send(self.a, "message", Ringside_Delay="1h"))
        self.a.kill()
        self.query(self.store, f"UPDATE ringside_state SET expires = expires - {2 * DAY_MS}")
        self.restart(self.a)  # a member sweeps when it starts
        self.wait(lambda: self.query(self.store, "SELECT count(value), count(*) FROM ringside_state") == "0|3", "the values are gone")
        self.append("stream", b"x")
        self.assertEqual((self.query(self.store, "SELECT count(value) FROM ringside_state"), self.listed("message", "state")), ("0", ["waiting"]))

    def test_after_renew_a_member_stores_nothing_from_before_and_lost_offsets_are_gone(self):
        """SQL stands for the database's own tools. Without `renew` the member would write the key again from its memory."""
        self.begin()
        kept = self.create("log", b"one;")
        row = self.query(self.store, "SELECT version FROM ringside_state WHERE key = 'log'")
        lost = self.append("log", b"two;")
        self.post("later", b"undone")
        for statement in ("DELETE FROM ringside_state WHERE key = 'later'", f"UPDATE ringside_state SET version = {row}",
                          "UPDATE ringside_streams SET length = 4, tail = substr(tail, 1, 4)"):
            self.query(self.store, statement)
        self.command("state", "renew", self.store)
        self.assertIn(outcome(self.post("later", b"x")), [(200, None), (409, "state_changed")])
        self.assertIn(self.value("later"), [None, b"x"])
        self.wait(lambda: logged(self.a, "state_lost", "key=log"), "the member reads its keys again")
        self.append("log", b"new;last")
        self.assertEqual([self.content("log", offset) for offset in (kept, lost)], [b"new;last", GONE])


class SingleKeys(MembersWithStreams):
    def test_a_key_gets_its_value_and_streams_back_and_nothing_else(self):
        self.begin("--state-ttl", "1h")
        self.put("k", b"old", Content_Type="text/csv", Ringside_State_TTL="0")
        self.post("k", Idempotency_Key="earlier")
        first = self.sent(send(self.a, "k", Ringside_Delay="1h"))
        self.create("k", data := noise(300_000), Stream_TTL="600")
        self.append("k", b"5", Stream_Seq="5")
        same = self.create("k", b"same", name="same")
        self.create("k", b'[1,[2]]', name="ü/json", Content_Type=JSON)
        self.close("k", b'"three"', name="ü/json", Content_Type=JSON)
        backup = self.back_up()

        call(self.a, "DELETE", f"/v1/messages/k/{first}")
        second = self.sent(send(self.a, "k", Ringside_Delay="1h"))
        self.post("k", b"+", Idempotency_Key="later")
        self.put("k2", b"another key")
        lost = self.append("k", b"more")
        stream(self.a, "k", "DELETE", name="ü/json")
        self.create("k", name="later")
        self.assertIn("restored 1 key", self.restore_keys(backup, "k"))

        value, closed = state(self.a, "k"), stream(self.a, "k", name="ü/json")
        self.assertEqual((value.body, value["Content-Type"], self.value("k2")), (b"old", "text/csv", b"another key"))
        self.assertEqual(self.query(self.store, "SELECT expires FROM ringside_state WHERE key = 'k'"), "0")
        self.assertEqual((closed.json(), closed["Stream-Closed"], stream(self.a, "k")["Stream-TTL"]), ([1, [2], "three"], "true", "600"))
        self.assertTrue([self.content("k"), self.content("k", lost), self.content("k", name="later"), self.content("k", same, name="same")]
                        == [data + b"5", GONE, MISSING, b""])
        self.assertEqual(stream(self.a, "k", "POST", b"5", Stream_Seq="5").status, 409)
        self.assertEqual((self.listed("k", "id"), self.post("k", b"+", Idempotency_Key="later")["Ringside-Repeat"]), ([second], "replayed"))

    def test_a_backup_that_lacks_a_part_of_a_stream_deletes_nothing(self):
        self.begin()
        data = self.fill("k", 300_000)
        backup = self.back_up()
        self.query(backup, "DELETE FROM ringside_chunks WHERE start > 0")
        self.append("k", b"more")
        self.assertIn("is missing part", self.restore_keys(backup, "k", code=1))
        self.assertTrue(self.content("k") == data + b"more")

    def test_the_longest_appends_are_restored(self):
        self.begin()
        text, message = noise(2 * MIB), b'"' + noise(2 * MIB - 2) + b'"'
        self.create("k", b"short")
        self.append("k", text)
        self.create("k", b"1", name="json", Content_Type=JSON)
        self.append("k", message, name="json", Content_Type=JSON)
        backup = self.back_up()
        call(self.a, "POST", "/v1/state/k?erase=true")
        self.restore_keys(backup, "k")
        self.assertTrue([self.content("k"), self.content("k", name="json")] == [b"short" + text, b"[1," + message + b"]"])

    def test_a_backup_is_read_without_a_node(self):
        self.begin()
        self.put("user:1", b"one")
        data = self.fill("user:1", 300_000)
        offset = self.create("user:2", b"[1,2]", name="json", Content_Type=JSON)
        self.append("user:2", b"3", name="json", Content_Type=JSON)
        self.copy(self.store, backup := self.new_store())
        self.a.kill()

        def read(*words, **options):
            return self.command(*words, "--from", backup, **options)

        self.assertEqual([read("state", "get", "user:1"), read("stream", "cat", "user:2", "json"), read("stream", "cat", "user:2", "json", "--offset", offset)],
                         ["one", "[1,2,3]\n", "[3]\n"])
        self.assertTrue(read("stream", "cat", "user:1") == data.decode())
        self.assertEqual([each["key"] for each in json.loads(read("state", "ls", "user:", "-o", "json"))["keys"]], ["user:1", "user:2"])
        self.assertEqual([[each["name"] for each in json.loads(read("stream", "ls", *key, "-o", "json"))["streams"]] for key in ([], ["user:2"])],
                         [["", "json"], ["json"]])
        read("state", "get", "user:2", code=4)
        read("stream", "cat", "user:2", code=4)


class File(WholeStores, SingleKeys, Files, OwnMembers):
    def test_a_backup_that_was_cut_short_is_refused(self):
        self.begin()
        self.fill("k", 20_000)
        backup = self.back_up()
        self.a.kill()
        before, whole = self.rows(self.store), path_of(backup).read_bytes()
        for size in len(whole) - 100, len(whole) - 4096, 4096, 0:
            path_of(backup).write_bytes(whole[:size])
            self.copy(backup, self.store, "--replace", code=1)
            if size > 0:  # an empty file is a store without tables
                self.command("state", "check", backup, code=1)
        self.assertEqual(self.rows(self.store), before)


class Server(WholeStores, SingleKeys, Databases, OwnMembers):
    def test_a_dump_is_restored_and_renewed(self):
        self.begin()
        kept = self.create("k", b"one;")
        dump, url = self.server.folder / "dump", self.server.url + "?dbname=" + self.store.partition("?")[0].rpartition("/")[2]
        self.server.run("pg_dump", "--format=custom", "--table=ringside_*", "--file", dump, url)
        lost = self.append("k", b"two;")
        self.a.kill()
        self.server.run("pg_restore", "--clean", "--if-exists", "--single-transaction", "--dbname", url, dump)
        self.command("state", "renew", self.store)
        self.restart(self.a)
        self.assertEqual(stream(self.a, "k", "POST", b"new;last", **producer(0)).status, 200)
        self.assertEqual([self.content("k", offset) for offset in (kept, lost)], [b"new;last", GONE])
