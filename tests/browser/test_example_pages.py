"""The pages of config/examples/assistant.py and chat.js, in Chromium."""
import itertools
import shutil
import signal
import subprocess
import unittest

from test_page import MISSING, ROOT, Page
from support import ClusterTest, free_port, wait_until

EXAMPLES = ROOT / "config" / "examples"
PYTHON = "/usr/bin/python3"  # FastAPI is Debian's package
WAIT_SECONDS = 60  # seconds: a bound, not an expectation


class Tab(Page):
    def visit(self, url):
        self.browser.get(url)

    def say(self, text):
        self.run("document.querySelector('input').value = arguments[0]", text)
        self.enter("input")
        wait_until(lambda: not self.run("return document.querySelector('input').value"), WAIT_SECONDS, f"{text} is accepted")

    def has(self, *lines):
        script = "return [...document.querySelectorAll('dt, dd, li')].map(each => each.textContent)"
        wait_until(lambda: self.run(script) == list(lines), WAIT_SECONDS, f"the page has {lines}")


@unittest.skipIf(MISSING, f"not installed: {', '.join(MISSING)}")
class ExamplePages(ClusterTest):
    def start(self, names, command, *flags):
        for name in names:
            port = free_port()
            host = self.cluster.add(name, app_command=command, flags=[
                "--state-store", f"file:{self.folder}/state.db", "--listen-ingress", f"127.0.0.1:{port}", *flags])
            host.app_command = ["env", f"RINGSIDE_ADDR=http://{host.api_address}", *host.app_command]
            host.ingress_port = port
        self.cluster.start()
        self.cluster.wait_agreed(WAIT_SECONDS)
        return self.cluster.hosts

    def allow(self, question, *numbers):
        for number in numbers:
            (self.folder / f"{question}-{number}").touch()

    def test_an_answer_survives_a_reload_and_the_death_of_its_app_and_of_its_owner(self):
        if subprocess.run(["env", PYTHON, "-c", "import fastapi, httpx, uvicorn"], capture_output=True, check=False).returncode:
            self.skipTest("fastapi is not installed (scripts/bootstrap test)")
        a, b, c = self.start("abc", [PYTHON, ROOT / "tests" / "apps" / "paced_assistant.py", self.folder], "-c", EXAMPLES / "assistant.yaml")
        chat = next(n for n in itertools.count() if (a.owner(f"chat:{n}?"), a.owner(f"model:chat:{n}?")) == ("b", "c"))
        tab = Tab(self, f"http://127.0.0.1:{a.ingress_port}/chats/{chat}%3F")  # the app must encode this key for its calls

        # The model stands still after one token. Neither the reload nor the next question may wait for it.
        self.allow("one", 0)
        tab.say("one")
        tab.has("one", " c0")
        tab.browser.refresh()
        tab.has("one", " c0")
        tab.say("two")
        tab.has("one", " c0", "two", "")

        b.kill()
        self.allow("one", 1, 2)
        self.allow("two", 0, 1)
        tab.has("one", " c0 c1 c2", "two", " c0 c1")

        c.app.kill(signal.SIGKILL)
        c.app.wait()
        self.allow("two", 2)
        whole = "one", " c0 c1 c2", "two", " a0 a1 a2"
        tab.has(*whole)
        wait_until(lambda: not a.get("/v1/messages", timeout=WAIT_SECONDS).json()["messages"], WAIT_SECONDS, "both answers have ended")
        tab.browser.refresh()
        tab.has(*whole)

    @unittest.skipUnless(shutil.which("node"), "node is missing here")
    def test_a_chat_shows_its_messages_also_after_a_reload(self):
        [host] = self.start("a", ["sh", "-c", f"PORT=$1 exec node '{EXAMPLES / 'chat.js'}'"])
        tab = Tab(self, f"http://127.0.0.1:{host.api_port}/v1/route/room:tea%2Fmilk%3F/")
        tab.say(" <i>Grüße")
        tab.has(" <i>Grüße")
        tab.browser.refresh()
        tab.say("[1, 2]")
        tab.has(" <i>Grüße", "[1, 2]")
