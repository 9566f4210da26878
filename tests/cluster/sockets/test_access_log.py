"""The events of held sockets in the access log."""
import pytest

from keyed import WAIT_SECONDS
from senders import respond, send
from socket_case import SocketSteps, WebSocket
from support import fetch
from obs.test_access_log import ROUTES, LoggingMembers

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
SOCKET_ROUTES = """\
  - {match: "/rooms/{room}/ws", key: "{room}", socket: true}
  - {match: "/socket", key: "user-{cookie:sid}", socket: true}
"""


class KeysInTheLog(SocketSteps, LoggingMembers):
    routes = ROUTES + SOCKET_ROUTES

    def test_each_event_of_a_socket_has_one_line(self):
        a, b = self.start("ab")
        client = self.connect(key := self.room(), b)
        client.echo()
        client.vanish()
        self.close_of(client)
        self.assert_lines(self.final_lines(b), key, "kind socket listener",
                          ("socket_open", client.id, "ingress"), ("socket_message", client.id, None))
        self.assert_lines([line for line in self.final_lines(a) if line["kind"] != "request"], key, "kind socket", ("socket_close", client.id))

    def test_the_line_of_a_handshake_is_written_at_once_and_no_line_has_its_query(self):
        a, = self.start()
        client = self.connect(key := self.room(), a, end="ws?token=t")
        self.wait(lambda: "socket_open" in (self.folder / "a.access").read_text(), "the open socket has its line")
        client.echo()
        client.vanish()
        self.close_of(client)
        path = f"/rooms/{key}/ws"
        self.assert_lines([line for line in self.final_lines(a) if line["kind"] != "request"], key, "kind target status",
                          ("socket_open", path, 101), ("socket_message", path, 200), ("socket_close", path, 200))

    def test_a_key_that_may_be_a_secret_is_logged_as_its_hash(self):
        a, = self.start()
        headers = {"Cookie": "sid=secret", "Authorization": "Bearer secret", "X-Session": "secret", "X-Api-Key": "secret", "X-Tenant": "acme"}
        paths = ["/session", "/cookie", "/either", "/bearer", "/api", "/tenant"]
        for path in paths:
            self.assertEqual(fetch(a.ingress, path, headers=headers, timeout=WAIT_SECONDS).status, 200, path)
        self.on(key := "user-secret", open=respond({"send": "mailer", "path": "/in"}))
        client = WebSocket(self, a.ingress, "/socket", headers)
        self.assertEqual(client.response(), (101, None))
        client.echo()
        client.vanish()
        self.wait(lambda: self.events(key, "close") and self.bodies("mailer"), "the app has the close and the message")
        hashed = a.get(lookup := f"/v1/lookup/{key}").json()["hash"]
        lines = [line for line in self.final_lines(a) if line["target"] != lookup]
        self.assertLessEqual({*paths, "/socket"}, {line["target"] for line in lines})
        self.assertEqual([line for line in lines if "secret" in str(line)], [])
        self.assert_lines(lines, "acme", "target", ("/tenant",))
        self.assert_lines(lines, "mailer", "sender_hash", (hashed,))
        self.assertEqual({line["key_hash"] for line in lines if line["target"] in ("/cookie", "/socket")}, {hashed})

    def test_a_sample_leaves_deliveries_out_too(self):
        a, = self.start("a", "--observability-access-log-sample", "0%")
        client = self.connect(key := self.room(open=respond(Ringside_Alarm="0s")), a)
        client.echo()
        self.sent(send(a, key))
        client.vanish()
        self.close_of(client)
        self.assertEqual(self.final_log(a), "")
