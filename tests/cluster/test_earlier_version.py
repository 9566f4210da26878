"""Messages, streams, alarms and reminders in a cluster that has a member from before messages. RINGSIDE_OLD_BINARY is its program."""
import os
import signal
import subprocess
import unittest

import pytest

from followers import StreamSteps, stream
from keyed import WAIT_SECONDS, state
from senders import OwnMembers, cancel, send
from test_dapr_faults import App, Sidecar

pytestmark = pytest.mark.keyed
OLD = os.environ.get("RINGSIDE_OLD_BINARY")
needs_earlier = unittest.skipUnless(OLD and subprocess.run([OLD, "send", "--help"], capture_output=True, check=False).returncode != 0,
                                    "no RINGSIDE_OLD_BINARY from before messages")


def replace(cluster, host, binary):
    host.daemon.kill(signal.SIGTERM)
    host.daemon.wait(WAIT_SECONDS)
    host.binary = binary
    cluster.start([host])


@needs_earlier
class Messages(OwnMembers):
    def test_messages_for_an_earlier_member_wait_and_arrive_once(self):
        self.a, b = self.add("a"), self.add("b")
        b.binary = OLD
        self.restart(self.a, b)
        key, receiver = self.key(self.a), self.key(b)
        state(self.a, receiver, "PUT", b"0")
        self.send_from(key, receiver, b"1", b"2")
        self.wait_states(key, "failing", "waiting")
        self.assertEqual([send(self.a, receiver).status, cancel(self.a, receiver, "n").status], [400, 400])
        self.assertEqual((self.value(receiver), self.apps.requests[receiver]), (b"0", []))
        replace(self.cluster, b, self.cluster.binary)
        self.wait_states(key)
        self.assertEqual((self.value(receiver), self.bodies(receiver)), (b"012", [b"1", b"2"]))

    def test_alarms_and_messages_outlast_a_return_to_the_earlier_version(self):
        self.start()
        key = self.key()
        state(self.a, key, "PUT", b"0", Ringside_Alarm="1h")
        self.sent(send(self.a, key, b"2", Ringside_Delay="1h"))
        replace(self.cluster, self.a, OLD)
        self.assertEqual([alarm["key"] for alarm in self.a.get("/v1/alarms").json()["alarms"]], [key])
        self.assertEqual(self.post(key, b"1").status, 200)
        self.a.kill()
        self.sql("UPDATE ringside_state SET alarm = alarm - 3600000, next_message = next_message - 3600000")  # the hour has passed
        self.sql("UPDATE ringside_messages SET due = due - 3600000")
        self.a.binary = self.cluster.binary
        self.restart(self.a)
        self.wait_states(key)
        self.assertEqual((self.value(key), sorted(each.path for each in self.apps.requests[key])), (b"012", ["/", "/alarm", "/in"]))


@needs_earlier
class Streams(StreamSteps, OwnMembers):
    def test_an_earlier_member_takes_no_call_of_a_stream_for_one_of_the_value(self):
        self.a, b = self.add("a"), self.add("b")
        b.binary = OLD
        self.restart(self.a, b)
        key = self.key(b)
        tag = state(self.a, key, "PUT", b"value")["ETag"]
        for host, status in ((self.a, 400), (b, 404)):
            self.assertEqual([stream(host, key, method, body, query=query).status for method, body, query in (
                ("PUT", b"1", ""), ("POST", b"2", ""), ("POST", None, "?erase=true"), ("DELETE", None, ""), ("GET", None, ""))], [status] * 5)
        self.assertEqual((self.value(key), state(self.a, key)["ETag"], self.apps.requests[key]), (b"value", tag, []))

    def test_a_stream_and_its_reader_outlast_a_return_of_the_owner_to_the_earlier_version(self):
        _, b = self.start("ab")
        key = self.key(b)
        data, reader = self.fill(key, 250_010), self.follow(key)
        replace(self.cluster, b, OLD)
        self.cluster.wait_agreed()
        self.assertEqual((self.post(key, b"value").status, self.apps.requests[key][0].host), (200, b))
        replace(self.cluster, b, self.cluster.binary)
        self.cluster.wait_agreed()
        self.append(key, b"more")
        reader.expect(data + b"more")
        self.assertEqual(self.value(key) + self.content(key), b"value" + data + b"more")


@needs_earlier
@pytest.mark.dapr
class Reminders(Sidecar):
    def begin(self, binary):
        self.app = App(self)
        self.host = self.add("a", self.app)
        self.host.binary = binary
        self.cluster.start()
        self.wait_for_types()

    def wait_for_types(self):
        self.wait(lambda: b'"type":"T"' in self.ask("GET", "/v1.0/metadata").body, "the app's types are known")

    def change_to(self, binary):
        replace(self.cluster, self.host, binary)
        self.wait_for_types()

    def register(self, name, due, **more):
        self.assertEqual(self.ask("PUT", f"x/reminders/{name}", {"dueTime": due, **more}).status, 204)

    def names(self):
        return sorted(message["name"] for message in self.host.get("/v1/messages").json()["messages"])

    def test_stored_reminders_go_on_and_become_messages(self):
        self.begin(OLD)
        self.register("later", "1h", data="kept")
        self.register("tick", "0s", period="1s")
        self.change_to(self.cluster.binary)
        before = len(self.app.got("remind/tick"))
        self.wait(lambda: len(self.app.got("remind/tick")) >= before + 2, "the reminder goes on")
        self.assertEqual((self.names(), self.host.get("/v1/alarms").json()["alarms"]), (["reminder:later", "reminder:tick"], []))
        self.assertEqual((self.ask("GET", "x/reminders/later").json()["data"], self.app.got("remind/later")), ("kept", []))

    def test_what_the_earlier_version_unregisters_or_replaces_stays_so(self):
        self.begin(self.cluster.binary)
        for name in ("gone", "replaced", "kept"):
            self.register(name, "0s", period="1s")
        self.change_to(OLD)
        self.assertEqual(self.ask("DELETE", "x/reminders/gone").status, 204)
        self.register("replaced", "1h")
        self.app.requests.clear()
        self.change_to(self.cluster.binary)
        self.wait(lambda: len(self.app.got("remind/kept")) >= 2, "the remaining reminder goes on")
        self.assertEqual({request.path.rpartition("/")[2] for request in self.app.got("remind/")}, {"kept"})
        self.assertEqual((self.names(), self.ask("GET", "x/reminders/gone").body, self.ask("GET", "x/reminders/replaced").json()["dueTime"]),
                         (["reminder:kept", "reminder:replaced"], b"{}", "1h"))


if __name__ == "__main__":
    unittest.main()
