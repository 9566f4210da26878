"""What a developer does on the page of a key, in Chromium: follow jobs from key to key, find failures, edit, send and tail."""
import datetime
import json
from urllib.parse import quote

import pytest

from page_case import PHONE, PageCase  # first: it extends sys.path
from test_page import MARKUP, WAIT_SECONDS, Keys, Page

from keyed import state
from socket_case import WebSocket
from stores import sql
from support import wait_until

LONG_MARKUP = MARKUP + "x" * 60


class Turns(PageCase):
    def test_links_lead_from_the_turn_that_sent_a_job_to_the_turn_that_ran_it_and_back(self):
        self.begin(names="ab")
        self.status, sender, receiver = 200, f"{LONG_MARKUP}&job=1", "<i>bank"
        self.turn(sender, "1", {"send": receiver, "path": "/earlier"}, path="/first")
        self.turn(sender, "2", {"send": receiver, "path": "/<i>charge"}, {"send": "mail", "path": "/later", "delay": "1h"},
                  {"put": "<i>item", "json": 1}, {"append": "<i>log", "json": 1}, {"send": "k" * 2000, "path": "/long"}, path="/checkout")
        self.wait_for_messages("waiting")
        page = Page(self, self.host, width=PHONE, fragment=f"#key={quote(sender, safe='')}")
        for effect in (f"send /<i>charge to {receiver}", "put item <i>item", "append to <i>log", "kkk…", "client"):
            page.shows("#turns tbody tr", effect)
        self.assertEqual(page.texts("#turns tbody tr:first-child a"), [receiver, "mail"], "a key that is cut has no link")
        self.assert_only_text_and_no_overflow(page)

        self.tab_to(page, "#turns a")
        self.turn(sender, "3", path="/newer")
        page.shows("#turns", "/newer")
        page.press(Keys.ENTER)
        page.shows_key(receiver)
        page.shows("#turns .linked", f"job from {sender}")
        self.assertRegex(page.text("#turns .linked"), "POST /<i>charge")
        self.assertEqual((len(page.texts("#turns tbody tr")), len(page.texts(".linked"))), (2, 1))
        self.assertTrue(page.has_focus(".linked"))
        self.assert_only_text_and_no_overflow(page)
        page.press(Keys.TAB, Keys.ENTER)
        page.shows_key(sender)
        page.shows("#turns .linked", "POST /checkout")

        page.enter("#turns [href^='#key=mail']")
        page.shows("#link-note", "has not run yet")
        page.shows("#incoming .linked", "/later")
        page.enter("#incoming [aria-label^='Run now']")
        page.shows("#turns .linked", "POST /later")
        self.assertEqual(page.text("#link-note"), "")

    def test_every_run_of_a_schedule_is_linked_to_the_turn_that_started_it(self):
        self.begin()
        self.status = 200
        self.turn("clock", "1", {"send": "report", "path": "/tick", "every": "200ms"}, path="/start")
        page = Page(self, self.host, fragment="#key=clock")
        page.shows("#turns", "send /tick")
        page.enter("#turns a")
        wait_until(lambda: len(page.texts("#turns .linked")) > 1, WAIT_SECONDS, "several runs are highlighted")
        page.shows("#turns .linked", "schedule from clock\nevery 200ms")
        page.enter("#turns a")
        page.shows("#turns .linked", "POST /start")

    def test_a_failing_alarm_and_a_failing_socket_handler_are_found_without_knowing_their_keys(self):
        ingress = self.begin_with_sockets()
        self.status, self.body = 500, f"no column {LONG_MARKUP}".encode()
        self.assertEqual(state(self.host, "<i>auction", "PUT", b"v", Ringside_Alarm="2020-01-01T00:00:00Z").status, 204)
        sockets = [WebSocket(self, ingress, "/rooms/lobby/ws", {"X-Respond": "{}"}) for _ in range(3)]
        self.assertEqual([socket.response() for socket in sockets], [(101, None)] * 3)
        for socket in sockets[:2]:
            socket.send("hello")
            self.assertEqual(socket.next().code, 1011)
        page = Page(self, self.host, width=PHONE)
        for text in ("<i>auction", "lobby", self.body.decode()):
            page.shows("#failing-keys", text)
        page.shows("#notices", "A socket handler has failed in the last minute. See lobby.")
        page.shows("#notices", "An alarm is overdue, so its handler may be failing. See <i>auction.")
        self.assert_only_text_and_no_overflow(page)

        page.press("lob")
        self.assertEqual(page.text("#failing-keys"), "", "it makes room for the matches")
        page.enter("#notices [href='#key=lobby']")
        page.shows("#failed", "socket message")
        row, = (row for row in page.texts("#failed tbody tr") if "socket message" in row)
        self.assertRegex(row, rf"(?s)2 times since.*500\s+{self.body.decode()}")
        page.enter("#notices [href*=auction]")
        page.shows("#failed", "alarm")
        page.shows("#failed", self.body.decode())
        self.assert_only_text_and_no_overflow(page)
        page.search("healthy")
        page.shows("#turns", "No member remembers")
        self.assertEqual(page.text("#failed"), "")


class Editor(PageCase):
    def edit(self, page, key):
        page.search(key)
        page.shows("#value-facts", "Version")
        page.enter("#edit")

    def stored(self, key):
        return self.host.get(f"/v1/state?prefix={key}&values=true").json()["keys"][0]

    def test_an_edit_keeps_the_type_and_the_expiry_and_a_conflict_keeps_the_text(self):
        self.begin("--state-ttl", "5m")
        kept = {"Content_Type": "application/x-order", "Ringside_State_TTL": "2h"}
        self.assertEqual(state(self.host, "k", "PUT", b'{"id": 12345678901234567890123}', **kept).status, 204)
        page = Page(self, self.host, width=PHONE)
        self.edit(page, "k")
        page.press(Keys.END, Keys.ARROW_LEFT, ', "a/b": "é"')
        mine = '{"id": 12345678901234567890123, "a/b": "é"}'
        self.assertEqual(state(self.host, "k", "PUT", b'"theirs"', **kept).status, 204)
        theirs = self.stored("k")
        page.shows("#value", "theirs")
        page.press(Keys.TAB, Keys.TAB, Keys.ENTER)
        page.shows("#edit-status", "the value has changed")
        self.assertEqual((page.value("#draft"), self.stored("k")), (mine, theirs))
        self.assertEqual(page.too_wide(), [])
        page.press(Keys.ENTER)
        page.shows("#edit-status", "Saved")
        self.assertTrue(page.has_focus("#edit"))
        saved = self.stored("k")
        self.assertEqual((saved["value"], saved["type"]), (mine, "application/x-order"))
        before, after = (datetime.datetime.fromisoformat(item["expires"]).timestamp() for item in (theirs, saved))
        self.assertAlmostEqual(after, before, delta=WAIT_SECONDS)

        page.enter("#edit")
        page.fill("#draft", "{")
        page.enter("#save")
        page.shows("#question", "invalid JSON")
        page.press(Keys.ESCAPE)
        page.enter("#discard")
        self.assertEqual(self.stored("k"), saved)

        self.assertEqual(state(self.host, "lasting", "PUT", b"old", Ringside_State_TTL="0").status, 204)
        old = self.stored("lasting")
        self.edit(page, "lasting")
        page.fill("#draft", "new")
        page.enter("#save")
        page.shows("#edit-status", "Saved")
        self.assertEqual([self.stored("lasting").get(name) for name in ("value", "type", "expires")], ["new", old.get("type"), None])

        page.enter("#edit")
        self.assertEqual(state(self.host, "lasting", "DELETE").status, 204)
        page.enter("#save")
        page.shows("#save", "Create value")
        self.assertEqual(state(self.host, "lasting").status, 404)
        page.enter("#save")
        page.shows("#value", "new")

    def test_every_byte_survives_an_edit(self):
        self.begin()
        page = Page(self, self.host)
        for key, value, typed in (("binary", bytes(range(256)), " 21"), ("lines", b"a\r\nb\r", " 21"), ("text", "\ufeff\né\u2028 ".encode(), "!")):
            self.put(key, value)
            self.edit(page, key)
            page.press(typed)
            page.enter("#save")
            page.shows("#edit-status", "Saved")
            self.assertEqual(state(self.host, key).body, value + b"!")
        self.edit(page, "binary")
        page.press(" 2")
        page.enter("#save")
        page.shows("#edit-status", "two hexadecimal digits")
        self.assertEqual(state(self.host, "binary").body, bytes(range(256)) + b"!")


class Sending(PageCase):
    def test_the_keyboard_alone_sends_a_request_and_a_delayed_job_and_runs_it_now(self):
        self.begin()
        self.status, self.body = 200, LONG_MARKUP.encode()
        page = Page(self, self.host, width=PHONE, fragment="#key=k")
        page.shows("#send-form", "Send")
        self.tab_to(page, "#method")
        page.press("PU", Keys.TAB, "/pay?a=1", Keys.TAB, Keys.TAB, '{"to": "a/b"}', Keys.TAB, Keys.ENTER)
        page.shows("#app-body", LONG_MARKUP)
        page.shows("#turns", "PUT /pay")
        (method, headers, body), = self.received
        self.assertEqual((method, headers["Content-Type"], body), ("PUT", "application/json", b'{"to": "a/b"}'))
        self.assert_only_text_and_no_overflow(page)

        self.tab_to(page, "#method")
        page.press("J", Keys.TAB, "/remind")
        self.tab_to(page, "#delay")
        page.press("soon", Keys.ENTER)
        page.shows("#status", "Ringside-Delay")
        page.press(Keys.BACKSPACE * 4, "1h", Keys.ENTER)
        page.shows("#status", "The job is stored")
        page.shows("#outbox", "in 59 min")
        self.assertEqual(page.too_wide(), [])
        self.tab_to(page, "[aria-label='Run now job /remind to k']")
        page.press(Keys.ENTER)
        page.shows("#turns", "POST /remind")
        self.assertEqual(self.received[-1][2], b'{"to": "a/b"}')

    def test_a_request_stays_with_its_key(self):
        self.host = self.start_alone(lambda *_: ({"Location": "/v1/drain"}, b"", 307))
        page = Page(self, self.host, fragment="#key=k")
        page.shows("#send-form", "Send")
        page.run("document.querySelector('#method').value = 'POST'")
        for path, outcome in (("/", "a redirect"), ("../../drain", "cannot send"), ("/", "a redirect"), ("%2E%2e\\..\\drain", "cannot send")):
            page.fill("#path", path + Keys.ENTER)
            page.shows("#status", outcome)
        self.assertEqual(self.host.get("/v1/drain").json()["state"], "none")


class Data(PageCase):
    def stream(self, name, method, body, kind, **headers):
        answer = self.host.get(f"/v1/stream/a%2Fb{name}", method=method, body=body, headers={"Content-Type": kind, **headers}, timeout=WAIT_SECONDS)
        self.assertLess(answer.status, 300, answer.body)

    def test_a_stream_is_tailed_from_its_end_until_it_is_closed(self):
        self.begin()
        self.stream("/%3Ci%3Elog", "PUT", json.dumps(list(range(1000))).encode(), "application/json")
        self.stream("", "PUT", b"caf\xc3", "text/plain")
        self.stream("/raw", "PUT", b"\xff\x00", "application/octet-stream")
        page = Page(self, self.host, width=PHONE, fragment="#key=a%2Fb")
        page.shows("#key-streams", "<i>log")
        page.enter("[aria-label='Tail stream <i>log']")
        end = "".join(f"{number}\n" for number in range(900, 1000))
        self.wait_for(page, "#tail-data", [end])
        self.stream("/%3Ci%3Elog", "POST", f'[{{"id": 12345678901234567890123, "a": [1, "{LONG_MARKUP}"]}}, "],"]'.encode(), "application/json")
        self.wait_for(page, "#tail-data", [f'{end}{{"id":12345678901234567890123,"a":[1,"{LONG_MARKUP}"]}}\n"],"\n'])
        self.assert_only_text_and_no_overflow(page)
        self.stream("/%3Ci%3Elog", "POST", json.dumps(list(range(50_000))).encode(), "application/json")
        self.wait_for(page, "#tail-data", ["".join(f"{number}\n" for number in range(49_900, 50_000))])

        page.enter("[aria-label='Tail stream raw']")
        page.shows("#tail-data", "ff 00")
        page.enter("#key-streams [aria-label*=own]")
        self.wait_for(page, "#tail-data", ["caf"])
        self.stream("", "POST", b"\xa9", "text/plain", **{"Stream-Closed": "true"})
        self.wait_for(page, "#tail-data", ["café"])
        page.shows("#tail-state", "closed")
        page.press(Keys.ENTER)
        self.assertEqual(page.text("#tail"), "")
        self.assertTrue(page.has_focus("#key-streams"))

    @pytest.mark.nightly
    def test_a_million_items_are_browsed_a_page_at_a_time(self):
        self.begin()
        self.turn("k", None, {"put": "zebra", "text": "striped"})
        sql(self.folder, """WITH RECURSIVE numbers (n) AS (SELECT 1000000 UNION ALL SELECT n + 1 FROM numbers WHERE n < 1999999)
                            INSERT INTO ringside_items (key, slice, name, version, type, content)
                            SELECT key, slice, CAST('row:' || n AS blob), version, type, CAST('content ' || n AS blob)
                            FROM numbers, (SELECT * FROM ringside_items LIMIT 1)""")
        page = Page(self, self.host, fragment="#key=k")

        def lists_from(first):
            self.wait_for(page, "#items summary", [f"row:{n}" for n in range(first, first + 10)])

        lists_from(1_000_000)
        page.fill("#item-prefix", "row:1987")
        lists_from(1_987_000)
        page.enter("#items .pages :last-child")
        lists_from(1_987_010)
        page.enter("#items summary")
        page.shows("#items pre", "content 1987010")
        read = page.run("return performance.getEntriesByType('resource').filter(each => each.name.includes('/v1/items')).map(each => each.toJSON())")
        print(f"\nthe slowest read of items took {max(each['duration'] for each in read):.0f} ms")
        self.assertIn(max(each["transferSize"] for each in read), range(1, 2000), "the page reads only what it shows")
