"""Items on every store, in the tests that need members of their own: restarts, moves, sweeps, backups and app.key_concurrency."""
import contextlib
import itertools
import threading
import unittest

import pytest

from items.item_case import COMMIT_DELETES, Items, OpenTurn, OwnDatabase, OwnFile, delete_range, erase, not_on_citus, numbered, put
from keyed import WAIT_SECONDS, state
from keys.test_shared_turns import at_once
from senders import outcome, respond
from support import BINARY, Cluster, run
import citus

pytestmark = pytest.mark.keyed
TWO_DAYS_MS = 2 * 86_400_000


class Members:
    def test_a_crash_keeps_the_confirmed_changes_and_loses_those_of_an_open_turn(self):
        self.begin()
        items = self.new_items("ab")
        self.turn(items.key, respond({"delete": "a"}, put("c")))
        OpenTurn(self, items.key).items.change(delete_range(prefix=""), put("lost"))
        self.crash()
        turn = OpenTurn(self, items.key)
        self.assertEqual((turn.items.names(), turn.end(put("d")).status, items.names()), (["b", "c"], 200, ["b", "c", "d"]))

    def test_items_follow_their_key_to_another_member_and_back(self):
        a, b = self.begin("--drain-notice", "100ms", names="ab")
        key, names = self.key(b), []

        def add_at(host):
            turn = OpenTurn(self, key)
            self.assertEqual((turn.request.host, turn.items.names()), (host, names))
            names.append(str(len(names)))
            turn.items.change(put(names[-1]))
            return turn

        def wait_owner(host):
            self.wait(lambda: a.owner(key) == host.name, f"{host.name} owns the key")

        turn = add_at(b)
        b.get("/v1/drain", method="POST")
        wait_owner(a)
        self.assertEqual((turn.items.names(), turn.end().status), (names, 200))  # the turn outlasts the move
        self.assertEqual(add_at(a).end().status, 200)
        b.get("/v1/drain", method="DELETE")
        wait_owner(b)
        self.assertEqual(add_at(b).end().status, 200)  # what b remembers of the key is out of date
        b.kill()
        wait_owner(a)
        self.assertEqual((add_at(a).end().status, Items(a, key).names()), (200, ["0", "1", "2", "3"]))

    def test_with_key_concurrency_a_turn_that_has_read_items_fails_if_they_change(self):
        self.begin("--app-key-concurrency", "4")
        for existing in [], ["other"]:  # a key without items takes a shortcut
            items = self.new_items(existing)
            winner, reader, late_reader = (OpenTurn(self, items.key) for _ in range(3))
            self.assertEqual([winner.items.get("seat"), reader.items.get("seat")], [None, None])
            self.assertEqual(winner.end(put("seat", "winner")).status, 200)
            self.assertEqual(outcome(reader.end(put("seat", "reader"))), (409, "state_changed"))
            self.assertIn(outcome(late_reader.items.one("GET", "seat")), [(409, "state_changed"), (404, "not_found")])
            self.assertEqual((outcome(late_reader.end(put("seat", "late"))), items.get("seat")), ((409, "state_changed"), b"winner"))

    def test_a_member_that_has_missed_a_change_neither_reads_nor_overwrites_it(self):
        """Two members that don't know of each other both own the key, as in a network partition."""
        [a], elsewhere = self.begin(), self.enterContext(Cluster(BINARY, self.folder))
        other = self.apps.add(self, elsewhere, "other", "--state-store", self.store, "--cluster", "other")
        elsewhere.start()
        for reads_again in True, False:
            items = self.new_items(["a"], "old")
            turn = OpenTurn(self, items.key)
            self.assertEqual((turn.request.host, turn.items.get("a")), (a, b"old"))
            Items(other, items.key).change(put("a", "new"))
            if reads_again:
                self.assert_refused(turn.items.one("GET", "a"), 409, "state_changed")
            self.assertEqual((outcome(turn.end(put("a", "stale"))), items.get("a")), ((409, "state_changed"), b"new"))
            turn = OpenTurn(self, items.key)
            self.assertEqual((turn.items.get("a"), turn.end().status), (b"new", 200))


class Sweeps:
    def test_the_sweep_purges_the_deleted_ranges_that_nobody_reads(self):
        self.begin()
        keys = [self.new_items(["a", *numbered(COMMIT_DELETES + count)]) for count in (1, 4500)]
        for items in keys:
            items.change(delete_range(prefix="n"), put("n0002000"))
        self.assertEqual([self.rows(items.key) for items in keys], [(3, 1), (4501, 1)])
        self.crash()
        self.wait(lambda: [self.rows(items.key) for items in keys] == [(2, 0)] * 2, "the ranges are purged")
        self.assertEqual([items.names() for items in keys], [["a", "n0002000"]] * 2)

    def test_the_sweep_removes_a_key_once_its_items_are_gone_and_only_the_expired_value_before(self):
        self.begin()
        emptied, kept, expired = (self.new_items(["a"]) for _ in range(3))
        emptied.change({"delete": "a"})
        state(self.a, expired.key, "PUT", b"private", Ringside_State_TTL="1h")
        self.crash(f"UPDATE ringside_state SET expires = expires - {TWO_DAYS_MS} WHERE expires > 0")
        self.wait(lambda: sorted(self.sql("SELECT key FROM ringside_state WHERE value IS NULL").split()) == sorted([kept.key, expired.key]),
                  "only the keys with items are left, without values")
        for items, names in (emptied, []), (kept, ["a"]), (expired, ["a"]):
            turn = OpenTurn(self, items.key)
            self.assertEqual((turn.items.names(), turn.end(put("b")).status, items.names()), (names, 200, [*names, "b"]))

    def test_a_key_that_is_swept_while_its_owner_remembers_it_can_get_items_again(self):
        _, b = self.begin(names="ab")
        items = Items(self.a, self.key(self.a))
        items.change(put("a"))
        items.change({"delete": "a"})
        self.sql(f"DELETE FROM ringside_state WHERE key = '{items.key}'")  # as the sweep does after a day
        items.change(put("b"))
        turn = OpenTurn(self, items.key)
        self.assertEqual((turn.items.names(), turn.end().status, Items(b, items.key).names()), (["b"], 200, ["b"]))


class Backups:
    def copy(self, *words):
        code, _, said = run("state", "copy", *words, timeout=WAIT_SECONDS)
        self.assertEqual(code, 0, said)

    def restore(self, backup):
        self.a.kill()
        self.copy(f"file:{backup}", self.store, "--replace")
        self.restart(self.a)

    @contextlib.contextmanager
    def under_load(self, keys):
        stop = threading.Event()

        def write(key):
            while not stop.is_set():
                self.assertEqual(self.post(key).status, 200)

        writers = [self.in_background(write, key) for key in keys]
        try:
            yield
        finally:
            stop.set()
        for writer in writers:
            writer.result(WAIT_SECONDS)

    @not_on_citus  # which has no snapshot across its workers, and so allows no backup while members run
    def test_a_backup_under_load_restores_values_and_items_from_the_same_moment(self):
        def advance(request):
            """The value is a number, and the only item has that number as its name."""
            number = int(request.value or 0) + 1
            return respond({"delete": str(number - 1)}, put(str(number)), Ringside_State=number)(request)

        self.begin()
        self.new_items(numbered(10_000))  # so that a copy takes long enough for many commits
        keys, backups, moments = [self.key(handler=advance) for _ in range(4)], [self.folder / f"backup{n}.db" for n in range(3)], []
        with self.under_load(keys):
            self.wait(lambda: all(map(self.value, keys)), "all keys are in use")
            for backup in backups:
                self.copy(self.store, f"file:{backup}")
        for backup in backups:
            self.restore(backup)
            values = [self.value(key).decode() for key in keys]
            self.assertEqual([Items(self.a, key).names() for key in keys], [[value] for value in values])
            moments.append(sum(map(int, values)))
        self.assertTrue(all(earlier < later for earlier, later in itertools.pairwise(moments)), f"the keys changed between the backups: {moments}")

    def test_a_backup_has_no_deleted_items_and_no_erased_or_emptied_keys(self):
        self.begin()
        kept, erased, emptied = Items(self.a, "kept"), Items(self.a, "ERASED"), Items(self.a, "EMPTIED")
        kept.fill(numbered(COMMIT_DELETES + 500), "SECRET")
        kept.change(delete_range(prefix="n"), put("n0001200", "live"), {"put": "ü", "base64": "AP8="}, {"put": "empty", "text": ""})
        for items in erased, emptied:
            items.fill(["a"], "SECRET")
        erase(self.a, erased.key)
        emptied.change({"delete": "a"})
        self.a.kill()
        self.assertEqual(self.rows("kept"), (502, 1))
        self.copy(self.store, f"file:{(backup := self.folder / 'backup.db')}")
        self.assertEqual([word for word in (b"SECRET", b"ERASED", b"EMPTIED") if word in backup.read_bytes()], [])

        self.restart(self.a)
        kept.change(put("later"), {"delete": "ü"})
        self.restore(backup)
        self.assertEqual(self.rows("kept"), (3, 0))
        turn = OpenTurn(self, "kept")
        self.assertEqual((turn.items.contents(), turn.end().status), ({"empty": "", "n0001200": "live", "ü": b"\0\xff"}, 200))

    def test_a_large_range_can_be_deleted_after_a_restore(self):
        """A tombstone only hides rows that have an older version, so a restore must not set the key's version back."""
        self.begin()
        items = self.new_items(numbered(COMMIT_DELETES + 500))
        self.a.kill()
        self.copy(self.store, f"file:{(backup := self.folder / 'backup.db')}")
        self.restore(backup)
        self.assertEqual(items.count(), COMMIT_DELETES + 500)
        items.change(delete_range(prefix=""), put("new"))
        self.assertEqual(items.names(), ["new"])


class File(Members, Sweeps, Backups, OwnFile):
    pass


class Server(Members, Sweeps, Backups, OwnDatabase):
    pass


@unittest.skipUnless(citus.installation(), citus.MISSING)
class Citus(OwnDatabase):
    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(citus.Citus(fsync=False, settings={"log_statement": "all", "log_parameter_max_length": 0}))

    def test_no_commit_or_purge_has_two_phases(self):
        def prepared():
            return sum(node.process.log().count("PREPARE TRANSACTION") for node in self.server.nodes)

        def use(number):
            items = Items(self.a, f"k{number}")
            items.fill(numbered(COMMIT_DELETES + 10))
            items.change(delete_range(prefix="n"), put("a"), {"delete": "b"})
            if number % 2:
                self.assertEqual(erase(self.a, items.key).status, 204)

        self.begin()
        before = prepared()
        self.assertGreater(before, 0, "the logs show the two phases in which the tables were distributed")
        at_once(use, range(8))  # so that a batch has keys of both workers
        self.crash()
        self.wait(lambda: self.sql("SELECT count(*) FROM ringside_items") == "4", "the ranges are purged")
        self.assertEqual(prepared(), before)
