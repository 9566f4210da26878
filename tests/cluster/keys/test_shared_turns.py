"""Reads of a key share its turn. Writes, and all requests of a route with `turn`, have it alone."""
import concurrent.futures
import contextlib
import http.client
import itertools
import queue
import threading

import pytest

from keyed import WAIT_SECONDS, App, TwoHosts, state
from stores import store_of
from support import free_port, metric, route, wait_until

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
PATIENT = ["--forward-timeout", "2m"]  # a turn must not end because the test is slow


def at_once(work, arguments):
    with concurrent.futures.ThreadPoolExecutor(len(arguments)) as pool:
        return list(pool.map(work, arguments))


class Handler:
    """A request at the app. It sends its answer, or the end of it, when the test sets `may_end`."""

    def __init__(self, method, headers):
        self.method, self.value, self.may_end = method, headers["Ringside-State"], threading.Event()

    def wait(self):
        self.may_end.wait(3 * WAIT_SECONDS)

    def stream(self):
        yield b"first\n"
        self.wait()
        yield b"last\n"


class Stepped(TwoHosts):
    """The test decides when each request ends. A POST counts. The answer to a request with X-Stream begins at once."""

    def setUp(self):
        super().setUp()
        self.arrivals = queue.Queue()

    def answer(self, method, headers, _):
        if "X-Probe" in headers:
            return {}, b""
        handler = Handler(method, headers)
        self.addCleanup(handler.may_end.set)
        self.arrivals.put(handler)
        fields = {"Ringside-State": int(handler.value or 0) + 1} if method == "POST" else {}
        if "X-Stream" in headers:
            return fields | {"Content-Type": headers["X-Stream"]}, handler.stream()
        handler.wait()
        return fields, b""

    def send(self, port, path, method="GET", headers=None):
        """Returns the client's connection."""
        client = self.enterContext(contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_SECONDS)))
        client.request(method, path, headers=headers or {})
        return client

    def arrival(self):
        return self.arrivals.get(timeout=WAIT_SECONDS)

    def assert_no_arrival(self, owner, requests):
        """Waits until the owner has this many requests, and a later request for another key has passed the app."""
        wait_until(lambda: metric(owner, "ringside_app_requests_open") == requests, WAIT_SECONDS, f"the owner has {requests} requests",
                   [owner.daemon])
        self.assertEqual(owner.get("/v1/local/", headers={"X-Probe": "1"}, timeout=WAIT_SECONDS).status, 200)
        self.assertTrue(self.arrivals.empty(), "a request has not waited for its turn")

    def finish(self, handlers, clients):
        for handler in handlers:
            handler.may_end.set()
        self.assertEqual([client.getresponse().status for client in clients], [200] * len(clients))


class Order(Stepped):
    def test_gets_and_heads_run_together_from_any_member(self):
        hosts = self.start(self.answer, *PATIENT)
        clients = [self.send(host.api_port, route("k"), method) for host in hosts for method in ("GET", "HEAD")]
        self.finish([self.arrival() for _ in clients], clients)

    def check_one_at_a_time(self, host, headers):
        first = self.send(host.api_port, route("k"))
        running = self.arrival()
        second = self.send(host.api_port, route("k"), headers=headers)
        self.assert_no_arrival(host, 2)
        self.finish([running], [first])
        self.finish([self.arrival()], [second])

    def test_reads_do_not_run_together_with_a_key_concurrency_of_one(self):
        self.check_one_at_a_time(self.start_alone(self.answer, *PATIENT, "--app-key-concurrency", "1"), {})

    def test_an_upgrade_does_not_run_beside_a_read(self):
        upgrade = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": "k"}
        self.check_one_at_a_time(self.start_alone(self.answer, *PATIENT), upgrade)

    def test_the_reads_of_a_key_leave_half_of_the_slots_of_the_app_to_other_keys(self):
        host = self.start_alone(self.answer, *PATIENT, "--app-max-concurrency", "4")
        clients = [self.send(host.api_port, route("k")) for _ in range(6)]
        for left in (6, 4, 2):
            running = [self.arrival(), self.arrival()]
            self.assert_no_arrival(host, left)
            for handler in running:
                handler.may_end.set()
        self.finish([], clients)

    def test_slow_reads_of_a_few_keys_close_neither_their_owner_nor_the_entry(self):
        entry, owner = self.start(self.answer, *PATIENT, "--forward-in-flight", "16", "--forward-in-flight-per-owner", "8")
        *slow, healthy = self.keys_of(owner, 5)
        clients, handlers = [], []
        for joined in range(6):
            clients += [self.send(entry.api_port, route(key)) for key in slow]
            handlers += [self.arrival() for _ in slow]
            wait_until(lambda: [metric(host, "ringside_request_streams") for host in (entry, owner)] == [joined * len(slow)] * 2,
                       WAIT_SECONDS, "the later reads are not in flight", [entry.daemon])
        self.assertEqual([host.get(route(healthy), headers={"X-Probe": "1"}).status for host in (entry, owner)], [200] * 2)
        self.finish(handlers, clients)


class Routes(Stepped):
    """Only the entry has the routes, so the owner learns of `turn` from the forwarded request."""

    def setUp(self):
        super().setUp()
        self.port, address = free_port(), App(self, self.answer).address
        routes = '[{match: "/exclusive/{key}", key: "{key}", turn: exclusive}, {match: "/body/{key}", key: "{key}", turn: body}]'
        flags = ["--state-store", store_of(self.folder), "--workers", "1", *PATIENT]
        self.entry = self.cluster.add("a", app_address=address,
                                      flags=[*flags, "--listen-ingress", f"127.0.0.1:{self.port}", "--routes", routes])
        self.other = self.cluster.add("b", app_address=address, flags=flags)
        self.cluster.start()
        self.cluster.wait_agreed()

    def cases(self, *requests):
        """Each request with a new key of each member."""
        for owner in (self.other, self.entry):
            for key, request in zip(self.keys_of(owner, len(requests)), requests):
                yield owner, key, *request

    def begin_stream(self, client):
        """Returns the handler of the client's request, and its response behind the first line."""
        handler, response = self.arrival(), client.getresponse()
        self.assertEqual((response.status, response.readline()), (200, b"first\n"))
        return handler, response

    def end_stream(self, handler, response):
        handler.may_end.set()
        self.assertEqual(response.read(), b"last\n")

    def test_a_read_of_an_exclusive_route_runs_alone(self):
        for owner, key, headers in self.cases([{}], [{"Accept": "text/event-stream"}]):
            alone, shared = (self.port, f"/exclusive/{key}", "GET", headers), (owner.api_port, route(key))
            for one, other in ((alone, alone), (alone, shared), (shared, alone)):
                first, running = self.send(*one), self.arrival()
                second = self.send(*other)
                self.assert_no_arrival(owner, 2)
                self.finish([running], [first])
                self.finish([self.arrival()], [second])

    def test_an_exclusive_turn_ends_with_the_head_of_its_response(self):
        for _, key in self.cases([]):
            streams = [self.begin_stream(self.send(self.port, f"/exclusive/{key}", "POST", {"X-Stream": "text/plain"})) for _ in range(2)]
            for stream in streams:
                self.end_stream(*stream)

    STREAMS = (["POST", {"X-Stream": "text/plain"}], ["GET", {"X-Stream": "text/plain"}], ["POST", {"X-Stream": "text/event-stream"}],
               ["GET", {"X-Stream": "text/event-stream", "Accept": "text/event-stream"}])

    def test_streamed_answers_do_not_interleave_if_the_turn_lasts_for_the_body(self):
        for owner, key, method, headers in self.cases(*self.STREAMS, ["POST", {"X-Stream": "text/event-stream", "Idempotency-Key": "1"}]):
            first = self.begin_stream(self.send(self.port, f"/body/{key}", method, headers))
            second = self.send(self.port, f"/body/{key}?second", method, headers)  # with another target it is no repeat
            self.assert_no_arrival(owner, 2)
            self.end_stream(*first)
            self.end_stream(*self.begin_stream(second))
            self.assertEqual(state(owner, key).body == b"2", method == "POST")

    def test_a_turn_that_lasts_for_the_body_outlasts_a_client_that_leaves_during_the_body(self):
        for owner, key, method, headers in self.cases(*self.STREAMS):
            leaving = self.send(self.port, f"/body/{key}", method, headers)
            handler, response = self.begin_stream(leaving)
            second = self.send(self.port, f"/body/{key}", method, headers)
            self.assert_no_arrival(owner, 2)
            abandoned = metric(self.entry, "ringside_requests_abandoned_total")
            response.close()
            leaving.close()
            wait_until(lambda: metric(self.entry, "ringside_requests_abandoned_total") > abandoned, WAIT_SECONDS, "the client is gone")
            self.assert_no_arrival(owner, 2)
            handler.may_end.set()
            self.end_stream(*self.begin_stream(second))
            self.assertEqual(state(owner, key).body == b"2", method == "POST")


class ReadsThatWrite(TwoHosts):
    """The app counts in GET requests. The first run of each request with X-Meet waits for the others, so all see one value."""

    CLIENTS = 6

    def start_counting(self, store):
        """`store(headers, number)` returns the app's answer."""
        self.runs, self.meeting = [], threading.Barrier(self.CLIENTS, timeout=WAIT_SECONDS)

        def answer(_, headers, __):
            if "X-Only-Read" in headers:
                return {}, b""
            if name := headers["X-Meet"]:
                self.runs.append(name)
                if self.runs.count(name) == 1:
                    self.meeting.wait()
            return store(headers, int(headers.get("Ringside-State", 0)) + 1)

        self.hosts = self.start(answer, *PATIENT)

    def get(self, key, number, headers):
        return self.hosts[number % 2].get(route(key), headers=headers, timeout=WAIT_SECONDS)

    def meet(self, key, headers=None):
        self.runs.clear()
        return at_once(lambda number: self.get(key, number, {"X-Meet": str(number), **(headers or {})}), range(self.CLIENTS))

    def assert_counted(self, key, answers):
        self.assertEqual([each.body for each in answers if each.status != 200], [])
        self.assertEqual(sorted(int(each.body) for each in answers), list(range(1, len(answers) + 1)))
        self.assertEqual(state(self.hosts[0], key).body, b"%d" % len(answers))

    def check_no_update_is_lost(self, key):
        answers = self.meet(key)
        self.assert_counted(key, answers)
        self.assertEqual(len(self.runs), 2 * self.CLIENTS - 1)  # all but one have run again, and only once

        def count(number):
            self.assertEqual(self.get(key, number, {"X-Only-Read": "1"}).status, 200)  # lets the key's reads share again
            return self.get(key, number, {})

        answers += itertools.chain(*at_once(lambda number: [count(number) for _ in range(10)], range(self.CLIENTS)))
        self.assert_counted(key, answers)

    @staticmethod
    def by_field(_, number):
        return {"Ringside-State": number}, b"%d" % number

    def by_call(self, headers, number):
        put = self.call(headers, "PUT", b"%d" % number)
        return {}, b"%d" % number, 200 if put.status == 202 else 500

    def call(self, headers, *arguments, **fields):
        """Calls /v1/state in the request's turn, which only the key's owner knows."""
        key = headers["Ringside-Key"]
        return state(self.owner(key), key, *arguments, Ringside_Call_Chain=headers["Ringside-Call-Chain"], **fields)

    def test_no_update_by_a_call_with_a_condition_that_always_holds_is_lost(self):
        def by_call(headers, number):
            put = self.call(headers, "PUT", b"%d" % number, If_Match="*")
            return {}, b"%d" % number, 200 if put.status == 202 else 500

        self.start_counting(by_call)
        self.assertEqual(state(self.hosts[0], "k", "PUT", b"0").status, 204)
        self.check_no_update_is_lost("k")

    def test_only_one_read_takes_a_value_that_it_deletes_by_a_call(self):
        def take(headers, _):
            self.call(headers, "DELETE")
            return {}, headers.get("Ringside-State", "").encode()

        self.start_counting(take)
        self.assertEqual(state(self.hosts[0], "k", "PUT", b"7").status, 204)
        self.assertCountEqual([each.body for each in self.meet("k")], [b"7"] + [b""] * (self.CLIENTS - 1))

    def test_a_call_that_changes_no_value_runs_once_although_the_value_changes_meanwhile(self):
        runs = []

        def answer(method, headers, _):
            if method == "POST":
                runs.append(state(host, "k", "PUT", b"1").status)
                return {}, b""
            chain = {"Ringside-Call-Chain": headers["Ringside-Call-Chain"], "Idempotency-Key": "1"}
            return {}, b"", host.get(route("k"), method="POST", headers=chain, timeout=WAIT_SECONDS).status

        host = self.start_alone(answer, *PATIENT)
        self.assertEqual((host.get(route("k"), timeout=WAIT_SECONDS).status, runs), (200, [204]))

    def check_all_but_one_are_refused(self):
        answers = self.meet("200", {"Ringside-Retry": "0"})
        self.assertCountEqual([(each.status, each["Ringside-Error"]) for each in answers],
                              [(200, None)] + [(409, "state_changed")] * (self.CLIENTS - 1))
        self.assertEqual((len(self.runs), state(self.hosts[0], "200").body), (self.CLIENTS, b"1"))

    def test_an_outdated_response_that_may_not_be_repeated_gets_409(self):
        self.start_counting(self.by_field)
        self.check_all_but_one_are_refused()

    def test_a_read_with_an_outdated_call_that_may_not_be_repeated_gets_409(self):
        self.start_counting(self.by_call)
        self.check_all_but_one_are_refused()


class Deadlocks(TwoHosts):
    """Two keys have three readers each. One reader of each key calls the other key. The others stay until a call has ended."""

    def answer(self, _, headers, __):
        if "X-Reader" not in headers:
            return {}, b"called"
        self.inside.release()
        self.may_call.wait(WAIT_SECONDS)
        if headers["X-Calls"]:
            method, key = headers["X-Calls"].split()
            called = self.owner(headers["Ringside-Key"]).get(route(key), method=method, timeout=WAIT_SECONDS,
                                                             headers={"Ringside-Call-Chain": headers["Ringside-Call-Chain"]})
            self.calls.append((called["Ringside-Error"], called.body))
            self.has_called.set()
        self.has_called.wait(2 * WAIT_SECONDS)
        return {}, b""

    def check_one_call_gives_way(self, method, queues_writers):
        hosts = self.start(self.answer, *PATIENT)
        near, far = self.keys_of(hosts[0], 3), self.keys_of(hosts[1], 1)
        for one, other in ((near[0], far[0]), near[1:]):
            self.inside, self.may_call, self.has_called, self.calls = threading.Semaphore(0), threading.Event(), threading.Event(), []
            clients = []
            for key, called in ((one, other), (other, one)):
                for calls in ("", f"X-Calls: {method} {called}\r\n", ""):
                    clients.append(self.send_raw(hosts[0], key, f"X-Reader: 1\r\n{calls}\r\n", "GET"))
                    self.assertTrue(self.inside.acquire(timeout=WAIT_SECONDS))
                if queues_writers:
                    clients.append(self.send_raw(hosts[0], key))
            wait_until(lambda: sum(metric(host, "ringside_app_requests_open") for host in hosts) == len(clients), WAIT_SECONDS,
                       "all requests run or wait", self.cluster.processes())
            self.may_call.set()
            self.assertEqual({int(client.recv(65536).split()[1]) for client in clients}, {200})
            (error, text), served = self.calls
            self.assertEqual((error, served), ("deadlock", (None, b"called")))
            self.assertTrue(all(f"'{key}'".encode() in text for key in (one, other)), text)

    def test_readers_that_write_to_the_key_of_each_other_are_told(self):
        self.check_one_call_gives_way("POST", queues_writers=False)

    def test_readers_that_read_the_key_of_each_other_behind_waiting_writers_are_told(self):
        self.check_one_call_gives_way("GET", queues_writers=True)
