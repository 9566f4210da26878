"""The daemon works with a member of ringside 1.0.0, which the test plays from a recording (proto/vectors/releases).

The daemon is the member `new` of that recording. It must still say all that `new` has said, and may say more.
"""
import contextlib
import json
import re
import socket
import sqlite3
import threading
import time

import pytest

from keyed import WAIT_SECONDS, state
from sockets.member_wire import Link, listen, subject
from sockets.releases import CONTEXT, FIXTURES, JSON, ReleaseTest, pay
from senders import Hold, call, outcome
from socket_case import close_frame
from stores import slice_of

pytestmark = pytest.mark.keyed

# These fields belong to one process or build, or may be tuned. The last ones are HTTP/2's own settings.
FREE = re.compile(r"process_name|tchannel_.*|ringside_(version|instance)|ttl_ms|:authority|ringside-route-timeout|content-length|0x.")
# The ids of requests, calls, messages and streams; the random part of a version; the rest of a time limit.
RANDOM = re.compile(r'\b[0-9a-f]{32}$|\b[0-9a-f]{16}(?=-\w{12}$|$)|(?<=-)[0-9a-f]{6}(?="$)|^\d+m?s$|^2m$')
TIME_OF_OUTPUT = re.compile(r"(?<= )[0-9a-f]{11}(?= \w+ \w+ \n)")  # in a push to one socket


def fields_of(value, path=""):
    """The paths and types in a JSON document, without those in its lists."""
    if isinstance(value, dict):
        return {field for name, each in value.items() for field in fields_of(each, f"{path}/{name}")}
    return {f"{path}: {type(value).__name__.replace('float', 'int')}"}


def facts_of(message):
    """What two runs have in common."""
    facts = set()
    for name, value in message.items():
        if isinstance(value, dict):
            facts |= facts_of(value)
        elif str(value).startswith("{"):
            facts |= fields_of(json.loads(value), name)
        elif not FREE.fullmatch(name):
            facts.add(f"{name}: {RANDOM.sub('*', TIME_OF_OUTPUT.sub('*', str(value)))}")
    return facts


class WithOldMember(ReleaseTest):
    def setUp(self):
        super().setUp()
        self.restart(self.member("new"))
        self.heard, self.expected = [], {}
        self.answering, self.has_ended = threading.Lock(), False
        self.addCleanup(self.end_answers)
        self.load(listen(self, lambda connection, is_http2: Link(connection, is_http2, self.answer, has_dialled=False).serve()))
        for name in "init", "settings", "join", "ping", "ping-req", "held keys":
            self.expect(name)
        self.gossip, self.requests = (
            Link(self.enterContext(socket.create_connection(("127.0.0.1", self.a.peer_port))), is_http2, self.answer, has_dialled=True)
            for is_http2 in (False, True))

    def in_store(self, statement, *values):
        with contextlib.closing(sqlite3.connect(self.folder / "state.db", timeout=WAIT_SECONDS, isolation_level=None)) as store:
            store.execute("PRAGMA synchronous=OFF")  # a ping waits for this write, and the stand-in cannot refute a suspicion
            return store.execute(statement, values).fetchone()

    def load(self, address):
        """Puts the addresses, the store and the daemon's process of this run into the recording."""
        text = (FIXTURES / "wire.json").read_text(encoding="ascii")
        old, new = json.loads(text)["init from old"].values()
        old_process, new_process = (int(json.loads(text)[f"socket open from {name}"]["request"]["ringside-socket"].split()[1][:16], 16)
                                    for name in ("old", "new"))
        process, store = self.wait(lambda: self.in_store("SELECT m.id, s.id FROM ringside_members m, ringside_store s"), "a lease")
        actual = {old["host_port"]: address, new["host_port"]: self.a.peer, re.search(r"__store\W+(\w+)", text)[1]: store}
        actual |= {format(new_process, form): format(int(process), form) for form in ("d", "016x")}
        self.recorded = json.loads(re.sub("|".join(map(re.escape, actual)), lambda found: actual[found[0]], text))
        # A push names its sender without leading zeros.
        push = self.recorded["socket push from new"]["request"]
        push["body"] = re.sub(r"^((?:\w+ ){4})\w+", rf"\g<1>{int(process):x}", push["body"])
        self.lease = str(old_process), address, self.recorded["held keys from old"]["request"]["arg3"].split()[0]

    def end_answers(self):
        """The threads of the links outlive the test. They must not open the store while its folder is removed."""
        with self.answering:
            self.has_ended = True

    def answer(self, request):
        with self.answering:
            return None if self.has_ended else self.answer_as_old(request)

    def answer_as_old(self, request):
        self.heard.append(request)
        if subject(request) == "/protocol/ping":  # the daemon closes the sockets of a member whose lease stands still
            self.in_store("INSERT INTO ringside_members (id, cluster, name, address, role, ring, settled, doubts, beat) "
                          "VALUES (?, 'ringside', 'old', ?, 2, ?, 1, 0, 1) ON CONFLICT DO UPDATE SET beat = beat + 1", *self.lease)
        if subject(request).endswith(" open"):  # it also closes a socket that the owner has not stored
            key, socket_id = request["ringside-key"], request["ringside-socket"].split()[1]
            self.in_store("INSERT OR IGNORE INTO ringside_sockets (key, slice, id, entry, target, state, opened, handled, code, client, reason) "
                          "VALUES (?, ?, ?, 'new', '', '', 0, 0, 0, '', '')", key, slice_of(key), socket_id)
        return self.expected.get(subject(request))

    def expect(self, name):
        """From now on such a request of the daemon gets the recorded response. Returns its key."""
        request, response = self.recorded[f"{name} from new"].values()
        self.expected[subject(request)] = response
        return request.get("ringside-key")

    def assert_heard(self, *names):
        for name in names:
            request = self.recorded[f"{name} from new"]["request"]
            heard = self.wait(lambda: [each for each in list(self.heard) if subject(each) == subject(request)], f"the daemon sends {name}")
            self.assertEqual(facts_of(request) - facts_of(heard[0]), set(), heard[0])

    def key_of(self, name):
        return self.recorded[f"{name} from old"]["request"]["ringside-key"]

    def replay(self, *names):
        """Sends recorded requests, and compares the responses. Returns the last one."""
        for name in names:
            request, recorded = self.recorded[f"{name} from old"].values()
            response = (self.requests if name == "settings" or ":path" in request else self.gossip).ask(request)
            self.assertEqual(facts_of(recorded) - facts_of(response), set(), f"{name}: {response}")
        return response

    def join(self):
        self.replay("init", "settings", "join", "ping-req", "ping")
        self.a.version_of_ring(2)

    def test_it_joins_and_both_have_the_recorded_ring(self):
        self.join()
        self.assertEqual([(each["name"], each["status"]) for each in self.a.members() if each["name"] != "new"], [("old", "alive")])
        report = json.loads(self.recorded["report from new"]["response"]["arg3"])
        self.assertEqual(self.a.ring()["checksum"], report["self"]["ring"]["checksum"])
        self.assert_heard("init", "ping")
        told, recorded = ([(each["status"], each["labels"]["__identity"], each["labels"]["__store"])
                           for each in json.loads(response["arg3"])["membership"] if each["address"] == self.a.peer]
                          for response in (self.replay("join"), self.recorded["join from old"]["response"]))
        self.assertEqual(told, recorded)

    def test_a_key_in_use_is_reported_and_released_after_its_turn(self):
        hold = self.apps.handlers["a"] = Hold(self)
        turn = self.in_background(self.post, "a", b"1")
        hold.arrived()
        self.join()
        self.replay("held keys")
        hold.release()
        self.assertEqual(turn.result().status, 200)
        self.replay("release", "end of releases")

    def test_its_request_reaches_the_app_once_with_its_metadata(self):
        self.join()
        self.replay("request", "repeat")
        request, = self.apps.requests[self.key_of("request")]
        self.assertEqual((request.method, request.path, request.body), ("POST", "/pay?currency=eur", b"12"))
        expected = {"Ringside-From": "old", "Ringside-Hops": "1", "X-Forwarded-For": "127.0.0.1", **CONTEXT,
                    "X-Request-Id": self.recorded["request from old"]["request"]["ringside-passport"].split()[-1]}
        self.assertEqual({name: request.headers[name] for name in expected}, expected)

    def test_its_inquiries_are_answered(self):
        self.join()
        self.replay("request", "repeat", "report")
        turns = self.wait(lambda: len(turns := json.loads(self.replay("key")["arg3"])["turns"]) == 2 and turns, "both turns are listed")
        for turn, recorded in zip(turns, json.loads(self.recorded["key from old"]["response"]["arg3"])["turns"], strict=True):
            self.assertLessEqual(fields_of(recorded), fields_of(turn))

    def test_its_calls_and_its_message_take_effect_once(self):
        self.join()
        # An owner remembers only recent calls, so these get the present time.
        for stamp, name in enumerate(("write", "refused change"), int(time.time() * 1e6)):
            change = self.recorded[f"{name} from old"]["request"]
            change["ringside-call-id"] = f"{change['ringside-call-id'][:16]}{stamp:016x}"
        self.replay("write", "write", "read", "refused change", "new stream", "stream read")

        # A receiver takes an old message for delivered unless it is still in its outbox.
        delivery = self.recorded["delivery from old"]["request"]
        sender = delivery["ringside-sender"]
        self.in_store("INSERT INTO ringside_messages (key, slice, number, id, receiver, request, due, every, failures, failing_since, queue) "
                      "VALUES (?, ?, 1, ?, ?, '', 1, 0, 0, 0, 'default')", sender, slice_of(sender), delivery["ringside-message-id"], self.key_of("delivery"))
        self.replay("delivery")
        self.assertEqual(self.requests.ask(delivery)[":status"], "204")
        request, = self.apps.requests[self.key_of("delivery")]
        self.assertEqual((request.id, request.headers["Ringside-Sender"], request.body),
                         (delivery["ringside-message-id"], sender, b"m"))

    def test_its_socket_gets_a_push_and_is_closed(self):
        self.join()
        self.on(room := self.key_of("socket open"))
        self.expect("socket push")
        self.replay("socket open", "socket message")
        self.assert_heard("socket push")
        self.replay("socket close")
        close = self.wait(lambda: self.events(room, "close"), "the app has the close")[0]
        self.assertEqual((close.headers["Ringside-Socket-Code"], close.body), ("4000", b"bye"))

    def test_it_serves_the_requests_and_calls_of_the_daemon(self):
        self.join()
        answer = pay(self.a, self.expect("request"))
        self.assertEqual((answer.status, answer["Ringside-Served-By"]), (200, "old"))
        self.assertEqual(pay(self.a, self.expect("repeat"))["Ringside-Repeat"], "replayed")
        self.assertEqual(state(self.a, self.expect("write"), "PUT", b"[1]", Content_Type=JSON).status, 204)
        self.assertEqual(self.value(self.expect("read")), b"[1]")
        self.assertEqual(outcome(state(self.a, self.expect("refused change"), "DELETE", If_Match='"9-000000"')), (412, "state_differs"))
        self.assertEqual(call(self.a, "PUT", f"/v1/stream/{self.expect('new stream')}/s", b"[1,2]", Content_Type=JSON).status, 201)
        self.assertEqual(call(self.a, "GET", f"/v1/stream/{self.expect('stream read')}/s").json(), [1, 2])
        sender = self.recorded["delivery from new"]["request"]["ringside-sender"]
        self.send_from(sender, self.expect("delivery"), b"m")
        self.wait_states(sender)
        self.assert_heard("settings", "request", "write", "read", "refused change", "new stream", "stream read", "delivery")

    def test_the_daemon_shows_its_turns_and_its_report(self):
        self.join()
        key, *_ = map(self.expect, ("request", "key", "report"))
        turns = self.wait(lambda: call(self.a, "GET", f"/v1/keys/{key}").json()["turns"], "its turns are shown")
        self.assertEqual([(each["node"], each["path"], each["status"]) for each in turns], [("old", "/pay", 200)] * 2)
        boot = json.loads(self.expected["/report"]["arg3"])["self"]["boot_id"]
        self.wait(lambda: boot.encode() in call(self.a, "GET", "/v1/cluster").body, "its report is shown")
        self.assert_heard("key", "report")

    def test_its_push_reaches_a_socket_of_the_daemon(self):
        self.join()
        room, *_ = map(self.expect, ("socket open", "socket message", "socket close"))
        client = self.dial(room)
        self.assertEqual(client.response(), (101, None))
        client.send("echo")
        self.assert_heard("socket open", "socket message")
        self.replay("socket push")
        client.expect("echo")
        client.write(close_frame(4000, b"bye"))
        self.assert_heard("socket close")
