"""`ringside items`, and items in `ringside inspect` and `ringside state`, with a file and with PostgreSQL."""
import json
import subprocess
from urllib.parse import quote

import pytest

from keyed import WAIT_SECONDS
from senders import OwnMembers, SharedMembers, call, respond
from store.backups import Databases, Files
from store.test_backups import Members
from support import BINARY, run

pytestmark = pytest.mark.keyed
MIB = 1 << 20
MANY = [f"n{number:04}" for number in range(2100)]  # three pages


class Items:
    def change(self, key, *effects):
        response = call(self.a, "POST", f"/v1/items/{quote(key, safe='')}", json.dumps(effects).encode())
        self.assertEqual(response.status, 204, response.body)

    def add_items(self, key, *names):
        self.change(key, *({"put": name, "json": name} for name in names))

    def stored(self, key):
        """Returns the key's entries as the API gives them."""
        entries, path = [], f"/v1/items/{quote(key, safe='')}?limit=1000"
        while path:
            page = call(self.a, "GET", path).json()
            entries += page["items"]
            path = page["next"]
        return entries

    def names(self, key):
        return [entry["name"] for entry in self.stored(key)]

    def items(self, *words, **options):
        return self.ringside("items", *words, **options)

    def list_names(self, *words):
        return [entry["name"] for entry in json.loads(self.items("list", *words, "-o", "json"))["items"]]


class Commands(Items, SharedMembers):
    def test_inspect_names_the_items_that_a_turn_has_changed(self):
        self.turn(key := self.key(self.b), respond({"put": "a", "text": "private"}, {"delete": "b"}, {"delete_range": {"prefix": "c"}}))
        self.wait(lambda: "put_item a, delete_item b, delete_items c\n" in self.ringside("inspect", key), "the turn is listed with its effects")

    def test_ranges_select_the_same_items_for_list_and_count(self):
        self.add_items(key := self.key() + " /&%ü", "a", "b +&/1", "b +&/2", "b +&/3", "é")
        for flags, names in (([], ["a", "b +&/1", "b +&/2", "b +&/3", "é"]), (["--prefix", "b +&/", "--start", "b +&/2"], ["b +&/2", "b +&/3"]),
                             (["--end", "b +&/2"], ["a", "b +&/1"]), (["--prefix", "none"], [])):
            self.assertEqual(self.list_names(key, *flags), names)
            self.assertEqual(self.list_names(key, *flags, "--reverse", "--limit", 2), names[::-1][:2])
            self.assertEqual(self.items("count", key, *flags), f"{len(names)}\n")
        self.assertEqual(json.loads(self.items("count", key, "-o", "json")), {"count": 5})

    def test_every_format_follows_the_pages(self):
        self.add_items(key := self.key(), *MANY)
        self.assertEqual(self.list_names(key), MANY)
        self.assertEqual(self.list_names(key, "--reverse", "--limit", 1001), MANY[::-1][:1001])
        self.assertEqual([json.loads(line) for line in self.items("list", key, "--values", "-o", "jsonl").splitlines()], self.stored(key))
        self.assertEqual([line.split() for line in self.items("list", key).splitlines()],
                         [["NAME", "TYPE", "BYTES"], *([name, "application/json", "7"] for name in MANY)])

    def test_contents_are_unaltered_and_a_table_is_safe_for_a_terminal(self):
        key, file, document = self.key(), self.shared_folder / "bytes", '{"id":\n12345678901234567890123}'
        file.write_bytes(bytes(range(256)))
        self.items("put", key, "a/../b?", "@-", typed=document)
        self.items("put", key, "bytes", f"@{file}", "--type", "image/png")
        self.items("put", key, "text\x1b", "\x1b[2J" + "t" * 500, "--type", "text/plain")
        self.assertEqual(self.items("get", key, "a/../b?"), document)
        printed = subprocess.run([BINARY, "items", "get", key, "bytes", "--addr", self.b.api_address], capture_output=True, check=True,
                                 timeout=WAIT_SECONDS)
        self.assertEqual(printed.stdout, file.read_bytes())
        self.assertEqual(json.loads(self.items("list", key, "--values", "-o", "jsonl").splitlines()[0]),
                         {"name": "a/../b?", "type": "application/json", "json": {"id": 12345678901234567890123}})
        self.assertEqual([line.split(None, 3) for line in self.items("list", key, "--values").splitlines()[1:]], [
            ["a/../b?", "application/json", "31", '{"id":?12345678901234567890123}'], ["bytes", "image/png", "256", "(256 bytes, not text)"],
            ["text?", "text/plain", "504", "?[2J" + "t" * 396 + "... (504 bytes)"]])

    def test_one_item_is_deleted_at_once_and_a_range_after_confirmation(self):
        self.add_items(key := self.key(), "a", "a1", "b1", "b2", "c", "d")
        self.items("delete", key, "a")
        for verb in "get", "delete":
            self.assertIn("does not exist", self.items(verb, key, "a", code=4))
        for typed in None, "n\n":
            self.assertRegex(self.items("delete", key, "--prefix", "b", typed=typed, code=1), f"(?s)Delete 2 items of '{key}'.*--yes")
        self.assertEqual(self.names(key), ["a1", "b1", "b2", "c", "d"])
        self.assertIn("deleted 2 items", self.items("delete", key, "--prefix", "b", typed="y\n"))
        self.items("delete", key, "--prefix", "b", code=4)
        self.items("delete", key, "--start", "c", "--end", "d", "--yes")
        self.assertEqual(self.names(key), ["a1", "d"])
        self.items("delete", key, "--all", "--yes")
        self.assertEqual(self.names(key), [])

    def test_mistakes_change_nothing(self):
        self.add_items(key := self.key(), "a", "b")
        before = self.stored(key)
        for words, error in ((["delete", key, "--yes"], "say what to delete"), (["delete", key, "--prefix", "", "--yes"], "use --all"),
                             (["delete", key, "--start", "", "--yes"], "use --all"), (["delete", key, "", "--yes"], "name is empty"),
                             (["delete", key, "--all", "--prefix", "a", "--yes"], "cannot be combined"),
                             (["delete", key, "a", "--prefix", "b"], "cannot be combined"),
                             (["delete", key, "--all", "--limit", 1, "--yes"], "--limit is for list"),
                             (["delete", key, "a", "--from", "file:backup.db"], "--from is for list or get or count"),
                             (["put", key, "a", "text"], "--type text/plain"), (["put", key, "a", "1", "--type", "a\r\nb: c"], "media type"),
                             (["put", key, "a"], "usage:"), (["ls", key], "usage:"), (["list", ""], "key is empty"),
                             (["list", key, "--limit", 0], "from 1")):
            self.assertIn(error, self.items(*words, code=2))
        self.assertIn("limit is 1024", self.items("put", key, "n" * 1025, "1", code=1))
        self.assertEqual(self.stored(key), before)

    def test_inspect_shows_the_first_items_and_whether_there_are_more(self):
        self.assertIn("\nitems: none\n", self.ringside("inspect", key := self.key() + "/?"))
        for count, note, incomplete in (10, "", []), (11, " there may be more; `ringside items list` lists them all", ["items"]):
            self.add_items(key, *MANY[:count])
            self.assertIn(f"\nitems:{note}\nNAME ", self.ringside("inspect", key))
            seen = json.loads(self.ringside("inspect", key, "-o", "json"))
            self.assertEqual(([each["name"] for each in seen["items"]], seen["incomplete"]), (MANY[:10], incomplete))

    def test_the_shell_completes_the_subcommands(self):
        script = run("completion", "bash")[1] + '\nCOMP_WORDS=(ringside items ""); COMP_CWORD=2; _ringside; echo "${COMPREPLY[@]}"'
        self.assertEqual(subprocess.check_output(["bash", "-c", script], text=True).split(), ["list", "get", "put", "delete", "count"])


class StateCommands(Items, Members):
    def test_a_restore_leaves_exactly_the_items_of_the_backup(self):
        self.begin()
        self.add_items("k", *MANY)
        self.change("k", {"put": "empty", "text": ""}, {"put": "é", "base64": "/wA=", "type": "image/png"},
                    *({"put": f"large{number}", "text": str(number) * MIB} for number in range(6)))
        before, backup = self.stored("k"), self.back_up()
        self.change("k", {"delete_range": {"prefix": "n1"}}, {"put": "empty", "json": 1})
        self.add_items("k", "a", "\U0010ffff", "large4\x01", *(name + "\x01" for name in MANY))  # also between any two batches
        self.assertIn("restored 1 key\n", self.restore_keys(backup, "k"))
        self.assertEqual(self.stored("k"), before)

    def test_newer_items_go_with_a_restored_key_but_other_keys_only_with_replace(self):
        self.begin()
        self.put("k:value", b"1")
        self.add_items("k:emptied", "a")
        self.change("k:emptied", {"delete": "a"})
        backup = self.back_up()
        for source in backup, self.store:  # unlike a copy, the store still has the key's row
            self.assertIn("nothing to restore", self.restore_keys(source, "k:emptied", code=4))
        for key in "k:value", "k:emptied", "k:new":
            self.add_items(key, "later")
        self.assertRegex(self.restore_keys(backup, "--prefix", "k:"), "restored 1 key\nleft 2 keys")
        self.assertEqual([self.names(key) for key in ("k:value", "k:emptied", "k:new")], [[], ["later"], ["later"]])
        self.restore_keys(backup, "--prefix", "k:", "--replace")
        self.assertEqual([self.names(key) for key in ("k:emptied", "k:new")], [[], []])

    def test_a_backup_reads_like_the_cluster_did(self):
        self.begin()
        self.add_items("k", *MANY)
        reads = [("list", "k", "--values", "-o", "json"), ("list", "k", "--reverse", "--end", "n0003"), ("count", "k"), ("get", "k", "n0007")]
        before, backup = [self.items(*words) for words in reads], self.back_up()
        self.a.kill()
        self.assertEqual([self.items(*words, "--from", backup) for words in reads], before)
        self.assertIn("is not in the backup", self.items("get", "k", "missing", "--from", backup, code=4))

    def test_a_key_with_only_items_is_listed_copied_and_erased(self):
        self.begin()
        for key in "k:1", "k:2", "other":
            self.add_items(key, *MANY)
        self.assertEqual([each["key"] for each in json.loads(self.ringside("state", "ls", "-o", "json"))["keys"]], ["k:1", "k:2", "other"])
        self.assertIn("copied 3 keys", self.copy(self.store, self.new_file()))
        self.assertIn("removed 2 keys", self.ringside("state", "rm", "--all", "--prefix", "k:"))
        self.assertEqual(self.query(self.store, "SELECT DISTINCT key FROM ringside_items"), "other")


class File(StateCommands, Files, OwnMembers):
    def test_an_interrupted_restore_says_so_and_has_lost_no_item(self):
        self.begin()
        self.add_items("k", *MANY)
        backup = self.back_up()
        self.change("k", *({"put": name, "json": "newer"} for name in MANY))
        self.query(backup, f"UPDATE ringside_items SET content = zeroblob({2 * MIB}) WHERE name = CAST('n1500' AS blob)")
        self.assertIn("only some items of 'k' are restored", self.restore_keys(backup, "k", code=1))
        self.assertEqual([entry["json"] for entry in self.stored("k")], MANY[:1000] + ["newer"] * 1100)


class Database(StateCommands, Databases, OwnMembers):
    def test_an_erasure_may_take_longer_than_the_timeout_of_requests(self):
        self.begin("--forward-timeout", "1s")
        self.add_items("k", *MANY)
        self.query(self.store, """CREATE FUNCTION slowly() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(1.3); RETURN NULL; END';
                                  CREATE TRIGGER slowly AFTER DELETE ON ringside_items EXECUTE FUNCTION slowly()""")
        self.assertEqual(self.ringside("state", "rm", "--all", "k"), "erasing 'k', 2s\n")
        self.assertEqual(self.query(self.store, "SELECT count(*) FROM ringside_items"), "0")
