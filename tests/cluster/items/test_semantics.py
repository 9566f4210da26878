"""The semantics of items, as one suite for every store: the file, PostgreSQL with two collations, and Citus
(RINGSIDE_TEST_STORE=citus). RINGSIDE_SEED chooses other changes for the comparison with a dict."""
import base64
import concurrent.futures
import json
import os
import random
import threading

import pytest

from items.item_case import (COMMIT_DELETES, MIB, TURN_CHANGES, Items, ItemSteps, OpenTurn, content_of, delete_range, erase, not_on_citus,
                             numbered, put)
from keyed import WAIT_SECONDS, state
from keys.test_shared_turns import at_once
from senders import CRASH, SharedMembers, SharedMembersOnServer, call, outcome, respond
from support import metric, route

pytestmark = pytest.mark.keyed
# In the order of their UTF-8 bytes. A language's collation would interleave the cases, and UTF-16 would put the emoji before U+FF5E.
NAMES = ["\x01", " ", "%", "+", "10", "9", "A", "B", "Z", "\\x41", "_", "a", "a b", "a%", "a'", "a-b", "a/b", "a/c", "a?b#c&d=e", "a_", "ab",
         "b", "e\u0301", "z", "\x7f", "ä", "é", "\uff5e", "\U0001f600", "\U0010ffff", "\U0010ffffa"]


def select(names, prefix="", start="", end=None, after=None, reverse=False):
    """The model of a range read. Python orders strings by code point, which is the order of their UTF-8 bytes."""
    return sorted((name for name in names if name.startswith(prefix) and name >= start and (end is None or name < end)
                   and (after is None or (name < after if reverse else name > after))), reverse=reverse)


class Reads(ItemSteps):
    def test_an_item_keeps_its_bytes_and_its_type_until_it_is_replaced_or_deleted(self):
        items, data = self.new_items(), bytes(range(256))
        self.assertEqual(items.one("PUT", "a/b", data, Content_Type="image/png").status, 204)
        for host in self.a, self.b:
            got, head = (Items(host, items.key).one(method, "a/b") for method in ("GET", "HEAD"))
            self.assertEqual((got.body, got["Content-Type"], head.body, head["Content-Length"]), (data, "image/png", b"", "256"))
        self.assertEqual(items.one("PUT", "a/b", b"").status, 204)
        got = items.one("GET", "a/b")
        self.assertEqual((got.status, got.body, got["Content-Type"]), (200, b"", "application/octet-stream"))
        self.assertEqual([items.one("DELETE", "a/b").status for _ in range(2)], [204, 204])
        self.assert_refused(items.one("GET", "a/b"), 404, "not_found", "a/b")

    def test_an_entry_has_json_text_or_base64_according_to_its_type_and_content(self):
        items, big = self.new_items(), 123456789012345678901234567890
        self.assertEqual(self.turn(items.key, respond(
            {"put": "1", "json": {"n": big}}, {"put": "2", "text": "ü", "type": "text/csv"}, {"put": "3", "base64": "AP8="},
            {"put": "4", "text": "{", "type": "application/json"}, {"put": "5", "base64": "/w==", "type": "text/plain"})).status, 200)
        self.assertEqual(items.read(), {"next": None, "items": [
            {"name": "1", "type": "application/json", "json": {"n": big}}, {"name": "2", "type": "text/csv", "text": "ü"},
            {"name": "3", "type": "application/octet-stream", "base64": "AP8="}, {"name": "4", "type": "application/json", "base64": "ew=="},
            {"name": "5", "type": "text/plain", "base64": "/w=="}]})
        self.assertEqual(items.read(prefix="2", names_only=True)["items"], [{"name": "2", "type": "text/csv", "bytes": 2}])

    def test_names_are_ordered_by_their_bytes(self):
        items = self.new_items()
        items.change(*(put(name, name) for name in reversed(NAMES)))
        for limit in 1, 1000:  # with one item on a page, the database's order decides
            self.assertEqual((items.names(limit=limit), items.names(limit=limit, reverse=True)), (NAMES, NAMES[::-1]))
        self.assertEqual([items.get(name).decode() for name in NAMES], NAMES)

    def test_reads_counts_and_deletions_select_the_same_ranges(self):
        for bounds in ({"prefix": ""}, {"prefix": "a"}, {"prefix": "a%"}, {"prefix": "a_"}, {"prefix": "\U0010ffff"}, {"prefix": "none"},
                       {"start": "Z"}, {"end": "a"}, {"start": "B", "end": "b"}, {"start": "a", "end": "a"},
                       {"prefix": "a", "start": "a-", "end": "a/c"}, {"prefix": "a", "start": "b"}):
            with self.subTest(bounds):
                items, selected = self.new_items(NAMES), select(NAMES, **bounds)
                self.assertEqual((items.names(**bounds), items.names(reverse=True, **bounds), items.count(**bounds)),
                                 (selected, selected[::-1], len(selected)))
                self.assertEqual(items.all("DELETE", **bounds).status, 204)
                self.assertEqual(items.names(), [name for name in NAMES if name not in selected])

    def test_keys_that_share_a_prefix_do_not_share_items(self):
        keys = [(base := self.key()), base + "/a", base + "/'ü %"]
        for key in keys:
            Items(self.a, key).change(put("a/b", key), put("b", key))
        Items(self.a, base).change(delete_range(prefix=""))
        self.assertEqual([Items(self.b, key).contents() for key in keys], [{}, *({"a/b": key, "b": key} for key in keys[1:])])

    def test_pages_have_the_limit_in_both_directions_and_the_last_one_has_no_next(self):
        items = self.new_items(names := numbered(250))
        for query, sizes in ({}, [100, 100, 50]), ({"limit": 125}, [125, 125]), ({"limit": 249}, [249, 1]), ({"limit": 1000}, [250]):
            for direction, expected in ({}, names), ({"reverse": True}, names[::-1]):
                pages = items.pages(**query, **direction)
                self.assertEqual(([len(page) for page in pages], [entry["name"] for page in pages for entry in page]), (sizes, expected))
        self.assertEqual((items.names(after=names[247]), items.names(after=names[2], reverse=True)), (names[248:], names[1::-1]))

    def test_paging_continues_after_an_item_that_has_been_deleted(self):
        items = self.new_items("abcd")
        link = items.read(limit=2)["next"]
        items.change({"delete": "b"}, put("a1"), put("b1"))
        self.assertEqual([entry["name"] for entry in call(self.b, "GET", link).json()["items"]], ["b1", "c"])

    def test_large_items_cut_a_page_short_and_limit_a_read_by_name(self):
        items = self.new_items()
        expected = {name: name[-1] * (MIB if number % 2 else 1) for number, name in enumerate(numbered(34))}
        large = list(expected)[1::2]
        for half in list(expected)[:17], list(expected)[17:]:
            items.change(*(put(name, expected[name]) for name in half))
        for direction in {}, {"reverse": True}:
            pages = items.pages(**direction)
            self.assertTrue([(entry["name"], entry["text"]) for page in pages for entry in page] == sorted(expected.items(), **direction))
            self.assertEqual([sum(len(entry["text"]) for entry in page) // MIB for page in pages], [4, 4, 4, 4, 1])
        self.assertEqual([len(page) for page in items.pages(names_only=True)], [34])
        self.assertEqual([len(entry["text"]) for entry in items.read(name=large[:16])["items"]], [MIB] * 16)
        self.assert_refused(items.all(name=large), 400, "bad_request", "16MiB")

    def test_a_read_by_name_returns_the_existing_items_once_and_in_order(self):
        items = self.new_items(NAMES + (hundred := numbered(100)))
        self.assertEqual([entry["name"] for entry in items.read(name=["missing", *reversed(NAMES), "a"])["items"]], NAMES)
        self.assertEqual([entry["name"] for entry in items.read(name=hundred)["items"]], hundred)
        self.assertEqual(items.read(name=["missing"]), {"items": []})
        self.assert_refused(items.all(name=[*hundred, "a"]), 400, "bad_request", "100")

    def test_a_count_is_exact_beyond_the_rows_of_one_statement(self):
        items = self.new_items(names := numbered(8001))
        self.assertEqual([items.count(), items.count(start=names[1]), items.count(end=names[4000]), self.new_items().count()], [8001, 8000, 4000, 0])

    def test_the_metrics_count_changes_and_reads(self):
        def totals():
            return [sum(metric(host, f"ringside_item_{what}_total") for host in (self.a, self.b)) for what in ("changes", "reads")]

        changes, reads = totals()
        items = self.new_items("ab")
        self.turn(items.key, respond({"delete": "a"}))
        self.assertEqual(items.names(), ["b"])
        self.assertEqual(totals(), [changes + 3, reads + 1])


class Turns(ItemSteps):
    def test_a_turn_sees_its_own_calls_and_others_see_them_after_the_commit(self):
        items = self.new_items(["a", "b/1", "b/2", "c"], "old")
        before, turn = items.contents(), OpenTurn(self, items.key)
        turn.items.change(delete_range(prefix="b/"), put("b/2", "new"), put("d", "new"))
        self.assertEqual([turn.items.one("DELETE", "a").status, turn.items.one("PUT", "e", b"new", Content_Type="text/plain").status], [202] * 2)
        own = {"b/2": "new", "c": "old", "d": "new", "e": "new"}
        self.assertEqual((turn.items.contents(limit=1), turn.items.names(reverse=True, limit=2), turn.items.count(), turn.items.get("a")),
                         (own, list(own)[::-1], 4, None))
        self.assertEqual([content_of(entry) for entry in turn.items.read(name=["a", "b/1", "c", "d"])["items"]], ["old", "new"])
        self.assertEqual([Items(host, items.key).contents() for host in (self.a, self.b)], [before] * 2)
        self.assertEqual(turn.end(put("d", "effect")).status, 200)
        self.assertEqual([Items(host, items.key).contents() for host in (self.a, self.b)], [own | {"d": "effect"}] * 2)

    def test_effects_apply_in_their_order(self):
        items = self.new_items(["a0"])
        self.turn(items.key, respond(put("a1"), delete_range(prefix="a"), put("a2", "1"), put("a2", "2"), put("b"), {"delete": "b"},
                                     {"delete": "c"}, put("c")))
        self.assertEqual(items.contents(), {"a2": "2", "c": "x"})

    def test_a_turn_sees_the_changes_of_earlier_turns_whose_commits_are_in_flight(self):
        items = self.new_items(["a", "b/1", "b/2"], "old")
        before, first = items.contents(), OpenTurn(self, items.key)
        with self.locked(items.key):
            first.respond(delete_range(prefix="b/"), put("c", "first"), Ringside_State="1")
            second = OpenTurn(self, items.key)
            self.assertEqual((second.request.value, second.items.contents()), ("1", {"a": "old", "c": "first"}))
            second.respond({"delete": "a"}, put("b/2", "second"), Ringside_State="2")
            third = OpenTurn(self, items.key)
            self.assertEqual((third.request.value, third.items.contents()), ("2", after := {"b/2": "second", "c": "first"}))
            self.assertEqual((first.response.done(), items.contents()), (False, before))
        self.assertEqual([turn.response.result(WAIT_SECONDS).status for turn in (first, second)], [200, 200])
        self.assertEqual(third.items.contents(), after)  # the store has caught up, which is no conflict
        self.assertEqual((third.end(put("d")).status, items.contents()), (200, after | {"d": "x"}))

    def test_the_turns_of_a_hot_key_see_a_value_and_items_from_the_same_moment(self):
        def add(request):
            number = int(request.value or 0)
            self.assertEqual(Items(request.host, request.key, request.chain).names(), numbered(number)[-3:])
            names = numbered(number + 1)
            return respond(put(names[-1]), delete_range(end=names[-3:][0]), Ringside_State=number + 1)(request)

        key = self.key(handler=add)
        statuses = at_once(lambda host: [call(host, "POST", route(key)).status for _ in range(15)], [self.a, self.b] * 4)
        self.assertEqual((statuses, Items(self.a, key).names()), ([[200] * 15] * 8, numbered(120)[-3:]))

    def test_a_turn_sees_the_changes_of_a_request_that_it_makes_to_its_own_key(self):
        items = self.new_items(["a"])
        turn = OpenTurn(self, items.key)
        self.assertEqual(turn.items.names(), ["a"])
        self.apps.handlers[items.key] = respond(put("nested"))
        self.assertEqual(call(turn.request.host, "POST", route(items.key), **turn.request.chain).status, 200)
        self.assertEqual((turn.items.names(), turn.end(put("outer")).status, items.names()), (["a", "nested"], 200, ["a", "nested", "outer"]))

    def test_a_response_waits_until_the_nested_change_that_its_turn_has_read_is_stored(self):
        items = self.new_items(["a"])
        turn = OpenTurn(self, items.key)
        self.apps.handlers[items.key] = respond(put("nested"))
        with self.locked(items.key):
            nested = self.in_background(lambda: call(turn.request.host, "POST", route(items.key), **turn.request.chain))
            self.wait(lambda: turn.items.get("nested"), "the turn sees the change")
            turn.respond()
            following = OpenTurn(self, items.key)
            self.assertEqual((items.names(), turn.response.done()), (["a"], False))
        self.assertEqual([each.result(WAIT_SECONDS).status for each in (nested, turn.response)] + [following.end().status], [200] * 3)

    def test_a_turn_that_erases_its_key_sees_no_items_and_cannot_put_any(self):
        for effects, expected in ([], (200, None)), ([put("new")], (409, "state_changed")):
            items = self.new_items(["a"])
            turn = OpenTurn(self, items.key)
            self.assertEqual(turn.items.names(), ["a"])
            self.assertLess(call(turn.request.host, "POST", f"/v1/state/{items.key}?erase=true", **turn.request.chain).status, 300)
            self.assertEqual((turn.items.names(), outcome(turn.end(*effects)), self.rows(items.key)), ([], expected, (0, 0)))

    def test_a_retry_with_an_idempotency_key_does_not_undo_a_later_change(self):
        items = self.new_items()
        self.assertEqual(items.one("PUT", "a", b"first", Idempotency_Key="one").status, 204)
        items.change(put("a", "later"))
        self.assertEqual((items.one("PUT", "a", b"first", Idempotency_Key="one").status,
                          items.one("PUT", "a", b"other", Idempotency_Key="one")["Ringside-Error"], items.get("a")),
                         (204, "idempotency_mismatch", b"later"))

    def test_a_turn_that_fails_or_crashes_stores_nothing(self):
        for ending, status in (respond(put("effect"), status=500), 500), (lambda _: CRASH, 502):
            items = self.new_items(["kept"])

            def handler(request):
                Items(request.host, request.key, request.chain).change(delete_range(prefix=""), put("call"))
                return ending(request)

            self.assertEqual(self.turn(items.key, handler).status, status)
            turn = OpenTurn(self, items.key)
            self.assertEqual((turn.items.names(), turn.end(put("later")).status, items.names()), (["kept"], 200, ["kept", "later"]))

    def test_a_change_from_outside_waits_for_the_turn(self):
        for host in self.a, self.b:
            items = self.new_items(["a"], "old")
            turn = OpenTurn(self, items.key)
            outside = self.in_background(Items(host, items.key).change, put("a", "outside"))
            self.assertRaises(concurrent.futures.TimeoutError, outside.result, 0.25)  # a time in which nothing may happen
            self.assertEqual((turn.items.get("a"), items.get("a"), outside.done()), (b"old", b"old", False))
            self.assertEqual(turn.end(put("a", "turn"), put("b")).status, 200)
            outside.result(WAIT_SECONDS)
            self.assertEqual(items.contents(), {"a": "outside", "b": "x"})

    def test_a_turn_can_read_the_items_of_another_key_but_not_change_them(self):
        for owner in self.a, self.b:
            Items(self.a, other := self.key(owner)).fill(["a"])
            turn = OpenTurn(self, self.key(self.a))
            turn.items.change(put("own"))
            foreign = Items(self.a, other, turn.request.chain)
            self.assert_refused(foreign.one("PUT", "b", b"x"), 409, "conflict", "its own key")
            self.assertEqual((foreign.names(), turn.end().status, Items(self.a, other).names()), (["a"], 200, ["a"]))

    def test_concurrent_gets_that_write_lose_no_update(self):
        meeting, runs = threading.Barrier(4, timeout=WAIT_SECONDS), []

        def add(request):
            number = int(Items(request.host, request.key, request.chain).get("n") or 0) + 1
            runs.append(request.path)
            if runs.count(request.path) == 1:
                meeting.wait()  # so that all have read the same number
            return respond(put("n", str(number)), body=b"%d" % number)(request)

        for existing in [], ["other"]:  # a key without items takes a shortcut
            runs.clear()
            Items(self.a, key := self.key(handler=add)).fill(existing)
            answers = at_once(lambda number: call(self.a, "GET", route(key, f"/{number}")), range(4))
            self.assertEqual((sorted(answer.body for answer in answers), Items(self.a, key).get("n")), ([b"1", b"2", b"3", b"4"], b"4"))

    def test_a_get_cannot_read_what_a_concurrent_get_has_written_and_runs_again(self):
        items = self.new_items(["a"], "old")
        reader, writer = (OpenTurn(self, items.key, "GET") for _ in range(2))
        self.assertEqual(writer.end(put("a", "new"), Ringside_State="new").status, 200)
        self.assert_refused(reader.items.one("GET", "a"), 409, "state_changed")
        self.apps.handlers[items.key] = lambda request: (200, {}, request.value.encode() + Items(request.host, request.key, request.chain).get("a"))
        self.assertEqual(reader.end(status=500).body, b"newnew")

    def test_a_turn_cannot_bring_back_items_that_were_erased_after_it_read_them(self):
        items = self.new_items(["a"], "secret")
        turn = OpenTurn(self, items.key)
        copy = turn.items.get("a").decode()
        self.assertEqual(erase(self.a, items.key).status, 204)
        self.assert_refused(turn.items.one("GET", "a"), 409, "state_changed")
        self.assertEqual((outcome(turn.end(put("b", copy))), self.rows(items.key)), ((409, "state_changed"), (0, 0)))


class Errors(ItemSteps):
    def test_a_bad_effect_is_named_and_nothing_of_its_turn_or_call_is_stored(self):
        for effect, *words in ((put(""), "empty"), (put("a\0b"), "a%00b", "NUL"), (put("long" + "é" * 511), "long", "1026", "1024"),
                               (put("\ud800"), "surrogate"), ({"delete": ""}, "empty"), (put("typed") | {"type": "t" * 257}, "typed", "256"),
                               ({"put": "a", "base64": "?"}, "base64"), (put("a") | {"json": 1}, "json"), (delete_range(), "prefix"),
                               (delete_range(start=""), "prefix"), (delete_range(end=""), "end"), (delete_range(start="b", end="a"), "start"),
                               (delete_range(after="a"), "after")):
            with self.subTest(effect):
                items = self.new_items(["kept"])
                effects = [{"delete": "kept"}, put("good"), effect]
                self.assert_refused(self.turn(items.key, respond(*effects, Ringside_State="v")), 502, "effect_refused", *words)
                self.assert_refused(items.all("POST", json.dumps(effects)), 400, "bad_request", *words)
                self.assertEqual((items.names(), self.value(items.key)), (["kept"], None))

    def test_the_largest_name_and_content_are_stored_and_one_more_byte_is_refused(self):
        items, chance = self.new_items(), random.Random(1)
        name, data = chance.randbytes(512).hex(), chance.randbytes(MIB)
        self.assert_refused(items.one("PUT", name + "x", b"x"), 400, "bad_request", name[:50], "1024")
        self.assert_refused(items.one("PUT", "photo", data + b"x"), 413, "body_too_large", "photo", "1MiB")
        batch = [put("good"), {"put": "photo", "base64": base64.b64encode(data + b"x").decode()}]
        self.assert_refused(items.all("POST", json.dumps(batch)), 413, "body_too_large", "photo", "1MiB")
        self.assertEqual(items.one("PUT", name, data).status, 204)
        self.assertTrue(items.contents() == {name: data})

    def test_content_that_a_reader_could_not_parse_or_decode_is_refused(self):
        items = self.new_items()
        for depth, status in (200, 204), (201, 400):
            nested = "[" * depth + '"]\\"["' + "]" * depth  # brackets in a string don't count
            self.assertEqual(items.one("PUT", "deep", nested, Content_Type="application/json").status, status)
        self.assert_refused(items.all("POST", f'[{{"put": "deeper", "json": {nested}}}]'), 400, "bad_request", "deeper", "200")
        self.assert_refused(items.one("PUT", "packed", b"x", Content_Encoding="gzip"), 400, "bad_request", "Content-Encoding")
        self.assertEqual(items.names(), ["deep"])

    def test_escaping_cannot_blow_up_a_page_or_its_link(self):
        items, stem = self.new_items(), "é" * 511
        items.change(put("binary", "\x01" * 1000), put("log", "\x1b[1m" + "t" * 100), put(stem + "a"), put(stem + "b"))
        self.assertEqual([sorted(entry) for entry in items.read(end="m")["items"]], [["base64", "name", "type"], ["name", "text", "type"]])
        self.assertEqual(items.names(prefix=stem, start=stem + " " + "é" * 512, end=stem + "é" * 512, limit=1), [stem + "a", stem + "b"])

    def test_a_key_and_a_name_are_limited_together(self):
        """Both are in one index entry. They are random, so that PostgreSQL can't compress it."""
        chance = random.Random(2)
        key, name = "".join(chance.choices("äöüéñß", k=300)), base64.urlsafe_b64encode(chance.randbytes(600)).decode()
        items = Items(self.a, key)
        self.assert_refused(items.one("PUT", name + "x", b"x"), 400, "bad_request", name[:50], "2600")
        self.assertEqual((items.one("PUT", name, b"x").status, items.names()), (204, [name]))

    def test_a_call_is_limited_to_10000_changes_and_16_mib(self):
        items = self.new_items()
        self.assert_refused(items.all("POST", json.dumps([put(name) for name in numbered(TURN_CHANGES + 1)])), 413, "body_too_large", "10000")
        self.assert_refused(items.all("POST", json.dumps([put(name, "x" * MIB) for name in numbered(16)])), 413, "body_too_large", "16MiB")
        self.assertEqual(items.count(), 0)

    def test_a_turn_is_limited_to_10000_changes_and_survives_a_refused_call(self):
        for effects, expected in ([put("more")], ((502, "effect_refused"), 0)), ([], ((200, None), 1)):
            items = self.new_items()
            turn = OpenTurn(self, items.key)
            turn.items.change(*[put("a")] * TURN_CHANGES)
            refused = turn.items.one("PUT", "more", b"x")
            self.assertEqual((refused["Ringside-Error"], b"10000" in refused.body), ("outbox_full", True), refused.body)
            self.assertEqual((outcome(turn.end(*effects)), items.count()), expected)

    def test_a_bad_call_says_what_is_wrong_and_changes_nothing(self):
        items = self.new_items(["a"])
        for method, rest, word in (("GET", "?limit=0", "1000"), ("GET", "?limit=1001", "1000"), ("GET", "?reverse=maybe", "maybe"),
                                   ("GET", "?prefx=a", "prefx"), ("GET", "?count=true&limit=1", "limit"), ("GET", "?name=a&prefix=a", "name"),
                                   ("GET", "?start=b&end=a", "start"), ("GET", "?prefix=%FF", "UTF-8"), ("GET", "/%FF", "UTF-8"),
                                   ("DELETE", "", "prefix"), ("DELETE", "?prefix", "prefix"),
                                   ("DELETE", "?start=", "prefix"), ("DELETE", "?prefix=a&limit=1", "limit"),
                                   ("DELETE", "/", "empty"), ("DELETE", "/a?b", "%3F"), ("POST", "", "JSON array")):
            with self.subTest(method, rest):
                self.assert_refused(call(self.a, method, items.path + rest), 400, "bad_request", word)
        self.assert_refused(items.one("DELETE", "a", If_Match='"1"'), 400, "bad_request", "If-Match")
        self.assert_refused(items.all("POST", json.dumps([{"delete": "a"}, {"send": "k"}])), 400, "bad_request", "send")
        self.assert_refused(items.all("PUT", b"[]"), 405, "method_not_allowed")
        self.assertEqual(items.names(), ["a"])


class Deletions(ItemSteps):
    def with_tombstone(self):
        """Returns the items a and z, which have 1,500 deleted rows between them."""
        items = self.new_items(["a", *numbered(COMMIT_DELETES + 1500), "z"], "old")
        items.change(delete_range(prefix="n"))
        self.assertEqual(self.rows(items.key), (1502, 1))
        return items

    def in_view(self, key):
        return sorted(self.sql(f"SELECT name FROM ringside_key_items WHERE key = '{key}'").splitlines())

    def test_a_commit_removes_a_small_range_without_a_tombstone(self):
        items = self.new_items(["a", *numbered(COMMIT_DELETES)])
        items.change(delete_range(prefix="n"))
        self.assertEqual(self.rows(items.key), (1, 0))

    def test_every_kind_of_read_skips_a_large_deleted_range_and_has_it_purged(self):
        for read, expected in ((lambda items: items.names(limit=1), ["a", "z"]), (lambda items: list(items.contents(reverse=True)), ["z", "a"]),
                               (Items.count, 2), (lambda items: items.get("n0002000"), None)):
            items = self.with_tombstone()
            self.assertEqual(read(Items(self.b, items.key)), expected)
            self.wait(lambda: self.rows(items.key) == (2, 0), "the range is purged")

    def test_items_that_are_put_into_a_deleted_range_outlive_its_purge(self):
        items = self.new_items(names := numbered(COMMIT_DELETES + 4500), "old")
        items.change(put(names[3000], "too early"), delete_range(prefix=""), put(names[10], "same"), put(names[2000], "same"))
        items.change(put(names[-1], "later"), put(names[2500] + "+", "later"))
        expected = {names[10]: "same", names[2000]: "same", names[2500] + "+": "later", names[-1]: "later"}
        self.assertEqual((self.rows(items.key), self.in_view(items.key)), ((4502, 1), list(expected)))
        self.assertEqual(items.contents(), expected)
        self.wait(lambda: self.rows(items.key) == (4, 0), "the range is purged")
        self.assertEqual(items.contents(), expected)

    def test_a_purge_during_a_turn_is_no_conflict(self):
        items = self.with_tombstone()
        turn = OpenTurn(self, items.key)
        self.assertEqual(turn.items.names(), ["a", "z"])
        self.wait(lambda: self.rows(items.key) == (2, 0), "the range is purged")
        self.assertEqual((turn.items.count(), turn.end(put("n")).status, items.names()), (2, 200, ["a", "n", "z"]))

    def test_an_erasure_responds_when_the_rows_are_gone_and_the_key_can_be_used_again(self):
        items, other = self.with_tombstone(), self.new_items(["a"])
        items.fill(numbered(5500, "m"))
        self.assertEqual((erase(self.b, items.key).status, self.rows(items.key)), (204, (0, 0)))
        items.fill(["new"])
        self.assertEqual((items.names(), other.names()), (["new"], ["a"]))

    def test_members_can_purge_a_range_together_while_items_are_put_into_it(self):
        items = self.new_items(names := numbered(20_000), "old")
        items.change(delete_range(prefix=""))
        kept = names[::-500]
        at_once(lambda work: work(), [Items(self.a, items.key).count, Items(self.b, items.key).count,
                                      lambda: [items.change(put(name, "new")) for name in kept]])
        self.wait(lambda: self.rows(items.key) == (len(kept), 0), "the range is purged")
        self.assertEqual(items.contents(), dict.fromkeys(kept, "new"))

    def test_items_outlive_the_deletion_and_the_expiry_of_the_value(self):
        deleted, expired = self.new_items(["a"]), self.new_items()
        state(self.a, deleted.key, "PUT", b"v")
        self.assertEqual(state(self.a, deleted.key, "DELETE").status, 204)
        self.assertEqual(self.turn(expired.key, respond(put("a"), Ringside_State="v", Ringside_State_TTL="1s")).status, 200)
        self.wait_value(expired.key, None)
        for items in deleted, expired:
            turn = OpenTurn(self, items.key)
            self.assertEqual((turn.items.names(), turn.end().status, items.names()), (["a"], 200, ["a"]))

    def test_a_key_is_listed_for_as_long_as_it_has_items(self):
        def listed():
            return [each["key"] for each in call(self.b, "GET", f"/v1/state?prefix={prefix}").json()["keys"]]

        prefix = self.key() + ":"
        keys = [prefix + name for name in ("deleted", "emptied", "erased", "kept")]
        for key in keys:
            Items(self.a, key).fill(["a"])
        self.assertEqual(listed(), keys)
        Items(self.a, keys[0]).change({"delete": "a"})
        Items(self.a, keys[1]).change(delete_range(prefix=""))
        erase(self.a, keys[2])
        self.assertEqual(listed(), keys[3:])

    def test_the_view_has_the_live_items_with_their_names_as_text(self):
        items, other = self.with_tombstone(), self.new_items(["n0002000"])
        items.change(put("ü\\x41", "four") | {"type": "text/csv"})
        self.assertEqual((self.in_view(items.key), self.in_view(other.key)), (["a", "z", "ü\\x41"], ["n0002000"]))
        self.assertEqual(self.sql(f"SELECT type, length(content) FROM ringside_key_items WHERE key = '{items.key}' AND name LIKE 'ü_x41'"), "text/csv|4")
        self.assertCountEqual(self.sql(f"SELECT key, count(*) FROM ringside_key_items WHERE key || '' IN ('{items.key}', '{other.key}') GROUP BY key")
                              .split(), [f"{items.key}|3", f"{other.key}|1"])  # a report that scans all keys


class Model(ItemSteps):
    def test_random_changes_and_reads_agree_with_a_dict(self):
        seed = int(os.environ.get("RINGSIDE_SEED", 1))
        print(f"RINGSIDE_SEED={seed}")
        chance, items, stored = random.Random(seed), self.new_items(), {}

        def word(least=1):
            if chance.random() < 0.3:  # within one of the large runs
                return f"{chance.choice('aB')}{chance.randrange(1500):07}"[:chance.randint(5, 8)]
            return "".join(chance.choices("aB/é\U0001f600", k=chance.randint(least, 3)))

        def bounds():
            start, end = sorted([word(), word()])
            return dict(chance.sample([("prefix", word(0)[:chance.randint(0, 2)]), ("start", start), ("end", end)], chance.randint(1, 3)))

        def changes(model, may_be_large):
            """Returns effects, and applies them to the model."""
            effects = []
            for kind in chance.choices(["put", "delete", "range", "run"], [10, 3, 2, may_be_large], k=chance.randint(1, 5)):
                if kind == "delete":
                    effects.append({"delete": (name := chance.choice([word(), *list(model)[-1:]]))})
                    model.pop(name, None)
                elif kind == "range":
                    effects.append(delete_range(**(chosen := bounds())))
                    for name in select(model, **chosen):
                        del model[name]
                else:
                    text = str(chance.random())
                    added = dict.fromkeys([word()] if kind == "put" else numbered(COMMIT_DELETES + 300, chance.choice("aB")), text)
                    effects += [put(name, text) for name in added]
                    model.update(added)
            return effects

        def compare(reader, model):
            chosen = bounds()
            self.assertEqual(reader.count(**chosen), len(select(model, **chosen)), chosen)
            query = bounds() | chance.choice([{}, {"after": word()}]) | chance.choice([{}, {"reverse": True}])
            names, limit = select(model, **query), chance.choice([1, 3, 1000])
            page = reader.read(limit=limit, **query)
            self.assertEqual(([(entry["name"], entry["text"]) for entry in page["items"]], page["next"] is not None),
                             ([(name, model[name]) for name in names[:limit]], len(names) > limit), (query, limit))
            wanted = [word(), *chance.sample(list(model), min(3, len(model)))]
            self.assertEqual({entry["name"]: entry["text"] for entry in reader.read(name=wanted)["items"]},
                             {name: model[name] for name in wanted if name in model})

        for _ in range(40):
            Items(chance.choice([self.a, self.b]), items.key).change(*changes(stored, True))
            turn, draft = OpenTurn(self, items.key), dict(stored)
            for _ in range(chance.randint(0, 2)):
                turn.items.change(*changes(draft, True))
                compare(turn.items, draft)
            status = chance.choice([200, 200, 500])
            self.assertEqual(turn.end(*changes(draft, False), status=status).status, status)
            stored = draft if status == 200 else stored
            compare(Items(chance.choice([self.a, self.b]), items.key), stored)
        self.assertEqual(list(items.contents().items()), sorted(stored.items()))


class Suite(Reads, Turns, Errors, Deletions, Model):
    pass


@not_on_citus
@pytest.mark.sanitized
class File(Suite, SharedMembers):
    pass


@not_on_citus
class PostgresWithEnglishCollation(Suite, SharedMembersOnServer):
    @classmethod
    def store(cls):
        store = super().store()
        cls.server.sql("DROP DATABASE postgres", database="template1")
        cls.server.sql("CREATE DATABASE postgres TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'en-US'", database="template1")
        assert cls.server.sql("SELECT 'a' < 'B'") == "t", "the database orders text by its bytes"
        return store


@pytest.mark.nightly
class Server(Suite, SharedMembersOnServer):
    """PostgreSQL with the C collation, or Citus."""
