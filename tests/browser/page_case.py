"""Shared by the tests of the page at /ui that need keys with state: an app that the test plays, and steps on the page."""
import contextlib
import json
import os
import pathlib
import unittest
from urllib.parse import quote

from test_page import MISSING, PICTURE_BYTES, WAIT_SECONDS, Keys  # first: it extends sys.path

from keyed import TwoHosts, state
from socket_case import ROUTES
from support import free_port, wait_until
from processes import Timeout

PHONE = 360  # pixels
needs_screenshots = unittest.skipUnless(os.environ.get("RINGSIDE_SCREENSHOTS"), "RINGSIDE_SCREENSHOTS names no folder")


@unittest.skipIf(MISSING, f"not installed: {', '.join(MISSING)}")
class PageCase(TwoHosts):
    """The app responds with the headers that a client names in X-Respond. Otherwise it responds with `self.status` and `self.body`."""

    def begin(self, *flags, names="a"):
        def answer(method, headers, body):
            self.received.append((method, headers, body))
            if "X-Respond" in headers:
                return json.loads(headers["X-Respond"]), b""
            return {"Ringside-State": "delivered"} if self.status == 200 else {}, self.body, self.status

        self.status, self.body, self.received = 402, b"", []
        self.host = self.start(answer, *flags, names=names)[0]

    def begin_with_sockets(self, *flags):
        """Returns the port of the ingress."""
        routes, ingress = self.folder / "routes.yaml", free_port()
        routes.write_text(ROUTES)
        self.begin("-c", routes, "--listen-ingress", f"127.0.0.1:{ingress}", *flags)
        return ingress

    def turn(self, key, value, *effects, path="/", method="POST"):
        response = ({"Ringside-State": value} if value else {}) | ({"Ringside-Effects": json.dumps(effects)} if effects else {})
        answer = self.host.get(f"/v1/route/{quote(key, safe='')}{path}", method=method, headers={"X-Respond": json.dumps(response)},
                               timeout=WAIT_SECONDS)
        self.assertEqual(answer.status, 200, answer.body)
        return answer

    def put(self, key, value):
        self.assertEqual(state(self.host, key, "PUT", value).status, 204)

    def wait_for_messages(self, *states):
        wait_until(lambda: sorted(each["state"] for each in self.host.get("/v1/messages").json()["messages"]) == sorted(states),
                   WAIT_SECONDS, f"the messages are {states}")

    def wait_for(self, page, selector, texts):
        with contextlib.suppress(Timeout):  # the failure below also says what the page shows instead
            return wait_until(lambda: page.texts(selector) == texts, WAIT_SECONDS, f"{selector} shows {texts}")
        self.fail(f"{selector} shows {page.texts(selector)}, not {texts}")

    def tab_to(self, page, selector):
        for _ in range(60):
            page.press(Keys.TAB)
            if page.has_focus(selector):
                return self.assertNotEqual(page.run("return getComputedStyle(document.activeElement).outlineStyle"), "none")
        self.fail(f"Tab does not reach {selector}")

    def assert_only_text_and_no_overflow(self, page):
        self.assertEqual(page.run("return document.querySelectorAll('img, i').length"), 0)
        self.assertNotRegex(page.text("main"), r"NaN|undefined|null|false|\[object")
        self.assertEqual(page.too_wide(), [])

    def save_picture(self, page, name, last):
        """The picture ends below the element `last`."""
        width, height = page.run("""document.activeElement.blur();
            return [innerWidth, Math.round(document.querySelector(arguments[0]).getBoundingClientRect().bottom + scrollY) + 13]""", last)
        page.command("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False)
        picture = pathlib.Path(os.environ["RINGSIDE_SCREENSHOTS"]) / name
        page.picture(picture)
        self.assertLess(picture.stat().st_size, PICTURE_BYTES)
