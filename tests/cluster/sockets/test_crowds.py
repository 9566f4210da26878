"""Held sockets beside each other and beside other work: one socket or room must not spoil the rest."""
import contextlib
import select
import signal
import threading
import time

import pytest

from followers import MIB
from senders import CRASH, PATIENT, call, stop_daemon
from socket_case import BINARY, OwnRooms, close_frame, echo, frame
from support import metric

pytestmark = [pytest.mark.keyed, pytest.mark.data_plane]


class Crowds(OwnRooms):
    def blocked_room(self):
        """Returns a key whose messages wait, and the event that lets them go on."""
        free = threading.Event()
        self.addCleanup(free.set)
        return self.room(message=lambda request: free.wait() and echo(request)), free

    def wait_for_messages(self, count):
        self.wait(lambda: metric(self.entry, 'ringside_socket_messages_total{direction="in"}') >= count, "the entry has the messages")

    def test_a_room_in_which_all_talk_has_a_place_for_an_open(self):
        self.start("a", "--forward-queue-per-key", "8")
        key, free = self.blocked_room()
        clients = [self.connect(key) for _ in range(40)]
        for client in clients:
            client.send("all")
        self.wait_for_messages(40)
        late = self.dial(key)
        self.wait(lambda: any(each["method"] == "GET" for each in call(self.a, "GET", f"/v1/keys/{key}").json()["requests"]), "the open waits")
        free.set()
        self.assertEqual(late.response(), (101, None))
        for client in clients:
            client.expect("all")

    def test_output_passes_an_entry_whose_places_are_taken(self):
        self.start("a", "--forward-in-flight", "8")
        listener = self.connect(self.room())
        for client in [self.connect(self.blocked_room()[0]) for _ in range(8)]:
            client.send("waits")
        self.wait_for_messages(8)
        self.push(listener.key, b"news")
        listener.expect("news")

    def test_large_messages_for_busy_rooms_leave_memory_to_others(self):
        self.start("a", *PATIENT)
        modest, large = self.connect(self.room()), frame(BINARY, bytes(MIB))
        keys = [self.blocked_room()[0] for _ in range(20)]
        # The metric of closed sockets would lag, because it counts a socket only once its message has left the room's queue.
        hangups = select.poll()
        for client in [self.connect(key) for key in keys * 15]:
            hangups.register(client.socket, select.POLLRDHUP)
            with contextlib.suppress(ConnectionError):
                client.write(large)
        self.wait(lambda: len(hangups.poll(0)) >= 300 - 256, "the excess is closed")
        self.assertLessEqual(sum(len(self.steps(key)) for key in keys), 150)
        modest.echo(bytes(100_000))

    def test_the_backlog_of_a_client_that_has_left_does_not_delay_its_close(self):
        self.start()
        free = threading.Event()
        self.addCleanup(free.set)
        # The entry spends two seconds on such a backlog. Without a cost per message, a fast machine gets through most of it.
        key = self.room(message=lambda request: free.wait() and time.sleep(0.002))
        client = self.connect(key)
        client.send(*["m"] * 20000)
        self.wait_for_messages(1)
        client.reset()
        free.set()
        self.assertEqual(self.close_of(client).code, 1006)
        self.assertLess(len(self.events(key, "message")), 5000)

    def test_an_owner_that_hangs_does_not_delay_the_closes_of_another(self):
        _, b = self.start("ab")
        key = self.key(b)
        self.on(key)
        crowd, client = [self.connect(key) for _ in range(300)], self.connect(self.room())
        stop_daemon(b)
        self.addCleanup(b.daemon.kill, signal.SIGCONT)
        for each in crowd:
            each.vanish()
        self.wait(lambda: metric(self.entry, "ringside_sockets_open") == 1, "the crowd has left")
        client.write(close_frame(1000))
        self.assertEqual((client.next().code, self.sockets(client.key)), (1000, []))

    def test_last_attempts_run_one_at_a_time(self):
        self.start()
        together = threading.Barrier(2, timeout=1)

        def message(request):
            if len(self.events(request.key, "message")) < 3:
                return CRASH
            with self.assertRaises(threading.BrokenBarrierError):
                together.wait()
            return echo(request)

        clients = [self.connect(self.room(message=message)) for _ in range(2)]
        for client in clients:
            client.send("m")
        for client in clients:
            client.expect("m")

    def test_the_closes_of_a_large_room_outlast_a_restart(self):
        self.start()
        key = self.room()
        clients = [self.connect(key) for _ in range(150)]
        self.ringside("messages", "--pause", "/rooms/*")
        for client in clients:
            client.write(close_frame(4000, b"bye"))
        self.wait(lambda: not call(self.a, "GET", "/v1/sockets").json()["sockets"], "the store has all closes")
        self.a.daemon.kill()
        self.a.daemon.wait()
        self.restart(self.a)
        self.ringside("messages", "--resume", "/rooms/*")
        self.assertEqual({self.close_of(client) for client in clients}, {(4000, "bye")})

    def test_all_events_have_the_host_and_the_address_of_the_client(self):
        self.start()
        client = self.connect(self.room())
        client.echo()
        client.vanish()
        self.close_of(client)
        seen = [[each.headers[name] for name in ("Host", "X-Forwarded-Proto", "X-Forwarded-For")] for each in self.apps.requests[client.key]]
        self.assertEqual(seen, [["rooms.example", "http", "127.0.0.1"]] * 3)

    def test_a_message_whose_handler_sets_the_value_twice_is_not_repeated(self):
        self.start()
        client = self.connect(self.room(message=lambda request: request.state("PUT", b"a") and (200, {"Ringside-State": "b"})))
        client.send("m")
        self.assert_closed(client, 1011)
        self.assertEqual(len(self.events(client.key, "message")), 1)
