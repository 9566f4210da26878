"""The pages of config/examples/agent and chat.js, in Chromium."""
import itertools
import shutil
import sys
import unittest

from test_page import MISSING, ROOT, Page
from support import wait_until

sys.path.append(str(ROOT / "tests" / "interop"))
from example_apps import EXAMPLES, WAIT_SECONDS, ExampleApp  # noqa: E402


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
class ExamplePages(ExampleApp):
    def test_an_answer_survives_a_reload_and_the_death_of_its_app_and_of_its_owner_and_can_be_stopped(self):
        def tokens_come():
            before = tab.text("dd:not([class])")
            self.wait(lambda: len(tab.text("dd:not([class])")) > len(before), "the page shows further tokens")

        def whole(question):
            self.model.finish(question)
            self.wait(lambda: calls[question][-1].has_ended, "the model has ended")
            return question, calls[question][-1].text

        self.start_agent()
        (a, b, c), calls = self.hosts, self.model.calls
        chat = next(n for n in itertools.count() if (a.owner(f"chat:{n}?"), a.owner(f"model:chat:{n}?")) == ("b", "c"))
        tab = Tab(self, f"http://127.0.0.1:{a.ingress_port}/chats/{chat}%3F")  # the library must encode this key for its calls

        # Neither the reload nor the next question may wait for the end of the answer.
        tab.say("one")
        tokens_come()
        tab.browser.refresh()
        tokens_come()
        tab.say("two")
        b.kill()
        tokens_come()
        lines = whole("one")
        self.wait(lambda: tab.text("dd.complete"), "the first answer is complete")
        self.assertEqual(len(calls["one"]), 1)

        tokens_come()
        c.app.stop()
        self.wait(lambda: len(calls["two"]) == 2, "the second answer begins again")
        lines += whole("two")
        tab.has(*lines)
        self.wait(lambda: not self.messages(), "both answers have ended")
        tab.browser.refresh()
        tab.has(*lines)

        tab.say("three")
        tokens_come()
        tab.enter("button")
        self.wait(lambda: tab.text("dd.stopped") and calls["three"][0].has_ended, "the button stops the model")

    @unittest.skipUnless(shutil.which("node"), "node is missing here")
    def test_a_chat_shows_its_messages_also_after_a_reload(self):
        host = self.cluster.add("a", app_command=["sh", "-c", f"PORT=$1 exec node '{EXAMPLES / 'chat.js'}'"],
                                flags=["--state-store", f"file:{self.folder}/state.db"])
        self.cluster.start()
        tab = Tab(self, f"http://127.0.0.1:{host.api_port}/v1/route/room:tea%2Fmilk%3F/")
        tab.say(" <i>Grüße")
        tab.has(" <i>Grüße")
        tab.browser.refresh()
        tab.say("[1, 2]")
        tab.has(" <i>Grüße", "[1, 2]")
