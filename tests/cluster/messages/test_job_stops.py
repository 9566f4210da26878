"""Stopping what runs: a cancelled message, a client that leaves, and requests beside the turn.

RINGSIDE_CANCELS (3) cancellations are timed at each member. `scripts/dev nightly cancels` has 200.
"""
import json
import os
import socket
import statistics
import time

import pytest

from keyed import WAIT_SECONDS, state
from senders import PATIENT, Hold, OwnMembers, append, call, cancel, outcome, send
from support import fetch, free_port

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
CANCELS = int(os.environ.get("RINGSIDE_CANCELS", 3))
ROUTES = [{"match": f"/{name}/{{key}}", "key": "{key}", **rule}
          for name, rule in {"run": {"turn": "body", "abort": True}, "plain": {}, "stop": {"turn": "none"}}.items()]


class Stops(OwnMembers):
    def add(self, name, *flags, **options):
        port = free_port()
        host = super().add(name, "--listen-ingress", f"127.0.0.1:{port}", "--routes", json.dumps(ROUTES), *PATIENT, *flags, **options)
        host.ingress_port = port
        return host

    def held(self, host):
        """A key whose first request sends a message and then waits. Later ones are answered at once."""
        hold = Hold(self, before=lambda request: self.sent(request.send(request.key, b"+")))
        return self.key(host, lambda request: (append if hold.requests else hold)(request)), hold

    def assert_aborted(self, hold):
        request = hold.arrived()
        self.assertTrue(request.is_closed())
        self.assertEqual(self.post(request.key, b"next").status, 200)
        self.assertEqual([outcome(request.send("other")), outcome(request.state("PUT", b"late"))], [(409, "turn_aborted")] * 2)
        hold.release()
        self.assertEqual((self.listed(request.key), self.value(request.key)), ([], b"next"))

    def client(self, entry, path):
        client = self.enterContext(socket.create_connection(("127.0.0.1", entry.ingress_port), timeout=WAIT_SECONDS))
        client.sendall(f"POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nm".encode())
        return client

    def stop(self, entry, key):
        return fetch(entry.ingress_port, f"/stop/{key}", "POST", timeout=WAIT_SECONDS)

    def test_a_cancellation_at_any_member_aborts_the_delivery(self):
        a, b, _ = hosts = self.start("abc")
        for entry in hosts:
            for is_own in (True, False):
                times = []
                for _ in range(CANCELS):
                    receiver, hold = self.held(b)
                    key = receiver if is_own else self.key(a)
                    [message] = self.send_from(key, receiver, b"m")
                    request, began = hold.arrived(), time.monotonic()
                    self.assertEqual((cancel(entry, key, message).status, request.is_closed()), (204, True))
                    times.append(time.monotonic() - began)
                    self.assert_aborted(hold)
                print(f"outbox at {'b' if is_own else 'a'}, handler at b, call at {entry.name}: answered and closed after "
                      f"{statistics.median(times) * 1000:.1f} ms (median), at most {max(times) * 1000:.0f} ms")

    def test_an_erasure_aborts_the_deliveries_of_its_outbox(self):
        a, b = self.start("ab")
        for is_own in (True, False):
            receiver, hold = self.held(b)
            self.send_from(key := receiver if is_own else self.key(a), receiver, b"m")
            hold.arrived()
            self.ringside("state", "rm", "--all", key)
            self.assert_aborted(hold)

    def test_a_cancelled_alarm_is_aborted_and_one_with_the_same_time_is_not(self):
        [a] = self.start()
        (key, hold), (other, other_hold) = self.held(a), self.held(a)
        for each in (key, other):
            self.assertEqual(state(a, each, "PUT", b"", Ringside_Alarm="2020-01-01T00:00:00Z").status, 204)
        _, spared = hold.arrived(), other_hold.arrived()
        self.assertEqual(cancel(a, key, "alarm").status, 204)
        self.assert_aborted(hold)
        self.assertFalse(spared.is_closed(0.2))

    def test_a_cancellation_also_aborts_the_message_that_was_replaced(self):
        [a] = self.start()
        key, hold = self.held(a)
        self.sent(send(a, key, Ringside_Name="n"))
        request = hold.arrived()
        self.sent(send(a, key, Ringside_Name="n", Ringside_Delay="1h"))
        self.assertFalse(request.is_closed(0.2))
        self.assertEqual(cancel(a, key, "n").status, 204)
        self.assert_aborted(hold)

    def test_the_end_of_a_drain_costs_no_attempt(self):
        a, b = self.start("ab", "--drain-notice", "100ms", "--drain-timeout", "1s")
        receivers = []
        for owner in (None, a, b):
            receiver, hold = self.held(b)
            self.send_from(self.key(owner) if owner else receiver, receiver, b"m", Ringside_Max_Attempts="1")
            receivers.append(hold.arrived().key)
        self.assertEqual(call(b, "POST", "/v1/drain").status, 202)
        for each in receivers:
            self.wait_value(each, b"m")

    def test_a_pause_holds_back_a_message_that_waits_for_its_turn(self):
        [a] = self.start()
        key, hold = self.held(a)
        self.sent(send(a, key, Ringside_Name="n"))
        hold.arrived()
        sender = self.key(a, lambda request: send(a, key, b"m", "/held", **request.chain).status)
        self.assertEqual(self.post(sender, b"").status, 202)
        self.assertFalse(hold.arrived().is_closed(0.2))
        self.assertEqual((call(a, "PUT", "/v1/pauses/held").status, cancel(a, key, "n").status), (204, 204))
        self.assert_aborted(hold)
        self.assertEqual(self.listed(sender, "state"), ["paused"])

    def test_a_cancellation_in_a_turn_aborts_only_if_the_turn_is_stored(self):
        a, b = self.start("ab")
        key, (receiver, hold) = self.key(a), self.held(b)
        [message] = self.send_from(key, receiver, b"m")
        for status in (500, 200):
            self.assertFalse(hold.arrived().is_closed(0.2))
            self.turn(key, lambda request: self.assertEqual(cancel(a, key, message, **request.chain).status, 202) or status)
        self.assert_aborted(hold)

    def test_a_handler_that_cancels_its_own_message_goes_on(self):
        def last_run(request):
            self.assertIn(cancel(request.host, request.headers["Ringside-Sender"], "n", **request.chain).status, (202, 204))
            self.assertFalse(request.is_closed(0.2))
            return append(request)

        a, b = self.start("ab")
        for owner in (None, a, b):
            receiver = self.key(b, last_run)
            key = self.key(owner) if owner else receiver
            self.send_from(key, receiver, b"m", Ringside_Name="n", Ringside_Every="1h")
            self.wait_value(receiver, b"m")
            self.assertEqual(self.listed(key), [])

    def test_a_turn_at_a_former_owner_is_listed_reached_and_aborted(self):
        a, b = self.start("ab", "--drain-notice", "100ms", "--drain-timeout", "2m")
        cases = []
        for owner in (None, a, b):
            receiver, hold = self.held(b)
            key = self.key(owner) if owner else receiver
            self.send_from(key, receiver, b"m", Ringside_Name="n")
            cases.append((key, hold.arrived().key, hold))
        self.assertEqual(call(b, "POST", "/v1/drain").status, 202)
        a.version_of_ring(1)
        for key, receiver, hold in cases:
            self.wait_states(key, "running")
            self.assertEqual([self.stop(entry, receiver)["Ringside-Served-By"] for entry in (a, b)], ["b", "b"])
            self.assertEqual(cancel(a, key, "n").status, 204)
            self.assert_aborted(hold)

    def test_a_client_that_leaves_aborts_its_turn_only_if_the_route_says_so(self):
        _, b = hosts = self.start("ab")
        for entry in hosts:
            key, hold = self.held(b)
            with self.client(entry, f"/run/{key}"):
                hold.arrived()
            self.assert_aborted(hold)

            key, hold = self.held(b)
            with self.client(entry, f"/plain/{key}"):
                hold.arrived()
            self.assertFalse(hold.arrived().is_closed(0.2))
            hold.release()
            self.wait_value(key, b"m+")

    def test_a_stop_button_ends_a_response_that_has_the_turn(self):
        _, b = hosts = self.start("ab")
        for entry in hosts:
            key, hold = self.held(b)
            with self.client(entry, f"/run/{key}") as client:
                hold.arrived().connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nRingside-State: head\r\n\r\ndata: 1\n\n")
                self.assertIn(b" 200 ", client.recv(4096))
            self.assertTrue(hold.arrived().is_closed())
            self.wait_value(key, b"head+")

    def test_a_request_without_a_turn_sees_the_stored_value_cannot_change_it_and_can_cancel(self):
        def look(request):
            self.assertEqual((request.host, request.value, outcome(request.state("PUT", b"x"))), (b, "stored", (409, "conflict")))

        a, b = self.start("ab")
        hold = Hold(self, before=lambda request: request.state("PUT", b"open"))
        key = self.key(b, hold)
        state(a, key, "PUT", b"stored")
        message = self.sent(send(a, key))
        running = hold.arrived()
        for handler, status in ((look, 200), (lambda _: (200, {"Ringside-State": "x"}), 502)):
            self.apps.handlers[key] = handler
            self.assertEqual([self.stop(entry, key).status for entry in (a, b)], [status] * 2)
        self.assertFalse(running.is_closed(0))
        self.apps.handlers[key] = lambda request: cancel(b, key, message, **request.chain).status
        self.assertEqual((self.stop(a, key).status, running.is_closed(), self.value(key)), (204, True, b"stored"))
