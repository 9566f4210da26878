"""Real clients follow a stream through a member that stays up, while the stream's owner is killed, drained and replaced.

The JavaScript and Python clients of Durable Streams read at listen.api, by SSE and by long polls. Chromium's EventSource reads at
listen.ingress. The JavaScript producer writes. The test adds no retry to any of them.

RINGSIDE_STREAM_KILLS rounds (2) of 500 messages; `scripts/dev nightly stream-clients` has 20.
"""
import json
import os
import shutil
import signal
import sys
import unittest

import pytest

import peers

sys.path += [str(peers.ROOT / "tests" / name) for name in ("cluster", "browser")]
from support import ClusterTest, free_port, wait_until  # noqa: E402
from processes import Process  # noqa: E402
from store_case import needs_postgres  # noqa: E402
from stores import new_server, store_of  # noqa: E402
from test_page import MISSING, webdriver  # noqa: E402

KILLS = int(os.environ.get("RINGSIDE_STREAM_KILLS", 2))
PROGRAMS = peers.HERE / "streams"
KEY, STREAM = "room", "/v1/stream/room/log"
WAIT_SECONDS = 90
FAULTS, PER_FAULT = 5, 100  # the faults of a round, and the messages during each
# SSE gives a meaning to leading spaces, empty lines and these prefixes. It cannot carry a carriage return.
FORMS = (" {}", "  {} \n", "\n{}\n\n", "{}\n indented\n\ttab;", "data: {}\n\nevent: control\n", ":{} ", "{} é€\u2028😀")
MESSAGES = [FORMS[number % len(FORMS)].format(f"<{number}>") for number in range(KILLS * FAULTS * PER_FAULT)]
FIRST, LAST = "created\n", "<end>"


@unittest.skipIf(MISSING, f"not installed: {', '.join(MISSING)}")
class Followers(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.environment = {**os.environ, "NODE_PATH": str(peers.need("streams/js") / "node_modules"),
                           "PYTHONPATH": str(peers.need("streams/python"))}

    def wait(self, condition, what):
        return wait_until(condition, WAIT_SECONDS, what, [self.front.daemon, *self.clients])

    def start_members(self, store):
        config = self.folder / "ringside.yaml"
        config.write_text('routes: [{match: "/rooms/{room}/**", key: "{room}"}]')
        # With damping, a member that returns often would not get the key back.
        self.flags = ["-c", config, "--state-store", store, "--workers", "2", "--gossip-damping-enabled", "false"]
        self.ingress = f"127.0.0.1:{free_port()}"
        self.front = self.cluster.add("front", flags=[*self.flags, "--listen-ingress", self.ingress])
        self.cluster.start([self.front, self.new_host(), self.new_host()])
        self.cluster.wait_agreed(WAIT_SECONDS)

    def new_host(self):
        return self.cluster.add(f"host{len(self.cluster.hosts)}", app_command=[sys.executable, PROGRAMS / "app.py"], flags=self.flags)

    def start_client(self, name, runtime, program, *arguments):
        client = Process(name, [runtime, PROGRAMS / program, f"http://{self.front.api_address}{STREAM}", *arguments],
                         self.folder / f"{name}.log", env=self.environment)
        self.addCleanup(client.stop)
        self.clients.append(client)
        return client

    def start_clients(self):
        self.clients, self.copies, self.allowed = [], [], 0
        for mode in ("sse", "long-poll"):
            for language, runtime in (("js", "node"), ("py", sys.executable)):
                copy = self.folder / f"{language}-{mode}"
                copy.touch()
                self.copies.append(copy)
                self.start_client(copy.name, runtime, f"reader.{language}", mode, copy, LAST)
        (self.folder / "messages").write_text(json.dumps([*MESSAGES, LAST]))
        (self.folder / "allowed").touch()
        self.producer = self.start_client("producer", "node", "producer.js", self.folder / "messages", self.folder / "allowed")

        options = webdriver.ChromeOptions()
        for flag in ("--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage"):
            options.add_argument(flag)
        self.browser = webdriver.Chrome(service=webdriver.chrome.service.Service(shutil.which("chromedriver")), options=options)
        self.addCleanup(self.browser.quit)
        self.browser.get(f"http://{self.ingress}/rooms/{KEY}/")

    def allow(self, messages):
        self.allowed += messages
        os.truncate(self.folder / "allowed", self.allowed)

    def assert_start_of(self, expected, got, who):
        if not expected.startswith(got):
            at = max(0, len(os.path.commonprefix([expected, got])) - 40)
            self.fail(f"{who} has {got[at:at + 120]} at byte {at}, instead of {expected[at:at + 120]}")

    def wait_read(self, when):
        """Waits until each reader has exactly the messages that were allowed. Returns their bytes."""
        expected = "".join([FIRST, *MESSAGES, LAST][:1 + self.allowed]).encode()
        readers = {**{copy.name: copy.read_bytes for copy in self.copies},
                   "Chromium": lambda: self.browser.execute_script("return text").encode()}
        for name, read in readers.items():
            def has_all():
                self.assert_start_of(expected, got := read(), f"{when}, {name}")
                return got == expected

            self.wait(has_all, f"{when}, {name} has {self.allowed} messages")
        return expected

    def under_appends(self, fault, host):
        """The fault begins when the first of the next messages has arrived, so it meets appends in flight."""
        before = self.copies[0].stat().st_size
        self.allow(PER_FAULT)
        self.wait(lambda: self.copies[0].stat().st_size > before, "the producer goes on")
        fault(host)
        self.wait_read(f"after {fault.__name__} of {host.name}")

    def wait_moved(self, host):
        self.wait(lambda: self.front.owner(KEY) != host.name, f"the key has left {host.name}")

    def kill(self, host):
        host.kill()
        self.wait_moved(host)

    def join(self, host):
        host.seeds = [self.front.peer]
        host.start_daemon()
        self.cluster.wait_ready(host, WAIT_SECONDS)
        self.cluster.wait_agreed(WAIT_SECONDS, self.running())

    def restart_app(self, host):
        host.app.stop()
        host.start_app()
        self.cluster.wait_agreed(WAIT_SECONDS, self.running())

    def drain(self, host):
        host.daemon.kill(signal.SIGTERM)
        self.assertEqual(host.daemon.wait(WAIT_SECONDS), 0)
        host.app.stop()
        self.wait_moved(host)

    def running(self):
        return [host for host in self.cluster.hosts if host.daemon.running()]

    def play_round(self):
        owner = {host.name: host for host in self.running()}[self.front.owner(KEY)]
        self.under_appends(self.kill, owner)
        owner.start_app()
        for fault in (self.join, self.restart_app, self.drain):
            self.under_appends(fault, owner)
        new = self.new_host()
        new.start_app()
        self.under_appends(self.join, new)

    def follow(self, store):
        self.start_members(store)
        created = self.front.get(STREAM, method="PUT", body=FIRST, headers={"Content-Type": "text/plain"}, timeout=WAIT_SECONDS)
        self.assertEqual(created.status, 201, created.body)
        self.start_clients()
        self.wait_read("at the start")
        for _ in range(KILLS):
            self.play_round()

        self.allow(1)
        while self.clients:
            client = self.clients.pop()
            self.assertEqual(client.wait(WAIT_SECONDS), 0, client.tail())
        self.wait(lambda: self.browser.execute_script("return source.readyState == EventSource.CLOSED"), "Chromium has stopped")
        self.assertEqual(self.browser.execute_script("return connections"), 1)
        expected, stored = self.wait_read("at the end"), self.front.get(STREAM, timeout=WAIT_SECONDS)
        self.assert_start_of(expected, stored.body, "the store")
        self.assertEqual((len(stored.body), stored["Stream-Closed"]), (len(expected), "true"))
        print(f"{len(MESSAGES)} messages, {KILLS} kills; the producer's responses: {self.producer.log()}")

    def test_each_client_gets_each_message_once_in_order_and_unchanged_with_a_file(self):
        self.follow(store_of(self.folder))

    @pytest.mark.nightly
    @needs_postgres
    def test_each_client_gets_each_message_once_in_order_and_unchanged_with_postgres(self):
        self.follow(self.enterContext(new_server()).store())
