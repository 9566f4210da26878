"""The pages of config/examples/agent, whiteboard and chat.js, in Chromium."""
import itertools
import json
import shutil
import sys
import unittest

from test_page import MISSING, ROOT, Page, webdriver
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


class Board(Tab):
    """A whiteboard, used with the mouse. Positions are in pixels from the corner of its canvas."""

    def visit(self, url):
        super().visit(url)
        self.has_shapes()

    def mouse_at(self, x, y):
        actions = webdriver.ActionChains(self.browser, duration=0)
        actions.w3c_actions.pointer_action.move_to_location(x, y + self.run("return canvas.getBoundingClientRect().top"))
        return actions

    def drag(self, x, y, right, down):
        self.mouse_at(x, y).click_and_hold().move_by_offset(right, down).release().perform()

    def has_shapes(self, *boxes):
        """Waits until the board has loaded and shows these [x, y, width, height], from the bottom shape to the top one."""
        script = """return !tools.disabled && [...document.querySelectorAll('g rect')].map(each => each.getBBox())
            .map(({x, y, width, height}) => [x, y, width, height])"""
        wait_until(lambda: self.run(script) == list(boxes), WAIT_SECONDS, f"the board has {len(boxes)} shapes, starting with {boxes[:3]}")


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

    @unittest.skipUnless(shutil.which("node"), "node is missing here")
    def test_two_visitors_share_a_whiteboard_through_a_reload_and_the_death_of_its_owner(self):
        def both_have(*boxes):
            ann.has_shapes(*boxes)
            bob.has_shapes(*boxes)

        self.start_example("whiteboard", self.node_command(EXAMPLES / "whiteboard" / "app.js"))
        a, b, c = self.hosts
        board = next(n for n in itertools.count() if a.owner(f"board:{n}") == "c")
        ann, bob = (Board(self, f"http://127.0.0.1:{host.ingress_port}/boards/{board}") for host in (a, b))

        ann.drag(50, 60, 200, 100)
        both_have([50, 60, 200, 100])
        bob.run("kind.value = 'oval'; colour.value = '#e8590c'")
        bob.drag(400, 300, -200, -180)
        both_have([50, 60, 200, 100], [200, 120, 200, 180])
        bob.drag(60, 70, 30, 10)  # moves Ann's box
        drawn = [80, 70, 200, 100], [200, 120, 200, 180]
        both_have(*drawn)
        ann.browser.refresh()
        ann.has_shapes(*drawn)
        self.assertEqual(ann.run("return layer.innerHTML"), bob.run("return layer.innerHTML"))

        # These shapes are stored without a broadcast, as if the crash had lost it. They take three pages to load.
        unseen = [[500 + number % 40 * 10, number // 40 * 10, 8, 8] for number in range(1100)]
        puts = [{"put": f"shape/z{number:04}", "json": {"kind": "box", "colour": "#2f9e44", "x": x, "y": y, "width": width, "height": height}}
                for number, (x, y, width, height) in enumerate(unseen)]
        self.assertEqual(self.api(f"/v1/items/board:{board}", "POST", json.dumps(puts)).status, 204)
        c.kill()
        both_have(*drawn, *unseen)

        ann.mouse_at(300, 250).double_click().perform()
        both_have(drawn[0], *unseen)
        bob.drag(20, 400, 50, 50)  # its ID sorts before those of the unseen shapes
        both_have(drawn[0], [20, 400, 50, 50], *unseen)
        bob.browser.refresh()
        bob.has_shapes(drawn[0], [20, 400, 50, 50], *unseen)
        bob.enter("button")
        both_have()
        self.assertEqual(self.api(f"/v1/items/board:{board}?count=true").json(), {"count": 0})
