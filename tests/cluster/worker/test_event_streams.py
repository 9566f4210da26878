"""Server-sent events through two ringsides: a thousand streams, each event is delivered at once. Streamed answers to a POST."""
import http.client
import json
import shutil
import signal
import subprocess
import threading
import unittest

import pytest

from keyed import WAIT_SECONDS, App
from support import ROOT, ClusterTest, SharedClusterTest, resident_bytes, route, wait_until

pytestmark = pytest.mark.data_plane
COUNT = 1000
EVENTS = 10


@unittest.skipUnless(shutil.which("node"), "node is missing here")
class EventStreams(SharedClusterTest):
    @classmethod
    def make_cluster(cls, cluster):
        cluster.add("a")
        cluster.add("b", app_command=["node", ROOT / "tests" / "apps" / "streams.js"])

    def setUp(self):
        super().setUp()
        self.entry = self.cluster.hosts[0]
        self.connections = []

    def open_stream(self, number):
        connection = http.client.HTTPConnection("127.0.0.1", self.entry.api_port, timeout=30)
        self.addCleanup(connection.close)
        self.connections.append(connection)
        connection.request("GET", route(f"user:{number}", "/events"), headers={"Accept": "text/event-stream"})
        stream = connection.getresponse()
        self.assertEqual((stream.status, stream.headers["Ringside-Hops"]), (200, "1"))
        self.assertEqual(stream.headers["Content-Type"], "text/event-stream")
        return stream

    def next_event(self, stream):
        data, empty = stream.readline(), stream.readline()
        self.assertEqual(empty, b"\n", data)
        return data.removeprefix(b"data: ").decode().rstrip("\n")

    def publish(self, path, body=None):
        return json.loads(self.entry.get(route("user:1", path), method="POST", body=body).body)["streams"]

    def test_a_thousand_flow_at_once_and_end_cleanly(self):
        daemons = [host.daemon for host in self.cluster.hosts]
        before = [resident_bytes(daemon.pid) for daemon in daemons]
        streams = [self.open_stream(number) for number in range(COUNT)]
        numbers = [int(self.next_event(stream)) for stream in streams]
        self.assertEqual(numbers, list(range(numbers[0], numbers[0] + COUNT)))
        # The next event is published only after every stream has delivered this one, so none may wait for more data.
        for number in range(EVENTS):
            self.assertEqual(self.publish("/publish", f"event {number}"), COUNT)
            self.assertEqual({self.next_event(stream) for stream in streams}, {f"event {number}"})
        grown = [resident_bytes(daemon.pid) - then for daemon, then in zip(daemons, before)]
        print(f"[{COUNT} streams: a {grown[0] / COUNT / 1024:.1f} KiB, b {grown[1] / COUNT / 1024:.1f} KiB each] ", end="",
              flush=True)
        self.assertEqual(self.publish("/end"), COUNT)
        self.assertEqual({stream.read() for stream in streams}, {b""})

    def test_a_client_that_leaves_ends_its_stream_at_the_app(self):
        for stream in [self.open_stream(number) for number in range(20)]:
            self.next_event(stream)
            stream.close()
        for connection in self.connections:
            connection.close()
        wait_until(lambda: self.publish("/publish", "anybody?") == 0, 10, "the app has no streams left",
                   [host.daemon for host in self.cluster.hosts])


@unittest.skipUnless(shutil.which("node"), "node is missing here")
class LastMember(ClusterTest):
    def test_its_streams_end_when_it_leaves(self):
        host = self.cluster.add("a", app_command=["node", ROOT / "tests" / "apps" / "streams.js"])
        self.cluster.start()
        connection = http.client.HTTPConnection("127.0.0.1", host.api_port, timeout=30)
        self.addCleanup(connection.close)
        connection.request("GET", route("user:1", "/events"), headers={"Accept": "text/event-stream"})
        stream = connection.getresponse()
        host.daemon.kill(signal.SIGTERM)
        self.assertIn(b"data:", stream.read())
        host.daemon.wait(30)
        self.assertNotIn("drain_timed_out", host.daemon.log())


class StreamedAnswers(ClusterTest):
    """An event stream that answers a POST or a PUT. No client asks for it again, so it must not end with the move of its key."""
    KEY = "user:42"  # it belongs to b in a ring of a and b

    def setUp(self):
        super().setUp()
        self.go_on = threading.Event()

        def events():
            yield b"data: first\n\n"
            self.go_on.wait(3 * WAIT_SECONDS)
            yield b"data: last\n\n"

        self.app = App(self, lambda *_: ({"Content-Type": "text/event-stream"}, events()))
        self.addCleanup(self.go_on.set)
        self.entry = self.cluster.add("entry", flags=["--workers", "1"])

    def join(self, name, *flags):
        host = self.cluster.add(name, app_address=self.app.address, flags=["--workers", "1", *flags])
        self.cluster.start([each for each in self.cluster.hosts if not each.daemon])
        self.cluster.wait_agreed()
        return host

    def ask(self, host, *options):
        """Returns a curl that has received the first event."""
        curl = self.enterContext(subprocess.Popen(
            ["curl", "--silent", "--no-buffer", "--max-time", str(2 * WAIT_SECONDS), *options,
             f"http://{host.api_address}{route(self.KEY, '/chat')}"], stdout=subprocess.PIPE))
        self.addCleanup(curl.kill)
        self.assertEqual(curl.stdout.readline(), b"data: first\n")
        return curl

    def ask_in_all_ways(self, *hosts):
        ways = {"HTTP/1": ["--data", "{}"], "HTTP/2": ["--data", "{}", "--http2-prior-knowledge"],
                "as an EventSource": ["--data", "{}", "--header", "Accept: text/event-stream"], "PUT": ["--data", "{}", "--request", "PUT"]}
        return {(host.name, way): self.ask(host, *options) for host in hosts for way, options in ways.items()}

    def check_finished(self, owner, move):
        answers, subscription = self.ask_in_all_ways(owner, self.entry), self.ask(self.entry)
        move()
        self.assertEqual(subscription.wait(WAIT_SECONDS), 0, "the stream of a GET ends when its key moves")
        self.go_on.set()
        self.assertEqual({way: (curl.stdout.read(), curl.wait()) for way, curl in answers.items()},
                         dict.fromkeys(answers, (b"\ndata: last\n\n", 0)))

    def test_it_is_finished_when_a_member_joins(self):
        self.check_finished(self.join("a"), lambda: self.join("b"))

    def test_it_is_finished_when_its_host_is_drained(self):
        self.join("a")
        b = self.join("b")
        self.check_finished(b, lambda: b.get("/v1/drain", method="POST"))

    def test_it_is_finished_when_the_last_member_stops(self):
        a = self.join("a")
        self.check_finished(a, lambda: a.daemon.kill(signal.SIGTERM))
        self.assertEqual(a.daemon.wait(WAIT_SECONDS), 0)

    def check_cut(self, answers):
        """curl's exit codes: 18 for a body without its last chunk, 56 for a reset connection, 92 for a reset stream."""
        codes = {way: curl.wait(WAIT_SECONDS) for way, curl in answers.items()}
        self.assertLessEqual(set(codes.values()), {18, 56, 92}, codes)

    def test_its_client_can_tell_that_it_was_cut_at_the_deadline_of_its_host(self):
        self.join("a")
        b = self.join("b", "--drain-timeout", "1s")
        answers = self.ask_in_all_ways(b, self.entry)
        b.get("/v1/drain", method="POST")
        self.check_cut(answers)

    def test_its_client_can_tell_that_it_was_cut_at_the_deadline_of_its_entry(self):
        self.entry.flags += ["--drain-timeout", "1s"]
        self.join("a")
        answers = self.ask_in_all_ways(self.entry)
        self.entry.daemon.kill(signal.SIGTERM)
        self.check_cut(answers)
