"""Builds the guide's website, and checks its navigation, diagrams and search in Chromium."""
import functools
import http.server
import json
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import unittest

import pytest

from documents import ROOT

sys.path.append("/usr/lib/python3/dist-packages")  # last, because python3 may not be Debian's
try:
    from selenium import webdriver
    from selenium.webdriver.chrome.service import Service
    from selenium.webdriver.support.wait import WebDriverWait
except ImportError:
    webdriver = None

pytestmark = pytest.mark.release_only
GUIDE = ROOT / "config" / "guide"
HAS_BROWSER = webdriver and shutil.which("chromium") and shutil.which("chromedriver")
WAIT_SECONDS = 60  # an upper bound for a busy machine
FIRST_RESULTS = {
    "concepts/guarantees": ["exactly-once", "at-least-once"],
    "concepts/jobs": ["backoff", "dead-letter", "poison message", "cron"],
    "concepts/effects": ["transactional outbox"],
    "concepts/items": ["secondary index"],
    "concepts/ring": ["consistent hashing", "virtual actor"],
    "how-to/idempotency": ["idempotency"],
    "how-to/sticky-sessions": ["sticky sessions"],
    "how-to/presence": ["presence"],
    "operations/overload": ["backpressure"],
    "operations/failures": ["network partition", "split brain", "failover"],
    "operations/restarts": ["graceful shutdown"],
}
# The theme draws each diagram in a closed shadow root, which a test couldn't look into.
OPEN_SHADOW_ROOTS = """const attach = Element.prototype.attachShadow;
Element.prototype.attachShadow = function () { return attach.call(this, {mode: 'open'}); };"""
DRAWN = """return [...document.querySelectorAll('div.mermaid')].map(each => each.shadowRoot?.querySelector('svg'))
    .filter(svg => svg && svg.getAttribute('aria-roledescription') != 'error').length"""
RESULTS = "return [...document.querySelectorAll('.md-search-result__item > a:first-child')].map(link => link.pathname)"


@functools.cache
def built():
    """The site's folder, and the finished process that built it."""
    folder = pathlib.Path(tempfile.mkdtemp(prefix="ringside-site-"))
    unittest.addModuleCleanup(shutil.rmtree, folder)
    return folder, subprocess.run([ROOT / "scripts" / "dev", "docs", "build", "--site-dir", folder], stdout=subprocess.PIPE,
                                  stderr=subprocess.STDOUT, text=True, check=False)


def html_of(page):
    return (built()[0] / page / "index.html").read_text(encoding="utf-8")


class Build(unittest.TestCase):
    def test_it_builds_without_broken_links_or_anchors(self):
        _, build = built()
        self.assertEqual(build.returncode, 0, build.stdout)

    def test_the_navigation_has_every_page(self):
        navigation = (ROOT / "config" / "mkdocs.yml").read_text(encoding="utf-8").partition("\nnav:\n")[2]
        self.assertCountEqual(re.findall(r"\S+\.md", navigation), [str(page.relative_to(GUIDE)) for page in GUIDE.rglob("*.md")])

    def test_every_fence_becomes_a_block(self):
        for page in GUIDE.glob("*/*.md"):
            with self.subTest(page=page.name):
                html = html_of(page.relative_to(GUIDE).with_suffix(""))
                self.assertNotIn("```", html)
                self.assertNotIn("not-run", html)
                self.assertEqual(re.findall(r'<span class="filename">(.*?)</span>', html),
                                 re.findall(r"(?m)^```\w+ (?!not-run)(\S+)", page.read_text(encoding="utf-8")))

    def test_linked_files_are_pages_but_only_the_libraries_are_searched(self):
        self.assertIn("/v1/send", html_of("files/proto/openapi.yaml"))
        index = json.loads((built()[0] / "search" / "search_index.json").read_text(encoding="utf-8"))
        self.assertEqual({entry["location"].partition("#")[0] for entry in index["docs"] if entry["location"].startswith("files/")},
                         {f"files/proto/clients/{language}/README.md/" for language in ("go", "javascript", "python")})


class QuietHandler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


@unittest.skipUnless(HAS_BROWSER, "chromium, chromium-driver or selenium is not installed (scripts/bootstrap all)")
class InBrowser(unittest.TestCase):
    def setUp(self):
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(QuietHandler, directory=built()[0]))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.site = f"http://127.0.0.1:{server.server_port}/"

        options = webdriver.ChromeOptions()
        for flag in ("--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--window-size=1400,1000",
                     "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"):
            options.add_argument(flag)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL", "performance": "ALL"})
        self.browser = webdriver.Chrome(service=Service(shutil.which("chromedriver")), options=options)
        self.addCleanup(self.browser.quit)
        self.browser.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": OPEN_SHADOW_ROOTS})

    def wait(self, condition, message):
        return WebDriverWait(self.browser, WAIT_SECONDS, 0.1).until(lambda _: condition(), message)

    def errors(self):
        """The errors in the browser's console since the last call."""
        return [entry["message"] for entry in self.browser.get_log("browser") if entry["level"] == "SEVERE"]

    def assert_requests_stayed_on_the_site(self):
        events = [json.loads(entry["message"])["message"] for entry in self.browser.get_log("performance")]
        urls = [event["params"]["request"]["url"] for event in events if event["method"] == "Network.requestWillBeSent"]
        self.assertTrue([url for url in urls if url.startswith(self.site)])
        self.assertEqual([url for url in urls if url.startswith("http") and not url.startswith(self.site)], [])

    def test_every_diagram_renders(self):
        folder, _ = built()
        counts = {page.parent.relative_to(folder): page.read_text(encoding="utf-8").count('<pre class="mermaid">')
                  for page in folder.rglob("index.html")}
        self.assertGreaterEqual(sum(counts.values()), 5)
        for page in sorted(filter(counts.get, counts)):
            with self.subTest(page=str(page)):
                self.browser.get(f"{self.site}{page}/")
                self.wait(lambda: self.assertEqual(self.errors(), []) or self.browser.execute_script(DRAWN) == counts[page],
                          "not all diagrams were drawn")
        self.assert_requests_stayed_on_the_site()

    def search(self, term):
        """Pastes a term into the search box of a fresh home page, and returns the pages that it finds, in order."""
        self.browser.get(self.site)
        box = self.browser.find_element("css selector", ".md-search__input")
        box.click()
        self.browser.execute_cdp_cmd("Input.insertText", {"text": term})  # typing would also give results for each prefix
        box.send_keys(webdriver.Keys.END)  # the theme searches when a key is released
        links = self.wait(lambda: self.browser.execute_script(RESULTS), "the search found nothing")
        return [link.strip("/") for link in links]

    def test_a_search_for_a_common_term_finds_its_page_first(self):
        for page, terms in FIRST_RESULTS.items():
            for term in terms:
                with self.subTest(term=term):
                    pages = self.search(term)
                    self.assertEqual(pages[0], page, pages[:4])
        self.assertEqual(self.errors(), [])
        self.assert_requests_stayed_on_the_site()
