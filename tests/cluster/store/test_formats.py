"""A store of an earlier format and a member with another protocol are refused."""
import shutil
import socket
import sys

import pytest

from keyed import WAIT_SECONDS
from store_case import FileTest, ServerTest
from support import ROOT, ClusterTest, run, wait_until

sys.path.insert(0, str(ROOT / "tests" / "support"))
from tchannel import ERROR, INIT_RES, Wire, init_frame, init_headers, parse_error  # noqa: E402

EARLIER_TABLES = """
    CREATE TABLE ringside_state (key text PRIMARY KEY, version bigint NOT NULL, value text);
    INSERT INTO ringside_state VALUES ('k', 16777216, '41');
    CREATE TABLE ringside_store (id text NOT NULL, format bigint PRIMARY KEY, app text NOT NULL);
    INSERT INTO ringside_store VALUES ('4308647df433e978', 1, '')"""
EARLIER_STORE = ("has state of format 1, from an earlier build of ringside, and was not changed; use it with that build, "
                 "or switch to a new store")
OTHER_PROTOCOL = "different protocols; stop all members, and start them with the same build"


@pytest.mark.keyed
class EarlierStore:
    def test_members_and_commands_refuse_it_and_leave_it_unchanged(self):
        self.execute(EARLIER_TABLES)
        before = self.contents()
        host = self.add("a", None, "--app-id", "shop")
        self.launch(host)
        self.assertNotEqual(host.daemon.wait(WAIT_SECONDS), 0)
        self.assertIn(EARLIER_STORE, host.daemon.log())
        self.assertEqual(self.contents(), before)

        other = f"file:{self.folder}/other.db"
        self.assertEqual(run("state", "check", "--write", other, timeout=WAIT_SECONDS)[0], 0)
        for words in (["check", self.store], ["check", "--write", self.store], ["renew", self.store], ["get", "k", "--from", self.store],
                      ["copy", self.store, other], ["copy", "--replace", other, self.store]):
            with self.subTest(words):
                code, out, err = run("state", *words, timeout=WAIT_SECONDS)
                self.assertEqual(code, 1)
                self.assertIn(EARLIER_STORE, out + err)
                self.assertEqual(self.contents(), before)


class File(EarlierStore, FileTest):
    def contents(self):
        return self.file.read_bytes()


class FileOfAKilledMember(EarlierStore, FileTest):
    def execute(self, statements):
        """Leaves the changes in the log."""
        with self.connect(self.folder / "open.db") as store:
            store.executescript(f"PRAGMA journal_mode=WAL; {statements}")
            for suffix in "", "-wal":
                shutil.copy(f"{self.folder}/open.db{suffix}", f"{self.file}{suffix}")

    def contents(self):
        return [file.read_bytes() for file in (self.file, *self.folder.glob("state.db-wal"))]


class Server(EarlierStore, ServerTest):
    def contents(self):
        return [self.select(query) for query in ("SELECT xmin, * FROM ringside_state", "SELECT xmin, * FROM ringside_store",
                                                 "SELECT relname FROM pg_class WHERE relname LIKE 'ringside%' ORDER BY 1")]


class OtherProtocol(ClusterTest):
    def wait_logged(self, host):
        wait_until(lambda: OTHER_PROTOCOL in host.daemon.log(), WAIT_SECONDS, "the cause is logged", [host.daemon])

    def test_a_member_that_calls_is_told_why_it_is_refused(self):
        host = self.start_host("a")
        self.cluster.wait_ready(host)
        for protocol in {}, {"ringside_protocol": "999"}:
            wire = Wire.dial(host.peer)
            self.addCleanup(wire.socket.close)
            wire.send(init_frame(init_headers("0.0.0.0:0") | {"ringside_version": "0.2.0"} | protocol))
            frame = wire.receive(WAIT_SECONDS)
            self.assertEqual(frame.type, ERROR)
            self.assertIn(OTHER_PROTOCOL, parse_error(frame.payload)[1])
            self.assertIsNone(wire.receive(WAIT_SECONDS))
        self.wait_logged(host)

    def test_a_seed_gets_no_join(self):
        seed = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        seed.settimeout(WAIT_SECONDS)
        address = f"127.0.0.1:{seed.getsockname()[1]}"
        host = self.start_host("a", seeds=[address])
        wire = Wire(self.enterContext(seed.accept()[0]))
        wire.send(init_frame(init_headers(address) | {"ringside_version": "0.2.0"}, INIT_RES, wire.receive(WAIT_SECONDS).id))
        self.assertIsNone(wire.receive(WAIT_SECONDS))
        self.wait_logged(host)
        self.assertFalse(host.ready())
