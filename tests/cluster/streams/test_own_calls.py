"""Calls that ringside answers itself survive the death of their key's owner, and leave the version of its value alone."""
import sys
import threading

import pytest

from followers import StreamSteps, stream
from keyed import state
from senders import OwnMembers, cancel, outcome, send
from store_case import needs_postgres
from stores import new_server, store_of
from support import ROOT, metric

sys.path.insert(0, str(ROOT / "tests" / "scenarios"))
from relay import Relay, Weather  # noqa: E402

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
RECEIVED = 'ringside_requests_total{path="received"}'


class OwnCalls(StreamSteps, OwnMembers):
    def store(self):
        return store_of(self.folder)

    def test_calls_whose_responses_are_lost_with_their_owner_have_one_effect(self):
        relay, store = self.enterContext(Relay()), self.store()
        self.a, b = hosts = [self.add(name, store=store) for name in "ab"]
        for host in hosts:
            host.flags += ["--advertise", relay.add(host.name, "127.0.0.1", host.peer_port, lambda host=host: host.daemon.pid)]
            host.flags[host.flags.index("--workers") + 1] = "1"  # all calls use the link that is open before the cut
        self.cluster.start()
        self.wait(lambda: all(len({host.owner(str(number)) for number in range(20)}) == 2 for host in hosts), "both own keys")
        key, empty = self.key(b), self.key(b)
        self.create(key, b"one ")
        old = self.sent(send(self.a, key, Ringside_Delay="1h"))

        relay.set("b", "a", Weather(cut=True, spares_gossip=True))
        received = metric(b, RECEIVED)
        read = self.in_background(state, self.a, empty)
        self.wait(lambda: metric(b, RECEIVED) > received, "the owner has the read")
        put = self.in_background(state, self.a, key, "PUT", b"first", If_None_Match="*")
        appended = self.in_background(stream, self.a, key, "POST", b"two ")
        sent = self.in_background(send, self.a, key, Ringside_Delay="1h")
        cancelled = self.in_background(cancel, self.a, key, old)
        self.wait(lambda: state(b, key).status == 200 and stream(b, key).body == b"one two "
                  and [each == old for each in self.listed(key, "id")] == [False], "the owner has stored all changes")
        etag, offset, messages = state(b, key)["ETag"], stream(b, key)["Stream-Next-Offset"], self.listed(key, "id")
        self.assertEqual((state(b, key, "PUT", b"newer").status, stream(b, key, "POST", b"three").status), (204, 204))
        b.kill()
        relay.reset("a", "b")

        self.assertEqual(outcome(read.result()), (404, "no_state"))
        self.assertEqual((put.result().status, put.result()["ETag"]), (204, etag))
        self.assertEqual((appended.result().status, appended.result()["Stream-Next-Offset"]), (204, offset))
        self.assertEqual(([self.sent(sent.result())], cancelled.result().status), (messages, 204))
        self.assertEqual((self.value(key), self.content(key), self.listed(key, "id")), (b"newer", b"one two three", messages))

    def test_many_writers_of_one_stream_do_not_notice_the_death_of_its_owner(self):
        def write(host, name):
            tokens = []
            while not ended.is_set():
                tokens.append(b"%d-%d" % (name, len(tokens)))
                answer = stream(host, key, "POST", tokens[-1] + b" ")
                self.assertEqual(answer.status, 204, answer.body)
                owners.append(answer["Ringside-Served-By"])
            return tokens

        a, b, c = self.start("abc", store=self.store())
        key, ended, owners = self.key(b), threading.Event(), []
        self.addCleanup(ended.set)
        self.create(key)
        writers = [self.in_background(write, host, name) for name, host in enumerate([a, c] * 12)]
        self.wait(lambda: len(owners) > 100, "the owner has got appends")
        b.kill()
        self.wait(lambda: len(owners) - owners.count("b") > 100, "the next owner has got appends")
        ended.set()
        self.assertCountEqual([token for writer in writers for token in writer.result()], self.content(key).split())

    def test_a_read_that_renews_a_stream_leaves_the_etag_alone_also_after_a_restart(self):
        def expiry():
            return self.a.get("/v1/streams?key=k").json()["streams"][0]["expires"]

        self.start(store=self.store())
        etag = state(self.a, "k", "PUT", b"1")["ETag"]
        self.create("k", b"x", Stream_TTL="10")
        first = expiry()
        self.wait(lambda: self.content("k") and expiry() != first, "a read has renewed the stream")
        self.a.kill()
        self.restart(self.a)
        self.assertEqual([each["version"] for each in self.a.get("/v1/state").json()["keys"]], [etag.strip('"')])
        self.assertEqual([state(self.a, "k", "PUT", b"2", If_Match=etag).status for _ in range(2)], [204, 412])


@needs_postgres
class OwnCallsOnServer(OwnCalls):
    def store(self):
        return self.enterContext(new_server(fsync=False)).store()
