"""What a client of a held socket can use up, with the close codes and the metrics; and what a socket costs the store."""
import contextlib
import json
import resource
import select
import subprocess
import time

import pytest

from followers import MIB
from senders import PATIENT, Hold, append, call, respond
from socket_case import BINARY, PING, PONG, OwnRooms, broadcast, close_frame, echo, frame, read_events, total, with_ingress
from sockets.member_wire import tap
from stores import store_of
from support import ROOT, metric
from processes import anonymous_bytes

pytestmark = [pytest.mark.keyed, pytest.mark.data_plane]
RELEASE_SECONDS = 5  # how often the daemon returns free memory to the kernel


class Limits(OwnRooms):
    def setUp(self):
        super().setUp()
        self.start("a", *PATIENT)

    def wait_totals(self, **expected):
        """The names are those of the entry's metrics, without `ringside_sockets_`."""
        for name, value in expected.items():
            self.wait(lambda: total(self.entry, f"ringside_sockets_{name}") == value, f"{name} is {value}")

    def closed(self, cause):
        return metric(self.entry, f'ringside_sockets_closed_total{{cause="{cause}"}}')

    def refusals(self):
        return sum(metric(host, "ringside_sockets_refused_total") for host in self.cluster.hosts)

    def test_the_metrics_count_sockets_and_messages(self):
        key = self.room(message=respond(broadcast("all"), body=b"reply"))
        clients = [self.connect(key) for _ in range(5)]
        clients[0].send("m")
        clients[0].expect("reply", "all")
        self.wait_totals(open=5, closed_total=0)
        self.assertEqual([metric(self.entry, f'ringside_socket_messages_total{{direction="{way}"}}') for way in ("in", "out")], [1, 6])
        self.on(key, message=respond(status=500))
        ends = {"client": lambda client: client.write(close_frame(1000)), "app": lambda client: self.turn(key, respond({"disconnect": client.id})),
                "vanished": lambda client: client.vanish(), "invalid": lambda client: client.write(close_frame(0)),
                "failed": lambda client: client.send("m")}
        for client, (cause, end) in zip(clients, ends.items()):
            end(client)
            self.wait(lambda: self.closed(cause) == 1, f"a close has the cause {cause}")
            client.vanish()
        self.wait_totals(open=0, closed_total=5, bytes=0)
        self.assertEqual((self.refusals(), metric(self.a, "ringside_socket_outputs_lost_total")), (0, 0))

    def test_a_message_that_changes_nothing_writes_nothing(self):
        client = self.connect(self.room(open=respond(Ringside_State="v", Ringside_Socket_State="ann")))

        def writes(handler):
            before = total(self.a, "ringside_state_writes_total")
            self.on(client.key, message=handler)
            for _ in range(5):
                client.echo("m")
            return total(self.a, "ringside_state_writes_total") - before

        # The owner stores a mark before its first output to another member.
        self.assertLessEqual(writes(respond(broadcast("m"))), 1)
        self.assertEqual([writes(each) for each in (echo, respond(broadcast("m")), respond(body=b"m", Ringside_Socket_State="ann"))], [0, 0, 0])
        self.assertEqual(writes(lambda request: (*append(request), b"m")), 5)

    def test_the_entry_reads_only_1_mib_ahead_of_the_event_in_flight(self):
        hold = Hold(self, after=respond())
        client = self.connect(self.room(message=hold))
        client.send("first")
        hold.arrived()
        data, sent = frame(BINARY, bytes(16384)), 1
        while select.select([], [client.socket], [], 1)[1]:
            client.write(data)
            sent += 1
            self.assertLess(sent * len(data), 64 * MIB, "more than the buffers of the kernel")
        self.assertLess(metric(self.entry, "ringside_sockets_bytes"), 2 * MIB)
        self.assertEqual(self.steps(client.key), ["app"])
        hold.release()
        client.write(close_frame(1000))
        self.assert_closed(client, 1000)
        self.assertEqual(len(self.events(client.key, "message")), sent)

    def test_a_client_that_is_1_mib_behind_and_reads_nothing_for_10_s_is_closed_and_delays_nobody(self):
        key, text = self.room(), "t" * (MIB // 4)
        client, reader, quick = self.connect(key), self.listen(key), self.connect(key)
        began = time.monotonic()
        for _ in range(48):  # more than the kernel's buffers take, but less than 16 MiB
            self.push(key, text)
            quick.expect(text)
        self.wait(lambda: self.events(key, "close"), "a client is closed")
        self.assertGreaterEqual(time.monotonic() - began, 10)
        quick.echo()
        self.assertEqual([self.close_of(each).code for each in (client, reader)], [1013, 1013])
        self.assertEqual([client.rest()[-1].code, json.loads(read_events(reader)[-1][1])["code"]], [1013, 1013])
        self.wait_totals(open=1)
        self.assertEqual(self.closed("overloaded"), 2)

    def test_a_client_that_is_16_mib_behind_is_closed_even_if_it_reads(self):
        client, text, pushed = self.connect(self.room()), "t" * (MIB // 4), 0
        while call(self.a, "POST", f"/v1/sockets/{client.key}/{client.id}", text).status == 204:
            pushed += len(text)
            self.assertLess(pushed, 64 * MIB)
            if pushed % MIB == 0 and client.next() != text:  # it reads a quarter of what is sent
                break
            time.sleep(0.02)  # so that the client is behind for more than a moment
        self.assertGreater(pushed * 3 / 4, 16 * MIB)
        self.assertEqual(self.close_of(client).code, 1013)

    @pytest.mark.release_only
    def test_the_gauge_of_bytes_covers_the_memory_that_waiting_input_takes(self):
        def usage():
            return anonymous_bytes(self.entry.daemon.pid), metric(self.entry, "ringside_sockets_bytes")

        key = self.room()
        groups = {size: [self.connect(key) for _ in range(150)] for size in (100, 1)}
        self.occupy(key)
        for size, clients in groups.items():
            before, burst = usage(), frame(BINARY, bytes(size)) * (300_000 // (size + 6))
            for client in clients:
                client.socket.setblocking(False)
                client.socket.send(burst)
            time.sleep(RELEASE_SECONDS + 1)
            grown, counted = (now - then for now, then in zip(usage(), before))
            self.assertLess(grown, 2 * counted + 4 * MIB, f"with messages of {size} bytes")

    def test_the_pongs_of_a_client_that_does_not_read_are_not_kept(self):
        client, pings = self.connect(self.room()), frame(PING, bytes(125)) * 8000
        client.socket.settimeout(1)
        with contextlib.suppress(OSError):
            for _ in range(32):
                client.write(pings)
        self.assertLess(metric(self.entry, "ringside_sockets_bytes"), MIB)

    def test_unfinished_messages_use_at_most_256_mib_of_a_worker(self):
        key, unfinished = self.room(), frame(BINARY, bytes(MIB - 1), final=False)
        idle, *clients = (self.connect(key) for _ in range(271))
        for client in clients:
            with contextlib.suppress(ConnectionError):
                client.write(unfinished + frame(PING))
        # A worker enforces the limit at most every 20 ms, so the gauge can exceed it while input is still arriving. Wait until each
        # socket has either been read to the end, which its Pong shows, or been closed.
        for client in clients:
            with contextlib.suppress(ConnectionError):
                client.next()
        self.wait(lambda: metric(self.entry, "ringside_sockets_bytes") <= 256 * MIB, "the memory is within the limit")
        self.assertGreater(metric(self.entry, "ringside_sockets_bytes"), 128 * MIB)
        self.wait(lambda: len(self.events(key, "close")) >= len(clients) - 256, "the excess is closed")
        self.assertEqual({each.headers["Ringside-Socket-Code"] for each in self.events(key, "close")}, {"1013"})
        for client in clients:
            client.vanish()
        self.wait_totals(open=1, bytes=0)
        idle.echo()

    def test_sockets_leave_a_fifth_of_the_descriptors_to_others(self):
        resource.prlimit(self.entry.daemon.pid, resource.RLIMIT_NOFILE, (400, 400))
        key, clients = self.room(), []
        while (result := (client := self.dial(key)).response()) == (101, None):
            clients.append(client)
        self.assertEqual((result, self.refusals(), len(self.events(key, "open"))), ((101, "overloaded"), 1, len(clients)))
        self.assertEqual(client.next().code, 1013)
        client.vanish()
        self.assertIn(len(clients), range(250, 321))
        clients[0].echo()
        for client in clients[10:]:
            client.vanish()
        self.wait_totals(open=10)
        self.connect(key).echo()

    def hold_readers(self, keys, count):
        """Opens `count` sockets for each key. They use HTTP/2, and so need few descriptors."""
        readers = self.enterContext(subprocess.Popen(
            ["node", ROOT / "tests" / "support" / "event_readers.js", str(self.entry.ingress), str(count), *(f"/rooms/{key}/ws" for key in keys)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.assertEqual(json.loads(readers.stdout.readline()), {"200": len(keys) * count})

    @pytest.mark.nightly
    @pytest.mark.release_only
    def test_a_key_has_at_most_20000_sockets_and_pending_closes(self):
        key = self.room(close=respond(status=503))
        client = self.listen(key)
        self.hold_readers([key], 19_999)
        self.assertEqual((self.assert_turned_away(self.dial(key)), self.refusals()), ("overloaded", 1))
        self.connect(self.room()).echo()
        client.vanish()
        self.wait_failures(key)
        self.assertEqual(self.assert_turned_away(self.dial(key)), "overloaded")
        self.on(key)
        self.wait_states(key)
        self.connect(key).echo()

    @pytest.mark.nightly
    @pytest.mark.release_only
    def test_a_worker_has_at_most_50000_sockets(self):
        self.hold_readers([self.room() for _ in range(100)], 500)
        self.assertEqual((self.assert_turned_away(self.dial(self.room())), self.refusals()), ("overloaded", 1))
        self.connect(self.room(), self.a).echo()

    @pytest.mark.long
    def test_a_silent_client_is_pinged_and_given_up_unless_it_answers(self):
        key, hold = self.room(), Hold(self, after=echo)
        # This client's pong would be stuck behind more input than the entry reads ahead, so the entry must not expect it.
        waiting = self.connect(self.room(message=hold))
        flood = ["first", *[bytes(40_000)] * 30]
        written = self.in_background(waiting.send, *flood)
        hold.arrived()
        alive, reader, silent = self.connect(key), self.listen(key), self.connect(key)
        before = total(self.a, "ringside_state_writes_total")
        began = time.monotonic()
        opcode, payload = alive.read_frame()
        self.assertEqual(reader.readline()[:1], b":")
        self.assertLess(time.monotonic() - began, 30, "by default, a quiet socket survives a proxy with an idle timeout of 30 s")
        alive.write(frame(PONG, payload))
        self.assertEqual((opcode, total(self.a, "ringside_state_writes_total"), silent.read_frame()[0]), (PING, before, PING))
        self.assertEqual(self.close_of(silent).code, 1006)
        alive.echo()
        self.assertCountEqual(self.sockets(key), [alive.id, reader.id])
        hold.release()
        waiting.expect(*flood)
        written.result()


class Broadcasts(OwnRooms):
    def test_a_broadcast_crosses_the_network_once_for_each_entry(self):
        """Reads the traffic itself. The byte counts of `ss` won't do: it can miss a connection while others open and close."""
        exchanges = []
        self.a = with_ingress(self.add("a", *PATIENT))
        self.entry = with_ingress(self.cluster.add("gateway", flags=["--state-store", store_of(self.folder), "--workers", "1"]))
        self.entry.flags += ["--advertise", tap(self, self.entry, "a", exchanges)]
        self.cluster.start()
        self.entry.version_of_ring(1)
        self.wait(lambda: len(self.a.members()) == 2, "the owner knows the entry")

        key, text = self.room(), "t" * 200_000
        clients = [self.connect(key) for _ in range(10)]
        self.push(key, text)
        for client in clients:
            client.expect(text)
        self.assertEqual(sum(each.get("request", {}).get("body", "").count(text) for each in list(exchanges)), 1)
