"""The Python library's items, calls, steps, live output and cache: its fakes for unit tests, its HTTP client, and turns against the daemon.

The handlers run in this process, so a test passes a function to `in_turn` and gets its result. test_libraries.py covers the frameworks.
"""
import asyncio
import contextlib
import http.server
import json
import os
import socketserver
import sys
import tempfile
import threading
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from unittest import mock
from urllib.parse import quote
from wsgiref.simple_server import WSGIRequestHandler, WSGIServer, make_server

import mixed  # noqa: F401 (finds `support`)
from support import ROOT, SharedClusterTest, free_port, route, serve, wait_until
from worker.test_upgrade import WebSocket

sys.path.insert(0, str(ROOT / "proto" / "clients" / "python"))
import ringside  # noqa: E402

WAIT_SECONDS = 60  # a bound, not an expectation
MIB = 2 ** 20


def put_all(items):
    return lambda turn: [turn.items.put(name, value) for name, value in items.items()]


class ItemRules:
    """What holds for the items in ringside and for those in memory. `in_turn` runs a function in a new turn of the test's key."""

    def test_values_come_back_as_they_were_put(self):
        items = {"json": {"é": [2 ** 64, Decimal("0.1234567890123456789012")]}, "text": "a", "bytes": b"\0\xff", "empty": b"", "null": None,
                 "a/../b c+d&e=%20?#": 0, "..": False}
        self.in_turn(put_all(items))
        self.assertEqual(self.in_turn(lambda turn: {name: turn.items.get(name, "missing") for name in [*items, "other"]}), {**items, "other": "missing"})
        self.assertEqual(self.in_turn(lambda turn: turn.items.list()), sorted(items.items()))
        self.assertEqual(self.in_turn(lambda turn: list(turn.items.get_many(["text", "other", "bytes", "text"]).items())), [("text", "a"), ("bytes", b"\0\xff")])

    def test_a_bound_that_is_none_deletes_nothing(self):
        def change(turn):
            turn.items.put("a/1", 1)
            for bounds in ({"prefix": "a/", "end": None}, {"prefix": "a/", "start": None}, {"prefix": None, "end": "b"}):
                self.assertRaisesRegex(ValueError, "is None", turn.items.delete_range, **bounds)
            return turn.items.names(end=None)

        self.assertEqual(self.in_turn(change), ["a/1"])

    def test_json_can_be_nested_200_levels_deep(self):
        deepest = json.loads("[" * 200 + json.dumps('"[{' * 300) + "]" * 200)
        self.in_turn(lambda turn: self.assertRaisesRegex(ValueError, "200 levels", turn.items.put, "a", {"more": deepest}))
        self.in_turn(put_all({"a": deepest, "b": [[]] * 300}))
        self.assertEqual(self.in_turn(lambda turn: turn.items.get("a")), deepest)

    def test_effects_are_accepted_up_to_their_size_limits(self):
        def change(turn):
            for add, limit in ((lambda data: turn.send("other", "/", data, delay="1h"), MIB // 4), (lambda data: turn.append("s", data), 2 * MIB),
                               (lambda data: turn.broadcast([data[2:]]), MIB), (lambda data: turn.broadcast_live([data[2:]]), MIB)):
                self.assertRaisesRegex(ValueError, f"has {limit + 1} bytes", add, "x" * (limit - 1))
                add("x" * (limit - 2))

        self.in_turn(change)

    def test_ranges_are_in_the_order_of_utf8_bytes(self):
        names = ["B", "a", "a b", "a+", "a/1", "a/10", "a/2", "a0", "é", "\uffff", "😀"]
        self.in_turn(put_all(dict.fromkeys(reversed(names), 1)))
        for options, expected in (({}, names), ({"prefix": "a/"}, names[4:7]), ({"prefix": "a "}, ["a b"]), ({"start": "a+", "end": "a/2"}, names[3:6]),
                                  ({"prefix": "a/", "start": "a/10", "end": "z"}, names[5:7]), ({"start": "a", "end": "a"}, []),
                                  ({"prefix": "", "start": ""}, names), ({"start": "a\0", "end": "a+" + "x" * 2046}, names[2:4])):
            self.assertEqual(self.in_turn(lambda turn: (turn.items.names(**options), turn.items.names(reverse=True, **options), turn.items.count(**options))),
                             (expected, expected[::-1], len(expected)), options)
        for options, expected in (({"limit": 0}, []), ({"after": "a0", "limit": 2}, names[8:10]), ({"after": "a b", "reverse": True}, ["a", "B"])):
            self.assertEqual(self.in_turn(lambda turn: [item.name for item in turn.items.list(**options)]), expected, options)

    def test_a_turn_reads_its_own_changes_and_each_read_is_a_copy(self):
        def change(turn):
            turn.items.put("a/3", value := [3])
            value.append("later")
            turn.items.get("a/3").append("unsaved")
            self.assertEqual(turn.items.get("a/3"), [3])
            turn.items.delete("b")
            turn.items.delete("missing")
            self.assertIsNone(turn.items.get("b"))
            turn.items.delete_range(prefix="a/", end="a/2")
            self.assertEqual(turn.items.get_many(["a/1", "a/2"]), {"a/2": 2})
            turn.items.put("c", 4)
            self.assertEqual(turn.items.count(), 3)
            turn.items.put("d", 5)
            self.assertEqual(turn.items_of(turn.key).names(start="c"), ["c", "d"])
            turn.items.put("c", 6)

        self.in_turn(put_all({"a/1": 1, "a/2": 2, "b": 0}))
        self.in_turn(change)
        self.assertEqual(self.in_turn(lambda turn: dict(turn.items.list())), {"a/2": 2, "a/3": [3], "c": 6, "d": 5})
        self.in_turn(lambda turn: turn.items.delete_all())
        self.assertEqual(self.in_turn(lambda turn: turn.items.count()), 0)

    def test_bad_input_raises_at_the_call_and_the_turn_goes_on(self):
        def change(turn):
            for name in ("", "a\0", "é" * 513, "\ud83d", 7):
                for use in (lambda: turn.items.put(name, 1), lambda: turn.items.get(name), lambda: turn.items.delete(name)):
                    self.assertRaisesRegex((ValueError, TypeError), "an item's name", use)
            self.assertRaisesRegex(ValueError, "'big' has 1048577 bytes", turn.items.put, "big", bytes(MIB + 1))
            self.assertRaises(TypeError, turn.items.put, "set", {1})
            self.assertRaises(TypeError, turn.items.get_many, "name")
            for bounds in ({}, {"prefix": ""}):
                self.assertRaisesRegex(ValueError, "delete_all", turn.items.delete_range, **bounds)
            self.assertRaisesRegex(ValueError, "`end` is empty", turn.items.delete_range, end="")
            self.assertRaisesRegex(ValueError, "comes after", turn.items.delete_range, start="z", end="a")
            self.assertRaisesRegex(ValueError, "`limit`", turn.items.list, limit=-1)
            turn.items.put("é" * 512, "é" * (MIB // 2 - 1))

        self.in_turn(change)
        self.assertEqual(self.in_turn(lambda turn: turn.items.names()), ["é" * 512])

    def test_a_long_key_leaves_less_room_for_names(self):
        def change(turn):
            self.assertRaisesRegex(ValueError, "2600 bytes", turn.items.put, "n" * 191, 1)
            turn.items.put("n" * 190, 1)

        self.key = "é" * 400 + ":/ %ab"  # 2,410 bytes as ringside encodes it
        self.in_turn(change)
        self.assertEqual(self.in_turn(lambda turn: turn.items.count()), 1)

    def test_a_turn_can_make_10000_changes_and_reads_span_pages(self):
        names = [f"{number:05}" for number in range(10_000)]

        def fill(turn):
            put_all(dict.fromkeys(names, 0))(turn)
            self.assertRaisesRegex(ValueError, "at most 10000", turn.items.delete, "00000")

        self.in_turn(fill)
        self.assertEqual(self.in_turn(lambda turn: (turn.items.names(), turn.items.names(limit=1500, reverse=True), list(turn.items.get_many(names[:250])))),
                         (names, names[::-1][:1500], names[:250]))

    def test_reads_span_calls_if_names_or_values_are_large(self):
        def fill(turn):
            put_all({f"a{number:02}": bytes([number]) * (MIB - 3) for number in range(16)})(turn)
            self.assertRaisesRegex(ValueError, "16777216 bytes", turn.items.put, "b", 1)

        long_names = ["é" * 500 + str(number) for number in range(9)]
        self.in_turn(fill)
        self.in_turn(put_all({"a16": bytes([16]) * MIB, **dict.fromkeys(long_names, 1)}))
        self.assertEqual(self.in_turn(lambda turn: [item.value[0] for item in turn.items.list(prefix="a", limit=9)]), list(range(9)))
        self.assertEqual(self.in_turn(lambda turn: [value[0] for value in turn.items.get_many(turn.items.names(prefix="a")).values()]), list(range(17)))
        self.assertEqual(self.in_turn(lambda turn: list(turn.items.get_many(long_names))), long_names)

    def test_concurrent_async_reads_see_the_changes_before_them(self):
        async def change(turn):
            async def put_and_get(number):
                turn.items.put(str(number), number)
                return await turn.items.get_async(str(number))

            return await asyncio.gather(*map(put_and_get, range(20))), await turn.items.count_async()

        self.assertEqual(self.in_turn(lambda turn: asyncio.run(change(turn))), (list(range(20)), 20))


class ItemsInMemory(ItemRules, unittest.TestCase):
    key, items = "k", {}

    def in_turn(self, function):
        turn = ringside.Turn(self.key, items=self.items)
        result = function(turn)
        self.items = dict(turn.items.list())
        return result


class Fakes(unittest.TestCase):
    def test_a_turn_has_a_limited_number_and_size_of_effects(self):
        turn = ringside.Turn("k")
        for add, most, error in ((lambda: turn.send("b", "/"), 10_000, "10000 jobs"), (lambda: turn.append("s", 1), 1000, "1000 stream appends"),
                                 (lambda: turn.emit("id", bytes(MIB)), 8, "in total")):
            for _ in range(most):
                add()
            self.assertRaisesRegex(ValueError, error, add)
        self.assertEqual(len(turn.effects), 11_008)

    def test_a_step_cannot_change_the_turn_but_concurrent_code_can(self):
        turn = ringside.Turn("k", message_id="1")

        def try_changes(_):
            for change in (lambda: turn.items.put("a", 1), lambda: turn.send("b", "/"), lambda: turn.append("s", 1), lambda: setattr(turn, "value", 1)):
                self.assertRaisesRegex(RuntimeError, "inside the step", change)
            turn.broadcast_live("progress")
            return turn.items.names()

        async def handler():
            async def slow(key):
                has_started.set()
                await may_end.wait()
                return try_changes(key)

            has_started, may_end = asyncio.Event(), asyncio.Event()
            step = asyncio.create_task(turn.step_async("slow", slow))
            await has_started.wait()
            turn.items.put("beside", 1)
            may_end.set()
            return await step

        self.assertEqual(turn.step("plain", try_changes), [])
        self.assertEqual(asyncio.run(handler()), ["beside"])
        self.assertEqual((turn.effects, turn.value), ([], None))

    def test_other_keys_are_played_by_the_test(self):
        turn = ringside.Turn("k", 1)
        self.assertRaisesRegex(RuntimeError, "on_call", turn.call, "b", "/p")
        turn.on_call = lambda *request: list(request)
        turn.other_values["b"], turn.other_items["b"] = [2], {"x": 3}
        self.assertEqual(turn.call("b", "/p", {"n": 1}), ["b", "/p", {"n": 1}])
        self.assertEqual([turn.get(key) for key in "kbc"], [1, [2], None])
        self.assertEqual([turn.items_of(key).list() for key in "bc"], [[("x", 3)], []])
        self.assertFalse(hasattr(turn.items_of("b"), "put"))
        for use in (turn.get, turn.items_of, lambda key: turn.call(key, "/")):
            self.assertRaisesRegex(ValueError, "the key", use, "")

    def test_live_output_is_listed_apart_from_the_effects(self):
        turn = ringside.Turn("k")
        turn.broadcast_live("token", key="room")
        turn.emit_live("1", [1])
        self.assertEqual((turn.live_effects, turn.effects),
                         ([{"key": "room", "broadcast": True, "text": "token"}, {"key": "k", "socket": "1", "json": [1]}], []))

    def test_a_stream_is_paged_backwards(self):
        turn = ringside.Turn("k")
        turn.streams["k/s"] = [1, 2, 3, 4, 5]
        self.assertEqual(pages(turn), [[4, 5], [2, 3], [1]])

    def test_follow_refuses_a_position_that_is_none(self):
        for position in ({"offset": "now", "last": 1}, {"offset": "1; type=a"}, {"last": -1}, {"last": "1"}):
            self.assertRaises(ValueError, ringside.Turn("k").follow, "s", **position)

    def test_a_second_attempt_replays_the_recorded_steps(self):
        first, given = ringside.Turn("k", message_id="m"), []
        self.assertIsNone(first.step("charge", given.append))
        self.assertRaises(ZeroDivisionError, first.step, "ship", lambda key: given.append(key) or 1 / 0)
        second = ringside.Turn("k", message_id="m", steps=first.steps)
        self.assertIsNone(second.step("charge", self.fail))
        self.assertEqual(second.step("ship", lambda key: key), given[1])
        self.assertEqual(len({*given, ringside.Turn("k", message_id="other").step("ship", lambda key: key)}), 3)

    def test_a_step_can_be_async(self):
        async def work(_):
            return [1]

        turn = ringside.Turn("k", message_id="m", steps={"old": 0})
        self.assertRaisesRegex(TypeError, "step_async", turn.step, "sync", work)
        self.assertEqual([asyncio.run(turn.step_async(*step)) for step in (("old", work), ("new", work), ("plain", len))], [0, [1], 64])
        self.assertEqual(turn.steps, {"old": 0, "new": [1], "plain": 64})

    def test_a_failed_step_can_be_retried_with_the_idempotency_key_that_all_libraries_derive(self):
        turn = ringside.Turn("k", message_id="1")
        self.assertRaises(ZeroDivisionError, turn.step, "é", lambda _: 1 / 0)
        self.assertRaises(ZeroDivisionError, asyncio.run, turn.step_async("é", lambda _: 1 / 0))
        self.assertEqual(turn.step("é", str), "0b54d42a0d9a00bd9a66c8c63466fbc0b8d4a70dabae2445278108ad417210c0")

    def test_a_misused_call_raises(self):
        for options, text in (({"method": "get"}, "cannot have a body"), ({"idempotency_key": ""}, "cannot be empty"),
                              ({"headers": {"A: b": "c"}}, "header name"), ({"headers": {"content-Length": "0"}}, "the library sets"),
                              ({"headers": {"Ringside-Call-Chain": ""}}, "the library sets")):
            self.assertRaisesRegex(ValueError, text, ringside.Turn("k").call, "b", "/", 1, **options)

    def test_a_misused_step_raises(self):
        turn = ringside.Turn("k", message_id="m")
        turn.step("a", len)
        self.assertRaisesRegex(ValueError, "already run", turn.step, "a", len)
        self.assertRaisesRegex(RuntimeError, "only a job", ringside.Turn("k").step, "a", self.fail)
        for name in ("", "é" * 129):
            self.assertRaisesRegex(ValueError, "1 to 256 bytes", turn.step, name, self.fail)
        self.assertRaisesRegex(ValueError, "limit is 1048576", turn.step, "large", lambda _: "x" * MIB)
        self.assertRaises(TypeError, turn.step, "set", set)
        self.assertEqual(list(turn.steps), ["a"])


def pages(turn):
    found, before = [], ""
    while (page := turn.read_page("s", last=2, before=before)).entries:
        found.append(page.entries)
        before = page.start
    return found


def failure(status, code, executed="no"):
    return status, {"Ringside-Error": code, "Ringside-Executed": executed}, b"{}"


class PlayedApi(unittest.TestCase):
    """What the library sends. The API gives the `replies` in order, and then 204. A reply of None closes the connection."""

    def setUp(self):
        test, self.requests, self.replies, self.connections = self, [], [], []

        class Api(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def setup(self):
                super().setup()
                test.connections.append(self.connection)

            def do_GET(self):
                self.rfile.read(int(self.headers.get("Content-Length", 0)))
                test.requests.append((f"{self.command} {self.path}", self.headers))
                if (reply := test.replies.pop(0) if test.replies else (204, {}, b"")) is None:
                    self.close_connection = True
                    return
                status, headers, body = reply
                self.send_response(status)
                for name, text in (headers if "Transfer-Encoding" in headers else {"Content-Length": len(body), **headers}).items():
                    self.send_header(name, text)
                self.end_headers()
                self.wfile.write(body)

            do_POST = do_PUT = do_DELETE = do_GET

            def log_message(self, *_):
                pass

        self.enterContext(mock.patch.dict(os.environ, RINGSIDE_ADDR=f"http://{serve(self, Api)}"))
        self.middleware = ringside.WSGI(self.app, cache_bytes=25_000)

    def app(self, _, start_response):
        self.result = self.function(ringside.current())
        start_response("200 OK", [])
        return []

    def in_turn(self, function, *replies, **fields):
        """Returns the function's result. `self.calls` has the turn's API calls, and `self.headers` its response's headers."""
        self.function, self.replies, self.requests = function, list(replies), []
        environ = {f"HTTP_RINGSIDE_{name.upper()}": text for name, text in {"key": "k", "call_chain": "c", **fields}.items()}
        self.middleware(environ, lambda _, headers, __=None: setattr(self, "headers", dict(headers)))
        return self.result

    @property
    def calls(self):
        return [call for call, _ in self.requests]

    def test_common_changes_need_no_call(self):
        def change(turn):
            turn.items.put("a", 1)
            turn.send("b", "/", name="é", delay="30s", every="100ms", timeout="10m")
            turn.append("s", 1, ttl="7d", retention="1MiB")

        self.in_turn(change)
        self.assertEqual((self.calls, len(json.loads(self.headers["Ringside-Effects"]))), ([], 3))

    def test_changes_to_items_are_sent_in_one_call_and_only_if_necessary(self):
        self.in_turn(lambda turn: (turn.items.put("a", 1), turn.items.get("b")), (200, {}, b'{"items":[]}'))
        self.assertEqual((self.calls, self.headers), (["GET /v1/items/k?name=b"], {"Ringside-Effects": '[{"put":"a","json":1}]'}))
        self.in_turn(lambda turn: (put_all(dict.fromkeys("abc", "x" * 20_000))(turn), turn.close("s")))
        self.assertEqual((self.calls, self.headers), (["POST /v1/items/k"], {"Ringside-Effects": '[{"close":"s"}]'}))

    def test_a_caught_error_cannot_lose_a_change(self):
        def catch(*uses):
            def change(turn):
                with contextlib.suppress(ringside.Error, OSError):
                    for use in uses:
                        use(turn)
            return change

        def schedule(turn):
            turn.send("b", "/", cron="0 2 * * *")

        self.in_turn(catch(put_all({"a": 1}), lambda turn: turn.items.get("a")), failure(503, "overloaded"))
        self.assertEqual(self.headers, {"Ringside-Effects": '[{"put":"a","json":1}]'})
        self.assertRaises(ringside.Error, self.in_turn, catch(lambda turn: turn.close("s"), schedule), failure(409, "stream_conflict"))
        self.assertRaises(OSError, self.in_turn, catch(schedule), None)
        self.assertRaises(ringside.Error, self.in_turn, catch(schedule), failure(504, "timeout", "maybe"))

    def test_an_option_cannot_add_a_header(self):
        self.assertRaisesRegex(ValueError, "line break", self.in_turn, lambda turn: turn.send("b", "/", cron="* * * * *\r\nRingside-Key: x"))
        self.assertEqual(self.calls, [])

    def test_a_call_is_retried_only_if_that_is_safe(self):
        maybe = failure(502, "app_error", "maybe")
        for options, reply, attempts in (({}, failure(503, "app_down"), 2), ({}, maybe, 1), ({}, None, 1), ({"method": "PUT"}, maybe, 1),
                                         ({"method": "GET"}, maybe, 2), ({"method": "GET"}, None, 2), ({"method": "GET"}, (503, {}, b""), 1),
                                         ({}, failure(504, "deadlock"), 1), ({}, (429, {**failure(429, "key_queue_full")[1], "Retry-After": "60"}, b""), 1),
                                         ({"idempotency_key": "given"}, None, 2), ({"idempotency_key": True}, maybe, 2)):
            with self.subTest(options=options, reply=reply):
                with contextlib.nullcontext() if attempts == 2 else self.assertRaises((ringside.Error, OSError)):
                    self.in_turn(lambda turn: turn.call("b", "/p", **options), reply)
                self.assertEqual(len(self.calls), attempts)
                (sent,) = {headers["Idempotency-Key"] for _, headers in self.requests}
                self.assertEqual(sent is not None, "idempotency_key" in options)

    def test_a_step_does_not_run_if_its_record_cannot_be_read_and_recording_is_retried(self):
        self.assertRaises(ringside.Error, self.in_turn, lambda turn: turn.step("a", self.fail), failure(500, "internal"), message_id="m")
        self.in_turn(lambda turn: turn.step("a/é", len), failure(404, "not_found"), None, message_id="m")
        self.assertEqual(self.calls, [f"{method} /v1/steps/k/m/a%2F%C3%A9" for method in ("GET", "PUT", "PUT")])

    def test_a_response_can_be_chunked_and_a_truncated_one_raises(self):
        def call(turn):
            return turn.call("b", "/")

        self.assertEqual(self.in_turn(call, (200, {"Transfer-Encoding": "chunked"}, b"2;x=y\r\n[1\r\nA\r\n,2,3,4,56]\r\n0\r\nA: b\r\n\r\n")), [1, 2, 3, 4, 56])
        self.assertRaises(OSError, self.in_turn, call, (200, {"Content-Length": "3", "Connection": "close"}, b"12"))

    def test_an_interim_response_is_skipped_and_a_malformed_one_raises_although_the_connection_stays_open(self):
        def call(turn):
            return turn.call("b", "/")

        chunked = {"Transfer-Encoding": "chunked"}
        self.assertEqual(self.in_turn(call, (102, {}, b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n7")), 7)
        for reply in ((101, {}, b""), (200, {"Content-Length": "-1"}, b""), (200, chunked, b"z\r\n"), (200, chunked, b"1\r\n12\r\n0\r\n\r\n"),
                      (200, chunked, b"0" * MIB)):
            self.assertRaises(ConnectionError, self.in_turn, call, reply)

    def test_async_calls_work_after_a_fork(self):
        def call():
            self.in_turn(lambda turn: asyncio.run(asyncio.wait_for(turn.call_async("b", "/"), WAIT_SECONDS)))

        call()
        if (child := os.fork()) == 0:
            try:
                call()
                os._exit(0)
            finally:
                os._exit(1)
        self.assertEqual(os.waitpid(child, 0)[1], 0)

    def test_a_connection_is_reused_until_it_is_closed_but_not_after_a_fork(self):
        def call():
            self.in_turn(lambda turn: turn.call("b", "/"))

        call()
        call()
        self.assertEqual(len(self.connections), 1)
        self.connections[0].shutdown(2)
        call()
        self.assertEqual(len(self.connections), 2)
        if (child := os.fork()) == 0:
            try:
                call()
            finally:
                os._exit(0)
        os.waitpid(child, 0)
        call()
        self.assertEqual(len(self.connections), 3)

    def test_a_rotated_token_is_used(self):
        with tempfile.NamedTemporaryFile("w") as file, mock.patch.dict(os.environ, RINGSIDE_API_TOKEN_FILE=file.name):
            for token in ("old", "rotated"):
                file.seek(0)
                print("app", token, file=file, flush=True)
                self.in_turn(lambda turn: turn.get("b"))
                self.assertEqual(self.requests[0][1]["Ringside-Token"], token)

    def test_large_values_are_cached_by_version_within_a_bound(self):
        def is_fetched(key, version, etag=None):
            reply = 200, {"ETag": f'"{etag or version}"'}, json.dumps([key * 10_000]).encode()
            self.assertEqual(self.in_turn(lambda turn: turn.value, reply, key=key, state_length="10004", state_version=version), [key * 10_000])
            return bool(self.calls)

        uses = [("a", "1"), ("a", "1"), ("a", "2"), ("b", "1"), ("a", "2"), ("c", "1"), ("a", "2"), ("b", "1"), ("d", "1", "2"), ("d", "1")]
        self.assertEqual([is_fetched(*use) for use in uses], [True, False, True, True, False, True, False, True, True, True])

    def test_asgi_fetches_a_large_value_once_and_not_in_the_event_loop(self):
        async def app(_, __, send):
            seen.append((len(self.calls), ringside.current().value))
            await send({"type": "http.response.start", "status": 200})

        seen, middleware, self.replies = [], ringside.ASGI(app), [(200, {"ETag": '"1"'}, b"[1]")]
        headers = [(b"ringside-key", b"k"), (b"ringside-state-length", b"5000"), (b"ringside-state-version", b"1")]
        for _ in range(2):
            asyncio.run(middleware({"type": "http", "headers": headers}, None, mock.AsyncMock()))
        self.assertEqual(seen, [(1, [1]), (1, [1])])


class Server(socketserver.ThreadingMixIn, WSGIServer):
    daemon_threads = True


class QuietHandler(WSGIRequestHandler):
    def log_message(self, *_):
        pass


class WithDaemon(ItemRules, SharedClusterTest):
    handlers = {}  # by path: a function of the turn and the request's body, which returns the status and the JSON of the response

    @classmethod
    def make_cluster(cls, cluster):
        def app(environ, start_response):
            body = environ["wsgi.input"].read(int(environ.get("CONTENT_LENGTH") or 0))
            status, response = cls.handlers.get(environ["PATH_INFO"], lambda *_: (200, None))(ringside.current(), body)
            start_response(f"{status} Done", [("Content-Type", "application/json")])
            return [b"" if response is None else json.dumps(response).encode()]

        server = cls.enterClassContext(make_server("127.0.0.1", 0, ringside.WSGI(app), Server, QuietHandler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        cls.addClassCleanup(server.shutdown)
        cls.ingress = free_port()
        cls.host = cluster.add("a", app_address=f"127.0.0.1:{server.server_port}", flags=[
            "--state-store", f"file:{cls.shared_folder}/state.db", "--workers", "1", "--listen-ingress", f"127.0.0.1:{cls.ingress}",
            "--routes", '[{match: /**, key: "{query:key}", socket: true}]'])
        cls.enterClassContext(mock.patch.dict(os.environ, RINGSIDE_ADDR=f"http://{cls.host.api_address}"))

    def setUp(self):
        super().setUp()
        self.key, self.other = (f"ж/{uuid.uuid4().hex} ?%" for _ in range(2))

    def handle(self, handler):
        """Returns a new path that the handler serves."""
        self.handlers[path := f"/{uuid.uuid4().hex}"] = handler
        return path

    def in_turn(self, function, key=None, status=200):
        def handler(turn, _):
            try:
                results.append(function(turn))
            except Exception as error:
                errors.append(error)
            return 500 if errors else status, None

        results, errors = [], []
        answer = self.host.get(route(key or self.key, self.handle(handler)), method="POST", timeout=WAIT_SECONDS)
        if errors:
            raise errors[0]
        self.assertEqual(answer.status, status, answer.body)
        return results[0]

    def test_changes_that_are_too_large_for_one_call_are_split(self):
        self.in_turn(put_all({"\1" * 1000 + str(number): 0 for number in range(4300)}))
        self.assertEqual(self.in_turn(lambda turn: turn.items.count()), 4300)

    def test_one_turn_sends_10000_jobs(self):
        self.in_turn(lambda turn: [turn.send("b", "/", number, delay="1h") for number in range(10_000)])
        erased = self.host.get(f"/v1/state/{quote(self.key, safe='')}?erase=true", method="POST", timeout=WAIT_SECONDS)
        self.assertEqual(erased.json(), {"messages": 10_000})

    def test_text_with_control_characters_is_still_text(self):
        changes = [{"put": "a", "text": "é\x1b"}, {"put": "b", "base64": "/w==", "type": "text/plain"}]
        self.assertEqual(self.host.get(f"/v1/items/{quote(self.key, safe='')}", method="POST", body=json.dumps(changes).encode()).status, 204)
        self.assertEqual(self.in_turn(lambda turn: turn.items.list()), [("a", "é\x1b"), ("b", b"\xff")])

    def test_a_call_to_the_own_key_sees_only_committed_items(self):
        def change(turn):
            turn.items.put("sent", 1)
            turn.items.count()
            turn.items.put("buffered", 1)
            return turn.call(turn.key, self.handle(callee)), turn.items.names()

        def callee(turn, _):
            names = turn.items.names()
            turn.items.put("nested", 1)
            return 200, names

        self.in_turn(put_all({"old": 1}))
        self.assertEqual(self.in_turn(change), (["old"], ["buffered", "nested", "old", "sent"]))

    def jobs(self):
        return self.host.get(f"/v1/messages?key={quote(self.key, safe='')}").json()["messages"]

    def connect(self, on_open=lambda turn: None):
        """Returns a socket of the test's key, and its id."""
        def handler(turn, _):
            if turn.event == "open":
                ids.append(turn.socket)
                on_open(turn)
            return 200, None

        ids = []
        client = self.enterContext(WebSocket(self.ingress, "unused", f"{self.handle(handler)}?key={quote(self.key, safe='')}"))
        return client, ids[0]

    def test_a_failed_turn_stores_no_item_even_after_reading_it(self):
        self.in_turn(lambda turn: (turn.items.put("sent", 1), turn.items.get("sent"), turn.items.put("buffered", 1)), status=500)
        self.assertEqual(self.in_turn(lambda turn: turn.items.names()), [])

    def test_another_key_is_read_without_its_turn(self):
        def fill(turn):
            turn.value = [1]
            turn.items.put("a", 2)

        self.in_turn(fill, self.other)
        self.host.get(f"/v1/items/{quote(self.other, safe='')}/b", method="PUT", headers={"Content-Type": "text/plain"}, body="é".encode())
        with ThreadPoolExecutor() as pool:
            read = lambda turn: (turn.get(self.other), turn.get("missing"), turn.items_of(self.other).list())  # noqa: E731
            seen = self.in_turn(lambda _: pool.submit(self.in_turn, read).result(), self.other)
        self.assertEqual(seen, ([1], None, [("a", 2), ("b", "é")]))

    def test_a_call_returns_json_or_raises_and_can_come_back_to_its_key(self):
        echo = self.handle(lambda turn, body: (200, [turn.key, json.loads(body)]))
        back = self.handle(lambda turn, body: (200, turn.call(self.key, echo, json.loads(body))))
        self.assertEqual(self.in_turn(lambda turn: turn.call(self.other, back, {"é": 1}, timeout="5s")), [self.key, {"é": 1}])
        self.assertIsNone(self.in_turn(lambda turn: asyncio.run(turn.call_async(self.other, "/empty", method="GET"))))
        for path, options, expected in ((self.handle(lambda *_: (402, {"owed": 5})), {}, (402, "", 5)), (echo, {"timeout": "soon"}, (400, "bad_request", None))):
            with self.assertRaises(ringside.Error) as raised:
                self.in_turn(lambda turn: turn.call(self.other, path, **options))
            self.assertEqual((raised.exception.status, raised.exception.code, raised.exception.body.get("owed")), expected)

    def test_a_call_with_the_same_idempotency_key_runs_once_across_turns(self):
        def count(turn, _):
            turn.value = (turn.value or 0) + 1
            return 200, turn.value

        path = self.handle(count)
        self.assertEqual([self.in_turn(lambda turn: turn.call(self.other, path, idempotency_key=given)) for given in ("a", "a", True, True)], [1, 1, 2, 3])

    def test_a_handler_can_refuse_a_schedule_that_its_user_mistyped(self):
        def schedule(turn):
            turn.value = "kept"
            turn.send("b", "/replaced", name="tea", delay="1h")
            for options in ({"cron": "every monday"}, {"cron": "0 2 * * * Europe/Atlantis"}, {"delay": "tomorrow"}, {"delay": "2040-13-01T00:00:00Z"},
                            {"delay": "99999d"}, {"every": "99ms"}, {"timeout": "1ms"}, {"name": "alarm"}, {"name": "é" * 129}):
                with self.assertRaises(ringside.Error, msg=options) as raised:
                    turn.send("b", "/due", **options)
                self.assertEqual(raised.exception.status, 400, options)
            for options in ({"ttl": "a week"}, {"expires_at": "noon"}, {"retention": "100"}):
                self.assertRaises(ringside.Error, turn.append, "s", "refused", **options)
            self.assertRaisesRegex(ValueError, "limit is 123", turn.disconnect_all, 1000, "é" * 62)
            for code in (999, 1004, 1006, 1015, 2999, 5000, "1000"):
                self.assertRaisesRegex(ValueError, "close code", turn.disconnect, "1", code)
            for code in (1000, 1003, 1007, 1014, 3000, 4999):
                turn.disconnect_all(code, "x" * 123)
            for field in ("ttl", "alarm", "socket_ttl"):
                self.assertRaisesRegex(ValueError, f"{field} must be a duration", setattr, turn, field, "soon")
            turn.send("b", "/due", name="tea", cron="0 2 29 2 * Europe/Berlin")
            turn.append("s", "kept", ttl="36500d", retention="999MiB")
            turn.send("c", "/far", delay="36500d", every="100ms", timeout="36500d")

        self.in_turn(schedule, status=500)
        self.assertEqual(self.jobs(), [])
        self.in_turn(schedule, status=422)
        self.assertCountEqual([job["path"] for job in self.jobs()], ["/due", "/far"])
        self.assertEqual(self.in_turn(lambda turn: (turn.value, turn.read("s"))), ("kept", ["kept"]))

    def test_an_unchanged_large_value_is_not_fetched_for_each_request(self):
        history = ["x" * 1000] * 500
        with mock.patch.object(ringside._api, "call", wraps=ringside._api.call) as call:
            self.in_turn(lambda turn: setattr(turn, "value", history))
            call.reset_mock()
            self.in_turn(lambda turn: turn.broadcast("ann is typing"))
            self.assertEqual(call.call_count, 0)
            self.assertTrue(all(self.in_turn(lambda turn: turn.value == history) for _ in range(3)))
            self.assertEqual(call.call_count, 1)

    def test_a_cached_value_can_be_changed_shrunk_and_deleted(self):
        def replace(turn):
            turn.value = value
            turn.ttl = "1h" if value else ""

        for value in (["y" * 5000], ["smäll"], None):
            self.in_turn(lambda turn: setattr(turn, "value", ["x" * 5000]))
            self.in_turn(lambda turn: turn.value)
            self.in_turn(lambda turn: turn.value.append("lost"), status=500)
            self.assertEqual(self.in_turn(lambda turn: turn.value), ["x" * 5000])
            self.in_turn(replace)
            self.assertEqual(self.in_turn(lambda turn: turn.value), value)
            rows = self.host.get(f"/v1/state?prefix={quote(self.key)}").json()["keys"]
            self.assertEqual(any("expires" in row for row in rows), bool(value))

    def test_live_output_arrives_during_the_turn_of_any_key(self):
        def speak(turn):
            turn.broadcast_live("skipped", key=self.key, except_=socket)
            turn.broadcast_live("token", key=self.key)
            turn.emit_live("0" * 32, "gone", key=self.key)
            turn.emit_live(socket, [1], key=self.key)
            return client.next(), client.next()

        client, socket = self.connect()
        for key in (self.other, self.key):
            self.assertEqual(self.in_turn(speak, key, status=500), ((1, b"token"), (1, b"[1]")))

    def test_live_output_stops_when_its_turn_has_ended(self):
        ended = self.in_turn(lambda turn: turn)
        self.assertRaises(ringside.TurnAborted, ended.broadcast_live, "late", key=self.other)
        self.assertRaises(ringside.TurnAborted, ended.emit_live, "0" * 32, "late")

    def test_a_request_without_a_turn_can_read_items_and_send_live_output_but_has_no_effects(self):
        def handler(turn, _):
            self.assertRaisesRegex(RuntimeError, "without a turn", turn.items.put, "b", 1)
            self.assertRaisesRegex(RuntimeError, "without a turn", turn.send, "b", "/", cron="0 2 * * *")
            turn.broadcast_live("hello")
            return 200, turn.items.names()

        self.in_turn(put_all({"a": 1}))
        answer = self.host.get(route(self.key, self.handle(handler)), headers={"Accept": "text/event-stream"}, timeout=WAIT_SECONDS)
        self.assertEqual((answer.json(), self.jobs()), (["a"], []))

    def test_a_stream_is_paged_backwards_and_followed_from_a_position(self):
        self.assertEqual(self.in_turn(pages), [])
        self.in_turn(lambda turn: turn.append("s", [1, 2, 3, 4, 5]))
        self.assertEqual(self.in_turn(pages), [[4, 5], [2, 3], [1]])
        positions = [{}, {"last": 1}, {"offset": self.in_turn(lambda turn: turn.read_page("s", last=3).start)}, {"offset": "now"}, {"last": 0}]
        clients = [self.connect(lambda turn: turn.follow("s", **position))[0] for position in positions]
        self.in_turn(lambda turn: turn.append("s", 6))
        self.assertEqual([client.next()[1] for client in clients], [b"1", b"5", b"3", b"6", b"6"])

    def test_a_retried_job_replays_its_async_step(self):
        async def charge(idempotency_key):
            charges.append(idempotency_key)
            return {"id": 2 ** 64}

        def job(turn, _):
            turn.value = asyncio.run(turn.step_async("chärge/1", charge))
            return 503 if turn.attempt == 1 else 200, None

        charges = []
        self.in_turn(lambda turn: turn.send(self.other, self.handle(job)))
        wait_until(lambda: not self.jobs(), WAIT_SECONDS, "the job is done")
        self.assertEqual((len(charges), self.in_turn(lambda turn: turn.get(self.other))), (1, {"id": 2 ** 64}))
