"""The chat in config/examples, with real clients, on three members of which one is killed."""
import http.client
import itertools
import json
import shutil
import threading
import unittest

from support import route, wait_until
from keys.test_examples import WAIT_SECONDS, ExampleTest


class Examples(ExampleTest):
    @unittest.skipUnless(shutil.which("node"), "node is missing here")
    def test_a_chat_continues_after_the_death_of_its_host(self):
        hosts = self.start("node", "chat.js")
        killed = self.owner("room:tea")
        others = [host for host in hosts if host is not killed]
        ann, bob = Visitor(self, [killed, others[0]]), Visitor(self, [others[1]])
        ann.say("Hello")
        bob.say("Grüße\n🎉")
        for visitor in (ann, bob):
            visitor.wait_for("Hello", "Grüße\n🎉")
        killed.kill()
        wait_until(lambda: all(host.owner("room:tea") != killed.name for host in others), WAIT_SECONDS, "the room has its next owner")
        bob.say("Are you there?")
        ann.say("Yes")
        for visitor in (ann, bob, Visitor(self, others)):
            visitor.wait_for("Hello", "Grüße\n🎉", "Are you there?", "Yes")
        self.assertEqual((ann.connections, bob.connections), (2, 1))


class Visitor:
    """Receives the messages of a room as a browser does: after an error it connects again, and names the last message it has."""

    def __init__(self, test, hosts):
        self.test, self.hosts, self.messages = test, hosts, []
        self.last, self.connections = None, 0
        self.ended = threading.Event()
        test.addCleanup(self.ended.set)
        threading.Thread(target=self.receive, daemon=True).start()
        wait_until(lambda: self.connections, WAIT_SECONDS, "the visitor is in the room")

    def receive(self):
        for host in itertools.cycle(self.hosts):
            if self.ended.wait(0.05):
                return
            connection = http.client.HTTPConnection("127.0.0.1", host.api_port, timeout=WAIT_SECONDS)
            try:
                connection.request("GET", route("room:tea", "/messages"), headers={
                    "Accept": "text/event-stream", **({"Last-Event-ID": self.last} if self.last else {})})
                response = connection.getresponse()
                if response.status == 200:
                    self.read(response)
            except (OSError, http.client.HTTPException):
                pass
            connection.close()

    def read(self, response):
        self.connections += 1
        event = {}
        for line in response:
            name, _, event[name] = line.decode().rstrip("\n").partition(":")
            if line == b"\n":
                self.last = event["id"]
                if event["event"].strip() == "data":
                    self.messages += json.loads(event["data"])

    def say(self, text):
        host = next(host for host in self.hosts if host.daemon.running())
        self.test.assertEqual(host.get(route("room:tea", "/messages"), method="POST", body=text.encode()).status, 204)

    def wait_for(self, *messages):
        wait_until(lambda: len(self.messages) >= len(messages), WAIT_SECONDS, f"{messages} have come, not only {self.messages}")
        self.test.assertEqual(self.messages, list(messages))
