"""The streams of a key that moves during a turn."""
import http.client
import itertools
import time

import pytest

from keyed import state
from ownership.move_case import LONGEST_TURN, MoveTest

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
TEXT = {"Content-Type": "text/plain"}


class DuringTheWait(MoveTest):
    def test_calls_with_the_chain_are_stored_with_the_turn(self):
        a, b = self.start()
        stream = f"/v1/stream/{self.key}"
        self.call(b, "PUT", stream, "old", TEXT)
        first = self.begin(b, "first", {"X-Look": "1"})
        self.drain(a)
        second = self.queue(b, "second", at=b)
        chain = self.run_of("first").chain
        self.call(a, "PUT", f"/v1/state/{self.key}", "10", chain)
        self.call(a, "POST", stream, " and new", TEXT | chain)
        self.assertEqual((state(b, self.key).status, self.call(b, "GET", stream).body), (404, b"old"))
        self.gates["first"].set()
        self.assert_answer(first, a, 0)
        self.assert_answer(second, b, 11)
        self.assertEqual(self.call(b, "GET", stream).body, b"old and new")

    def follow(self, host, stream):
        """Reads events until the end of the test. Returns the list to which it appends their data."""
        connection, received = http.client.HTTPConnection("127.0.0.1", host.api_port, timeout=LONGEST_TURN), []
        connection.request("GET", f"{stream}?offset=-1&live=sse")

        def read(response):
            with response:
                for before, line in itertools.pairwise(response):
                    if before.split() == [b"event:", b"data"]:
                        received.append(line.decode().removeprefix("data:").strip())

        self.clients.submit(read, connection.getresponse())
        return received

    def test_live_readers_get_each_append_before_and_after_the_release(self):
        a, b, c = hosts = self.start(names="abc")
        stream, tokens = f"/v1/stream/{self.key}", []

        def append_through_all():
            for host in hosts:
                tokens.append(f"{len(tokens)},")
                self.call(host, "POST", stream, tokens[-1], TEXT)
                self.assertEqual({self.call(each, "GET", stream).body.decode() for each in hosts}, {"".join(tokens)})
                self.wait(lambda: all("".join(each) == "".join(tokens) for each in readers), f"all readers have {tokens}")

        self.drain(a)
        self.call(c, "PUT", stream, "", TEXT)
        readers = [self.follow(host, stream) for host in (b, c)]
        first = self.begin(c, "first")
        self.join(a)
        readers += [self.follow(host, stream) for host in hosts]
        append_through_all()
        self.gates["first"].set()
        self.assert_answer(first, b, 1)
        append_through_all()

    def test_a_reader_that_renews_a_stream_does_not_fail_the_only_writer(self):
        a, b = self.start()
        self.call(b, "PUT", f"/v1/stream/{self.key}", "x", TEXT | {"Stream-TTL": "10"})
        first = self.begin(b, "first")
        self.drain(a)
        time.sleep(1.5)  # a read renews the stream only when a part of its lifetime is over
        self.call(b, "GET", f"/v1/stream/{self.key}")
        self.assert_only_ran("first at a")
        self.gates["first"].set()
        self.assert_answer(first, a, 1)


class ConfirmedChanges(MoveTest):
    @pytest.mark.nightly
    def test_the_changes_of_a_turn_of_66_s_are_seen_after_a_join(self):
        a, b = self.start("--forward-timeout", "5m")
        stream = f"/v1/stream/{self.key}"
        self.drain(a)
        self.call(b, "PUT", stream, "", TEXT)
        first = self.begin(b, "first")
        self.join(a)
        for tokens in range(1, 67):
            time.sleep(1)
            self.call(b, "POST", stream, "x", TEXT)
            self.assertEqual(len(self.call(a, "GET", stream).body), tokens)
        self.gates["first"].set()
        self.assert_answer(first, b, 1)
        self.assert_value(1)
