"""Requests with an Idempotency-Key: which repeats get the stored response, and which are refused."""
import contextlib
import http.client
import http.server
import itertools
import json
import re
import subprocess
import threading
import unittest

import pytest

from keyed import WAIT_SECONDS, TwoHosts, state
from stores import log_of, new_server, sql, store_of
from support import free_port, route, run, serve, wait_until
from postgres import programs

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]


class Repeats(TwoHosts):
    """Requests with an Idempotency-Key run once."""

    @staticmethod
    def send(host, body, name="1", path="/pay", **headers):
        reply = host.get(route("k") + path, method="POST", body=body, headers={"Idempotency-Key": name, **headers}, timeout=WAIT_SECONDS)
        return reply.status, reply.body, reply["Ringside-Repeat"] or reply["Ringside-Error"]

    def test_clients_are_told_not_to_repeat_what_may_have_run_and_is_not_harmless(self):
        hosts = self.start(lambda *_: b"")  # closes without a response
        for host in hosts:
            for method, headers, told in (("POST", {}, ["false"]), ("POST", {"Idempotency-Key": "1"}, None), ("GET", {}, None)):
                reply = host.get(route("k"), method=method, headers=headers, timeout=WAIT_SECONDS)
                self.assertEqual((reply["Ringside-Executed"], reply.headers.get_all("X-Should-Retry")), ("maybe", told))
            refused = host.get("/v1/state/k", method="POST", timeout=WAIT_SECONDS)
            self.assertEqual((refused["Ringside-Executed"], refused["X-Should-Retry"]), ("no", None))

    def test_a_response_is_stored_if_only_the_end_of_the_stream_comes_after_it(self):
        host = self.start_alone(lambda *_: ({}, b"paid"))
        size = 100_000  # so large that its turn begins before its end
        script = """
            const [url, path, size] = process.argv.slice(1);
            const stream = require("http2").connect(url).request({":method": "POST", ":path": path, "idempotency-key": "1", "content-length": size});
            stream.write(Buffer.alloc(Number(size), "x"), () => setTimeout(() => stream.end(), 200));
            stream.on("response", (head) => process.stdout.write(head["ringside-repeat"] ?? "stored", () => process.exit()));"""
        command = ["node", "-e", script, f"http://{host.api_address}", route("k"), str(size)]
        notes = [subprocess.run(command, capture_output=True, timeout=WAIT_SECONDS, check=True).stdout for _ in range(2)]
        self.assertEqual(notes, [b"stored", b"replayed"])

    def test_a_repeat_gets_the_first_answer_at_every_member_and_after_the_death_of_the_owner(self):
        runs = []

        def answer(_, headers, body):
            runs.append(body)
            count = int(headers.get("Ringside-State", 0)) + 1
            return {"Ringside-State": count, "X-Count": count}, b"paid " + body

        hosts = self.start(answer)
        self.assertEqual(self.send(hosts[0], b"1"), (200, b"paid 1", None))
        self.assertEqual([self.send(host, b"1") for host in hosts], [(200, b"paid 1", "replayed")] * 2)
        owner = self.owner("k")
        other = next(host for host in hosts if host is not owner)
        owner.daemon.stop()
        self.assertEqual(self.send(other, b"1"), (200, b"paid 1", "replayed"))
        self.assertEqual(self.send(other, b"4", name="2"), (200, b"paid 4", None))
        self.assertEqual(self.send(other, b"5", path="/refund"), (200, b"paid 5", None))
        self.assertEqual((runs, state(other, "k").body), ([b"1", b"4", b"5"], b"3"))

    def test_an_answer_that_is_too_large_is_given_once_and_an_unfinished_one_runs_again(self):
        runs = []

        def answer(_, __, body):
            runs.append(body)
            if body == b"busy":
                return {}, b"", 503
            return {}, b"x" * int(body)

        host = self.start(answer, "--state-idempotency-max-response", "1000")[0]
        self.assertEqual(self.send(host, b"1000")[2], None)
        self.assertEqual(self.send(host, b"1000")[1:], (b"x" * 1000, "replayed"))
        self.assertEqual(self.send(host, b"300000", name="2"), (200, b"x" * 300000, "too-large"))
        self.assertEqual(self.send(host, b"300000", name="2")[::2], (409, "response_not_stored"))
        self.assertEqual([self.send(host, b"busy", name="3")[0] for _ in range(2)], [503] * 2)
        self.assertEqual(runs, [b"1000", b"300000", b"busy", b"busy"])

    def test_a_request_whose_app_stores_the_state_by_put_runs_once(self):
        runs = []

        def answer(*_):
            runs.append(state(host, "k", "PUT", b"large").status)
            return {}, b"stored"

        host = self.start(answer)[0]
        self.assertEqual([self.send(host, b"") for _ in range(2)], [(200, b"stored", None), (200, b"stored", "replayed")])
        self.assertEqual(runs, [204])

    def test_an_answer_goes_only_to_a_repeat_with_the_same_credentials(self):
        runs = []

        def answer(_, headers, __):
            runs.append(headers["Authorization"])
            return ({}, b"receipt") if headers["Authorization"] else ({}, b"", 401)

        host = self.start(answer)[0]
        self.assertEqual(self.send(host, b""), (401, b"", None))
        self.assertEqual(self.send(host, b"", Authorization="Bearer 1"), (200, b"receipt", None))
        for others in ({}, {"Authorization": "Bearer 2"}, *({"Authorization": "Bearer 1", name: "2"} for name in (
                "Cookie", "X-Api-Key", "X-Tenant", "X-Retry-Token", "X-Request-Identity", "X-Trace-Principal"))):
            self.assertEqual(self.send(host, b"", **others)[::2], (409, "response_not_stored"))
        again = host.get(route("k") + "/pay", method="POST", headers={"Idempotency-Key": "1", "Authorization": "Bearer 1"})
        self.assertEqual((again.body, again["Ringside-Credentials"], runs), (b"receipt", None, [None, "Bearer 1"]))

    def test_a_stream_changes_the_state_once_and_is_passed_on_before_its_end(self):
        was_read = threading.Event()

        def lines():
            yield b"first\n"
            was_read.wait(WAIT_SECONDS)
            yield b"last\n"

        host = self.start(lambda *_: ({"Ringside-State": "begun"}, lines()))[0]
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", host.api_port, timeout=WAIT_SECONDS / 2)) as client:
            client.request("POST", route("k") + "/pay", headers={"Idempotency-Key": "1"})
            reply = client.getresponse()
            self.assertEqual((reply.headers["Ringside-Repeat"], reply.readline()), ("stream", b"first\n"))
            self.assertEqual(state(host, "k").body, b"begun")
            was_read.set()
            self.assertEqual(reply.read(), b"last\n")
        self.assertEqual(self.send(host, b"")[::2], (409, "response_not_stored"))

    def test_the_repeat_of_a_long_upload_gets_its_answer_and_says_which_way_it_took(self):
        hosts = self.start(lambda _, __, body: ({}, b"%d" % len(body)))
        upload = bytes(16_000_000)
        self.assertEqual(self.send(hosts[0], upload), (200, b"16000000", None))
        for host in hosts * 2:
            again = host.get(route("k") + "/pay", method="POST", body=upload, headers={"Idempotency-Key": "1"}, timeout=WAIT_SECONDS)
            self.assertEqual((again.body, again["Ringside-Repeat"], again["Ringside-Hops"]),
                             (b"16000000", "replayed", "0" if host is self.owner("k") else "1"))

    def test_a_repeat_with_another_body_is_refused(self):
        runs = []
        hosts = self.start(lambda _, __, body: runs.append(len(body)) or ({}, b"x" * (100_000 if body == b"large" else 1)))
        long = bytes(1_000_000)
        for name, (first, other) in enumerate(((b"100", b"250"), (b"100", b""), (b"", b"1"), (long + b"a", long + b"b"),
                                               (b"large", b"other"))):
            self.assertEqual(self.send(hosts[0], first, str(name))[0], 200)
            for host in hosts:
                with self.subTest(name=name, host=host.name):
                    self.assertEqual(self.send(host, other, str(name))[::2], (422, "idempotency_mismatch"))
        self.assertEqual(runs, [3, 3, 0, len(long) + 1, 5])

    def test_a_repeat_may_differ_in_framing_tracing_and_counters(self):
        hosts = self.start(lambda _, __, body: ({}, b"paid " + body))
        self.assertEqual(self.send(hosts[0], b"100", Accept="*/*", Authorization="Bearer 1"), (200, b"paid 100", None))
        again = {"authorization": "Bearer 1", "accept": "*/*", "X-Request-Id": "2", "X-Stainless-Retry-Count": "1",
                 "traceparent": f"00-{'1' * 32}-{'2' * 16}-01", "Expect": "100-continue", "Ringside-Timeout": "10s"}
        for host in hosts:
            self.assertEqual(self.send(host, iter([b"1", b"00"]), **again), (200, b"paid 100", "replayed"))


class KnownIds(TwoHosts):
    """A key in memory knows the ids of its stored responses. Up to 32 are read with its row, and more are listed later."""

    STORED = {"few": 3, "most": 32, "one-more": 33, "many": 70}  # responses of each key

    def send(self, key, name):
        reply = self.host.get(route(key), method="POST", headers={"Idempotency-Key": str(name)}, timeout=WAIT_SECONDS)
        self.assertEqual(reply.status, 200, reply.body)
        return int(reply.body), reply["Ringside-Repeat"]

    def store_and_restart(self, stored, store=None):
        """The request with the name N is the Nth of its key, and gets the answer N."""
        def count(method, headers, _):
            number = int(headers.get("Ringside-State", 0)) + 1
            return ({"Ringside-State": number}, b"%d" % number) if method == "POST" else ({}, b"")

        self.host = self.start(count, names="a", store=store)[0]
        for key, last in stored.items():
            for name in range(1, last + 1):
                self.assertEqual(self.send(key, name), (name, None))
        self.restart()

    def restart(self):
        self.host.daemon.stop()
        self.host.start_daemon()
        self.cluster.wait_ready(self.host)

    def assert_replayed(self, key, last):
        names = range(last, 0, -1)
        self.assertEqual([self.send(key, name) for name in names], [(name, "replayed") for name in names])

    def check_replays(self, store=None):
        self.store_and_restart(self.STORED, store)
        for key, last in self.STORED.items():
            with self.subTest(key, first="a read"):
                self.assertEqual(self.host.get(route(key), timeout=WAIT_SECONDS).status, 200)
                self.assert_replayed(key, last)
        self.restart()
        for key, last in self.STORED.items():
            with self.subTest(key, first="a new request"):
                self.assertEqual(self.send(key, last + 1), (last + 1, None))
                self.assert_replayed(key, last + 1)
                self.assertEqual(state(self.host, key).body, b"%d" % (last + 1))

    def test_few_and_many_responses_are_replayed_from_a_file_after_a_restart(self):
        self.check_replays()

    @unittest.skipUnless(programs(), "PostgreSQL is not installed")
    def test_few_and_many_responses_are_replayed_from_postgresql_after_a_restart(self):
        self.check_replays(self.enterContext(new_server(fsync=False)).store())

    @unittest.skipUnless(programs(), "PostgreSQL is not installed")
    def test_new_ids_of_a_key_in_memory_read_no_responses_from_postgresql(self):
        server = self.enterContext(new_server(fsync=False))
        subprocess.run([programs() / "psql", server.url, "-qc", "ALTER ROLE ringside SET log_statement = 'all'"], check=True)

        def reads():
            """The server logs a statement before it runs it. The deletion of expired responses is no part of a request."""
            statements = re.split(r"\bLOG: ", log_of(server))
            return sum("FROM ringside_answers" in each and "DELETE FROM ringside_answers" not in each for each in statements)

        def reads_of(key, names, repeat):
            before = reads()
            self.assertEqual([self.send(key, name) for name in names], [(name, repeat) for name in names])
            return reads() - before

        stored = {"none": 0, "few": 3, "many": 40}
        self.store_and_restart(stored, server.store())
        for key, last in stored.items():
            # The first requests read the row and the ids. A process that has stalled reads them again.
            names = itertools.count(last + 1)
            wait_until(lambda: reads_of(key, list(itertools.islice(names, 10)), None) == 0, WAIT_SECONDS,
                       f"ten new requests of {key} in a row read no responses", [self.host.daemon])
        self.assertGreater(reads_of("many", [1], "replayed"), 0)


class Erasure(TwoHosts):
    """`state rm --all` leaves a key's version, and the knowledge that its requests have run."""

    send = staticmethod(Repeats.send)

    def erase(self, host, key="k"):
        code, _, text = run("state", "rm", "--all", key, "--addr", f"127.0.0.1:{host.api_port}", timeout=WAIT_SECONDS)
        self.assertEqual(code, 0, text)

    def assert_erased(self, host, name="1"):
        reply = host.get(route("k") + "/pay", method="POST", headers={"Idempotency-Key": name}, timeout=WAIT_SECONDS)
        self.assertEqual((reply.status, reply["Ringside-Error"], reply["X-Name"]), (409, "response_not_stored", None))
        self.assertIn("erased", json.loads(reply.body)["detail"])

    def rows(self):
        return "".join(sql(self.folder, f"SELECT * FROM {table} WHERE key = 'k'") for table in ("ringside_state", "ringside_answers"))

    def check_erasure(self, rows, store=None):
        runs = []
        hosts = self.start(lambda *_: runs.append(1) or ({"Ringside-State": "Alice", "Ringside-Alarm": "1h", "X-Name": "Alice"}, b"Alice"),
                           store=store)
        owner = self.owner("k")
        other = next(host for host in hosts if host is not owner)
        neighbour = {"method": "POST", "headers": {"Idempotency-Key": "1"}, "timeout": WAIT_SECONDS}
        self.assertEqual([self.send(other, b"", name)[0] for name in "12"] + [other.get(route("k2"), **neighbour).status], [200] * 3)
        self.assertIn("Alice", rows())
        self.erase(other)
        self.assertNotIn("Alice", rows())
        for host in hosts:
            self.assert_erased(host)
        self.assertIn("its version is 3-", json.loads(state(other, "k").body)["detail"])
        self.assertEqual([each["key"] for each in json.loads(other.get("/v1/alarms").body)["alarms"]], ["k2"])
        self.assertEqual(other.get(route("k2"), **neighbour).body, b"Alice")
        self.assertEqual([self.send(other, b"", "3")[1:] for _ in range(2)], [(b"Alice", None), (b"Alice", "replayed")])
        owner.daemon.stop()
        self.assert_erased(other, "2")
        self.assertEqual(len(runs), 4)

    def test_value_alarm_and_responses_are_erased_in_a_file(self):
        self.check_erasure(self.rows)

    @unittest.skipUnless(programs(), "PostgreSQL is not installed")
    def test_value_alarm_and_responses_are_erased_in_postgresql(self):
        server = self.enterContext(new_server(fsync=False))
        query = ("SELECT encode(value, 'escape') FROM ringside_state WHERE key = 'k' UNION ALL "
                 "SELECT encode(answer, 'escape') FROM ringside_answers WHERE key = 'k'")
        self.check_erasure(lambda: subprocess.check_output([programs() / "psql", server.url, "-c", query], text=True), server.store())

    def test_a_plain_delete_leaves_the_responses_and_a_key_without_a_value_can_be_erased(self):
        host = self.start_alone(lambda *_: ({"Ringside-State": "1"}, b"Alice"))
        self.assertEqual(self.send(host, b"")[0], 200)
        self.assertEqual(state(host, "k", "DELETE").status, 204)
        for method, query, headers, status in (("DELETE", "all=true", {}, 400), ("DELETE", "erase", {}, 400), ("POST", "erase=no", {}, 405),
                                               ("POST", "erase=true", {"Ringside-Alarm": "1h"}, 400),
                                               ("POST", "erase=true", {"If-Match": "*"}, 412)):
            self.assertEqual(host.get(f"/v1/state/k?{query}", method=method, headers=headers, timeout=WAIT_SECONDS).status, status)
        self.assertEqual(self.send(host, b""), (200, b"Alice", "replayed"))
        self.erase(host)
        self.assert_erased(host)
        self.assertNotIn("Alice", self.rows())

    def check_prefix(self, store=None):
        host, = self.start(lambda *_: ({"Ringside-State": "1"}, b"Eve"), names="a", store=store)
        erased, kept = ["eve:1", "eve:2", "eve:ü %"], ["eve", "Eve:1", "eve;1"]

        def send(key):
            return host.get(route(key), method="POST", headers={"Idempotency-Key": "1"}, timeout=WAIT_SECONDS).status

        def remove(*words):
            return run("state", "rm", *words, "--addr", host.api_address, timeout=WAIT_SECONDS)[::2]

        self.assertEqual([send(key) for key in erased + kept], [200] * 6)
        pages = [{"next": "/v1/state?prefix=eve:&answered=true&limit=2", "answered": []}]
        while "next" in pages[-1]:
            pages.append(host.get(pages[-1]["next"]).json())
        self.assertCountEqual([each["key"] for page in pages for each in page["answered"]], erased)
        self.assertLessEqual(max(len(page["answered"]) for page in pages), 2)
        self.assertEqual(remove("--prefix", "eve:1"), (0, "removed 1 key\n"))  # its response stays, and must still be found
        self.assertEqual(host.get("/v1/state/eve:%FF", method="PUT", body=b"1").status, 204)
        self.assertEqual(host.get("/v1/state/eve:old", method="PUT", body=b"1", headers={"Ringside-State-TTL": "1s"}).status, 204)
        wait_until(lambda: host.get("/v1/state/eve:old").status == 404, WAIT_SECONDS, "it has expired", [host.daemon])
        self.assertIn("&expired=true", host.get("/v1/state?expired=true&limit=1").json()["next"])
        self.assertEqual(remove("--all", "--prefix", "eve:"), (0, "removed 5 keys\n"))
        self.assertEqual(remove("--all", "--prefix", "eve:")[0], 4)
        self.assertEqual([send(key) for key in erased + kept], [409] * 3 + [200] * 3)
        self.assertCountEqual([each["key"] for each in host.get("/v1/state").json()["keys"]], kept)

    def test_keys_are_erased_by_prefix_in_a_file(self):
        self.check_prefix()

    @unittest.skipUnless(programs(), "PostgreSQL is not installed")
    def test_keys_are_erased_by_prefix_in_postgresql(self):
        self.check_prefix(self.enterContext(new_server(fsync=False)).store())

    def test_a_removal_that_finds_nothing_says_so(self):
        host = self.start_alone(lambda *_: ({"Ringside-Alarm": "1h"}, b""))
        self.assertEqual(host.get(route("eve:1"), method="POST", timeout=WAIT_SECONDS).status, 200)
        for words, expected, text in ((["rm", "eve:"], 4, "use --prefix 'eve:'"), (["rm", "--all", "eve:*"], 4, "use --prefix 'eve:'"),
                                      (["rm", "--prefix", "eve:*"], 4, "leave out the *"), (["rm", "--prefix", ""], 2, "is empty"),
                                      (["ls", "--prefix", "eve:"], 2, "ls PREFIX"), (["rm", "eve:1"], 0, ""),
                                      (["rm", "eve:1"], 4, "'eve:1' has no state\n")):
            code, _, said = run("state", *words, "--addr", host.api_address, timeout=WAIT_SECONDS)
            self.assertEqual(code, expected, (words, said))
            self.assertIn(text, said)

    def test_a_flag_is_refused_with_each_verb_that_its_help_does_not_name(self):
        flags = re.findall(r"^ +(--[\w-]+)( [A-Z]+)? +(with .*)", run("state", "--help")[1], re.MULTILINE)
        self.assertIn("--version-is", [flag for flag, *_ in flags])
        for flag, value, text in flags:
            named = re.split(", | and ", ", ".join(re.findall(r"with ([\w, ]+):", text)))
            for verb in {"get", "set", "rm", "ls", "check", "copy", "restore", "renew", "import"}.difference(named):
                code, _, said = run("state", verb, "k", flag, *value.split(), "--addr", "127.0.0.1:1", timeout=WAIT_SECONDS)
                self.assertEqual((code, f"{flag} is for {' or '.join(named)}, not" in said), (2, True), (verb, said))

    def test_a_change_without_a_key_is_refused(self):
        host = self.start_alone(lambda *_: ({}, b""))
        for method, target in (("POST", "/v1/state/?erase=true"), ("DELETE", "/v1/state/"), ("PUT", "/v1/state")):
            reply = host.get(target, method=method, timeout=WAIT_SECONDS)
            self.assertEqual((reply.status, reply["Ringside-Error"]), (400, "bad_key"))

    def test_the_response_of_a_request_that_runs_during_the_erasure_is_not_stored(self):
        runs = []

        def answer(_, headers, __):
            runs.append(host.get("/v1/state/k?erase=true", method="POST", timeout=WAIT_SECONDS).status)
            return {}, headers["Ringside-State"].encode()

        host = self.start_alone(answer)
        self.assertEqual(state(host, "k", "PUT", b"Alice").status, 204)
        self.assertEqual(self.send(host, b""), (200, b"Alice", None))
        self.assert_erased(host)
        self.assertNotIn("Alice", self.rows())
        self.assertEqual(runs, [204])

    @pytest.mark.dapr
    def test_an_actor_is_deactivated_and_cannot_save_what_was_erased(self):
        port, calls = free_port(), []

        def ask(method, path, body=None):
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_SECONDS)) as client:
                client.request(method, f"/v1.0/actors/user/1/{path}", body)
                return client.getresponse().status

        class Actor(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                calls.append(self.command)
                self.send_response(200)
                self.end_headers()
                self.wfile.write(b'{"entities": ["user"]}')

            do_PUT = do_POST = do_DELETE = do_GET

            def log_message(self, *_):
                pass

        host = self.cluster.add("a", app_address=serve(self, Actor),
                                flags=["--state-store", store_of(self.folder), "--listen-dapr", f"127.0.0.1:{port}"])
        self.cluster.start()
        wait_until(lambda: ask("PUT", "method/greet") == 200, WAIT_SECONDS, "the actor is active", [host.daemon])
        save = json.dumps([{"operation": "upsert", "request": {"key": "name", "value": "Alice"}}])
        self.assertEqual(ask("POST", "state", save), 204)
        self.erase(host, "dapr/user/1")
        self.assertNotEqual(ask("POST", "state", save), 204)
        wait_until(lambda: "DELETE" in calls, WAIT_SECONDS, "the actor is deactivated", [host.daemon])
        self.assertEqual(state(host, "dapr/user/1").status, 404)
