"""`state import` lists all that it cannot take over from Dapr, and then fails. test_dapr.py has the imports that work."""
import contextlib
import http.server
import shutil
import socketserver
import sqlite3
import subprocess
import unittest

import pytest

from keyed import WAIT_SECONDS
from support import ClusterTest, free_port, run, serve, wait_until
from postgres import Postgres, programs
from processes import Process, accepts

pytestmark = pytest.mark.dapr


def redis(port, *words):
    return subprocess.run(["redis-cli", "-p", str(port), *map(str, words)], check=True, capture_output=True, text=True).stdout


class Import(ClusterTest):
    def start_redis(self, *options):
        if not shutil.which("redis-server"):
            self.skipTest("redis-server is not installed")
        port = free_port()
        server = Process("redis", ["redis-server", "--port", port, "--save", "", "--dir", self.folder, *options],
                         self.folder / f"redis-{port}.log", False)
        self.addCleanup(server.stop)
        wait_until(lambda: accepts(port), WAIT_SECONDS, "Redis listens", [server])
        return port

    def take_over(self, *sources, flags=("--no-reminders",)):
        """The exit code, and the problems as pairs of subject and text."""
        code, _, text = run("state", "import", *sources, f"file:{self.folder}/state.db", "--dapr-app", "shop", "--write", *flags,
                            timeout=3 * WAIT_SECONDS)
        return code, [tuple(line.split(": ", 2)[1:]) for line in text.splitlines() if line.startswith("problem: ")]

    def assert_problems(self, result, expected, code=1):
        """`expected`: for each subject some words of its problem."""
        self.assertEqual((result[0], sorted(subject for subject, _ in result[1])), (code, sorted(expected)), result[1])
        for subject, text in result[1]:
            self.assertIn(expected[subject], text)

    def stored(self):
        """For each key, whether it expires."""
        if not (self.folder / "state.db").exists():
            return {}
        with contextlib.closing(sqlite3.connect(self.folder / "state.db")) as file:
            return dict(file.execute("SELECT key, expires > 0 FROM ringside_state"))

    def test_all_problems_of_redis_are_listed_and_nothing_is_written_unless_that_is_asked_for(self):
        port = self.start_redis()
        for key, value in {"good": "1", "brief": "1", "forbidden": "1", "large": "1" * 2000}.items():
            redis(port, "hset", f"shop||Cart||{key}||items", "data", value)
        redis(port, "expire", "shop||Cart||brief||items", 3600)
        redis(port, "rpush", "shop||Cart||list||items", "1")
        redis(port, "hset", "shop||Cart||hash||items", "version", "1")
        redis(port, "hset", "shop||plain", "data", "1")
        redis(port, "acl", "setuser", "default", "resetkeys", "~shop||Cart||[^f]*", "~shop||plain")
        expected = {"shop||Cart||forbidden||items": "NOPERM", "shop||Cart||list||items": "type list", "shop||Cart||hash||items": "no 'data' field",
                    "shop||plain": "does not belong to an actor", "dapr/Cart/large": "state.value_max", "reminders": "dapr-scheduler://"}
        source, flags = f"dapr-redis://127.0.0.1:{port}", ["--value-max", "1KiB"]
        self.assert_problems(self.take_over(source, flags=flags), expected)
        self.assertEqual(self.stored(), {})
        self.assert_problems(self.take_over(source, flags=[*flags, "--incomplete"]), expected)
        self.assertEqual(self.stored(), {"dapr/Cart/good": 0, "dapr/Cart/brief": 1, "dapr/Cart/large": 0})

    def test_a_value_whose_lifetime_is_unknown_is_not_taken_over(self):
        port = self.start_redis()
        redis(port, "hset", "shop||Cart||1||items", "data", "1")
        redis(port, "acl", "setuser", "default", "-pttl")
        self.assert_problems(self.take_over(f"dapr-redis://127.0.0.1:{port}"), {"shop||Cart||1||items": "NOPERM", "shop": "no actor"})

    def test_keys_that_the_target_has_are_found_before_the_first_write(self):
        port = self.start_redis()
        source = f"dapr-redis://127.0.0.1:{port}"
        for name in "yz":
            redis(port, "hset", f"shop||Cart||{name}||items", "data", "1")
        self.assertEqual(self.take_over(source), (0, []))
        redis(port, "eval", "for i = 1, 1200 do redis.call('hset', 'shop||Cart||' .. i .. '||items', 'data', i) end", 0)
        self.assert_problems(self.take_over(source), {"dapr/Cart/y": "--replace", "dapr/Cart/z": "--replace"})
        self.assertEqual(len(self.stored()), 2)
        self.assertEqual(self.take_over(source, flags=["--no-reminders", "--replace"]), (0, []))
        self.assertEqual(len(self.stored()), 1202)

    def test_each_import_gives_the_state_a_new_stamp(self):
        """The stamp decides whether an instance that the app still has may save."""
        source, values = self.play_redis(b"$1\r\n1\r\n"), set()
        for _ in range(2):
            self.assertEqual(self.take_over(source, flags=["--no-reminders", "--replace"]), (0, []))
            with contextlib.closing(sqlite3.connect(self.folder / "state.db")) as file:
                values.update(file.execute("SELECT value FROM ringside_state"))
        self.assertEqual(len(values), 2)

    def test_each_master_of_a_redis_cluster_has_to_be_a_source(self):
        buses = [free_port(), free_port()]
        ports = [self.start_redis("--cluster-enabled", "yes", "--cluster-port", bus, "--cluster-config-file", f"nodes-{bus}.conf",
                                  "--cluster-node-timeout", 600_000) for bus in buses]
        for port, slots in zip(ports, ((0, 8191), (8192, 16383))):
            redis(port, "cluster", "addslotsrange", *slots)
        redis(ports[0], "cluster", "meet", "127.0.0.1", ports[1], buses[1])
        wait_until(lambda: all("cluster_state:ok" in redis(port, "cluster", "info") for port in ports), 3 * WAIT_SECONDS, "the cluster is up")
        for port, tag in zip(ports, ("{b}", "{a}")):  # the slots 3300 and 15495
            redis(port, "hset", f"shop||Cart||{tag}||items", "data", "1")
        sources = [f"dapr-redis://127.0.0.1:{port}" for port in ports]
        self.assert_problems(self.take_over(sources[0]), {"Redis Cluster": sources[1]})
        self.assertEqual((self.take_over(*sources), len(self.stored())), ((0, []), 2))
        redis(ports[0], "acl", "setuser", "default", "-cluster")
        self.assert_problems(self.take_over(sources[0], flags=["--no-reminders", "--replace"]), {"Redis Cluster": "did not list its masters"})

    def play_redis(self, to_hget):
        """A Redis with one key. It ends the connection after a reply that is incomplete."""
        replies = {b"SCAN": b"*2\r\n$1\r\n0\r\n*1\r\n$16\r\nshop||Cart||1||a\r\n", b"HGET": to_hget, b"PTTL": b":-1\r\n"}

        class Handler(socketserver.StreamRequestHandler):
            def handle(self):
                while count := self.rfile.readline():
                    lines = [self.rfile.readline().strip() for _ in range(2 * int(count[1:]))]
                    reply = replies.get(lines[1], b"-ERR unknown command\r\n")
                    self.wfile.write(reply)
                    if not reply.endswith(b"\n"):
                        return

        return f"dapr-redis://{serve(self, Handler)}"

    def test_redirections_and_broken_replies_of_redis_are_problems(self):
        for reply, subject, words in ((b"-MOVED 1 127.0.0.1:1\r\n", "shop||Cart||1||a", "MOVED"), (b"$10\r\n123", "source 1", "middle of a response"),
                                      (b"$99999999999\r\n", "source 1", "protocol"), (b"HTTP/1.1 400\r\n", "source 1", "protocol")):
            with self.subTest(reply):
                self.assert_problems(self.take_over(self.play_redis(reply)), {subject: words, "shop": "no actor"})

    def test_nothing_is_written_if_a_source_was_not_read_to_its_end(self):
        for body in (b'{"count": "2", "more": true}', b'{"count": "1", "kvs": [{"key": "!"}]}', b'{"count": "1", "kvs": [1]}',
                     b'{"count": "1", "kvs": [', b"{}"):
            class Etcd(http.server.BaseHTTPRequestHandler):
                page = body

                def do_POST(self):
                    self.rfile.read(int(self.headers["Content-Length"]))
                    self.send_response(200)
                    self.send_header("Content-Length", str(len(self.page)))
                    self.end_headers()
                    self.wfile.write(self.page)

                def log_message(self, *_):
                    pass

            with self.subTest(body):
                result = self.take_over(f"dapr-scheduler://{serve(self, Etcd)}", self.play_redis(b"$1\r\n1\r\n"), flags=["--incomplete"])
                self.assert_problems(result, {"source 1": "instead of a complete page"})
                self.assertEqual(self.stored(), {})

    def test_a_password_in_a_source_is_not_printed(self):
        for source in ("dapr-redis://:secret@127.0.0.1", "postgres://shop:secret@127.0.0.1/shop"):
            code, _, text = run("state", "import", source, f"file:{self.folder}/state.db", "--dapr-app", "shop", timeout=WAIT_SECONDS)
            self.assertEqual(code, 2, text)
            self.assertNotIn("secret", text)

    @unittest.skipUnless(programs(), "PostgreSQL is not installed")
    def test_rows_of_postgresql_that_cannot_be_decoded_or_are_hidden_are_problems(self):
        server = self.enterContext(Postgres(fsync=False))
        subprocess.run([programs() / "psql", "-q", "-v", "ON_ERROR_STOP=1", server.url, "-c", f"""
            CREATE TABLE state (key text PRIMARY KEY, value jsonb NOT NULL, isbinary boolean NOT NULL, expiredate timestamptz);
            INSERT INTO state VALUES ('shop||Cart||1||a', '1', false, 'infinity'), ('shop||Cart||1||b', '"?"', true, NULL);
            CREATE USER reader PASSWORD '{server.password}'; GRANT SELECT ON state TO reader;
            ALTER TABLE state ENABLE ROW LEVEL SECURITY; CREATE POLICY plain ON state USING (NOT isbinary)"""], check=True)
        source = f"dapr-{server.url}"
        self.assert_problems(self.take_over(source), {"shop||Cart||1||b": "base64"})
        self.assert_problems(self.take_over(source.replace("ringside:", "reader:")), {"source 1": "row-level security", "shop": "no actor"})
