"""A transient failure turns a WebSocket or an EventSource away in a way that makes it reconnect.

An HTTP error would not do that: a browser's EventSource gives up for good, and so do some WebSocket libraries.
"""
import signal
import subprocess
import time

import pytest

from keyed import WAIT_SECONDS
from senders import CRASH, PATIENT, Hold, outcome, respond
from socket_case import (EVENT_SOURCE, ROUTES, TEXT, UPGRADE, OwnRooms, SharedRooms, WebSocket, close_frame, frame, read_event, read_events, total,
                         with_ingress)
from support import fetch, metric, route

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized, pytest.mark.data_plane]
MORE_ROUTES = ROUTES + """  - {match: "/rooms/{room}/patient", key: "{room}", socket: true, timeout: 1m}
  - {match: "/rooms/{room}/tunnel", key: "{room}", upgrade: true, timeout: 2s}
  - {match: "/rooms/{room}/page", key: "{room}", timeout: 2s}
  - {match: "/rooms/{room}/report", key: "{room}"}
"""


class ByTheApp(SharedRooms):
    routes = MORE_ROUTES

    def test_a_transient_status_for_the_open_invites_the_client_back_and_has_no_close_event(self):
        for host in (self.gateway, self.a):
            for status in (429, 502, 503, 504):
                with self.subTest(host.name, status=status):
                    self.entry, key = host, self.room(open=respond(status=status, body=b"<h1>later</h1>", Content_Type="text/html"))
                    self.assert_turned_away(self.dial(key))
                    self.assert_told_to_retry(self.dial_events(key))
                    self.assertEqual((self.sockets(key), self.listed(key), self.events(key, "close")), ([], [], []))

    def test_the_handshake_is_valid_and_has_the_first_subprotocol_that_the_client_offered(self):
        key = self.room(open=respond(status=503))
        for offered, chosen in ((None, None), ("one", "one"), ("one, two", "one"), ("one ,two", "one")):
            with self.subTest(offered):
                client = self.dial(key, Sec_WebSocket_Protocol=offered, Sec_WebSocket_Extensions="permessage-deflate")
                self.assert_turned_away(client)
                self.assertEqual([client.headers.get_all(f"Sec-WebSocket-{name}") for name in ("Accept", "Protocol", "Extensions")],
                                 [["s3pPLMBiTxaQ9kYGzzhZRbK+xOo="], chosen and [chosen], None])

    def test_the_connection_ends_cleanly_and_what_the_client_sent_reaches_no_app(self):
        key = self.room(open=respond(status=503))
        for answer in (frame(TEXT, b"subscribe") + close_frame(1013), b""):
            client = self.dial(key)
            self.assert_turned_away(client)
            client.write(answer)
            self.assertEqual(client.file.read(), b"")
        self.assertEqual((self.messages(key), total(self.entry, "ringside_sockets_open")), ([], 0))

    def test_a_page_of_another_origin_may_read_the_invitation_to_retry(self):
        """Without the CORS headers a browser treats the response as a failure, and may not reconnect."""
        origin = "https://app.example"
        response = self.dial_events(self.room(open=respond(status=503, Access_Control_Allow_Origin=origin)), Origin=origin)
        self.assert_told_to_retry(response)
        self.assertEqual(response.headers.get_all("Access-Control-Allow-Origin"), [origin])

    def test_the_invitation_to_retry_has_no_connection_close(self):
        """With it, Node's fetch() takes the reset for a clean end (undici 6.21.3; findings/undici-reset-ends-a-chunked-response.sh)."""
        self.assertIsNone(self.dial_events(self.room(open=respond(status=503))).headers["Connection"])

    def test_an_event_source_is_told_to_retry_over_http2(self):
        url = f"http://127.0.0.1:{self.entry.ingress}/rooms/{self.room(open=respond(status=503))}/ws"
        done = subprocess.run(["curl", "-sS", "--fail", "--http2-prior-knowledge", "-H", "Accept: text/event-stream", url],
                              capture_output=True, timeout=WAIT_SECONDS, check=False)
        self.assertEqual(done.returncode, 92, "curl's code for a stream that was reset")
        self.assertRegex(done.stdout, rb"(?m)^retry: ?\d+\n")

    def test_an_app_that_holds_its_own_connections_keeps_its_status(self):
        key = self.room(plain=respond(status=503))
        self.assertEqual((self.dial(key, end="tunnel").response(), self.dial_events(key, "page").status), ((503, None), 503))


class ByRingside(OwnRooms):
    routes = MORE_ROUTES

    def assert_all_turned_away(self, key, event_routes=("brief", "page")):
        """Tries held sockets, a pass-through WebSocket and an ordinary event stream. Returns their values of Ringside-Error."""
        clients = [self.dial(key, end=end, Sec_WebSocket_Protocol="one, two") for end in ("brief", "tunnel")]
        readers = [self.in_background(self.dial_events, key, end) for end in event_routes]
        errors = [self.assert_turned_away(client) for client in clients]
        self.assertEqual([client.headers["Sec-WebSocket-Protocol"] for client in clients], ["one", "one"])
        return {*errors, *(self.assert_told_to_retry(reader.result()) for reader in readers)}

    def test_without_an_owner_only_sockets_on_the_ingress_are_turned_away(self):
        self.start("a", "--drain-notice", "0s")
        key = self.room()
        self.a.daemon.kill(signal.SIGTERM)
        self.assertEqual(self.a.daemon.wait(WAIT_SECONDS), 0)
        self.wait(lambda: metric(self.entry, "ringside_ring_servers") == 0, "the ring is empty")
        self.assertEqual(self.assert_all_turned_away(key), {"no_owner"})
        others = {"a page": (self.entry.ingress, f"/rooms/{key}/page"),
                  "a POST for a stream": (self.entry.ingress, f"/rooms/{key}/page", "POST", EVENT_SOURCE),
                  "another protocol": (self.entry.ingress, f"/rooms/{key}/tunnel", "GET", {"Connection": "Upgrade", "Upgrade": "chat"}),
                  "a WebSocket at the API": (self.entry.api_port, route(key), "GET", UPGRADE | {"Ringside-Timeout": "1s"}),
                  "an event stream at the API": (self.entry.api_port, route(key), "GET", EVENT_SOURCE | {"Ringside-Timeout": "1s"})}
        answers = {name: self.in_background(fetch, *request) for name, request in others.items()}
        self.assertEqual({name: outcome(answer.result()) for name, answer in answers.items()}, dict.fromkeys(others, (503, "no_owner")))
        self.assertEqual(self.dial(key, Origin="https://evil.example").response(), (403, "wrong_origin"))
        self.assertEqual(WebSocket(self, self.entry.ingress, "/elsewhere").response(), (404, "no_route"))

    def test_clients_that_return_during_a_graceful_restart_are_told_to_try_again(self):
        self.a = self.entry = with_ingress(self.add("a", "--drain-notice", "0s"), self.routes)
        self.restart(self.a)
        key, report = self.room(open=respond(body=b"hello")), Hold(self)
        reader = self.listen(key)
        answer = self.in_background(fetch, self.a.ingress, f"/rooms/{self.room(plain=report)}/report", "POST", timeout=60)
        report.arrived()
        self.a.daemon.kill(signal.SIGTERM)
        self.assertEqual(([name for name, _ in read_events(reader)], reader.broke_off), (["message", "close"], True))
        self.assertEqual((self.assert_turned_away(self.dial(key), 1012), self.assert_told_to_retry(self.dial_events(key))), ("draining", "draining"))
        self.assertIsNone(self.dial_events(key).headers["Connection"], "with it, Node's fetch() would not reconnect")
        report.release()
        self.assertEqual((answer.result().status, self.a.daemon.wait(WAIT_SECONDS)), (200, 0))
        self.restart(self.a)
        self.assertEqual(read_event(self.listen(key)), ("message", "hello"))

    def test_a_key_that_is_busy_for_longer_than_the_timeout_of_the_route_turns_clients_away(self):
        self.start("a", *PATIENT)
        key = self.room()
        job = self.occupy(key)
        self.assertNotIn(None, self.assert_all_turned_away(key, ["brief"]))  # an ordinary event stream needs no turn
        job.release()
        client = self.connect(key)
        self.assertEqual((self.sockets(key), len(self.events(key, "open")), self.events(key, "close")), ([client.id], 1, []))

    def test_an_open_waits_for_the_ping_interval_unless_its_route_has_a_timeout(self):
        """A proxy would cut a handshake that is silent for longer, and answer it with an error of its own."""
        self.start("a", *PATIENT, "--ingress-ping-interval", "11s")  # an open always has 10 s
        key = self.room()
        job, began = self.occupy(key), time.monotonic()
        patient, client = self.dial(key, end="patient"), self.dial(key)
        reader = self.in_background(self.dial_events, key)
        self.assertIsNotNone(self.assert_turned_away(client))
        self.assertTrue(10.5 < time.monotonic() - began < 24, "neither the minimum nor the default interval")
        self.assertIsNotNone(self.assert_told_to_retry(reader.result()))
        job.release()
        self.assertEqual(patient.response(), (101, None))
        patient.echo()

    def test_an_app_that_crashes_in_the_open_turns_the_client_away(self):
        self.start()
        key = self.room(open=lambda _: CRASH)
        self.assertIsNotNone(self.assert_turned_away(self.dial(key, end="brief")))
        self.assertIsNotNone(self.assert_told_to_retry(self.dial_events(key, "brief")))
        self.assertEqual(self.sockets(key), [])
