"""Keys in the bodies of requests, alternatives and path parameters: what config/guide/concepts/routes.md promises."""
import contextlib
import gzip
import hashlib
import http.client
import json
import pathlib
import select
import shutil
import socket
import subprocess
import tempfile
import unittest

import pytest

from placed import WAIT_SECONDS, SharedHosts, ask, reply
from support import free_port, metric, resident_bytes, run, sanitized, wait_until

pytestmark = [pytest.mark.data_plane, pytest.mark.sanitized]
MIB = 1 << 20
KEYED_ROUTES = r"""
forward: {timeout: 60s}
routes:
  - {match: "/rpc", key: "{json:/params/id}"}
  - {match: "/local", key: "{json:/params/id}", on_missing_key: local}
  - {match: "/either", key: ["head:{header:X-Id}", "id:{json:/params/id}", "task:{json:/params/tasks/1/id}"]}
  - {match: "/form", key: '{body ~ (?:^|&)user=(\w+)}'}
  - {match: "/shop/cart", key: ["{cookie:sid}", "{param:sid}"]}
  - {match: "/files/**", key: "{path ~ ^/files/([0-9a-f]+)}"}
"""
ROUTES = KEYED_ROUTES + """  - {match: "/spill", key: "{json:/params/id}", spill: true, on_missing_key: local}
  - {match: "/spill-strictly", key: "{json:/params/id}", spill: true}
"""
# Prints the head of the response. curl 7.88 can lose a response that arrives before the end of its upload.
HTTP2_CLIENT = """
const session = require("http2").connect(`http://127.0.0.1:${process.argv[1]}`);
const request = session.request({":method": "POST", ":path": "/rpc", ...JSON.parse(process.argv[2])});
request.on("response", (head) => process.stdout.write(JSON.stringify(head), () => process.exit()));
request.end(require("fs").readFileSync(0));
"""
WITHOUT_THE_KEY = [b"", b"id=7", b'"text"', b"7", b"{}", b"[]", b'{"params": {}}', b'{"id": "k"}', b'{"params": ["id"]}',
                   b'{"params": {"id": null}}', b'{"params": {"id": ""}}', b'{"params": {"id": "k"}', b'{"params": {"id": "k"}} {}',
                   b'{"params": {"id": "k"}, "x": "\xff"}', b'{"params": {"id": "k\\ud800"}}']
TWICE = [b'{"params": {"id": "a", "id": "b"}}', b'{"params": {"id": "a", "id": "a"}}', b'{"params": {"id": "a", "\\u0069d": "b"}}',
         b'{"params": {"id": "a"}, "params": {}}', b'{"params": {}, "params": {"id": "b"}}']


def document(key, size=0, key_first=False):
    """JSON of this size, or the shortest, with the key behind the padding or before it."""
    def with_padding(length):
        parts = [f'"padding": "{("0123456789" * (length // 10 + 1))[:length]}"', f'"params": {{"id": {json.dumps(key)}}}']
        return f"{{{', '.join(reversed(parts) if key_first else parts)}}}".encode()

    return with_padding(max(0, size - len(with_padding(0))))


def chunks(body, size):
    """http.client sends an iterator as chunks."""
    return (body[start:start + size] for start in range(0, len(body), size))


def read_answer(connection):
    response = http.client.HTTPResponse(connection)
    response.begin()
    response.read()
    return response


class TwoHosts(SharedHosts):
    """Requests enter at a. The owner of `self.key` is b."""

    names, flags = "ab", ("--workers", "1")

    def setUp(self):
        super().setUp()
        self.a, self.b = self.hosts
        keys = (f"{self.id()[-20:]}-{number}" for number in range(1000))
        self.key = next(key for key in keys if self.a.owner(key) == "b")

    def assert_served(self, answer, key, body=b"", app=None):
        self.assertEqual(answer.status, 200, answer.body)
        self.assertEqual((answer["X-Key"], answer["X-App"]), (key, app or self.a.owner(key)))
        self.assertEqual(answer["X-Sha256"], hashlib.sha256(body).hexdigest(), "the app got another body")

    def assert_refused(self, path, body, status, code, headers=None):
        before = [host.own_app.requests for host in self.hosts]
        answer = ask(self.a, path, headers, body)
        self.assertEqual((answer.status, answer["Ringside-Error"]), (status, code), answer.body)
        self.assertEqual([host.own_app.requests for host in self.hosts], before, "an app got the request")

    def begin_post(self, length, *fields):
        connection = self.enterContext(socket.create_connection(("127.0.0.1", self.a.ingress_port), timeout=WAIT_SECONDS))
        connection.sendall("\r\n".join(["POST /rpc HTTP/1.1", "Host: localhost", f"Content-Length: {length}", *fields, "", ""]).encode())
        return connection


class Bodies(TwoHosts):
    settings = ROUTES

    def test_the_owner_gets_a_body_of_up_to_1_mib_byte_for_byte(self):
        for size in (0, 16 * 1024 + 1, 64 * 1024 + 1, MIB - 1, MIB):
            for entry in self.hosts:
                for key_first in (False, True):
                    with self.subTest(size=size, entry=entry.name, key_first=key_first):
                        body = document(self.key, size, key_first)
                        self.assert_served(ask(entry, "/rpc", {"Content-Type": "text/plain"}, body), self.key, body)

    def test_a_chunked_body_gives_its_key_wherever_it_is_cut(self):
        for size, chunk in ((0, 1), (0, 7), (100_000, 999), (MIB, 65_000)):
            with self.subTest(size=size, chunk=chunk):
                body = document(self.key, size)
                self.assert_served(ask(self.a, "/rpc", body=chunks(body, chunk)), self.key, body)

    def test_a_client_that_expects_100_continue_gets_it_before_it_sends_the_body(self):
        body = document(self.key, 100_000)
        connection = self.begin_post(len(body), "Expect: 100-continue")
        interim = b""
        while not interim.endswith(b"\r\n\r\n") and (byte := connection.recv(1)):
            interim += byte
        self.assertRegex(interim, rb"^HTTP/1.1 100 ")
        connection.sendall(body)
        answer = read_answer(connection)
        self.assertEqual((answer.status, answer.headers["X-App"], answer.headers["X-Sha256"]), (200, "b", hashlib.sha256(body).hexdigest()))

    @unittest.skipUnless(shutil.which("node"), "node is missing here")
    def test_http2_has_the_same_keys_and_the_same_limit(self):
        for size, status in ((0, 200), (MIB, 200), (MIB + 1, 413)):
            body = document(self.key, size)
            for headers in ({"content-length": len(body)}, {}):
                with self.subTest(size=size, headers=headers):
                    said = json.loads(subprocess.run(["node", "-e", HTTP2_CLIENT, str(self.a.ingress_port), json.dumps(headers)],
                                                     input=body, stdout=subprocess.PIPE, timeout=WAIT_SECONDS, check=True).stdout)
                    self.assertEqual(said[":status"], status)
                    if status == 200:
                        self.assertEqual((said["x-app"], said["x-key"], said["x-sha256"]), ("b", self.key, hashlib.sha256(body).hexdigest()))

    def test_a_connection_carries_further_requests_after_a_key_in_a_body(self):
        connection = self.enterContext(contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.a.ingress_port, timeout=WAIT_SECONDS)))
        connection.auto_open = False
        connection.connect()
        for body, key in ((document("one", 70_000), "one"), (b"x" * 70_000, "none"), (b"{}", "none"), (document("two"), "two")):
            connection.request("POST", "/local", body)
            answer = connection.getresponse()
            answer.read()
            self.assertEqual((answer.status, answer.headers["X-Key"]), (200, key))

    def test_a_body_that_is_empty_or_no_json_or_lacks_the_field_has_no_key(self):
        for body in WITHOUT_THE_KEY:
            with self.subTest(body=body):
                for path in ("/rpc", "/spill-strictly"):
                    self.assert_refused(path, body, 400, "missing_key")
                for path in ("/local", "/spill"):
                    self.assert_served(ask(self.a, path, body=body), "none", body, app="a")

    def test_a_large_body_that_is_no_json_has_no_key_and_arrives_whole(self):
        body = bytes(range(256)) * (3 * MIB // 256)
        self.assert_served(ask(self.a, "/local", body=body), "none", body, app="a")

    def test_a_body_with_the_field_or_an_object_around_it_twice_gets_400(self):
        for body in TWICE:
            for path in ("/rpc", "/local", "/spill"):
                with self.subTest(body=body, path=path):
                    self.assert_refused(path, body, 400, "bad_key")

    def test_other_fields_may_be_there_twice(self):
        body = b'{"id": 1, "id": 2, "x": {"params": {"id": 3}}, "params": {"x": 1, "x": 2, "id": "k"}}'
        self.assert_served(ask(self.a, "/rpc", body=body), "k", body)

    def test_json_of_more_than_1_mib_gets_413(self):
        body = document(self.key, MIB + 1, key_first=True)
        for path in ("/rpc", "/local"):
            self.assert_refused(path, body, 413, "body_too_large")
            self.assert_refused(path, chunks(body, 65_000), 413, "body_too_large")

    def test_with_spill_the_first_mib_of_a_larger_body_is_searched(self):
        early, late = document(self.key, 3 * MIB, key_first=True), document(self.key, 3 * MIB)
        for send in (bytes, lambda body: chunks(body, 65_000)):
            self.assert_served(ask(self.a, "/spill", body=send(early)), self.key, early)
            self.assert_served(ask(self.a, "/spill", body=send(late)), "none", late, app="a")

    def test_a_compressed_body_gets_415_and_with_spill_it_has_no_key(self):
        body, headers = gzip.compress(document(self.key)), {"Content-Encoding": "gzip"}
        for path in ("/rpc", "/local"):
            self.assert_refused(path, body, 415, "bad_key", headers)
        self.assert_served(ask(self.a, "/spill", headers, body), "none", body, app="a")

    def test_a_string_a_number_and_a_boolean_give_their_text(self):
        for value, key in ((r'"a\u002db"', "a-b"), ("42", "42"), ("true", "true"), (f'"{"x" * 256}"', "x" * 256)):
            with self.subTest(value=value):
                body = f' \n{{"params": {{"id": {value}}}}}\n'.encode()
                self.assert_served(ask(self.a, "/rpc", body=body), key, body)

    def test_an_object_an_array_and_a_long_string_give_a_hash_that_is_the_same_at_each_entry(self):
        hashes = set()
        for value in ({"role": "user"}, ["a"], ["b"], "x" * 257, "x" * 100_000 + "a", "x" * 100_000 + "b"):
            keys = {ask(entry, "/rpc", body=document(value))["X-Key"] for entry in self.hosts}
            self.assertRegex(" ".join(keys), r"^(#|%23)[0-9a-f]{16}$")
            hashes |= keys
        self.assertEqual(len(hashes), 6)

    def test_the_first_alternative_that_is_there_gives_the_key(self):
        both = b'{"params": {"tasks": [{"id": 1}, {"id": 2}], "id": 3}}'
        last = both.replace(b'"id": 3', b'"id": null')
        self.assert_served(ask(self.a, "/either", {"X-Id": "h"}, both), "head:h", both)
        self.assert_served(ask(self.a, "/either", body=both), "id:3", both)
        self.assert_served(ask(self.a, "/either", body=last), "task:2", last)
        self.assert_refused("/either", b'{"params": {"tasks": [{"id": 1}]}}', 400, "missing_key")

    def test_the_body_is_not_searched_if_an_earlier_alternative_has_the_key(self):
        for body, headers in ((TWICE[0], {}), (document("k", 2 * MIB), {}), (gzip.compress(b"{}"), {"Content-Encoding": "gzip"})):
            self.assert_served(ask(self.a, "/either", {"X-Id": "h", **headers}, body), "head:h", body)

    def test_a_pattern_searches_the_first_16_kib_of_a_body_of_any_size(self):
        for body in (b"user=eve", b"x=1&user=eve&y=" + b"y" * 2 * MIB):
            self.assert_served(ask(self.a, "/form", body=body), "eve", body)
        self.assert_served(ask(self.a, "/form", body=chunks(b"x=1&user=eve", 1)), "eve", b"x=1&user=eve")
        self.assert_refused("/form", b"x=" + b"x" * 16 * 1024 + b"&user=eve", 400, "missing_key")

    def test_a_path_parameter_gives_the_key_and_the_app_gets_the_path_as_it_was_sent(self):
        for path in ("/shop/cart;sid=a%2Db", "/shop;sid=a-b/cart?x=1", "/shop/cart;x=1;sid=a-b"):
            with self.subTest(path=path):
                answer = ask(self.a, path)
                self.assert_served(answer, "a-b")
                self.assertEqual(answer["X-Path"], path)
        self.assert_served(ask(self.a, "/shop/cart;sid=a-b", {"Cookie": "sid=c"}), "c")
        self.assert_refused("/shop;sid=a/cart;sid=b", None, 400, "bad_key")
        self.assert_refused("/shop/cart", None, 400, "missing_key")

    def test_a_pattern_narrows_the_path_to_its_group(self):
        self.assert_served(ask(self.a, "/files/7f3a+more/part"), "7f3a")
        self.assert_refused("/files/new", None, 400, "missing_key")

    def stall(self, body, count):
        """Sends `count` bodies without their last byte. Returns the connections that wait when all beyond 64 MiB are refused."""
        waiting = [self.begin_post(len(body)) for _ in range(count)]
        for connection in waiting:
            with contextlib.suppress(ConnectionError):  # it has been refused
                connection.sendall(body[:-1])
        poll = select.poll()
        for connection in waiting:
            poll.register(connection, select.POLLIN)
        wait_until(lambda: len(poll.poll(0)) >= count - 64, WAIT_SECONDS, "the bodies beyond 64 MiB are refused", [self.a.daemon])
        answered = {descriptor for descriptor, _ in poll.poll(0)}
        for connection in waiting:
            if connection.fileno() in answered:
                answer = read_answer(connection)
                self.assertEqual((answer.status, answer.headers["Ringside-Error"]), (503, "overloaded"))
                connection.close()
        return [connection for connection in waiting if connection.fileno() >= 0]

    def test_stalled_bodies_beyond_64_mib_get_503_and_their_memory_serves_later_requests(self):
        body, before = document(self.key, MIB), resident_bytes(self.a.daemon.pid)
        waiting = self.stall(body, 160)
        growth = resident_bytes(self.a.daemon.pid) - before
        print(f"\n160 stalled bodies of 1 MiB: {len(waiting)} wait, and the daemon grew by {growth / MIB:.0f} MiB")
        if not sanitized():
            self.assertLess(growth, 2 * 64 * MIB)  # the allocator keeps some of what the refused bodies had
        self.assert_served(ask(self.a, "/either", {"X-Id": "h"}, body), "head:h", body)
        for connection in waiting:
            connection.close()
        wait_until(lambda: metric(self.a, "ringside_client_connections") <= 1, WAIT_SECONDS, "the clients have gone", [self.a.daemon])
        statuses = []
        for connection in self.stall(body, 70):
            with contextlib.suppress(ConnectionError):
                connection.sendall(body[-1:])
            statuses.append(read_answer(connection).status)
        self.assertGreaterEqual(statuses.count(200), 60, "the bodies of clients that have gone still count")
        self.assert_served(ask(self.a, "/rpc", body=body), self.key, body)


class WithState(TwoHosts):
    settings, flags = KEYED_ROUTES, ("--workers", "2", "--state-store", "file:{folder}/state.db")

    def test_a_key_from_a_body_has_the_state_of_that_key(self):
        self.assertEqual(ask(self.a, "/rpc", reply({"Ringside-State": "1"}), document(self.key))["X-State"], "none")
        self.assertEqual(ask(self.b, "/rpc", reply({"Ringside-State": "2"}), document(self.key, MIB))["X-State"], "1")
        self.assertEqual(self.a.get(f"/v1/state/{self.key}").body, b"2")

    def test_a_repeat_gets_the_stored_response_and_one_with_another_body_gets_422(self):
        for size in (100, MIB):
            with self.subTest(size=size):
                body, before = document(self.key, size), self.b.own_app.requests
                headers = {"Idempotency-Key": f"order-{size}", **reply({"Ringside-State": "ordered"}, "done")}
                self.assert_served(ask(self.a, "/rpc", headers, body), self.key, body)
                for entry, again in ((self.a, body), (self.b, body), (self.a, chunks(body, 9999))):
                    answer = ask(entry, "/rpc", headers, again)
                    self.assertEqual((answer.status, answer["Ringside-Repeat"], answer.body), (200, "replayed", b"done"))
                self.assert_refused("/rpc", body.replace(b"0123", b"3210", 1), 422, "idempotency_mismatch", headers)
                self.assertEqual(self.b.own_app.requests, before + 1)


class Explain(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="ringside-test-")))
        learning = '  - {match: "/tasks", key: "{json:/id}", learn: ["{header:Location ~ /tasks/(.+)}", "talk:{json:/talk}"]}\n'
        (self.folder / "ringside.yaml").write_text(ROUTES + learning, encoding="utf-8")

    def explain(self, path, *words):
        code, out, error = run("route", "--explain", "POST", path, *words, "-c", self.folder / "ringside.yaml",
                               "--addr", f"127.0.0.1:{free_port()}")
        return code, out + error

    def test_it_shows_the_alternatives_that_are_not_found_and_the_one_that_gives_the_key(self):
        body = '{"params": {"tasks": [{}, {"id": "7f3a"}]}}'
        (self.folder / "body.json").write_text(body, encoding="utf-8")
        for data in (body, f"@{self.folder / 'body.json'}"):
            code, said = self.explain("/either", "-d", data)
            self.assertEqual(code, 0, said)
            self.assertIn("not found id:{json:/params/id}: the JSON field '/params/id' is missing\n", said)
            self.assertIn("key       task:7f3a  from task:{json:/params/tasks/1/id}\n", said)

    def test_it_names_the_error_that_a_body_would_get(self):
        (self.folder / "large.json").write_bytes(document("k", MIB + 1))
        for error, words in {"400 missing_key": ["-d", "{}"], "400 bad_key": ["-d", TWICE[0].decode()],
                             "413 body_too_large": ["-d", f"@{self.folder / 'large.json'}"],
                             "415 bad_key": ["-d", "{}", "-H", "Content-Encoding: gzip"]}.items():
            with self.subTest(error=error):
                code, said = self.explain("/rpc", *words)
                self.assertEqual(code, 1, said)
                self.assertIn(f"nobody: {error}\n", said)

    def test_it_prints_no_control_character_of_a_key(self):
        self.assertIn("key       ?[31m ", self.explain("/tasks", "-d", r'{"id": "\u001b[31m"}')[1])

    def test_it_names_a_body_that_cannot_be_read(self):
        code, said = self.explain("/tasks", "-d", f"@{self.folder}")
        self.assertEqual(code, 1, said)
        self.assertIn(f"the file {self.folder} cannot be read", said)

    def test_it_refuses_a_route_whose_learned_keys_would_not_stay(self):
        (self.folder / "ringside.yaml").write_text('routes: [{match: /, learn: "{json:/id}", pin: false}]', encoding="utf-8")
        self.assertIn("pin: a learned key is always pinned", self.explain("/")[1])

    def test_it_shows_what_each_template_of_learn_finds_in_a_response(self):
        (self.folder / "response").write_bytes(b'HTTP/1.1 201 Created\r\nLocation: /tasks/7f3a\r\n\r\n{"talk": 5}')
        code, said = self.explain("/tasks", "--response", f"@{self.folder / 'response'}")
        self.assertEqual(code, 0, said)
        self.assertIn("learns    7f3a  from {header:Location ~ /tasks/(.+)}\nlearns    talk:5  from talk:{json:/talk}\n", said)
        said = self.explain("/tasks", "--response", 'HTTP/2 200\ncontent-type: text/event-stream\n\ndata: {"talk": 6}\n\n')[1]
        self.assertRegex(said, r"learns    nothing  from \{header:Location.* is missing\nlearns    talk:6 ")
        said = self.explain("/tasks", "--response", 'HTTP/1.1 404 Not Found\n\n{"talk": 5}')[1]
        self.assertIn("learns    nothing  from talk:{json:/talk}: the status is an error\n", said)
