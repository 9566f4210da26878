"""The state that ringside keeps for an app: what the app sees and may answer, /v1/state, and a store that is away."""
import concurrent.futures
import http.server
import json
import pathlib
import re
import signal
import shutil
import sys
import tempfile
import threading
import time
import unittest

import pytest

from stores import ON_CITUS, new_server, sql, store_of
from support import BINARY, ROOT, ClusterTest, SharedClusterTest, clean_environment, fetch, metric, route, run, serve, wait_until
from keyed import WAIT_SECONDS, App, TwoHosts, state
from postgres import programs
from processes import Process, free_port

pytestmark = [pytest.mark.data_plane, pytest.mark.keyed, pytest.mark.sanitized]
PAUSE = 3  # seconds; more than limits::member_lease
COUNTER = [sys.executable, ROOT / "tests" / "apps" / "counter.py"]


def count(host, key):
    """Adds one; returns the number, or the error."""
    answer = host.get(route(key), method="POST", timeout=WAIT_SECONDS)
    return int(answer.body) if answer.status == 200 else answer["Ringside-Error"]


class Counter(ClusterTest):
    """The count of a key goes on, whatever ends."""

    def setUp(self):
        super().setUp()
        for name in "abc":
            self.cluster.add(name, app_command=COUNTER, flags=["--state-store", store_of(self.folder), "--workers", "1"])
        self.cluster.start()
        self.cluster.wait_agreed()

    def owner(self, key):
        name = self.cluster.hosts[0].owner(key)
        return next(host for host in self.cluster.hosts if host.name == name)

    def test_the_count_goes_on_after_its_app_or_its_ringside_is_killed(self):
        self.assertEqual([count(host, "cart") for host in self.cluster.hosts], [1, 2, 3])
        owner = self.owner("cart")
        other = next(host for host in self.cluster.hosts if host is not owner)
        owner.app.stop()
        owner.start_app()
        self.assertEqual(count(other, "cart"), 4)
        owner.daemon.stop()
        self.assertEqual(count(other, "cart"), 5)
        owner.start_daemon()
        self.cluster.wait_ready(owner)
        self.cluster.wait_agreed()
        self.assertEqual(self.owner("cart"), owner)
        self.assertEqual(count(other, "cart"), 6)

    def test_the_count_goes_on_when_all_hosts_are_killed_at_once_and_start_again(self):
        self.assertEqual([count(host, "cart") for host in self.cluster.hosts], [1, 2, 3])
        for host in self.cluster.hosts:
            host.kill()
        self.cluster.start()
        self.cluster.wait_agreed()
        self.assertEqual(count(self.cluster.hosts[0], "cart"), 4)


class AppsView(ClusterTest):
    """One host, and an app that the test plays."""

    def start(self, answer, *flags):
        host = self.cluster.add("a", app_address=App(self, answer).address,
                                flags=["--state-store", store_of(self.folder), "--workers", "1", *flags])
        self.cluster.start()
        return host

    @staticmethod
    def fields(headers):
        return {name.lower(): value for name, value in headers.items() if name.lower().startswith("ringside-state")}

    def test_the_app_gets_value_and_version_and_the_client_gets_neither(self):
        seen = []

        def answer(_, headers, body):
            seen.append(self.fields(headers))
            return {"Ringside-State": body.decode()} if body else {}, b""

        host = self.start(answer)
        for body in (b"one", b"two", None):
            reply = host.get(route("k"), method="POST", body=body,
                             headers={"Ringside-State": "forged", "Ringside-State-Version": "9-abcdef"})
            self.assertEqual((reply.status, self.fields(reply.headers)), (200, {}))
        versions = [each.pop("ringside-state-version") for each in seen]
        self.assertEqual(seen, [{}, {"ringside-state": "one"}, {"ringside-state": "two"}])
        self.assertEqual(versions[0], "0")
        self.assertRegex(versions[1], "^1-[0-9a-f]{6}$")
        self.assertEqual(f'"{versions[2]}"', state(host, "k")["ETag"])

    def test_an_empty_value_deletes_the_state(self):
        host = self.start(lambda _, headers, body: ({"Ringside-State": body.decode()}, headers.get("Ringside-State", "none").encode()))
        former = [host.get(route("k"), method="POST", body=body).body for body in (b"one", b"", b"two", b"")]
        self.assertEqual(former, [b"none", b"one", b"none", b"two"])
        gone = state(host, "k")
        self.assertEqual((gone.status, gone["Ringside-Error"]), (404, "no_state"))

    def test_a_state_ends_after_its_lifetime_unless_it_changes(self):
        host = self.start(lambda _, headers, body: ({"Ringside-State": "v", "Ringside-State-TTL": body.decode()}, b""),
                          "--state-ttl", "300ms")
        for key, lifetime in (("short", b"100ms"), ("hour", b"1h"), ("for ever", b"0")):
            self.assertEqual(host.get(route(key), method="POST", body=lifetime).status, 200)
        self.assertEqual(state(host, "usual", "PUT", b"v").status, 204)
        self.assertEqual(state(host, "put", "PUT", b"v", Ringside_State_TTL="1h").status, 204)
        for key in ("short", "usual"):
            wait_until(lambda: state(host, key).status == 404, WAIT_SECONDS, f"the state of {key} ends", [host.daemon])
        self.assertEqual([state(host, key).status for key in ("hour", "for ever", "put")], [200] * 3)
        listed = host.get("/v1/state").json()["keys"]
        self.assertEqual({each["key"]: "expires" in each for each in listed}, {"hour": True, "for ever": False, "put": True})

    def test_requests_for_a_key_take_turns_and_the_queue_has_an_end(self):
        running, most, release = [], [], threading.Event()

        def answer(_, headers, body):
            running.append(1)
            most.append(len(running))
            release.wait(WAIT_SECONDS)
            running.pop()
            number = int(headers.get("Ringside-State", 0)) + 1
            return {"Ringside-State": number}, str(number).encode()

        host = self.start(answer, "--forward-queue-per-key", "4")
        self.addCleanup(release.set)
        with concurrent.futures.ThreadPoolExecutor(20) as pool:
            requests = [pool.submit(host.get, route("k"), method="POST", timeout=WAIT_SECONDS) for _ in range(20)]
            # One runs, and others wait, when the rest has been refused.
            wait_until(lambda: sum(each.done() for each in requests) >= 15, WAIT_SECONDS, "the queue is full", [host.daemon])
            release.set()
            replies = [each.result() for each in requests]
        served = [each for each in replies if each.status == 200]
        self.assertEqual({(each.status, each["Ringside-Error"], each["Ringside-Executed"]) for each in replies if each not in served},
                         {(429, "key_queue_full", "no")})
        self.assertEqual(sorted(int(each.body) for each in served), list(range(1, len(served) + 1)))
        self.assertGreater(len(served), 1)
        self.assertEqual(set(most), {1})

    def test_a_call_that_comes_back_to_its_key_is_served_at_once(self):
        def answer(_, headers, body):
            if not body:
                return {}, headers["Ringside-Key"].encode()
            first, _, rest = body.partition(b" ")
            chain = {"Ringside-Call-Chain": headers["Ringside-Call-Chain"]}
            called = host.get(route(first.decode()), method="POST", body=rest, headers=chain, timeout=WAIT_SECONDS)
            return {}, headers["Ringside-Key"].encode() + b" " + called.body

        host = self.start(answer)
        self.assertEqual(host.get(route("a"), method="POST", body=b"b a b a", timeout=WAIT_SECONDS).body, b"a b a b a")

    def test_the_app_may_store_a_large_value_by_put_during_its_own_request(self):
        large = bytes(range(256)) * 400

        def answer(method, headers, _):
            if method == "POST":
                put = state(host, headers["Ringside-Key"], "PUT", large, If_None_Match="*")
                return {}, str(put.status).encode()
            return {}, json.dumps(self.fields(headers)).encode()

        host = self.start(answer)
        self.assertEqual(host.get(route("k"), method="POST", timeout=WAIT_SECONDS).body, b"204")
        stored = state(host, "k")
        self.assertEqual(stored.body, large)
        self.assertEqual(host.get(route("k")).json(), {"ringside-state-version": stored["ETag"].strip('"'),
                                                       "ringside-state-length": str(len(large))})

    def test_an_answer_that_overwrites_a_newer_state_is_refused(self):
        def answer(_, headers, __):
            self.assertEqual(state(host, headers["Ringside-Key"], "PUT", b"new").status, 204)
            return {"Ringside-State": "built on the old one"}, b""

        host = self.start(answer)
        reply = host.get(route("k"), method="POST", timeout=WAIT_SECONDS)
        self.assertEqual((reply.status, reply["Ringside-Error"], reply["Ringside-Executed"]), (409, "state_changed", "maybe"))
        self.assertEqual(state(host, "k").body, b"new")

    def test_a_value_that_is_too_large_for_a_header_is_refused_and_changes_nothing(self):
        host = self.start(lambda _, __, body: ({"Ringside-State": "v" * int(body)}, b""))
        self.assertEqual(host.get(route("k"), method="POST", body=b"4096").status, 200)
        reply = host.get(route("k"), method="POST", body=b"4097")
        self.assertEqual((reply.status, reply["Ringside-Error"], reply["Ringside-Executed"]), (502, "app_error", "maybe"))
        self.assertEqual(state(host, "k").body, b"v" * 4096)


class Deadlock(TwoHosts):
    """The body of a request lists the keys that are to be called, each by the one before it. "|" waits for the other request."""

    def setUp(self):
        super().setUp()
        self.both, self.calls = threading.Barrier(2, timeout=WAIT_SECONDS), []
        self.hosts = self.start(self.answer)
        self.keys = {name: [key for key in (f"key{i}" for i in range(10, 60)) if self.owner(key).name == name] for name in "ab"}

    def answer(self, _, headers, body):
        if not body:
            return {}, b"called"
        if body.startswith(b"| "):
            self.both.wait()
        key, _, rest = body.removeprefix(b"| ").partition(b" ")
        chain = {"Ringside-Call-Chain": headers["Ringside-Call-Chain"]}
        began = time.monotonic()
        called = self.owner(headers["Ringside-Key"]).get(route(key.decode()), method="POST", body=rest, headers=chain, timeout=WAIT_SECONDS)
        if not rest:
            self.calls.append((called["Ringside-Error"], called.body, time.monotonic() - began))
        return {}, b""

    def check_one_call_gives_way(self, requests):
        """`requests`: {key: body}, of two keys."""
        self.calls.clear()
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            sent = [pool.submit(self.hosts[0].get, route(key), method="POST", body=body.encode(), timeout=WAIT_SECONDS)
                    for key, body in requests.items()]
            self.assertEqual([each.result().status for each in sent], [200, 200])
        (none, called, _), (error, text, took) = sorted(self.calls, key=lambda each: each[0] is not None)
        self.assertEqual((none, called, error), (None, b"called", "deadlock"))
        self.assertTrue(all(key.encode() in text for key in requests), text)
        print(f"the deadlock was answered after {took * 1000:.0f} ms")

    def test_two_keys_that_call_each_other_are_told_at_once_and_one_of_them_goes_on(self):
        for one, other in ((self.keys["a"][0], self.keys["b"][0]), self.keys["a"][:2]):
            self.check_one_call_gives_way({one: f"| {other}", other: f"| {one}"})

    def test_the_same_holds_if_they_call_each_other_by_way_of_further_keys(self):
        (one, near, nearer), (other, far, farther) = self.keys["a"][:3], self.keys["b"][:3]
        self.check_one_call_gives_way({one: f"{far} | {other}", other: f"{near} | {one}"})
        self.check_one_call_gives_way({one: f"{near} {far} {nearer} | {other}", other: f"{farther} | {one}"})


class Api(SharedClusterTest):
    """/v1/state at any member."""

    @classmethod
    def make_cluster(cls, cluster):
        for name in "abc":
            cluster.add(name, app_command=COUNTER, flags=["--state-store", store_of(cls.shared_folder), "--workers", "1",
                                                          "--state-value-max", "100KiB"])

    def test_every_member_reads_writes_and_deletes_every_key(self):
        a, b, c = self.cluster.hosts
        for key in ("plain", "with/slash and ü", "per%cent", "?", "a\nb"):
            put = state(a, key, "PUT", b"\0\xff", Content_Type="image/x-test")
            self.assertEqual(put.status, 204, put.body)
            got = state(b, key)
            self.assertEqual((got.status, got.body, got["Content-Type"], got["ETag"]), (200, b"\0\xff", "image/x-test", put["ETag"]))
            self.assertEqual(state(c, key, "HEAD")["Content-Length"], "2")
            self.assertEqual(state(c, key, "DELETE").status, 204)
            self.assertEqual([state(host, key).status for host in self.cluster.hosts], [404] * 3)

    def test_a_conditional_change_counts_only_for_the_version_that_it_names(self):
        a, b, _ = self.cluster.hosts
        first = state(a, "cond", "PUT", b"1", If_None_Match="*")
        self.assertEqual(first.status, 204)
        second = state(b, "cond", "PUT", b"2", If_Match=first["ETag"])
        self.assertEqual(second.status, 204)
        for method, condition in (("PUT", {"If_Match": first["ETag"]}), ("PUT", {"If_None_Match": "*"}),
                                  ("DELETE", {"If_Match": first["ETag"]})):
            refused = state(a, "cond", method, b"3", **condition)
            self.assertEqual((refused.status, refused["Ringside-Error"], refused["Ringside-Executed"]), (412, "state_differs", "no"))
        self.assertEqual(state(a, "cond", If_None_Match=second["ETag"]).status, 304)
        self.assertEqual(state(a, "cond", If_None_Match=first["ETag"]).body, b"2")
        self.assertEqual(state(b, "cond", "DELETE", If_Match=second["ETag"]).status, 204)
        self.assertEqual(state(b, "cond", "PUT", b"4", If_Match="*").status, 412)

    def test_the_app_and_the_api_change_the_same_state(self):
        a, b, _ = self.cluster.hosts
        self.assertEqual(count(a, "both"), 1)
        self.assertEqual(state(b, "both", "PUT", b"41").status, 204)
        self.assertEqual(count(a, "both"), 42)
        self.assertEqual(state(b, "both").body, b"42")

    def test_keys_are_listed_by_prefix_and_page_by_page(self):
        keys = [f"list:{number}" for number in range(5)] + ["list:ü/ ?"]
        began = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(time.time() - 60))
        for key in keys:
            self.assertEqual(state(self.cluster.hosts[0], key, "PUT", b"12345").status, 204)
        page, found = "/v1/state?prefix=list:&limit=4", []
        while page:
            listed = self.cluster.hosts[1].get(page).json()
            found.append({each["key"] for each in listed["keys"]})
            self.assertEqual({each["bytes"] for each in listed["keys"]}, {5})
            self.assertTrue(all(each["changed"] >= began for each in listed["keys"]), listed)
            page = listed.get("next")
        self.assertEqual([len(each) for each in found], [4, 2])
        self.assertEqual(set.union(*found), set(keys))

    def test_a_value_over_the_limit_is_refused(self):
        host = self.cluster.hosts[0]
        self.assertEqual(state(host, "large", "PUT", b"x" * 100 * 1024).status, 204)
        refused = state(host, "large", "PUT", b"x" * (100 * 1024 + 1))
        self.assertEqual((refused.status, refused["Ringside-Error"], refused["Ringside-Executed"]), (413, "state_too_large", "no"))
        self.assertEqual(len(state(host, "large").body), 100 * 1024)


class Stores(ClusterTest):
    def refusal(self, store, app="shop"):
        code, out, err = run("agent", "--listen-api", "127.0.0.1:0", "--listen-peer", "127.0.0.1:0", "--app-id", app,
                             "--state-store", store)
        self.assertEqual(code, 1, out + err)
        return out + err

    def test_two_apps_do_not_share_a_store(self):
        store = store_of(self.folder)
        host = self.cluster.add("a", app_command=COUNTER, flags=["--state-store", store, "--app-id", "shop"])
        self.cluster.start()
        self.assertEqual(count(host, "k"), 1)
        self.assertIn("has the state of the app 'shop', and this one is 'forum'; give each app a store of its own (state.store), "
                      "or if they are the same app, pass --app-id shop",
                      self.refusal(store, "forum"))

    def test_a_file_that_cannot_be_made_is_named_at_the_start(self):
        self.assertRegex(self.refusal("file:/sys/state.db"), "/sys/state.db.* cannot be (opened|made): ")  # nobody can write there
        (self.folder / "file").touch()
        self.assertRegex(self.refusal(f"file:{self.folder}/file/state.db"), f"{self.folder}/file.* cannot be created: Not a directory")
        (self.folder / "text.db").write_text("no database" * 1000, encoding="ascii")
        self.assertIn("text.db: file is not a database", self.refusal(f"file:{self.folder}/text.db"))


class LastMember(ClusterTest):
    def test_a_handler_that_the_drain_of_the_only_member_waits_for_can_save(self):
        began, drains = threading.Event(), threading.Event()

        class App(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                began.set()
                drains.wait(WAIT_SECONDS)
                self.send_response(state(host, "k", method="PUT", body=b"saved").status)
                self.end_headers()

            def log_message(self, *_):
                pass

        host = self.cluster.add("a", app_address=serve(self, App), flags=["--state-store", store_of(self.folder)])
        self.cluster.start()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            answer = pool.submit(host.get, route("k", "/"), method="POST", timeout=WAIT_SECONDS)
            self.assertTrue(began.wait(WAIT_SECONDS))
            self.assertEqual(host.get("/v1/drain", method="POST").status, 202)
            wait_until(lambda: host.get("/v1/drain").json()["state"] == "finishing", WAIT_SECONDS, "a has left the ring", [host.daemon])
            drains.set()
            self.assertEqual(answer.result().status, 204)

    def test_the_content_type_of_the_daemons_own_rows_is_refused(self):
        host = self.cluster.add("a", app_command=COUNTER, flags=["--state-store", store_of(self.folder)])
        self.cluster.start()
        answer = host.get("/v1/state/k", method="PUT", body=b"1", headers={"Content-Type": "application/vnd.ringside.own"})
        self.assertEqual((answer.status, state(host, "k").status), (400, 404))

    def test_an_empty_condition_is_refused(self):
        host = self.cluster.add("a", app_command=COUNTER, flags=["--state-store", store_of(self.folder)])
        self.cluster.start()
        for name in "If-Match", "If-None-Match":
            answer = host.get("/v1/state/k", method="PUT", body=b"1", headers={name: ""})
            self.assertEqual((name, answer.status, state(host, "k").status), (name, 400, 404))


class FailingReads(ClusterTest):
    def test_a_member_serves_again_when_only_reads_had_failed(self):
        host = self.cluster.add("a", app_command=COUNTER, flags=["--state-store", store_of(self.folder), "--workers", "1"])
        self.cluster.start()
        self.assertEqual(count(host, "known"), 1)
        sql(self.folder, "ALTER TABLE ringside_state RENAME TO away")
        self.assertEqual(state(host, "new")["Ringside-Error"], "store_unreachable")
        self.assertEqual(metric(host, "ringside_state_store_up"), 0)
        sql(self.folder, "ALTER TABLE away RENAME TO ringside_state")
        wait_until(lambda: metric(host, "ringside_state_store_up") == 1, WAIT_SECONDS, "the store counts as working", [host.daemon])
        wait_until(lambda: count(host, "new") == 1, WAIT_SECONDS, "the member serves again", [host.daemon])


class Run(unittest.TestCase):
    def test_ringside_run_with_state_goes_on_counting_after_a_restart(self):
        folder = pathlib.Path(tempfile.mkdtemp(prefix="ringside-test-"))
        self.addCleanup(shutil.rmtree, folder)
        (folder / "runtime").mkdir(mode=0o700)
        environment = {**clean_environment(), "XDG_RUNTIME_DIR": str(folder / "runtime"), "XDG_STATE_HOME": str(folder / "state")}
        app = ["sh", "-c", f"exec python3 {COUNTER[1]} app $PORT"]
        # Other tests may take the default ports at the same moment.
        ports = ["--listen-api", f"127.0.0.1:{free_port()}", "--listen-peer", f"127.0.0.1:{free_port()}"]
        for life in (1, 2):
            process = Process("run", [BINARY, "run", "--state", "--app-id", "shop", *ports, "--", *app], folder / f"log-{life}",
                              env=environment)
            self.addCleanup(process.stop)
            address = wait_until(lambda: re.search(r"API http://127.0.0.1:(\d+)", process.log()), WAIT_SECONDS, "it prints its address",
                                 [process])
            port = int(address[1])
            wait_until(lambda: self.ready(port), WAIT_SECONDS, "it is ready", [process])
            self.assertEqual(fetch(port, route("k"), "POST").body, str(life).encode())
            process.kill(signal.SIGTERM)
            process.wait(WAIT_SECONDS)

    @staticmethod
    def ready(port):
        try:
            return fetch(port, "/v1/readyz").status == 204
        except OSError:
            return False


@unittest.skipUnless(programs(), "PostgreSQL is not installed")
class StoreAway(ClusterTest):
    def setUp(self):
        super().setUp()
        self.server = new_server()
        self.enterContext(self.server)
        self.host = self.cluster.add("a", app_command=COUNTER, flags=["--state-store", self.server.store(), "--workers", "1"])
        self.cluster.start()

    def refused(self, key):
        """Whether a change is refused at once; one that is in flight when the store goes away is not."""
        try:
            answer = self.host.get(route(key), method="POST", timeout=1)
        except TimeoutError:
            return False
        return (answer.status, answer["Ringside-Error"], answer["Ringside-Executed"]) == (503, "store_unreachable", "no")

    def play(self, away, back):
        """One change is in flight when the store goes away. Its response does not wait for long, and it is stored all the same."""
        self.assertEqual([count(self.host, key) for key in ("known", "in flight", "probe")], [1, 1, 1])
        self.host.app.kill(signal.SIGSTOP)  # the app holds the change until the store is away
        at_app = 'ringside_requests_total{path="local"}'
        before = metric(self.host, at_app)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            in_flight = pool.submit(self.host.get, route("in flight"), method="POST", timeout=WAIT_SECONDS)
            wait_until(lambda: in_flight.done() or metric(self.host, at_app) > before, WAIT_SECONDS, "the change is in flight", [self.host.daemon])
            if metric(self.host, at_app) == before:
                self.fail(f"the change of a key in memory has not reached the app: {in_flight.result().body}")
            away()
            self.host.app.kill(signal.SIGCONT)
            wait_until(lambda: self.refused("probe"), WAIT_SECONDS, "changes are refused", [self.host.daemon])
            self.assertTrue(self.refused("known"))
            known = self.host.get(route("known"))
            self.assertEqual((known.status, known.body), (200, b"1"))
            back()
            answer = in_flight.result()
        if answer.status != 200:
            self.assertEqual((answer.status, answer["Ringside-Error"], answer["Ringside-Executed"]), (503, "state_unconfirmed", "maybe"))
        wait_until(lambda: state(self.host, "in flight").body == b"2", WAIT_SECONDS, "the change is stored", [self.host.daemon])
        wait_until(lambda: not self.refused("probe"), WAIT_SECONDS, "changes are accepted", [self.host.daemon])
        self.assertEqual([count(self.host, "known") for _ in range(2)], [2, 3])

    def test_requests_that_are_queued_behind_a_failing_read_are_refused(self):
        """A new key needs its row. A repeat needs its stored response."""
        def post(key, number):
            return self.host.get(route(key), method="POST", timeout=WAIT_SECONDS, headers={"Idempotency-Key": str(number)})

        self.assertEqual([post("known", n).status for n in range(0, 8, 2)], [200] * 4)
        self.server.pause()
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            answers = pool.map(lambda n: post(f"new{n}" if n % 2 else "known", n), range(8))
            self.assertEqual([answer["Ringside-Error"] for answer in answers], ["store_unreachable"] * 8)

    def test_a_value_that_cannot_be_read_again_is_marked_as_unchecked(self):
        self.assertEqual(count(self.host, "known"), 1)
        self.assertIsNone(state(self.host, "known")["Ringside-State-Unchecked"])
        # A write that changes nothing leaves a row that the next request has to read again.
        self.assertEqual(state(self.host, "known", "PUT", b"2", If_Match='"0"').status, 412)
        self.server.stop()
        answer = state(self.host, "known")
        self.assertEqual((answer.status, answer.body, answer["Ringside-State-Unchecked"]), (200, b"1", "1"))

    def test_only_so_many_lists_wait_for_the_store(self):
        self.server.pause()
        with concurrent.futures.ThreadPoolExecutor(100) as pool:
            answers = list(pool.map(lambda _: self.host.get("/v1/state?prefix=k", timeout=WAIT_SECONDS), range(100)))
        self.assertEqual({answer.status for answer in answers}, {503})
        self.assertTrue(any("64 list requests are waiting" in answer.json()["detail"] for answer in answers))

    def test_values_come_from_memory_while_the_store_is_silent_and_are_read_once_afterwards(self):
        self.assertEqual(count(self.host, "known"), 1)
        reads = metric(self.host, "ringside_state_reads_total")
        self.server.pause()
        wait_until(lambda: metric(self.host, "ringside_state_store_up") == 0, WAIT_SECONDS, "a poll for alarms times out", [self.host.daemon])
        known = self.host.get(route("known"))
        self.assertEqual((known.status, known.body), (200, b"1"))
        self.server.resume()
        wait_until(lambda: metric(self.host, "ringside_state_store_up") == 1, WAIT_SECONDS, "the store answers", [self.host.daemon])
        wait_until(lambda: metric(self.host, "ringside_state_cache_trusted"), WAIT_SECONDS, "the lease runs", [self.host.daemon])
        before = metric(self.host, "ringside_state_reads_total")
        self.assertEqual([count(self.host, "known") for _ in range(2)], [2, 3])
        if not ON_CITUS:  # there the workers are now reached through the coordinator, and each change of the way verifies the rows
            self.assertEqual((before, metric(self.host, "ringside_state_reads_total")), (reads, reads + 1))

    def test_a_store_that_opens_slowly_is_no_pause_of_the_process(self):
        self.host.daemon.kill(signal.SIGTERM)
        self.host.daemon.wait(WAIT_SECONDS)
        self.server.pause()
        self.host.start_daemon()
        time.sleep(PAUSE)
        self.server.resume()
        self.cluster.wait_ready(self.host)
        self.assertEqual([count(self.host, "known") for _ in range(2)], [1, 2])
        self.assertEqual(metric(self.host, "ringside_state_reads_total"), 1)

    def test_after_a_pause_of_the_process_a_value_is_read_again(self):
        self.assertEqual(count(self.host, "known"), 1)
        self.host.daemon.kill(signal.SIGSTOP)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            time.sleep(PAUSE / 2)
            counted = pool.submit(count, self.host, "known")  # it is the first thing that the daemon sees afterwards
            time.sleep(PAUSE / 2)
            self.host.daemon.kill(signal.SIGCONT)
            self.assertEqual(counted.result(), 2)
        self.assertEqual(metric(self.host, "ringside_state_reads_total"), 2)

    def test_a_member_that_starts_without_its_store_is_ready_once_the_store_answers(self):
        self.host.daemon.kill(signal.SIGTERM)
        self.host.daemon.wait(WAIT_SECONDS)
        self.server.stop()
        self.host.start_daemon()
        wait_until(lambda: self.host.answers("/v1/livez"), WAIT_SECONDS, "the API answers", [self.host.daemon])

        def waits_for_the_store():
            """The seeds come first among the reasons."""
            waiting = self.host.get("/v1/readyz")
            self.assertEqual(waiting.status, 503)
            return b"state.store" in waiting.body

        wait_until(waits_for_the_store, WAIT_SECONDS, "it names the store", [self.host.daemon])
        self.server.start()
        self.cluster.wait_ready(self.host)
        self.assertEqual(count(self.host, "k"), 1)

    def test_a_stopped_server_refuses_changes_and_leaves_reads_from_memory(self):
        self.play(self.server.stop, self.server.start)

    def test_a_server_that_does_not_answer_refuses_changes_and_leaves_reads_from_memory(self):
        self.play(self.server.pause, self.server.resume)
