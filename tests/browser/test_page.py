"""The page at /ui as people use it, in Chromium. Needs Debian's packages chromium and chromium-driver.

With RINGSIDE_SCREENSHOTS=FOLDER one test also writes the picture of the ring: config/guide/images. The other files here have the view of one key
and the Jobs tab.
"""
import base64
import json
import os
import pathlib
import shutil
import sys
import threading
import time
import unittest
from urllib.parse import urlsplit

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path.insert(0, str(ROOT / "tests" / "cluster"))
from keyed import TwoHosts, state  # noqa: E402
from support import ClusterTest, SharedClusterTest, free_port, route, wait_until  # noqa: E402
from load import Load  # noqa: E402

sys.path.append("/usr/lib/python3/dist-packages")  # at the end: python3 may be another one than Debian's
try:
    from selenium import webdriver
    from selenium.webdriver.common.by import By
    from selenium.webdriver.common.keys import Keys
    from selenium.webdriver.chrome.service import Service
except ImportError:
    webdriver = Keys = None

MISSING = [name for name, there in (("chromium", shutil.which("chromium")), ("chromium-driver", shutil.which("chromedriver")),
                                    ("selenium", webdriver)) if not there]
COUNTER = [sys.executable, ROOT / "tests" / "apps" / "counter.py"]
MARKUP = "<img src=x>"
WAIT_SECONDS = 20  # seconds: a bound, not an expectation
GONE = 8  # seconds: the promise of the page
CENSUS = 40  # seconds: the longest time between two counts of the messages
PICTURE_BYTES = 120_000


class Page:
    """A tab that shows the page of a host, and what is read from it."""
    FLAGS = ()  # further flags for Chromium

    def __init__(self, test, host, width=1280, height=900, dark=False, fragment=""):
        options = webdriver.ChromeOptions()
        for flag in ("--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--hide-scrollbars", "--disable-lcd-text",
                     *self.FLAGS):
            options.add_argument(flag)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL", "performance": "ALL"})
        self.browser = webdriver.Chrome(service=Service(shutil.which("chromedriver")), options=options)
        test.addCleanup(self.browser.quit)
        self.command("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False)
        self.command("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": "dark" if dark else "light"}])
        self.fragment = fragment
        self.visit(host)

    def visit(self, host):
        self.browser.get(f"http://127.0.0.1:{host.api_port}/ui{self.fragment}")

    def command(self, name, **parameters):
        return self.browser.execute_cdp_cmd(name, parameters)

    def run(self, script, *arguments):
        return self.browser.execute_script(script, *arguments)

    def text(self, selector):
        """The text as people see it; read at once, since elements may be replaced at any time."""
        return next(iter(self.texts(selector)), "")

    def texts(self, selector):
        return self.run("return [...document.querySelectorAll(arguments[0])].filter(each => each.checkVisibility()).map(each => each.innerText)",
                        selector)

    def shows(self, selector, text, timeout=WAIT_SECONDS):
        wait_until(lambda: text in self.text(selector), timeout, f"the page shows '{text}' in {selector}")

    def member(self, name):
        """The row of a member, or nothing."""
        rows = self.texts("#members tr")
        return next((row for row in rows if row.split() and row.split()[0] == name), "")

    def banner(self):
        """The levels of the notices: good, warn or bad."""
        return self.run("return [...document.querySelectorAll('#notices li')].map(row => row.className)")

    def enter(self, selector):
        """Presses Enter on an element. Unlike a click, it cannot hit another row if the order changes meanwhile."""
        self.run("document.querySelector(arguments[0]).focus()", selector)
        self.browser.switch_to.active_element.send_keys(Keys.ENTER)

    def search(self, key):
        field = self.browser.find_element(By.ID, "key")
        field.clear()
        field.send_keys(key, Keys.ENTER)
        self.shows_key(key)

    def shows_key(self, key):
        wait_until(lambda: self.text("#key-title") == key, WAIT_SECONDS, f"the page shows the key {key}")
        self.shows("#owner", "owned by")

    def fill(self, selector, text):
        """Types `text` in place of what a field has."""
        field = self.browser.find_element(By.CSS_SELECTOR, selector)
        field.clear()
        field.send_keys(text)

    def value(self, selector):
        return self.run("return document.querySelector(arguments[0]).value", selector)

    def requests(self, path):
        """The number of finished requests whose address contains `path`."""
        return self.run("return performance.getEntriesByType('resource').filter(each => each.name.includes(arguments[0])).length", path)

    def press(self, *keys):
        webdriver.ActionChains(self.browser).send_keys(*keys).perform()

    def has_focus(self, selector):
        return self.run("return document.activeElement.matches(arguments[0])", selector)

    def too_wide(self):
        """The beginning of each element that scrolls sideways."""
        return self.run("""return [...document.querySelectorAll("html, section, .scroll, pre, dialog")]
            .filter(each => each.scrollWidth > each.clientWidth).map(each => each.innerText.slice(0, 40))""")

    def picture(self, path):
        path.write_bytes(base64.b64decode(self.command("Page.captureScreenshot", format="png")["data"]))


@unittest.skipIf(MISSING, f"not installed: {', '.join(MISSING)}")
class Shared(SharedClusterTest):
    """What leaves the cluster as it is."""

    @classmethod
    def make_cluster(cls, cluster):
        state = ["--state-store", f"file:{cls.shared_folder}/state.db", "--workers", "1"]
        for name in "abc":
            cluster.add(name, app_command=COUNTER, flags=[*state, "--node-labels", f"note={MARKUP}"])

    def setUp(self):
        super().setUp()
        self.a = self.cluster.hosts[0]

    def test_markup_in_names_labels_and_keys_shows_as_text(self):
        key = "<b>x</b>"
        self.assertEqual(self.a.get(route(key), method="POST", timeout=WAIT_SECONDS).status, 200)
        page = Page(self, self.a)
        page.shows("#keys", key)
        page.search(key)
        page.shows("#value", "1")
        page.enter("#ring-tab")
        page.shows("#members", MARKUP)
        # The daemon accepts no such name, but members of another kind could bring one.
        self.assertIn("<i>c</i>", page.run("""
            showCluster({node: "a", asked: 1, answered: 1, members: [{...cluster.members[0], name: "<i>c</i>", status: "faulty"}]});
            return document.querySelector("#members").innerText;"""))
        self.assertEqual(page.run("return document.querySelectorAll('img, i, #key-title b, #keys b').length"), 0)

    def test_the_next_alarms_are_listed(self):
        put = {"method": "PUT", "body": b"v", "timeout": WAIT_SECONDS}
        self.assertEqual(self.a.get("/v1/state/auction:7", headers={"Ringside-Alarm": "1h"}, **put).status, 204)
        page = Page(self, self.a)
        page.shows("#alarms", "auction:7")
        self.assertEqual(self.a.get("/v1/state/auction:7", method="DELETE").status, 204)

    def test_messages_are_listed_with_the_failing_ones_first(self):
        # At /5000 the app responds with a state that is too long for a header.
        for key, path, headers in (("order:1", "/", {"Ringside-Delay": "1h"}), ("order:2", "/5000", {"Ringside-Name": "<i>x"})):
            sent = self.a.get(f"/v1/send/{key}{path}", method="POST", headers=headers, timeout=WAIT_SECONDS)
            self.assertEqual(sent.status, 202)
            self.addCleanup(self.a.get, f"/v1/messages/{key}/{sent.json()['id']}", method="DELETE")
        wait_until(lambda: self.a.get("/v1/messages?failing=true").json()["messages"], WAIT_SECONDS, "a message is failing")
        page = Page(self, self.a)
        page.shows("#messages", "order:1")
        failing, waiting = page.texts("#messages tbody tr")
        self.assertRegex(failing, r"(?s)^order:2\s+order:2\s+/5000\s+<i>x\s+failing\s+app_error")
        self.assertRegex(waiting, r"(?s)^order:1.*waiting")

    def test_streams_are_listed(self):
        for path, headers in (("room:1", {"Stream-TTL": "3600"}), ("room:1/%3Ci%3Ex", {"Stream-Closed": "true"})):
            made = self.a.get(f"/v1/stream/{path}", method="PUT", body=b"hello", headers={"Content-Type": "text/plain", **headers},
                              timeout=WAIT_SECONDS)
            self.assertEqual(made.status, 201)
            self.addCleanup(self.a.get, f"/v1/stream/{path}", method="DELETE")
        page = Page(self, self.a)
        page.shows("#streams", "room:1")
        own, named = page.texts("#streams tbody tr")
        self.assertRegex(own, r"^room:1\s+–\s+text/plain\s+5 \w+\s+open\s+.*\d")
        self.assertRegex(named, r"^room:1\s+<i>x\s+text/plain\s+5 \w+\s+closed\s+never")

    def test_the_page_asks_nobody_else_and_breaks_no_rule(self):
        page = Page(self, self.a)
        page.search("user:42")
        page.shows("#send-form", "Send")
        page.browser.find_element(By.CSS_SELECTOR, "#send-form button").click()
        page.shows("#status", "200")
        page.shows("#fields", "Ringside-Owner")
        page.shows("#connection", "Connected to a")
        self.assertEqual(page.browser.get_log("browser"), [])  # would hold what the Content-Security-Policy refused
        messages = [json.loads(entry["message"])["message"] for entry in page.browser.get_log("performance")]
        asked = {urlsplit(message["params"]["request"]["url"]).netloc for message in messages
                 if message["method"] == "Network.requestWillBeSent" and not message["params"]["request"]["url"].startswith("data:")}
        self.assertEqual(asked, {self.a.api_address})

    def test_the_arrow_keys_choose_a_tab(self):
        page = Page(self, self.a)
        page.search("user:7")
        page.press(Keys.TAB, Keys.TAB, Keys.ARROW_RIGHT)
        page.shows("#queues", "Queues")
        self.assertTrue(page.has_focus("#jobs-tab[aria-selected=true]"))
        page.press(Keys.ARROW_RIGHT)
        page.shows("#members", "alive")
        self.assertTrue(page.has_focus("#ring-tab[aria-selected=true]"))
        self.assertEqual(page.text("#keys-view"), "")
        page.press(Keys.HOME)
        page.shows_key("user:7")
        self.assertEqual(page.texts("[role=tab][aria-selected=true]"), ["Keys"])
        self.assertEqual(page.text("#ring-view"), "")

    def test_a_dark_desktop_gets_a_dark_page(self):
        def brightness(dark):
            colour = Page(self, self.a, dark=dark).run("return getComputedStyle(document.body).backgroundColor")
            return sum(int(part) for part in colour.removeprefix("rgb(").removesuffix(")").split(","))

        self.assertLess(brightness(dark=True), 150)
        self.assertGreater(brightness(dark=False), 600)

    def test_two_hundred_members_are_updated_in_place(self):
        page = Page(self, self.a, fragment="#ring")
        page.shows("#members", "alive")
        page.run("""
            clearTimeout(timer);
            reading = true;  // no more answers of the daemon
            const one = cluster.members.find(member => member.report);
            window.answers = Array.from({length: 22}, (_, round) => ({node: "web-0", asked: 200, answered: 200,
              members: Array.from({length: 200}, (_, i) => {
                const member = structuredClone({...one, name: `web-${i}`, address: `10.0.0.${i}:7601`, share: 1 / 200, self: !i});
                member.report.traffic.local += round * (i + 1) * 10;
                member.report.traffic.latency.counts[3] += round * (i + 1) * 10;
                return member;
              })}));
            let now = performance.now();
            performance.now = () => now;
            window.update = () => {
              now += 2000;  // as if that much time had passed since the last answer
              showCluster(answers.shift());
              document.body.getBoundingClientRect();  // the layout counts as well
            };
            update();
            update();
            window.first = document.querySelector("#members tr");""")
        page.command("Performance.enable", timeDomain="threadTicks")  # processor time, whatever else the machine does

        def busy():
            return next(m["value"] for m in page.command("Performance.getMetrics")["metrics"] if m["name"] == "TaskDuration")

        before = busy()
        page.run("while (answers.length) update();")
        each = (busy() - before) * 1000 / 20
        print(f"\nan update of 200 members takes {each:.0f} ms; it should stay under 50 ms")
        self.assertLess(each, 500)  # ten times that, since machines differ
        self.assertTrue(page.run("return first === document.querySelector('#members tr')"))
        self.assertRegex(page.member("web-199"), r"1,000\s+0\s")  # requests and errors a second

    def test_slow_keys_that_are_cut_and_the_focus(self):
        page = Page(self, self.a)
        page.shows("#connection", "Connected to a")
        page.run("""
            clearTimeout(timer);
            showCluster = (real => { window.inject = real; return () => {}; })(showCluster);  // no more answers of the daemon
            const entry = (key, bytes) => ({key, bytes, node: "a", requests: 1, waiting: 0, running: 0, waited_ms: 0, app_ms: 5, commit_ms: 0});
            const members = structuredClone(cluster.members);
            members[0].report.longest_wait_ms = 1000;  // of a request without a key
            window.answer = {node: "a", asked: 3, answered: 3, members,
              slow_keys: [entry("k".repeat(128), 500), entry("k".repeat(128), 500), entry("one", 3), entry("two", 3)]};
            inject(answer);""")
        self.assertEqual(page.text("#notices"), "a: requests have waited up to 1.0 s for their turn, the app or the store.")
        self.assertNotRegex(page.text("main"), "NaN|undefined")
        self.assertEqual(page.texts("#slow td:first-child"), ["k" * 128 + "…", "one", "two"])
        self.assertEqual(page.texts("#slow a"), ["one", "two"])
        self.assertEqual(page.run("""
            document.querySelector("#slow tbody tr:last-child a").focus();
            answer.slow_keys.reverse();
            inject(answer);
            return document.activeElement.innerText;"""), "two")

    def test_the_file_is_small(self):
        self.assertLessEqual((ROOT / "daemon" / "api" / "page.html").stat().st_size, 135_000)


@unittest.skipIf(MISSING, f"not installed: {', '.join(MISSING)}")
class Jobs(TwoHosts):
    def test_the_list_has_each_state_and_the_banner_warns_once_for_all_members(self):
        over = threading.Event()
        self.addCleanup(over.set)

        def answer(_, headers, __):
            if headers["Ringside-Key"] == "running":
                over.wait()
            return {}, b"", 400

        a, _ = self.start(answer, "--forward-timeout", "10m")
        page = Page(self, a)
        page.shows("#notices", "No problems found")
        self.assertEqual(a.get("/v1/pauses/paused", method="PUT", timeout=WAIT_SECONDS).status, 204)
        for host in self.cluster.hosts:
            self.assert_logs(host.daemon, "messages_paused")
        states = ["dead", "paused", "running"]
        for name in states:
            self.assertEqual(a.get(f"/v1/send/{name}/{name}", method="POST", timeout=WAIT_SECONDS).status, 202)
        page.shows("#notices", "1 message is dead", CENSUS + WAIT_SECONDS)
        self.assertCountEqual(page.texts("#notices li"), ["1 message is dead-lettered. See the Jobs tab.", "Messages to /paused are paused. See the Jobs tab."])
        self.assertNotIn("good", page.banner())
        wait_until(lambda: page.texts("#messages .pill") == states,
                   WAIT_SECONDS, "the list shows each state")


@unittest.skipIf(MISSING, f"not installed: {', '.join(MISSING)}")
class SlowKey(TwoHosts):
    def test_one_slow_key_among_fifty_is_first_on_the_page_of_every_member(self):
        key, path = f"{MARKUP}{'w' * 100}", f"/<i>{'x' * 100}"
        recovered = threading.Event()
        self.addCleanup(recovered.set)

        def answer(_, headers, __):
            if headers["Ringside-Key"].endswith("www"):
                recovered.wait(1)
            return {}, b"{}"

        hosts = self.start(answer, names="abc")
        owner = self.owner(key).name
        self.assertEqual(state(hosts[0], key, "PUT", b"v", Ringside_Alarm="2099-06-15T12:00:00Z").status, 204)
        page = Page(self, hosts[0], width=400)
        page.shows("#notices", "No problems found")
        with Load(route, WAIT_SECONDS, "POST") as fast, Load(lambda key: route(key, path), WAIT_SECONDS, "POST") as slow:
            began = time.monotonic()
            fast.send_forever([(f"fast:{i}", hosts[i % 3]) for i in range(50)], threads=1, pause=0.01)
            slow.send_forever([(key, host) for host in hosts], threads=4)
            for host in hosts:
                if host is not hosts[0]:
                    page.visit(host)
                page.shows("#slow tbody tr:first-child", key)
                print(f"\nthe slow key is first on the page of {host.name} after {time.monotonic() - began:.1f} s; it should be within 10 s")
                page.shows("#slow", "fast:")
                page.shows("#notices", f"{key} at {owner}")
                self.assertNotIn("good", page.banner())

            page.enter("#slow a")
            page.shows("#owner", f"owned by {owner}")
            self.assertEqual(page.run("return document.activeElement.id"), "key-title")
            page.shows("#activity", "Waiting\n3\nRunning\n1\nAlarm\n1")
            page.shows("#activity", "Jun 2099")
            page.shows("#open tbody tr:first-child", f"at the app\nPOST {path}")
            page.shows("#open tbody tr:last-child", "waiting for turn")
            self.assertEqual(page.run("return document.querySelectorAll('img, i').length"), 0)
            self.assertEqual(page.too_wide(), [])
            recovered.set()
            for load in (fast, slow):
                load.finish_soon(0)
        self.assertEqual((fast.failed(), slow.failed()), (0, 0))
        page.shows("#activity", "Waiting\n0\nRunning\n0")
        wait_until(lambda: page.banner() == ["good"], 2 * WAIT_SECONDS, "the banner is green again", pause=0.2)
        self.assertEqual(page.browser.get_log("browser"), [])


@unittest.skipIf(MISSING, f"not installed: {', '.join(MISSING)}")
class Changes(ClusterTest):
    """What happens is seen without a reload."""

    def start(self, names, **options):
        for name in names:
            self.cluster.add(name, app_command=COUNTER, **options)
        self.cluster.start()
        self.cluster.wait_agreed()
        return self.cluster.hosts

    def test_a_killed_member_is_seen_as_gone_and_its_key_at_the_next_owner(self):
        a, b, _ = self.start("abc")
        key = next(f"k{i}" for i in range(1000) if a.owner(f"k{i}") == "b")
        page = Page(self, a)
        page.search(key)
        page.shows("#owner", "owned by b")
        ring = Page(self, a, fragment="#ring")
        wait_until(lambda: "alive" in ring.member("b"), WAIT_SECONDS, "the page shows b alive")
        earlier = a.get(f"/v1/lookup/{key}?at=0s").json()["at"]
        b.kill()
        wait_until(lambda: "faulty" in ring.member("b"), GONE, "the page shows b as gone")
        page.shows("#notices", "b: not responding")
        ring.shows("#events", "b left the ring")
        page.shows("#owner", f"owned by {a.owner(key)}")
        page.shows("#since", "before that by b: b failed")
        page.browser.find_element(By.ID, "at").send_keys(earlier, Keys.ENTER)
        page.shows("#past-owner", "the owner was b")
        page.shows("#changes", f"from b to {a.owner(key)}, because b failed")
        page.browser.find_element(By.ID, "at").send_keys("?", Keys.ENTER)
        page.shows("#past-owner", "RFC 3339")
        self.assertEqual(page.text("#changes"), "")

    def test_without_a_store_a_key_has_its_owner_and_the_page_says_what_is_missing(self):
        a, = self.start("a")
        page = Page(self, a, fragment="#key=k")
        page.shows_key("k")
        page.shows("#missing", "set state.store")
        page.shows("#notices", "No problems found")
        page.shows("#turns", "No member remembers")
        self.assertEqual(page.texts(".stored"), [])
        self.assertEqual(page.browser.get_log("browser"), [])

    def test_members_that_disagree_about_an_owner_are_named_until_they_agree(self):
        a, = self.start("a")
        page = Page(self, a)
        page.run("""window.realFetch = fetch;
            window.fetch = async (url, options) => {
              const response = await realFetch(url, options);
              if (!String(url).includes("&at=")) return response;
              return Response.json({...await response.json(), disagreeing: [{node: "c", owner: "b"}]});
            };""")
        page.search("k")
        page.shows("#since", "According to c, it was b.")
        page.browser.find_element(By.ID, "at").send_keys("0s", Keys.ENTER)
        page.shows("#past-owner", "the owner was a. According to c, it was b.")
        page.run("window.fetch = realFetch")
        wait_until(lambda: "According" not in page.text("#since"), WAIT_SECONDS, "the page has asked again")
        page.shows("#since", "Owned by a")

    def test_a_drain_is_asked_about_and_can_be_undone(self):
        a, _ = self.start("ab")
        page = Page(self, a, fragment="#ring")

        def press(verb):
            wait_until(lambda: verb in page.member("a"), WAIT_SECONDS, f"the row of a offers {verb}")
            page.browser.find_element(By.CSS_SELECTOR, f"[aria-label='{verb} a']").click()
            page.shows("#moves", "% of all keys move")
            page.browser.find_element(By.ID, "confirm").click()

        press("Drain")
        wait_until(lambda: a.get("/v1/drain").json()["state"] == "drained", WAIT_SECONDS, "a is drained")
        page.shows("#notices", "a has left the ring")
        press("Return")
        self.cluster.wait_agreed()
        page.shows("#notices", "No problems found")

    def test_a_token_is_asked_for_and_another_one_if_its_role_is_too_low(self):
        tokens = self.folder / "tokens"
        tokens.touch(mode=0o600)
        tokens.write_text(f"app {'a' * 40}\nops {'o' * 40}\n", encoding="utf-8")
        public = free_port()  # a listener on the loopback would need no token to look
        a, = self.start("a", flags=["--api-token-file", tokens, "--listen-api", f"0.0.0.0:{public}"])
        a.api_port = public
        page = Page(self, a, fragment="#ring")

        def drain():
            page.shows("#members", "Drain")
            page.browser.find_element(By.CSS_SELECTOR, "[aria-label='Drain a']").click()
            page.browser.find_element(By.ID, "confirm").click()

        page.shows("#token-dialog", "requires a token")
        page.browser.find_element(By.ID, "token").send_keys("a" * 40, Keys.ENTER)
        page.shows("#members", "alive")
        drain()
        page.shows("#question-problem", "needs the role ops")
        page.browser.find_element(By.ID, "cancel").click()
        page.browser.find_element(By.ID, "other-token").click()
        page.browser.find_element(By.ID, "token").send_keys("o" * 40, Keys.ENTER)
        drain()
        page.shows("#notices", "a has left the ring")

    def test_a_member_that_dies_is_named_and_asked_again_until_it_answers(self):
        a, b = self.start("ab")
        page = Page(self, a, fragment="#ring")
        page.shows("#connection", "Connected to a")
        a.kill()
        page.shows("#silent", "a has not responded since")
        a.start_app()
        a.start_daemon()
        page.shows("#connection", "Connected to a")
        self.assertEqual(page.text("#silent"), "")
        self.cluster.wait_agreed()
        b.kill()
        page.shows("#events", "b was declared faulty")  # the events go on as well

    @unittest.skipUnless(os.environ.get("RINGSIDE_SCREENSHOTS"), "RINGSIDE_SCREENSHOTS names no folder")
    def test_the_pictures_of_the_guide(self):
        picture = pathlib.Path(os.environ["RINGSIDE_SCREENSHOTS"]) / "page-ring.png"
        for i, zone in enumerate(["eu-central", "eu-central", "eu-west", "eu-west", "eu-north"], 1):
            self.cluster.add(f"web-{i}", app_command=COUNTER, flags=[
                "--state-store", f"file:{self.folder}/state.db", "--workers", "1", "--node-labels", f"zone={zone}"])
        hosts = self.start([])
        page = Page(self, hosts[0], height=632, dark=True, fragment="#ring")
        done = threading.Event()

        def traffic(host):
            keys = ["cart:8841"] * 8 + ["user:42"] * 5 + ["room:lobby"] * 3 + [f"user:{i}" for i in range(100, 130)]
            while not done.is_set():
                for i, key in enumerate(keys):
                    host.get(route(key), method="POST" if i % 3 == 0 else "GET", timeout=WAIT_SECONDS)

        clients = [threading.Thread(target=traffic, args=(host,)) for host in hosts]
        for client in clients:
            client.start()
        try:
            wait_until(lambda: page.run("return past.requests.length") >= 16, 90, "the page has drawn half a minute")
            page.picture(picture)
        finally:
            done.set()
            for client in clients:
                client.join()
        self.assertLess(picture.stat().st_size, PICTURE_BYTES)
