"""Readers of streams: the last messages, pages, missing streams, other origins, and retention.

A stream with a retention of 1 MiB takes RINGSIDE_RETAINED_MB (20) of appends. `scripts/dev nightly retention` has 1,000.
"""
import contextlib
import http.client
import json
import os

import pytest

from followers import GONE, JSON, MIB, MISSING, Follower, StreamSteps, noise, path_of, stream
from senders import Hold, OwnMembers, SharedMembers, SharedMembersOnServer, call, outcome
from stores import store_of
from support import route, run

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
APPENDED, RECORD = int(os.environ.get("RINGSIDE_RETAINED_MB", 20)) * 1_000_000, 50_000


def position(offset):
    return int(offset.partition("-")[2], 16)


class Core(StreamSteps):
    """These cases run with a file and with PostgreSQL."""

    def pages_backwards(self, key, count, **options):
        """Returns the responses, newest first, up to and including the first empty one."""
        pages = [stream(self.a, key, query=f"?last={count}", **options)]
        while pages[-1].body not in (b"", b"[]"):
            before = pages[-1]["Stream-Start-Offset"]
            pages.append(stream(self.a, key, query=f"?last={count}&before={before}", **options))
            self.assertEqual((pages[-1].status, pages[-1]["Stream-Next-Offset"], pages[-1]["Stream-Up-To-Date"]), (200, before, None))
        return pages

    def test_pages_lead_back_to_the_first_message(self):
        """The stream is larger than the owner's cache, and 300 messages take several requests to the owner."""
        key, messages = self.key(self.b), [[number, ",\n" * number] for number in range(700)]
        self.create(key, Content_Type=JSON)
        for first in range(0, 700, 70):
            self.append(key, json.dumps(messages[first:first + 70]), Content_Type=JSON)
        for count in (33, 70, 300):
            self.assertEqual([page.json() for page in self.pages_backwards(key, count)],
                             [messages[max(0, end - count):end] for end in range(700, 0, -count)] + [[]])

    def test_a_read_begins_at_the_last_messages_and_has_pages(self):
        key, messages = self.key(self.b), [[number, ",\n" * number] for number in range(700)]
        self.create(key, Content_Type=JSON)
        for first in range(0, 700, 70):
            self.append(key, json.dumps(messages[first:first + 70], indent=1), Content_Type=JSON)
        for count in (0, 1, 71, 699, 700, 701):
            self.assertEqual(stream(self.a, key, query=f"?last={count}").json(), messages[max(0, 700 - count):])
        pages = [stream(self.a, key, query="?offset=now&last=100&limit=30")]
        while not pages[-1]["Stream-Up-To-Date"]:
            pages.append(stream(self.a, key, query=f"?offset={pages[-1]['Stream-Next-Offset']}&last=100&limit=30"))
        self.assertEqual([page.json() for page in pages], [messages[first:first + 30] for first in range(600, 700, 30)])

    def test_a_retention_bounds_the_store_while_readers_follow(self):
        def read(query):
            """Returns the bytes that it has checked. A reader that falls behind gets 410, or a broken response."""
            offset, checked = "-1", 0
            while True:
                with contextlib.suppress(http.client.IncompleteRead, ConnectionError):
                    page = stream(self.a, key, query=query.format(offset))
                    if outcome(page) == GONE and query.format(offset) != query.format("-1"):
                        offset = "-1"
                        continue
                    self.assertIn(page.status, (200, 204), page.body)
                    start = position(page["Stream-Next-Offset"]) - len(page.body)
                    self.assertTrue(offset == "-1" or "{}" not in query or start == position(offset))
                    self.assertTrue(page.body == data[start % period:][:len(page.body)], f"wrong bytes at {start}")
                    offset, checked = page["Stream-Next-Offset"], checked + len(page.body)
                    if page["Stream-Closed"]:
                        return checked

        key, period, stored = self.key(self.b), 3_000_002, []
        data = memoryview(noise(period) * 2)
        first = self.create(key, Ringside_Retention="1MiB")
        readers = [self.in_background(read, query) for query in ("?offset={}&live=long-poll", "?offset={}&limit=5000", "?last=900000")]
        self.addCleanup(self.close, key)
        for start in range(0, APPENDED, RECORD):
            self.append(key, bytes(data[start % period:][:RECORD]))
            if start % (APPENDED // 20) == 0:
                stored.append(int(self.sql(f"SELECT sum(length(bytes)) FROM ringside_chunks WHERE key = '{key}'")))
        self.close(key)
        checked = [reader.result() for reader in readers]
        print(f"\n{APPENDED:,} bytes appended, at most {max(stored):,} stored, {checked} read; {self.size_of_store():,} in all tables")
        self.assertTrue(MIB <= len(self.content(key)) <= MIB * 9 // 8 + RECORD)
        self.assertLess(max(stored), MIB * 5 // 4)
        self.assertEqual(self.content(key, first), GONE)


class CoreOnServer(Core, SharedMembersOnServer):
    def size_of_store(self):
        return int(self.sql("SELECT pg_database_size(current_database())"))


class Reads(Core, SharedMembers):
    def size_of_store(self):
        return sum(file.stat().st_size for file in self.shared_folder.glob("state.db*"))

    def test_a_data_event_and_its_control_event_arrive_in_one_chunk(self):
        """The fetch() of Node.js 26 returns one chunk per read, and the conformance suite 0.3.6 expects both events in it."""
        self.create(key := self.key(), b"hello")
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.a.api_port, timeout=60)) as connection:
            connection.request("GET", path_of(key) + "?offset=-1&live=sse")
            self.assertRegex(connection.getresponse().read1(), rb"(?s)event: data\n.*\n\nevent: control\n.*\n\n$")

    def test_other_streams_count_bytes_and_a_text_begins_with_a_whole_character(self):
        key = self.key()
        self.create(key, "aäb".encode())
        self.create(key, "aäb".encode(), name="raw", Content_Type="a/b")
        self.assertEqual([self.content(key, "-1&last=2"), self.content(key, "-1&last=2", name="raw"), self.content(key, "-1&limit=2")], [b"b", b"\xa4b", b"a"])
        self.assertEqual({self.content(key, "-1&" + wrong) for wrong in ("last=-1", "last=", "limit=0")}, {(400, "bad_request")})
        self.create(key, b"a\xbfb", name="latin", Content_Type="text/plain; charset=ISO-8859-1")
        self.assertEqual(self.content(key, "-1&last=2", name="latin"), b"\xbfb")
        reader = self.follow(key, offset="now&last=1")
        self.append(key, b"cd")
        reader.expect(b"bcd")

    def test_pages_of_bytes_lead_back_to_the_start_and_keep_characters_whole(self):
        key, other = self.key(self.b), self.key()
        data = self.fill(key, 500_000, Content_Type="a/b")
        self.assertEqual([page.body for page in self.pages_backwards(key, 200_000)], [data[300_000:], data[100_000:300_000], data[:100_000], b""])
        self.create(other, "a€b😀".encode())
        self.assertEqual([page.body.decode() for page in self.pages_backwards(other, 2)], ["😀", "b", "€", "a", ""])

    def test_pages_end_where_the_retained_data_begins(self):
        key = self.key(self.b)
        dropped = self.create(key, noise(1000), Ringside_Retention="8000B")
        for seed in range(20):
            self.append(key, noise(1000, seed))
        self.assertEqual(b"".join(page.body for page in reversed(self.pages_backwards(key, 3000))), self.content(key))
        page = stream(self.a, key, query=f"?last=5&before={dropped}")
        self.assertEqual((page.status, page.body, page["Stream-Start-Offset"], self.content(key, dropped)), (200, b"", dropped, GONE))

    def test_an_older_page_stays_cached_while_the_stream_grows(self):
        key = self.key()
        query = "?last=2&before=" + self.create(key, b"abc")
        self.append(key, b"d")
        page = stream(self.a, key, query=query)
        self.close(key, b"e")
        self.assertEqual((page.body, page["Cache-Control"]), (b"bc", "private, no-cache"))
        self.assertEqual([stream(self.a, key, query=each, If_None_Match=page["ETag"]).status for each in (query, query.replace("last=2", "last=1"))], [304, 200])

    def test_before_must_be_between_two_messages_of_this_stream(self):
        def before(offset, more=""):
            return outcome(stream(self.a, key, query=f"?last=1&before={offset}{more}"))

        key = self.key(self.b)
        end = self.create(key, b"[11,22]", Content_Type=JSON)
        self.assertEqual([before(end[:-1] + digit) for digit in "47"], [(400, "bad_offset")] * 2)
        self.assertEqual(before(end, "&live=sse"), (400, "bad_request"))
        stream(self.a, key, "DELETE")
        self.assertEqual(before(end), MISSING)
        self.create(key, b"[11,22]", Content_Type=JSON)
        self.assertEqual(before(end), GONE)

    def test_the_app_chooses_the_start_unless_the_client_has_a_position(self):
        def read(path):
            return call(self.a, "GET", route(key, path))

        key = self.key(self.b, lambda request: (200, {"Ringside-Stream": "/; " + request.path[1:].partition("?")[0]}))
        self.assertEqual(read(f"/last=2?last=2&before={read('/last=2')['Stream-Start-Offset']}").json(), [])
        middle = self.create(key, b"12")
        self.append(key, b"345")
        older = f"/offset=now?last=2&before={read('/last=2')['Stream-Start-Offset']}"
        self.assertEqual([read(path).body for path in ("/last=2", f"/offset={middle}", "/offset=now", "/last=2?offset=-1", "/offset=now?last=1", older)],
                         [b"45", b"345", b"", b"12345", b"5", b"23"])
        readers = [Follower(self, self.a.api_port, route(key, "/last=1"), **headers) for headers in ({}, {"Last-Event-ID": middle})]
        self.append(key, b"6")
        readers[0].expect(b"56")
        readers[1].expect(b"3456")
        refused = read("/last=many")
        self.assertEqual(outcome(refused), (502, "app_error"))
        self.assertIn(b"last must be a whole number", refused.body)

    def test_a_missing_stream_is_served_as_an_empty_one(self):
        for owner in (self.a, self.b):
            key = self.key(owner, lambda request: (200, {"Ringside-Stream": "/;type=text/plain" if request.path == "/text" else "/"}))
            empty, reader, misled = call(self.a, "GET", route(key)), *(Follower(self, self.a.api_port, route(key, path)) for path in ("/text", "/"))
            self.assertEqual((empty.json(), call(self.a, "GET", route(key, "/text")).body, self.content(key)), ([], b"", MISSING))
            self.assertEqual(self.sql(f"SELECT count(*) FROM ringside_state WHERE key = '{key}'"), "0")
            self.create(key, b"1")
            reader.expect(b"1")
            self.assertEqual((misled.wait_end(), misled.data), ("broken", b""))
            self.assertEqual(call(self.a, "GET", route(key, f"/?offset={empty['Stream-Next-Offset']}")).body, b"1")

    def test_a_page_of_an_allowed_origin_sees_the_fields_of_the_protocol(self):
        key = self.key(self.b, lambda _: (200, {"Ringside-Stream": "/", "Access-Control-Allow-Origin": "*", "Access-Control-Expose-Headers": "Own"}))
        self.create(key, b"1", Stream_TTL="600", Stream_Closed="true")
        headers = call(self.a, "GET", route(key, "/?last=1&live=long-poll")).headers
        self.assertLessEqual({"Own", *(name for name in headers if name.startswith("Stream-"))},
                             set(", ".join(headers.get_all("Access-Control-Expose-Headers")).split(", ")))

    def test_a_reader_takes_no_turn_and_a_page_of_the_app_does(self):
        hold = Hold(self)
        key = self.key(self.b, lambda request: hold(request) if request.method == "POST" else (200, {"Ringside-Stream": "/"}))
        offset = self.create(key, b"1")
        self.in_background(self.post, key)
        hold.arrived()
        for query in ("offset=-1", "a=1&offset=now", f"offset={offset}", "last=1&live=long-poll", f"last=1&before={offset}"):
            self.assertEqual(call(self.a, "GET", route(key, "/?" + query)).status, 200)
        for query in ("offset=20", "live=true", "page_offset=-1"):
            self.in_background(call, self.a, "GET", route(key, "/?" + query))
        self.wait(lambda: self.steps(key).count("turn") == 3, "the app's own pages wait")

    def test_only_the_last_segment_is_the_name(self):
        key = self.key()
        self.assertEqual(call(self.a, "PUT", f"{path_of(key)}/docs/7/updates", b"1").status, 201)
        self.assertEqual(self.content(f"{key}/docs/7", name="updates"), b"1")

    def test_half_of_a_surrogate_pair_is_kept(self):
        key, text = self.key(), rb'["\ud83d","\ude00\ud83d\ude00",{"\\ud83d\udc00":1}]'
        self.create(key, text, Content_Type=JSON)
        self.assertEqual(self.content(key), text)

    def test_old_data_is_gone_and_the_stream_goes_on(self):
        key = self.key(self.b)
        first, end = self.create(key, Ringside_Retention="100ms"), self.append(key, noise(2000))
        self.wait(lambda: self.content(key) == b"", "the data is too old")
        self.assertEqual((self.content(key, first), self.content(key, end)), (GONE, b""))
        self.append(key, b"1")
        self.assertEqual(self.sql(f"SELECT count(*) FROM ringside_chunks WHERE key = '{key}'"), "0")

    def test_a_retention_is_a_setting_of_the_new_stream(self):
        key = self.key()
        self.assertEqual([stream(self.a, key, "PUT", Ringside_Retention=text).status for text in ("100", "0s", "1s, 2s", "2GiB", "1KiB, 1d", "24h,1KiB", "1KiB")],
                         [400, 400, 400, 413, 201, 200, 409])
        self.assertEqual([stream(self.a, key, "POST", b"1", Ringside_Retention="1d").status, self.post(key, Ringside_Retention="1d").status], [400] * 2)


class Restarts(StreamSteps, OwnMembers):
    def test_a_retention_outlasts_the_limit_of_a_stream_a_restart_and_a_restore(self):
        self.start("a", "--state-stream-max", "8KiB")
        key, data, backup = self.key(), noise(40_000), f"file:{self.folder}/backup.db"
        self.create(key, Ringside_Retention="8000B")
        for start in range(0, 40_000, 1000):
            self.append(key, data[start:start + 1000])
        self.assertEqual(run("state", "copy", store_of(self.folder), backup)[0], 0)
        self.a.kill()
        self.restart(self.a)
        self.append(key, data[:1000])
        self.assertEqual(self.content(key), data[-7000:] + data[:1000])
        self.ringside("state", "restore", backup, key)
        self.assertEqual((self.content(key), call(self.a, "GET", "/v1/streams").json()["streams"][0]["retention"]), (data[-8000:], "8000B"))
