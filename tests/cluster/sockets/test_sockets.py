"""Routes with `socket: true` in a calm cluster: events, attachments, presence, sends, streams, readers of events, and the commands."""
import datetime
import json
import subprocess

import pytest

from followers import JSON, MIB, noise
from keyed import WAIT_SECONDS
from senders import CRASH, Hold, SharedMembersOnServer, append, call, outcome, respond
from socket_case import TEXT, Closed, SharedRooms, broadcast, close_frame, echo, event_of, frame, read_event
from support import fetch, run

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized, pytest.mark.data_plane]
NOBODY = "0123456789abcdef" * 2
FORGED = {"Ringside-Socket": NOBODY, "Ringside-Socket-Event": "close", "Ringside-Socket-State": "admin", "Ringside-Socket-Code": "1000"}
BYTES = "application/octet-stream"


class Core:
    """These cases run through a gateway with each store, and at the owner."""

    def test_open_message_and_close_are_requests_with_the_state_and_the_attachment(self):
        key = self.room(open=respond(body=b"welcome", Ringside_State="v", Ringside_Socket_State="ann"))
        client = self.connect(key, end="ws?seat=1", Cookie="user=ann")
        client.expect("welcome")
        client.echo("é")
        client.echo(b"\xff")
        client.write(close_frame(4001, b"bye"))
        self.assertEqual((client.next().code, self.close_of(client)), (4001, (4001, "bye")))
        requests = self.apps.requests[key]
        self.assertEqual([(event_of(each), each.method, each.value, each.headers["Ringside-Socket-State"], each.headers["Cookie"])
                          for each in requests],
                         [("open", "GET", "", None, "user=ann"), *((name, "POST", "v", "ann", None) for name in ("message", "message", "close"))])
        self.assertEqual({(each.path, each.headers["Ringside-Socket"], each.headers["Upgrade"]) for each in requests},
                         {(f"/rooms/{key}/ws?seat=1", client.id, None)})
        self.assertEqual([each.headers["Content-Type"] for each in requests[1:3]], ["text/plain; charset=utf-8", BYTES])
        self.assertRegex(client.id, "^[0-9a-f]{32}$")

    def test_an_attachment_belongs_to_one_socket_and_is_replaced_or_deleted(self):
        def attach(request):
            return 200, {"Ringside-Socket-State": request.body.decode()}, request.headers.get("Ringside-Socket-State", "none").encode()

        key = self.room(message=attach)
        client, other, longest = self.connect(key), self.connect(key), "x" * 1024
        client.send("one", longest, "", "two")
        client.expect("none", "one", longest, "none")
        self.assertEqual(dict(zip(self.sockets(key), self.sockets(key, "state"))), {client.id: "two", other.id: None})

    def test_all_sockets_see_the_turns_in_one_order_with_each_reply_before_its_sends(self):
        def announce(request):
            text = request.body.decode()
            return respond(broadcast(text), body=b"reply " + request.body, Ringside_State=f"{request.value}{text},")(request)

        key = self.room(message=announce)
        clients = {name: self.connect(key, host) for name, host in zip("wxyz", (self.entry, self.entry, self.a, self.b))}
        sent = {name: [f"{name}{number}" for number in range(25)] for name in clients}
        for name, client in clients.items():
            client.send(*sent[name])
        got = {name: [client.next() for _ in range(125)] for name, client in clients.items()}
        order = self.value(key).decode().split(",")[:-1]
        for name in clients:
            self.assertEqual([text for text in order if text[0] == name], sent[name])
            self.assertEqual(got[name], [each for text in order for each in ([f"reply {text}", text] if text[0] == name else [text])])

    def test_effects_reach_one_socket_or_all_or_all_but_one_and_close_one(self):
        key = self.room()
        one, two = self.connect(key), self.connect(key, self.b)
        answer = self.turn(key, respond(
            {"socket": one.id, "json": [1]}, {"socket": NOBODY, "text": "lost"}, {"broadcast": True, "base64": "b2s=", "except": one.id},
            broadcast("all"), {"disconnect": NOBODY}, {"disconnect": one.id, "code": 4000, "reason": "out"}, broadcast("rest"),
            {"disconnect": two.id}))
        self.assertEqual(answer.status, 200, answer.body)
        one.expect("[1]", "all", Closed(4000, "out"))
        two.expect(b"ok", "all", "rest", Closed(1000))
        self.assertEqual([self.close_of(one), self.close_of(two)], [(4000, "out"), (1000, "")])

    def test_sends_in_an_open_and_right_after_it_reach_the_new_socket(self):
        def greet(request):
            return respond(broadcast("joined"), {"socket": request.headers["Ringside-Socket"], "text": "you"}, body=b"first")(request)

        for _ in range(10):
            key = self.room(open=greet)
            client = self.dial(key)
            self.wait(lambda: self.events(key, "open"), "the app has the open")
            self.turn(key, respond(broadcast("next")))
            self.assertEqual(client.response(), (101, None))
            client.expect("first", "joined", "you", "next")

    def test_the_close_of_a_client_that_vanishes_is_a_turn_without_its_socket(self):
        key = self.room(close=lambda request: respond({"broadcast": True, "json": self.sockets(key)}, Ringside_State="left")(request))
        client, other = self.connect(key), self.connect(key)
        client.vanish()
        other.expect(f'["{other.id}"]')
        self.assertEqual((self.close_of(client).code, self.value(key)), (1006, b"left"))

    def test_the_list_has_the_sockets_of_a_key_or_of_all_keys_in_pages(self):
        def pages(path):
            found = [call(self.b, "GET", f"{path}?limit=2").json()]
            while "next" in found[-1]:
                found.append(call(self.b, "GET", found[-1]["next"]).json())
            self.assertEqual(max(len(page["sockets"]) for page in found), 2)
            return [each for page in found for each in page["sockets"]]

        key = self.room(open=lambda _: (200, {"Ringside-Socket-State": f"after {len(self.sockets(key))}"}))
        hosts = [self.a, self.b, self.gateway, self.entry, self.entry]
        clients, stranger = [self.connect(key, host) for host in hosts], self.connect(self.key(self.b))
        listed, everybody = pages(f"/v1/sockets/{key}"), pages("/v1/sockets")
        self.assertCountEqual([each for each in everybody if each["key"] == key], listed)
        self.assertIn(stranger.id, [each["id"] for each in everybody])
        for each in listed:
            age = datetime.datetime.now(datetime.UTC) - datetime.datetime.fromisoformat(each.pop("opened"))
            self.assertLess(abs(age), datetime.timedelta(minutes=15))
        self.assertCountEqual(listed, [{"id": client.id, "key": key, "state": f"after {number}", "entry": host.name, "path": f"/rooms/{key}/ws"}
                                       for number, (client, host) in enumerate(zip(clients, hosts))])

    def test_an_erasure_closes_the_sockets_and_leaves_no_attachment(self):
        key = self.room(open=respond(Ringside_State="v", Ringside_Socket_State="ann"))
        client, rows = self.connect(key), f"SELECT count(*) FROM ringside_sockets WHERE key = '{key}'"
        self.ringside("state", "rm", key)
        client.echo()
        self.assertNotEqual(self.sql(rows), "0")
        self.ringside("state", "rm", "--all", key)
        self.assertEqual((client.next().code, self.sockets(key)), (1001, []))
        self.wait(lambda: self.sql(rows) == "0", "the store has no socket of the key")

    def test_a_socket_follows_a_json_stream_until_it_is_closed(self):
        key = self.room(open=respond(status=201, Ringside_Stream="log"), message=respond({"append": "log", "json": 3}))
        self.create(key, b'[1,{"a":[2,"],"]}]', name="log", Content_Type=JSON)
        client = self.connect(key)
        client.send("more")
        client.expect("1", '{"a":[2,"],"]}', "3")
        self.close(key, b"4", name="log", Content_Type=JSON)
        client.expect("4")
        self.assert_closed(client, 1000)


class ThroughGateway(Core, SharedRooms):
    pass


class OnServer(Core, SharedRooms, SharedMembersOnServer):
    pass


class AtOwner(Core, SharedRooms):
    def setUp(self):
        super().setUp()
        self.entry = self.a


class Handshakes(SharedRooms):
    def test_the_app_chooses_a_subprotocol_and_sets_cookies_and_no_extension_is_agreed(self):
        key = self.room(open=respond(Sec_WebSocket_Protocol="two", Set_Cookie="a=1", Ringside_State="v", Ringside_Socket_State="secret"))
        client = self.connect(key, Sec_WebSocket_Protocol="one, two", Sec_WebSocket_Extensions="permessage-deflate",
                              Connection="keep-alive, upgrade", Upgrade="WebSocket")
        expected = {"Sec-WebSocket-Accept": "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=", "Sec-WebSocket-Protocol": "two", "Set-Cookie": "a=1",
                    "Sec-WebSocket-Extensions": None, "Ringside-State": None, "Ringside-Socket-State": None, "Content-Length": None}
        self.assertEqual({name: client.headers[name] for name in expected}, expected)
        self.assertEqual(self.events(key, "open")[0].headers["Sec-WebSocket-Protocol"], "one, two")

    def test_a_refusal_of_the_app_goes_to_the_client_and_has_no_close(self):
        for status in (302, 401, 403, 404, 500):
            with self.subTest(status):
                key = self.room(open=respond(status=status, body=b"no", Location="/login"))
                client = self.dial(key)
                self.assertEqual((client.response(), client.body, client.headers["Location"]), ((status, None), b"no", "/login"))
                self.assertEqual(self.dial_events(key).status, status)
                self.assertEqual((self.sockets(key), self.listed(key), self.events(key, "close")), ([], [], []))

    def test_another_origin_needs_the_permission_of_the_route(self):
        key = self.room()
        for origin in ("https://evil.example", "https://app.example.evil.example", "http://app.example", "http://rooms.example:81", "null"):
            with self.subTest(origin):
                self.assertEqual(self.dial(key, Origin=origin).response(), (403, "wrong_origin"))
                reader = self.dial(key, Origin=origin, Accept="text/event-stream", Upgrade=None, Connection=None)
                self.assertEqual(reader.response(), (403, "wrong_origin"))
        self.assertEqual(self.apps.requests[key], [])
        for end, origin in (("ws", "https://rooms.example"), ("ws", "https://app.example"), ("public", "https://evil.example")):
            self.connect(key, end=end, Origin=origin)

    def test_a_wrong_handshake_reaches_no_app(self):
        key = self.room()
        old, longest = self.dial(key, Sec_WebSocket_Version="8"), "ws?".ljust(2048 - len(f"/rooms/{key}/"), "q")
        self.assertEqual((old.response()[0], old.headers["Sec-WebSocket-Version"]), (426, "13"))
        self.assertEqual([self.dial(key, Sec_WebSocket_Key=each).response()[0] for each in (None, "c2hvcnQ=")], [400, 400])
        self.assertEqual((self.dial(key, end=longest + "q").response()[0], self.apps.requests[key]), (414, []))
        client = self.connect(key, end=longest)
        client.vanish()
        self.assertEqual(self.close_of(client).code, 1006)

    def test_no_client_can_forge_an_event(self):
        key = self.room()
        client = self.connect(key, **FORGED)
        self.assertNotEqual(client.id, NOBODY)
        self.assertEqual([self.apps.requests[key][0].headers.get_all(name) for name in FORGED], [[client.id], ["open"], None, None])
        forged = {**FORGED, "Ringside-Socket": client.id}
        for host in (self.a, self.gateway):
            for method in ("GET", "POST"):
                self.assertEqual(fetch(host.ingress, f"/rooms/{key}/ws", method, forged).status, 200)
        self.post(key, **forged)
        self.assertEqual({each.headers[name] for each in self.apps.requests[key][1:] for name in FORGED}, {None})
        client.echo()

    def test_the_101_follows_the_commit_and_a_client_that_leaves_before_it_gets_its_close(self):
        hold = Hold(self, after=respond(Ringside_State="joined"))
        key = self.room(open=hold)
        call(self.a, "PUT", f"/v1/state/{key}", b"empty")  # PostgreSQL can only lock a row that exists
        client = self.dial(key)
        hold.arrived()
        with self.locked(key):
            hold.release()
            self.wait(lambda: self.steps(key) == ["commit"], "the open waits for the store")
            client.socket.setblocking(False)
            self.assertRaises(BlockingIOError, client.socket.recv, 1)
            client.vanish()
        self.assertEqual((self.close_of(self.identified(client, key)).code, self.value(key)), (1006, b"joined"))


class Messages(SharedRooms):
    def test_the_type_and_the_bytes_of_a_reply_choose_its_frame(self):
        client = self.connect(self.room())
        texts = (None, "text/html", "application/json; charset=utf-8", "application/xml", "application/x-www-form-urlencoded")
        for kind, body, expected in (*((each, b"a", "a") for each in texts), ("image/png", b"a", b"a"), ("text/plain", b"\xff", b"\xff")):
            with self.subTest(kind):
                self.on(client.key, message=respond(body=body, **({"Content_Type": kind} if kind else {})))
                client.send("m")
                client.expect(expected)

    def test_a_reply_without_a_type_has_the_kind_of_frame_of_its_message(self):
        cases = [(b"m", {}, b"ok", b"ok"), ("m", {}, b"ok", "ok"), (b"m", {}, b"\xff", b"\xff"), ("m", {}, b"\xff", b"\xff"),
                 (b"m", {"Content_Type": JSON}, b"1", "1"), (b"", {}, b"ok", b"ok")]
        for host in (self.a, self.gateway):
            client = self.connect(self.room(), host)
            for message, headers, body, expected in cases:
                with self.subTest(host.name, sent=message, body=body):
                    self.on(client.key, message=respond(broadcast("text"), body=body, **headers))
                    client.send(message)
                    self.assertEqual([client.next(), client.next()], [expected, "text"])

    def test_4xx_stores_the_turn_and_closes_with_1008(self):
        key = self.room(message=respond(broadcast("foul"), status=403, body=b"r" * 123, Ringside_State="v"))
        client, other = self.connect(key), self.connect(key)
        client.send("m", "too late")
        other.expect("foul")
        self.assertEqual(client.rest()[-1], Closed(1008, "r" * 123))
        self.assertEqual((self.close_of(client).code, self.value(key), len(self.events(key, "message"))), (1008, b"v", 1))
        self.on(key, message=respond(status=400, body=b"r" * 124))
        other.send("m")
        other.expect(Closed(1008))

    def test_a_failed_turn_stores_and_sends_nothing_and_closes_with_1011(self):
        failures = {"5xx": ([], {"status": 500}), "effect": ([{"disconnect": NOBODY, "code": 1006}], {}),
                    "attachment": ([], {"Ringside_Socket_State": "x" * 1025}), "reply": ([], {"body": bytes(MIB + 1)})}
        for name, (effects, options) in failures.items():
            with self.subTest(name):
                key = self.room(message=respond(broadcast("never"), *effects, Ringside_State="v", **options))
                client, other = self.connect(key), self.connect(key)
                client.send("m")
                self.assert_closed(client, 1011)
                self.assertEqual((self.value(key), len(self.events(key, "message"))), (None, 1))
                self.push(key, b"next")
                other.expect("next")

    def test_a_redirect_closes_with_1011(self):
        client = self.connect(self.room(message=respond(status=302, body=b"moved", Location="/login")))
        client.send("m")
        self.assert_closed(client, 1011)

    def test_each_message_has_three_attempts_that_end_with_the_app(self):
        key = self.room(message=lambda request: (*append(request), b"done") if len(self.events(key, "message")) in (3, 6) else CRASH)
        client = self.connect(key)
        client.send("a", "b", "c")
        client.expect("done", "done")
        self.assert_closed(client, 1011)
        self.assertEqual((b"".join(each.body for each in self.events(key, "message")), self.value(key)), (b"aaabbbccc", b"ab"))

    def test_the_messages_before_a_close_frame_have_their_turns_before_the_close(self):
        client = self.connect(self.room(message=append, close=append))
        client.write(frame(TEXT, b"a") + frame(TEXT, b"b") + close_frame(1000, b".") + frame(TEXT, b"c"))
        self.assert_closed(client, 1000)
        self.assertEqual(self.value(client.key), b"ab.")

    def test_listings_do_not_show_the_query_of_a_socket(self):
        key = self.room(close=respond(status=500))
        client = self.connect(key, end="ws?token=hunter2")
        shown = [self.a.get(f"/v1/sockets/{key}").body.decode()]
        client.write(close_frame(1000))
        message, = self.wait(lambda: self.a.get(f"/v1/messages?key={key}&failing=true").json()["messages"], "the close fails")
        self.assertEqual(message["path"], f"/rooms/{key}/ws")
        shown += [self.a.get(f"/v1/messages/{key}/{message['id']}").body.decode(),
                  run("inspect", key, "--addr", self.a.api_address, timeout=WAIT_SECONDS)[1]]
        for text in shown:
            self.assertIn(f"/rooms/{key}/ws", text)
            self.assertNotIn("hunter2", text)
        self.on(key)
        self.close_of(client)
        self.assertEqual(self.events(key, "close")[-1].path, f"/rooms/{key}/ws?token=hunter2")

    def test_a_close_that_fails_is_delivered_again(self):
        key = self.room(close=lambda request: 503 if len(self.events(key, "close")) == 1 else append(request))
        client = self.connect(key)
        client.write(close_frame(1000, b"once"))
        self.assertEqual((self.close_of(client), self.value(key)), ((1000, "once"), b"once"))

    def test_a_message_that_waits_for_its_turn_is_dropped_if_the_socket_is_closed_meanwhile(self):
        key = self.room(message=append)
        client = self.connect(key)

        def expel(request):
            client.send("late")
            self.wait(lambda: len(self.steps(key)) == 2, "the message waits")
            return respond({"disconnect": client.id, "code": 4000})(request)

        self.turn(key, expel)
        self.assert_closed(client, 4000)
        self.assertEqual(self.events(key, "message"), [])


class Sends(SharedRooms):
    def test_calls_without_a_turn_leave_at_once_from_any_member(self):
        for host in self.cluster.hosts:
            hold = Hold(self, after=echo)
            key = self.room(message=hold)
            one, two, path = self.connect(key), self.connect(key, self.a), f"/v1/sockets/{key}"
            one.send("reply")
            hold.arrived()
            answers = [call(host, "POST", path, b"all"), call(host, "POST", f"{path}?except={one.id}", b"rest"),
                       call(host, "POST", f"{path}/{one.id}", b"one", Content_Type=BYTES),
                       call(host, "DELETE", f"{path}/{two.id}?code=4002&reason=time%20out"),
                       call(host, "POST", f"{path}/{two.id}", b"gone"), call(host, "DELETE", f"{path}/{NOBODY}")]
            self.assertEqual([each.status for each in answers], [204, 204, 204, 204, 404, 404])
            one.expect("all", b"one")
            two.expect("all", "rest", Closed(4002, "time out"))
            hold.release()
            one.expect("reply")
            self.assertEqual(self.close_of(two), (4002, "time out"))

    def test_calls_with_the_chain_leave_after_the_commit_or_never(self):
        key, other = self.room(), self.room()
        client = self.connect(key)

        def handler(request):
            calls = [("POST", key, b"all"), ("POST", f"{key}/{client.id}", b"one"), ("POST", f"{key}/{NOBODY}", b"lost"),
                     ("DELETE", f"{key}/{client.id}", None), ("POST", other, b"foreign")]
            self.assertEqual([call(request.host, method, f"/v1/sockets/{target}", body, **request.chain).status
                              for method, target, body in calls], [202, 202, 202, 202, 409])
            self.push(key, b"at once")
            return int(request.headers["Status"])

        self.turn(key, handler, Status="500")
        self.turn(key, handler, Status="200")
        client.expect("at once", "at once", "all", "one")
        self.assert_closed(client, 1000)

    def test_a_key_cannot_reach_the_socket_of_another_key(self):
        client, other = self.connect(self.room()), self.connect(self.room())
        self.assertEqual(self.turn(other.key, respond({"socket": client.id, "text": "x"}, {"disconnect": client.id})).status, 200)
        self.assertEqual([call(self.a, method, f"/v1/sockets/{other.key}/{client.id}").status for method in ("POST", "DELETE")], [404, 404])
        client.echo()

    def test_a_repeated_request_sends_once(self):
        client = self.connect(self.room())
        handler = respond(broadcast("once"), Ringside_State="v")
        self.assertEqual([self.turn(client.key, handler, Idempotency_Key="1")["Ringside-Repeat"] for _ in range(2)], [None, "replayed"])
        client.expect("once")
        client.echo()

    def test_what_no_frame_can_carry_is_refused(self):
        client = self.connect(self.room())
        path = f"/v1/sockets/{client.key}/{client.id}"
        for name, value in (*(("code", code) for code in (999, 1004, 1005, 1006, 1015, 2999, 5000, 66536)), ("reason", "r" * 124)):
            with self.subTest(value):
                self.assertEqual(outcome(self.turn(client.key, respond({"disconnect": client.id, name: value}))), (502, "effect_refused"))
                self.assertEqual(call(self.a, "DELETE", f"{path}?{name}={value}").status, 400)
        self.assertEqual(call(self.a, "DELETE", f"{path}?reason=%ff").status, 400)
        self.assertEqual(call(self.a, "POST", path, bytes(MIB + 1)).status, 413)
        client.echo()

    def test_only_the_reason_may_be_empty(self):
        client = self.connect(self.room())
        path = f"/v1/sockets/{client.key}"
        self.assertEqual(call(self.a, "POST", f"{path}?except=", b"secret").status, 400)
        self.assertEqual([call(self.a, "DELETE", f"{path}/{client.id}?{name}=").status for name in ("code", "reason")], [400, 204])
        client.expect(Closed(1000))

    def test_the_commands_list_send_and_close(self):
        key = self.room(open=respond(Ringside_Socket_State="ann"))
        one, two, stranger = self.connect(key), self.connect(key), self.connect(self.room())
        self.assertRegex(self.ringside("sockets", key), f"(?=.*{one.id})(?=.*gateway).*ann")
        self.assertEqual([stranger.id in self.ringside("sockets", *words) for words in ([], [key])], [True, False])
        self.ringside("sockets", "send", key, "you", "--to", one.id)
        self.ringside("sockets", "send", key, "all")
        self.ringside("sockets", "close", key, one.id, "--code", "4003")
        self.ringside("sockets", "close", key, one.id, code=4)
        one.expect("you", "all", Closed(4003))
        two.expect("all")


class Streams(SharedRooms):
    def setUp(self):
        super().setUp()
        self.fed = self.room(open=respond(Ringside_Stream="/"))

    def test_a_client_goes_on_at_the_offset_of_its_last_control_frame(self):
        offset = self.create(self.fed, b"[1,2]", Content_Type=JSON)
        first = self.connect(self.fed, end="ws?offset=-1&control=true")
        first.expect("1", "2")
        self.assertEqual(json.loads(first.next())["streamNextOffset"], offset)
        self.append(self.fed, b"[3,4]", Content_Type=JSON)
        self.connect(self.fed, end=f"ws?offset={offset}").expect("3", "4")
        self.connect(self.fed, end="ws?offset=now&last=1").expect("4")

    def test_the_open_chooses_the_start_unless_the_client_has_a_position(self):
        key = self.room(open=lambda request: respond(body=b"hello", Ringside_Stream=f"/; {start}")(request))
        middle = self.create(key, b"[1,2]", Content_Type=JSON)
        self.append(key, b"[3,4]", Content_Type=JSON)
        for start, query, first in [("last=1", "", "4"), (f"offset={middle}", "", "3"), ("last=1", f"?offset={middle}", "3"), ("offset=now", "?last=3", "2")]:
            with self.subTest(start=start, query=query):
                self.connect(key, end="ws" + query).expect("hello", first)
        start = "offset=now"
        client = self.connect(key, end="ws?control=true")
        client.expect("hello")
        self.assertEqual(list(json.loads(client.next())), ["streamNextOffset"])
        self.append(key, b"5", Content_Type=JSON)
        client.expect("5")

    def test_the_first_control_frame_leads_to_older_messages(self):
        key = self.room(open=respond(Ringside_Stream="/; last=2"))
        self.create(key, b"[1,2,3,4]", Content_Type=JSON)
        client = self.connect(key, end="ws?control=true")
        client.expect("3", "4")
        older = f"?last=5&before={json.loads(client.next())['streamStartOffset']}"
        self.assertEqual(call(self.a, "GET", f"/v1/stream/{key}{older}").json(), [1, 2])
        self.append(key, b"5", Content_Type=JSON)
        client.expect("5")
        self.assertEqual(list(json.loads(client.next())), ["streamNextOffset"])
        self.assert_closed(self.connect(key, end="ws" + older), 1008)

    def test_a_malformed_start_closes_the_socket_and_is_logged(self):
        client = self.connect(self.room(open=respond(Ringside_Stream="/; offset=7")))
        self.assert_closed(client, 1011)
        self.wait(lambda: "offset must be -1, now or" in self.entry.daemon.log(), "the cause is logged")

    def test_a_stream_may_begin_after_its_socket(self):
        client = self.connect(self.fed)
        client.echo()
        self.turn(self.fed, respond({"append": "", "json": 1}))
        client.expect("1")

    def test_the_body_of_the_open_comes_before_the_stream(self):
        """The two take different ways from the owner, and a large body is the slower one."""
        greeting = "h" * MIB
        key = self.room(open=respond(body=greeting.encode(), Ringside_Stream="/"))
        self.create(key, b"[1]", Content_Type=JSON)
        for _ in range(10):
            client = self.connect(key)
            self.assertEqual([len(client.next()) for _ in range(2)], [len(greeting), len("1")])
            client.vanish()

    def test_a_socket_that_the_app_closes_first_gets_what_its_stream_has(self):
        endings = {4000: lambda client: respond({"append": "", "json": 2}, {"disconnect": client.id, "code": 4000}),
                   1008: lambda _: respond({"append": "", "json": 2}, status=403),
                   1011: lambda _: respond({"append": "", "json": 2}, status=303, Location="/")}
        for code, ending in [*endings.items()] * 10:
            key = self.room(open=respond(Ringside_Stream="/"), message=lambda request: ending(client)(request))
            self.create(key, b"[1]", Content_Type=JSON)
            client = self.connect(key)
            client.expect("1")
            client.send("last")
            client.expect("2")
            self.assert_closed(client, code)

    def test_an_open_that_closes_its_socket_still_sends_the_stream(self):
        def greet(request):
            return respond({"disconnect": request.headers["Ringside-Socket"]}, body=b"hello", Ringside_Stream="/")(request)

        self.create(key := self.room(open=greet), b"[1,2]", Content_Type=JSON)
        for entry in (self.a, self.entry) * 5:
            client = self.connect(key, entry)
            client.expect("hello", "1", "2")
            self.assert_closed(client, 1000)

    def test_a_long_stream_arrives_at_the_pace_of_its_client(self):
        data = self.fill(self.fed, 8 * MIB, Content_Type=BYTES)
        client, quick = self.connect(self.fed), self.connect(self.fed)
        self.close(self.fed, Content_Type=BYTES)
        for each in (quick, client):
            *pieces, last = each.rest()
            self.assertEqual((last.code, b"".join(pieces) == data), (1000, True))

    def test_a_bad_or_dropped_offset_closes_with_1008(self):
        dropped = self.create(self.fed, b"first", Ringside_Retention="64KiB")
        for _ in range(4):
            self.append(self.fed, noise(200_000))
        self.wait(lambda: self.content(self.fed, dropped) == (410, "stream_gone"), "the start is dropped")
        for offset in ("nonsense", dropped):
            with self.subTest(offset):
                self.assert_closed(self.connect(self.fed, end=f"ws?offset={offset}"), 1008)

    def test_an_event_source_gets_the_usual_events_beside_sends_and_goes_on_at_its_last_one(self):
        offset = self.create(self.fed, b"[1,2]", Content_Type=JSON)
        reader = self.listen(self.fed)
        self.assertEqual((read_event(reader), read_event(reader)[0]), (("data", "[1,2]"), "control"))
        self.push(self.fed, b"sent")
        self.assertEqual(read_event(reader), ("message", "sent"))
        self.append(self.fed, b"3", Content_Type=JSON)
        for each in (reader, self.listen(self.fed, **{"Last-Event-ID": offset})):
            self.assertEqual(read_event(each), ("data", "[3]"))

    def test_an_event_source_starts_where_the_open_says_and_resumes_at_its_last_event(self):
        key = self.room(open=respond(Ringside_Stream="/; last=1"))
        first = self.create(key, b"1", Content_Type=JSON)
        second = self.append(key, b"2", Content_Type=JSON)
        self.append(key, b"3", Content_Type=JSON)
        reader = self.listen(key)
        self.assertEqual((read_event(reader), json.loads(read_event(reader)[1])["streamStartOffset"]), (("data", "[3]"), second))
        self.assertEqual(read_event(self.listen(key, **{"Last-Event-ID": first})), ("data", "[2,3]"))


class EventSources(SharedRooms):
    def over_http2(self, key):
        curl = self.enterContext(subprocess.Popen(
            ["curl", "-sN", "--http2-prior-knowledge", "--max-time", str(WAIT_SECONDS), "-H", "Accept: text/event-stream",
             f"http://127.0.0.1:{self.entry.ingress}/rooms/{key}/ws"], stdout=subprocess.PIPE))
        self.addCleanup(curl.kill)
        self.wait(lambda: self.sockets(key), "the socket is listed")
        curl.readline, curl.vanish = curl.stdout.readline, curl.kill
        return self.identified(curl, key)

    def test_a_reader_gets_text_and_bytes_and_the_close(self):
        text = " one\n\nevent: close\n"
        for listen in (self.listen, self.over_http2):
            with self.subTest(listen.__name__):
                reader = listen(self.room(open=respond(body=b"first")))
                self.assertEqual((read_event(reader), self.sockets(reader.key)), (("message", "first"), [reader.id]))
                self.turn(reader.key, respond(broadcast(text), broadcast("a\revent: close"), {"socket": reader.id, "base64": "AP8="},
                                              {"disconnect": reader.id, "code": 4000, "reason": '"out"'}))
                *events, (name, data) = iter(lambda: read_event(reader), None)
                self.assertEqual(events, [("message", text), ("message", "a\nevent: close"), ("binary", "AP8=")])
                self.assertEqual((name, json.loads(data)), ("close", {"code": 4000, "reason": '"out"'}))
                self.assertEqual(self.close_of(reader), (4000, '"out"'))

    def test_a_body_that_is_already_an_event_stream_keeps_its_names_and_ids(self):
        events = b"event: patch\nid: 7\ndata: <p>\ndata: </p>\n\nevent: count\ndata: 1\n\n"
        for listen in (self.listen, self.over_http2):
            with self.subTest(listen.__name__):
                reader = listen(self.room(open=respond(body=events, Content_Type="text/event-stream")))
                self.assertEqual([reader.readline() for _ in events.splitlines()], events.splitlines(keepends=True))
                client = self.connect(reader.key, self.b)
                self.push(reader.key, b"event: all\ndata: 2\n\n", Content_Type="Text/Event-Stream; charset=utf-8")
                self.push(f"{reader.key}/{reader.id}", b"event: one\ndata: 3\n\n", Content_Type="text/event-stream")
                self.push(reader.key, b"event: text\n\n", Content_Type="text/plain")
                self.assertEqual([read_event(reader) for _ in range(3)], [("all", "2"), ("one", "3"), ("message", "event: text\n\n")])
                client.expect(events.decode(), "event: all\ndata: 2\n\n")

    def test_an_effect_can_have_the_type_of_an_event_stream(self):
        reader, event = self.listen(self.room()), {"text": "event: patch\ndata: 1\n\n", "type": "text/event-stream"}
        self.assertEqual(outcome(self.turn(reader.key, respond(event | {"broadcast": True, "type": ["text"]}))), (502, "effect_refused"))
        self.assertEqual(self.turn(reader.key, respond(event | {"broadcast": True}, event | {"socket": reader.id})).status, 200)
        self.assertEqual([read_event(reader), read_event(reader)], [("patch", "1")] * 2)

    def test_an_unterminated_event_does_not_swallow_the_next_one(self):
        reader = self.listen(self.room())
        for ending in (b"", b"\n"):
            self.push(reader.key, b"event: named\ndata: 1" + ending, Content_Type="text/event-stream")
            self.push(reader.key, b"next")
            self.assertEqual([read_event(reader), read_event(reader)], [("named", "1"), ("message", "next")])

    def test_a_reader_that_leaves_gets_its_close(self):
        for listen in (self.listen, self.over_http2):
            with self.subTest(listen.__name__):
                reader = listen(self.room())
                reader.vanish()
                self.assertEqual(self.close_of(reader).code, 1006)

    def test_a_reader_gets_the_headers_of_the_app(self):
        origin = "https://app.example"
        reader = self.listen(self.room(open=respond(Access_Control_Allow_Origin=origin, Content_Type="text/html")), Origin=origin)
        self.assertEqual(reader.headers["Access-Control-Allow-Origin"], origin)
