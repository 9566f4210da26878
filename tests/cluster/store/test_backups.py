"""`ringside state copy`, `restore` and `renew`, with a file and with PostgreSQL (config/guide/operations/backups.md)."""
import os
import pathlib
import shutil
import signal
import subprocess

import pytest

from store.backups import Databases, Files
from keyed import WAIT_SECONDS, state
from senders import OwnMembers
from store_case import needs_pgbouncer
from support import BINARY
from postgres import PgBouncer, Postgres

pytestmark = pytest.mark.keyed


def path_of(store):
    return pathlib.Path(store.removeprefix("file:"))


class Members:
    def begin(self, *flags, store=None):
        self.start("a", *flags, store=store or self.store)

    def move_to(self, store):
        self.a.kill()
        self.a.flags[1] = store
        self.restart(self.a)

    def restore(self, backup):
        self.a.kill()
        self.copy(backup, self.store, "--replace")
        self.restart(self.a)

    def put(self, key, value, **headers):
        self.assertEqual(state(self.a, key, "PUT", value, **headers).status, 204)

    def restore_keys(self, *words, **options):
        return self.command("state", "restore", *words, "--addr", self.a.api_address, **options)


class WholeStores(Members):
    def test_the_rows_about_running_apps_are_neither_copied_nor_replaced(self):
        def write_own(key):
            self.query(self.store, f"""INSERT INTO ringside_state (key, version, was, value, type, expires, changed, slice)
                                       VALUES ('{key}', 1, 0, 'process', 'application/vnd.ringside.own', 0, 0, 0)""")

        self.command("state", "check", "--write", self.store)
        write_own("before")
        backup = self.back_up()
        write_own("later")
        self.copy(backup, self.store)
        self.assertEqual([self.query(each, "SELECT count(*) FROM ringside_state") for each in (backup, self.store)], ["0", "2"])

    def test_a_store_in_use_is_not_replaced_even_if_its_member_stands_still(self):
        self.begin()
        backup = self.back_up()
        self.put("k", b"later")
        self.a.daemon.kill(signal.SIGSTOP)
        self.assertIn("is in use; stop", self.copy(backup, self.store, "--replace", code=1))
        self.a.daemon.kill(signal.SIGCONT)
        self.assertEqual(self.query(self.store, "SELECT key FROM ringside_state"), "k")

    def test_an_app_without_an_id_is_another_app_than_one_with_an_id(self):
        self.begin()
        self.put("k", b"of no name")
        backup = self.back_up()
        self.a.flags += ["--app-id", "chat"]
        self.move_to(other := self.new_store())
        self.put("k", b"of the chat")
        self.a.kill()
        for source, target in (backup, other), (other, backup):
            self.assertRegex(self.copy(source, target, "--replace", code=1), "'chat'.*without app.id")

    def test_a_backup_knows_its_app(self):
        self.begin("--app-id", "shop")
        self.put("k", b"of the shop")
        backup = self.back_up()
        self.a.flags[-1] = "chat"
        self.move_to(other := self.new_store())
        self.put("k", b"of the chat")
        self.assertRegex(self.restore_keys(backup, "k", code=1), "'shop'.*'chat'")
        self.a.kill()
        self.assertRegex(self.copy(backup, other, "--replace", code=1), "'shop'.*'chat'")
        self.restart(self.a)
        self.assertEqual(self.value("k"), b"of the chat")
        self.copy(backup, empty := self.new_store())
        self.assertRegex(self.command("state", "check", empty), "of the app 'shop' has all its tables; it was copied or restored at 20")

    def test_a_store_that_has_lost_a_table_is_no_source_but_can_be_restored(self):
        self.begin()
        self.put("k", b"1")
        backup = self.back_up()
        self.a.kill()
        self.query(self.store, "DROP TABLE ringside_messages")
        self.assertIn("was dropped", self.copy(self.store, backup, "--replace", code=1))
        self.restore(backup)
        self.assertEqual(self.value("k"), b"1")


class SingleKeys(Members):
    def test_a_prefix_is_restored_through_any_member_and_newer_keys_go_only_with_replace(self):
        keys = [f"user:{number}" for number in range(120)]
        self.start("ab", store=self.store)
        for key in keys:
            self.put(key, key.encode(), Ringside_State_TTL="1h")
        backup = self.back_up()
        self.command("state", "rm", "--all", "--prefix", "user:", "--addr", self.a.api_address)
        self.put("user:new", b"1")
        self.put("users", b"1")
        self.assertRegex(self.restore_keys(backup, "--prefix", "user:"), "restored 120 keys\nleft 1 key")
        self.assertEqual([self.value(key) for key in (*keys, "user:new")], [*map(str.encode, keys), b"1"])
        self.assertEqual(self.query(self.store, "SELECT count(*) FROM ringside_state WHERE expires > 0"), "120")
        self.restore_keys(backup, "user:new", code=4)
        self.restore_keys(backup, "--prefix", "user:", "--replace")
        self.assertEqual([self.value(key) for key in ("user:7", "user:new", "users")], [b"user:7", None, b"1"])


class File(WholeStores, SingleKeys, Files, OwnMembers):
    def on_read_only_mount(self, folder, *words):
        script = f'mount --bind "{folder}" "{folder}" && mount -o remount,ro,bind "{folder}" && exec "$@"'
        alone = ["unshare", "--mount", *([] if os.getuid() == 0 else ["--map-root-user"])]
        if subprocess.run([*alone, "true"], check=False, capture_output=True).returncode != 0:
            self.skipTest("a mount namespace cannot be made here")
        done = subprocess.run([*alone, "sh", "-c", script, "sh", BINARY, *words], capture_output=True, text=True, timeout=WAIT_SECONDS, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def test_a_source_is_only_read_in_whatever_state_its_files_are(self):
        self.begin()
        self.put("k", b"1")
        backup = self.back_up()
        self.assertEqual(os.listdir(path_of(backup).parent), ["state.db"])
        self.assertIn("warning  it can be restored from here", self.on_read_only_mount(path_of(backup).parent, "state", "check", backup))
        self.a.kill()
        crashed, without_index, stopped = (self.new_file() for _ in range(3))
        for each in crashed, without_index, stopped:
            shutil.copytree(path_of(self.store).parent, path_of(each).parent)
        os.unlink(f"{path_of(without_index)}-shm")
        self.query(stopped, "SELECT 1 FROM ringside_store")  # the last connection removes the log
        for source in backup, crashed, without_index, stopped:
            with self.subTest(source=sorted(os.listdir(path_of(source).parent))):
                self.on_read_only_mount(path_of(source).parent, "state", "copy", source, target := self.new_file())
                self.assertEqual(self.command("state", "get", "k", "--from", target), "1")
        for source in backup, stopped:
            before = {file: file.read_bytes() for file in path_of(source).parent.iterdir()}
            self.copy(source, self.new_file())
            self.command("state", "check", source)
            self.assertTrue({file: file.read_bytes() for file in path_of(source).parent.iterdir()} == before)

    def test_a_link_to_a_file_in_use_is_copied_with_its_latest_changes(self):
        self.begin()
        self.put("k", b"1")
        (link := self.folder / "a?link#%41").symlink_to(path_of(self.store))
        self.copy(f"file:{link}", backup := self.new_file())
        self.assertEqual(self.command("state", "get", "k", "--from", backup), "1")

    def test_a_damaged_page_is_not_taken_for_a_row_that_has_expired(self):
        self.begin()
        for number in range(20):
            self.put(f"k{number}", b"x" * 100)
        backup = self.back_up()
        with path_of(backup).open("r+b") as file:
            file.seek(int(self.query(backup, "SELECT rootpage FROM sqlite_master WHERE name = 'ringside_state'")) * 4096 - 130)
            file.write(bytes(130))
        for words in ["copy", backup, self.new_file()], ["get", "k7", "--from", backup]:
            self.assertIn("move it aside", self.command("state", *words, code=1))

    def test_the_log_of_a_file_that_was_moved_away_does_not_reach_the_restored_one(self):
        self.begin()
        self.put("k", b"1")
        backup = self.back_up()
        self.put("k", b"2")
        self.a.kill()
        path_of(self.store).unlink()
        self.copy(backup, self.store)
        self.restart(self.a)
        self.assertEqual(self.value("k"), b"1")


class Server(WholeStores, SingleKeys, Databases, OwnMembers):
    @needs_pgbouncer
    def test_a_member_behind_a_pool_is_seen_and_one_that_stands_still_there_stores_nothing_afterwards(self):
        pool = self.enterContext(PgBouncer(self.server))
        self.store = self.server.store(pool.port)
        self.begin()
        self.post("k", b"1")
        backup = self.back_up()
        self.assertIn("is in use; stop", self.copy(backup, self.store, "--replace", code=1))
        for key in "k", "later":
            self.assertEqual(self.post(key, b"undone").status, 200)
        self.a.daemon.kill(signal.SIGSTOP)
        self.copy(backup, self.store, "--replace")
        self.a.daemon.kill(signal.SIGCONT)
        for key in "k", "later":
            self.wait(lambda key=key: self.post(key, b"x", Idempotency_Key="once").status == 200, f"{key} is changed")
        self.assertEqual([self.value("k"), self.value("later")], [b"1x", b"x"])

    def test_a_member_of_another_schema_is_no_obstacle_and_a_source_needs_only_select(self):
        self.begin()
        self.put("k", b"1")
        self.query(self.store, f"""CREATE SCHEMA other; CREATE ROLE reader LOGIN PASSWORD '{self.server.password}' IN ROLE pg_read_all_data;
                                   ALTER ROLE reader SET default_transaction_read_only = on""")
        (password := self.folder / "password").write_text(self.server.password, encoding="ascii")
        password.chmod(0o600)
        other = self.store + "&options=-csearch_path%3Dother"
        self.copy(self.store.replace("//ringside@", "//reader@"), other, "--password-file", password)
        self.assertEqual(self.command("state", "get", "k", "--from", other), "1")

    def test_a_standby_is_a_source(self):
        self.begin()
        self.put("k", b"1")
        standby = self.enterContext(Postgres(fsync=False, standby_of=self.server))
        source = self.store.replace(f":{self.server.port}/", f":{standby.port}/")
        self.copy(source, backup := self.new_file())
        self.assertEqual([self.command("state", "get", "k", "--from", each) for each in (source, backup)], ["1", "1"])
