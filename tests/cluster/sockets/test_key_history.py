"""Held sockets in what an operator learns about one key: its recent turns, the lists, and `ringside inspect`."""
import json

import pytest

from keyed import state
from senders import Hold, OwnMembers, SharedMembersOnServer, call, outcome, respond, send
from socket_case import OwnRooms, SharedRooms
from support import free_port, route
from keys.test_key_history import HistorySteps

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]


class RecentTurns(HistorySteps, SharedRooms):
    def test_the_events_of_a_socket_are_turns(self):
        client = self.connect(key := self.room(), end="ws?token=secret")
        client.echo()
        client.vanish()
        self.assert_turns(key, "kind path node status",
                          *((f"socket_{event}", f"/rooms/{key}/ws", "a", 200) for event in ("open", "message", "close")))

    def test_the_turns_of_a_socket_name_it_and_its_output(self):
        client = self.connect(key := self.room(message=respond({"broadcast": True, "text": "echo"}, {"append": "chat", "text": "hello"})))
        client.echo()
        turn = self.turns(key, 2)[1]
        self.assertEqual((turn["trigger"], turn["effects"]),
                         ({"kind": "socket", "id": client.id}, [{"kind": "append", "name": "chat"}, {"kind": "broadcast"}]))

    def test_a_socket_message_that_the_app_refuses_or_fails_has_its_response(self):
        for status in (403, 500):
            client = self.connect(key := self.room(message=respond(status=status, body=b"unknown move")))
            client.send("move")
            self.assertEqual([(each["kind"], each["status"], each["response"]) for each in self.failures(key, 1)],
                             [("socket_message", status, "unknown move")])

    def test_a_status_205_of_the_app_does_not_close_a_socket(self):
        """Between members, 205 says that the socket is closed."""
        client = self.connect(self.room(message=respond({"broadcast": True, "text": "echo"}, status=205)))
        for _ in range(3):
            client.echo()


class ChangingMembers(HistorySteps, OwnRooms):
    def test_the_turns_of_a_killed_member_vanish_and_the_resume_is_recorded_and_logged(self):
        log = self.folder / "access.log"
        _, b = self.start("ab", "--observability-access-log-file", log)
        self.on(key := self.key(b))
        self.connect(key).echo()
        # The reply may overtake the response to the message. Without that response the gateway would repeat the message at a.
        self.wait(lambda: '"kind":"socket_message"' in log.read_text(), "the gateway has the response")
        b.kill()
        self.assert_turns(key, "kind node", ("socket_resume", "a"))
        self.wait(lambda: any(f'"{key}"' in line and '"kind":"socket_resume"' in line for line in log.read_text().splitlines()), "its line")


class Inspect(HistorySteps, SharedRooms):
    def test_the_pages_of_the_sockets_of_a_key_have_no_others(self):
        key = self.room()
        ids = [self.connect(key).id for _ in range(3)]
        self.connect(self.room())
        pages = self.pages(f"/v1/sockets?key={key}&limit=2", "Sockets")
        self.assertEqual([[each["id"] for each in page["sockets"]] for page in pages], [sorted(ids)[:2], sorted(ids)[2:]])

    def test_all_parts_of_a_key_are_shown(self):
        client, other = self.connect(key := self.room()), self.key(self.b)
        state(self.a, key, "PUT", b"green tea", Ringside_Alarm="1h")
        self.create(key, name="ledger")
        ids = [*self.send_from(key, other, b"m", path="/from", Ringside_Delay="1h"),
               *self.send_from(other, key, b"m", path="/for", Ringside_Delay="1h"),
               *self.send_from(key, key, b"m", path="/own", Ringside_Delay="1h")]
        call(self.a, "POST", route(key, "/ended"))
        self.on(key, plain=(hold := Hold(self)))
        self.in_background(call, self.a, "POST", route(key, "/running"))
        hold.arrived()
        self.in_background(call, self.a, "POST", route(key, "/waiting"))
        self.wait(lambda: self.steps(key) == ["app", "turn"], "a request waits")

        seen = self.inspect(key)
        self.assertEqual((seen["owner"], seen["running"], seen["waiting"], seen["turns"][0]["path"]), ("a", 1, 1, "/ended"))
        self.assertEqual((seen["state"]["value"], seen["incomplete"], seen["errors"]), ("green tea", [], {}))
        self.assertCountEqual([each["id"] for each in seen["messages"] if "path" in each], ids)
        self.assertEqual(([each["name"] for each in seen["streams"]], [each["id"] for each in seen["sockets"]]), (["ledger"], [client.id]))
        text = self.ringside("inspect", key)
        for part in ("green tea", self.version(key), "/running", "/waiting", "/ended", "/from", "/for", "/own", "ledger", client.id):
            self.assertIn(part, text)
        self.assertIn("\nrunning and waiting requests:\n", text)

    def test_an_unused_key_shows_nothing_of_a_key_that_begins_with_it(self):
        key = self.key() + " &=+%/\u00fc"
        state(self.a, key + "0", "PUT", b"v")
        self.create(key + "0")
        seen = self.inspect(key)
        self.assertEqual([seen[part] for part in ("state", "turns", "messages", "streams", "sockets", "incomplete", "errors")],
                         [None, [], [], [], [], [], {}])
        self.assertEqual(self.inspect(key + "0")["state"]["value"], "v")


class InspectOnServer(Inspect, SharedMembersOnServer):
    pass


class Roles(OwnMembers):
    def test_the_role_read_sees_turns_but_no_content_and_changes_nothing(self):
        app, read, tokens = "a" * 20, "r" * 20, self.folder / "tokens"
        tokens.write_text(f"app {app}\nread {read}\n")
        tokens.chmod(0o600)
        self.a = self.add("a", "--api-token-file", tokens, "--listen-api", f"0.0.0.0:{(everywhere := free_port())}")
        self.a.start_daemon()
        self.a.api_port = everywhere  # each caller of a listener on loopback has the role app
        self.wait(lambda: "app_up" in self.a.daemon.log() and call(self.a, "GET", "/v1/readyz", Ringside_Token=read).status == 204, "a is ready")
        call(self.a, "POST", route("k", "/pay"), b"private", Ringside_Token=app)
        message = self.sent(send(self.a, "k", Ringside_Delay="1h", Ringside_Token=app))
        for method, path in [*(("GET", f"/v1/{each}") for each in ("state?values=true", "streams?key=k", "sockets?key=k", "messages?receiver=k")),
                             ("DELETE", f"/v1/messages/k/{message}"), ("POST", f"/v1/messages/k/{message}/retry")]:
            self.assertEqual(outcome(call(self.a, method, path, Ringside_Token=read)), (403, "forbidden"), path)

        def inspect(token, *flags):
            own = self.folder / "token"
            own.write_text(token)
            own.chmod(0o600)
            return self.ringside("inspect", "k", *flags, env={"RINGSIDE_API_TOKEN_FILE": str(own)})

        self.assertIn("private", inspect(app))
        self.assertEqual([word for word in ("/pay", "role", "private") if word in inspect(read)], ["/pay", "role"])
        self.assertCountEqual(json.loads(inspect(read, "-o", "json"))["errors"], ["state", "messages", "streams", "sockets", "items"])
