"""Ringside-Turn tells the app that a request runs without a turn. Only ringside can set it."""
import pytest

from keyed import WAIT_SECONDS, App, TwoHosts
from stores import store_of
from support import fetch, free_port, route

pytestmark = pytest.mark.keyed

ROUTES = """[{match: "/none/{key}", key: "{key}", turn: none}, {match: "/exclusive/{key}", key: "{key}", turn: exclusive},
             {match: "/poll/{key}", key: "{key}", long_poll: true}, {match: "/plain/{key}", key: "{key}"}]"""
EVENTS = {"Accept": "text/event-stream"}


class TurnHeader(TwoHosts):
    def test_only_a_request_without_a_turn_has_it_whatever_the_client_sends(self):
        app, ingress = App(self, lambda _, headers, __: ({}, ",".join(headers.get_all("Ringside-Turn", [])).encode())), free_port()
        flags = ["--state-store", store_of(self.folder), "--workers", "1"]
        entry = self.cluster.add("a", app_address=app.address, flags=[*flags, "--listen-ingress", f"127.0.0.1:{ingress}", "--routes", ROUTES])
        self.cluster.add("b", app_address=app.address, flags=flags)
        self.cluster.start()
        self.cluster.wait_agreed()
        for owner in self.cluster.hosts:
            (key,) = self.keys_of(owner, 1)
            for port, method, path, headers, expected in (
                    (ingress, "POST", f"/plain/{key}", {}, b""), (ingress, "GET", f"/plain/{key}", {}, b""),
                    (ingress, "GET", f"/plain/{key}", EVENTS, b"none"), (ingress, "GET", f"/exclusive/{key}", EVENTS, b""),
                    (ingress, "POST", f"/none/{key}", {}, b"none"), (ingress, "GET", f"/poll/{key}", {}, b"none"),
                    (entry.api_port, "POST", route(key), {}, b""), (entry.api_port, "GET", route(key), EVENTS, b"none")):
                for forged in ({}, {"Ringside-Turn": "none"}, {"Ringside-Turn": "exclusive"}):
                    with self.subTest(owner=owner.name, request=f"{method} {path}", headers=headers | forged):
                        answer = fetch(port, path, method, headers | forged, timeout=WAIT_SECONDS)
                        self.assertEqual((answer.status, answer.body), (200, expected))
