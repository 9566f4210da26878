"""The search and the view of one key at /ui, in Chromium.

With RINGSIDE_SCREENSHOTS=FOLDER one test also writes the picture of the README: config/guide/images.
"""
import contextlib
import json
import sqlite3
import types
from urllib.parse import quote

from page_case import PHONE, PageCase, needs_screenshots  # first: it extends sys.path
from test_page import CENSUS, MARKUP, WAIT_SECONDS, Keys, Page

from keyed import state
from socket_case import WebSocket
from stores import sql
from support import free_port, wait_until

MIB = 1 << 20


class KeyPage(PageCase):
    def test_a_key_shows_all_its_parts_in_order_as_text_and_on_a_phone(self):
        ingress = self.begin_with_sockets()
        key, path, text = MARKUP + "k" * 90, "/<i>" + "p" * 60, MARKUP + "t" * 90
        self.turn(key, json.dumps({MARKUP: text}), {"send": text, "path": path}, {"append": "<i>log", "json": 1},
                  {"put": text, "text": text, "type": "text/html; a=<i>"}, path=path)
        self.turn("<i>sender", "1", {"send": key, "path": path}, {"append": "foreign", "json": 1})
        socket = WebSocket(self, ingress, f"/rooms/{quote(key)}/ws", {"X-Respond": json.dumps({"Ringside-Socket-State": text})})
        self.assertEqual(socket.response(), (101, None))
        self.wait_for_messages("dead", "dead")
        sql(self.folder, f"UPDATE ringside_messages SET cause = 'because {text}'")

        page = Page(self, self.host, width=PHONE)
        page.shows("#messages", f"because {text}")
        page.shows("#streams", "foreign")
        self.assertEqual(page.too_wide(), [])
        page.search(key)
        for part, shown in (("#value", f'"{MARKUP}": "{text}"'), ("#failed", "<i>sender"), ("#turns", f"POST {path}"),
                            ("#turns", "socket open"), ("#outbox", path), ("#outbox", f"because {text}"),
                            ("#incoming", "<i>sender"), ("#key-streams", "<i>log"), ("#sockets", text)):
            page.shows(part, shown)
        page.shows("#items", "text/html; a=<i>")
        page.enter("#items summary")
        page.shows("#items pre", text)
        self.assertNotRegex(page.text("main"), "foreign|NaN|undefined|null|false")
        self.assertEqual(page.texts("section h2"), [
            "Failed turns", "Value", "Running and waiting requests", "Send a request or a job", "Recent turns", "Jobs in its outbox",
            "Jobs from other keys", "Items", "Streams", "Sockets", "Place on the ring"])
        page.enter("#outbox [aria-label^=Cancel]")
        page.shows("#question", text)
        self.assertEqual(page.too_wide(), [])
        self.assertEqual(page.run("return document.querySelectorAll('img, i').length"), 0)
        page.press(Keys.ESCAPE)
        page.enter("#ring-tab")
        page.shows("#members", "alive")
        page.shows("#events", "is up")
        self.assertEqual(page.too_wide(), [])
        self.assertEqual(page.browser.get_log("browser"), [])

    def test_turns_of_another_member_appear_newest_first(self):
        self.begin(names="ab")
        key, = self.keys_of(self.cluster.hosts[1], 1)
        page = Page(self, self.host, fragment=f"#key={key}")
        page.shows("#value-note", "The key has no value")
        self.turn(key, "paid", path="/pay")
        self.turn(key, None, path="/look", method="GET")
        version = self.host.get("/v1/state").json()["keys"][0]["version"]
        page.shows("#value", "paid")
        page.shows("#turns", "/look")
        read, change = page.texts("#turns tbody tr")
        self.assertRegex(read, rf"(?s)\d:\d\d\s+GET /look.*\s200\s.*\sb\s+{version}\s*$")
        self.assertRegex(change, rf"(?s)POST /pay.*\s200\s+[\d.]+ [µm]?s.*\sb\s+{version}\s+changed")

    def test_a_turn_that_ends_before_the_store_answers_has_maybe_changed_the_value(self):
        self.begin()
        self.put("k", b"old")
        with contextlib.closing(sqlite3.connect(self.folder / "state.db", timeout=WAIT_SECONDS)) as file:
            file.execute("BEGIN IMMEDIATE")
            self.assertEqual(state(self.host, "k", "PUT", b"new", Ringside_Timeout="1s").status, 504)
        page = Page(self, self.host, fragment="#key=k")
        page.shows("#turns", "maybe changed")
        page.shows("#value-facts", "key last written")

    def test_values_are_readable_and_unaltered(self):
        self.begin()
        page = Page(self, self.host)
        page.command("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(self.folder))
        for key, value, shown in (
                ("json", rb'{"id":12345678901234567890123,"2":[1.10,{ },1e999],"id" : "\u00e9\",:]"}',
                 '{\n  "id": 12345678901234567890123,\n  "2": [\n    1.10,\n    { },\n    1e999\n  ],\n  "id": "é\\",:]"\n}'),
                ("text", b"{" + MARKUP.encode(), "{" + MARKUP),
                ("bytes", b"\xff\x00abcdef", "ff 00 61 62 63 64 65 66  ..abcdef\n")):
            self.put(key, value)
            page.search(key)
            self.wait_for(page, "#value", [shown])
        for key, value in (("long", b"x" * MIB), ("binary", bytes(range(256)) * (MIB // 256)), ("deep", b"[" * (MIB // 2) + b"]" * (MIB // 2)),
                           ("escapes", b'"' + rb"\n" * (MIB // 2 - 1) + b'"')):
            self.put(key, value)
            page.search(key)
            page.shows("#value-note", "Only the beginning")
            self.assertIn(len(page.text("#value")), range(1000, 20_001))
            page.enter("#download")
            file = self.folder / key
            wait_until(lambda: file.exists() and file.read_bytes() == value, WAIT_SECONDS, f"{key} is downloaded")
        self.assertEqual(page.browser.get_log("browser"), [])

    def test_items_are_paged_filtered_and_opened(self):
        self.begin()
        names, odd = [f"item {number:02}" for number in range(12)], "é +&/../?#"
        self.turn("k", None, *({"put": name, "text": "t" * 2001 if name == names[0] else name} for name in names),
                  {"put": odd, "json": 12345678901234567890123}, {"put": "..", "json": 1})
        self.turn("other", None, {"put": "own", "base64": "/wA="})
        page = Page(self, self.host, fragment="#key=k")
        self.wait_for(page, "#items summary", ["..", *names[:9]])
        page.enter("#items summary")
        page.enter("#items tr:nth-child(2) summary")
        self.wait_for(page, "#items pre", ["A browser cannot send . or .. in a path. Use ringside items.", "t" * 2000 + "…"])
        page.enter("#items .pages button:last-child")
        self.wait_for(page, "#items summary", [*names[9:], odd])

        page.enter("#item-prefix")
        page.press("é +&")
        self.wait_for(page, "#items summary", [odd])
        page.enter("#items summary")
        self.wait_for(page, "#items pre", ["12345678901234567890123"])
        self.turn("k", None, {"put": odd + "2", "json": 2})
        self.wait_for(page, "#items summary", [odd, odd + "2"])
        self.assertEqual(page.texts("#items pre"), ["12345678901234567890123"])  # a refresh leaves it open
        page.enter("#item-prefix")
        page.press("x")
        page.shows("#items", "No item has this prefix")

        page.search("other")
        self.wait_for(page, "#items summary", ["own"])
        page.enter("#items summary")
        page.shows("#items pre", "is not text")
        page.search("..")
        page.shows("#items", "A browser cannot send")

    def test_the_keyboard_alone_finds_a_key_and_retries_and_cancels_its_messages(self):
        self.begin()
        self.turn("order:7", "new", {"send": "bank", "path": "/charge"}, {"send": "mail", "path": "/receipt"})
        self.put("cart:1", b"1")
        self.wait_for_messages("dead", "dead")
        page = Page(self, self.host)
        page.shows("#keys", "cart:1")
        page.press("ord")
        self.wait_for(page, "#keys a", ["order:7"])
        page.press(Keys.ARROW_DOWN, Keys.ENTER)
        page.shows("#outbox", "/charge")
        self.assertTrue(page.has_focus("#key-title"))
        retry = "[aria-label='Retry job /charge to bank']"
        self.tab_to(page, retry)
        self.turn("order:7", "changed", {"send": "audit", "path": "/later", "delay": "1h"})
        page.shows("#value", "changed")
        page.shows("#outbox", "/later")
        self.assertTrue(page.has_focus(retry), "an update keeps the focus")
        self.status = 200
        page.press(Keys.ENTER)
        self.wait_for(page, "#outbox .pill", ["dead", "waiting"])
        self.assertTrue(page.has_focus("#outbox"))
        self.tab_to(page, "[aria-label='Cancel job /receipt to mail']")
        page.press(Keys.ENTER, Keys.TAB, Keys.ENTER)
        self.wait_for(page, "#outbox .pill", ["waiting"])
        self.assertTrue(page.has_focus("#outbox"))
        self.assertEqual(state(self.host, "mail").status, 404)
        page.press("/", "bank", Keys.ENTER)
        page.shows("#value", "delivered")

    def test_an_alarm_and_a_message_from_another_key_can_be_cancelled(self):
        self.begin()
        self.assertEqual(state(self.host, "k", "PUT", b"v", Ringside_Alarm="1h").status, 204)
        self.turn("sender", "1", {"send": "k", "path": "/later", "delay": "1h"})
        page = Page(self, self.host, fragment="#key=k")
        for part, empty in (("#outbox", "is empty"), ("#incoming", "No other key")):
            self.wait_for(page, f"{part} td button", ["Run now", "Cancel"])
            page.enter(f"{part} [aria-label^=Cancel]")
            page.enter("#confirm")
            page.shows(part, empty)
        page.shows("#activity", "Alarm\nnone")

    def test_odd_keys_have_addresses_of_their_own(self):
        self.begin()
        keys = [b"%FF%21", b"..", "a/../b?c=d&e#f +é".encode(), b"\xff!"]  # the first and the last look the same
        for number, key in enumerate(keys):
            self.turn(key, f"value {number}", {"send": "other", "path": f"/{number}", "delay": "1h"})
        page = Page(self, self.host)
        for number, key in enumerate(keys):
            page.shows("#keys", "..")
            page.enter(f"#keys [href='#key={quote(key, safe='')}']")
            page.shows("#value", f"value {number}")
            page.browser.refresh()
            page.enter("#key")
            page.shows("#value", f"value {number}")
            page.shows("#turns", "POST /")
            page.shows("#sockets", "no socket")
            page.shows("#outbox", f"/{number}")
            self.assertEqual(bool(page.text("#key-encoding")), key == b"\xff!")
            page.enter("#outbox [aria-label^=Cancel]")
            page.enter("#confirm")
            if key == b"..":
                page.shows("#question-problem", "ringside messages .. --cancel")
                page.enter("#cancel")
            else:
                page.shows("#outbox", "is empty")
            page.browser.back()

    def test_search_and_history_among_100000_keys(self):
        self.begin()
        self.put("zebra", b"striped")
        sql(self.folder, """WITH RECURSIVE numbers (n) AS (SELECT 100000 UNION ALL SELECT n + 1 FROM numbers WHERE n < 199999)
                            INSERT INTO ringside_state (key, version, was, value, type, expires, changed, slice)
                            SELECT 'user:' || n, 16777216, 0, 'value ' || n, '', 0, 0, n % 4096 FROM numbers""")
        page = Page(self, self.host)

        def lists_from(first):
            self.wait_for(page, "#keys a", [f"user:{n}" for n in range(first, first + 10)])

        lists_from(100_000)
        page.press("user:1987")
        lists_from(198_700)
        page.enter("#keys .pages :last-child")
        lists_from(198_710)
        page.enter("#keys a")
        page.shows("#value", "value 198710")
        page.press("/", "zebra", Keys.ENTER)
        page.shows("#value", "striped")
        self.assertTrue(page.browser.current_url.endswith("/ui#key=zebra"))
        page.browser.back()
        page.shows("#value", "value 198710")
        page.browser.back()
        lists_from(198_700)
        page.browser.forward()
        page.shows("#value", "value 198710")
        page.search("user:15")
        page.shows("#value-note", "The key has no value")
        page.enter("#value-note a")
        lists_from(150_000)
        read = page.run("return performance.getEntriesByType('resource').filter(each => each.name.includes('/v1/state')).map(each => each.transferSize)")
        self.assertIn(sum(read), range(1, 200_000), "the page reads only what it shows")

    def test_a_late_response_for_the_previous_key_is_ignored(self):
        self.begin()
        for key in ("old", "new"):
            self.turn(key, key, path=f"/{key}")
        page = Page(self, self.host)
        page.run("""const realFetch = fetch;
            window.fetch = async (url, options) => {
              const response = await realFetch(url, options);
              if (url !== "/v1/keys?key=old") return response;
              const text = await response.text();
              response.text = () => new Promise(resolve => { window.release = () => resolve(text); });
              return response;
            };""")
        page.search("old")
        wait_until(lambda: page.run("return 'release' in window"), WAIT_SECONDS, "the response is held")
        page.search("new")
        page.shows("#turns", "/new")
        page.run("release()")
        self.assertIn("/new", page.text("#turns"))

    def test_the_banner_is_never_calm_while_a_message_is_failing_or_dead(self):
        self.begin()
        page = Page(self, self.host, fragment="#ring")
        page.shows("#notices", "No problems found")
        page.command("Page.addScriptToEvaluateOnNewDocument", source="""
            new MutationObserver(() => { window.wasCalm ||= document.getElementById("notices")?.textContent.includes("No problems"); })
              .observe(document, {subtree: true, childList: true});""")
        for self.status, word in ((500, "failing"), (402, "dead-lettered")):
            self.turn("k", word, {"send": "bank", "path": "/charge", "name": "charge"})
            page.shows("#notices", f"job is {word}")
            page.browser.refresh()
            page.shows("#notices", f"job is {word}")
            self.assertIs(page.run("return wasCalm"), False)
        page.command("Network.setBlockedURLs", urls=["*/v1/messages*"])
        page.shows("#notices", "Could not check for failing jobs")

    def test_the_role_read_changes_nothing_and_is_told_what_is_missing(self):
        tokens, public = self.folder / "tokens", free_port()  # a listener on the loopback would need no token
        tokens.touch(mode=0o600)
        tokens.write_text(f"read {'r' * 40}\napp {'a' * 40}\n", encoding="utf-8")
        self.begin("--api-token-file", tokens, "--listen-api", f"0.0.0.0:{public}")
        self.status, self.body = 500, b"secret reason"
        self.turn("k", "secret", {"send": "bank", "path": "/charge", "name": "charge"}, {"put": "secret item", "json": 1}, path="/pay")
        self.assertEqual(self.host.get("/v1/route/k/broken", method="POST").status, 500)
        page = Page(self, types.SimpleNamespace(api_port=public), fragment="#key=k")
        page.shows("#token-dialog", "requires a token")
        page.press("r" * 40, Keys.ENTER)
        page.shows("#missing", "need the role app")
        page.shows("#turns", "POST /pay")
        page.shows("#failed", "POST /broken")
        self.assertNotRegex(page.text("main"), "secret|bank|No problems|Items|Triggered|Effects")
        self.assertEqual(page.texts("#keys-view :is(button, select, textarea)"), ["Look up"])
        page.enter("#jobs-tab")
        page.shows("#missing", "need the role app")
        self.assertEqual(page.text("#jobs-view"), "")
        page.enter("#ring-tab")
        page.shows("#members", "alive")
        self.assertEqual(page.texts("#members button"), [])
        page.enter("#keys-tab")
        for method, path in (("DELETE", "/v1/messages/k/charge"), ("POST", "/v1/messages/k/charge/retry"), ("DELETE", "/v1/state/k"),
                             ("PUT", "/v1/state?key=k"), ("GET", "/v1/route/k/"), ("POST", "/v1/send/k/"), ("PUT", "/v1/pauses?queue=charge"),
                             ("DELETE", "/v1/pauses/charge"), ("POST", "/v1/drain")):
            self.assertEqual(page.run("return send(arguments[1], {method: arguments[0]}).then(answer => answer.status)", method, path), 403)
        page.shows("#notices", "1 job is failing", CENSUS + WAIT_SECONDS)
        page.enter("#other-token")
        page.press("a" * 40, Keys.ENTER)
        page.shows("#value", "secret")
        page.shows("#items", "secret item")
        page.shows("#outbox", "Retry")
        page.shows("#failed", "secret reason")
        self.assertEqual(page.text("#missing"), "")

    @needs_screenshots
    def test_the_pictures_of_the_guide(self):
        self.begin(names=["app1", "app2", "app3"])
        self.body = b"card declined: insufficient funds"
        key = "order:1042"
        order = {"customer": "user:eve", "status": "open", "items": [{"name": "tea", "count": 2}], "total": 12.5}
        self.status = 200
        self.turn("cart:eve", None, {"send": key, "path": "/create"})
        self.wait_for_messages()
        self.status = 402
        first = self.owner(key)
        self.host = next(host for host in self.cluster.hosts if host is not first)
        self.assertLess(first.get("/v1/drain", method="POST").status, 300)
        wait_until(lambda: self.host.owner(key) != first.name, WAIT_SECONDS, "the key has moved")
        self.turn(key, json.dumps(order | {"status": "placed"}), {"send": "account:eve", "path": "/charge", "json": 12.5}, path="/checkout")
        self.assertLess(first.get("/v1/drain", method="DELETE").status, 300)
        self.cluster.wait_agreed()
        page = Page(self, self.host, width=1200, fragment=f"#key={key}")
        for part, text in (("#value", "placed"), ("#turns", "/checkout"), ("#outbox", "dead")):
            page.shows(part, text)
        self.save_picture(page, "page-key.png", "#outbox")
