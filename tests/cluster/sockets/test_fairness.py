"""Socket events wait instead of failing, and a slow member, a crowd or a stranger delays nobody else."""
import json
import resource
import signal
import socket
import threading
import time

import pytest

from senders import PATIENT, call, respond
from socket_case import EVENT_SOURCE, UPGRADE, OwnRooms, echo, handshake, total
from support import metric

pytestmark = [pytest.mark.keyed, pytest.mark.data_plane]
AS_EVENT_SOURCE = dict.fromkeys(UPGRADE) | EVENT_SOURCE


class Fairness(OwnRooms):
    def setUp(self):
        super().setUp()
        self.free = threading.Event()
        self.addCleanup(self.free.set)

    def blocked(self, handler=respond()):
        """Returns a handler that waits for self.free."""
        return lambda request: self.free.wait() and handler(request)

    def wait_for_messages(self, count):
        self.wait(lambda: metric(self.entry, 'ringside_socket_messages_total{direction="in"}') >= count, "the entry has the messages")


class SlowMembers(Fairness):
    def start_with_slow_rooms(self, **handlers):
        """Returns more rooms of a second member than the gateway may have requests in flight."""
        _, b = self.start("ab", *PATIENT, "--forward-in-flight", "32")
        keys = [self.key(b) for _ in range(40)]
        for key in keys:
            self.on(key, **handlers)
        return keys

    def test_messages_for_a_hung_app_delay_only_its_own_rooms(self):
        slow = [self.connect(key) for key in self.start_with_slow_rooms(message=self.blocked(echo))]
        healthy = self.connect(self.room())
        for client in slow:
            client.send("waits")
        self.wait_for_messages(len(slow))
        healthy.echo()
        self.connect(self.room()).echo()
        self.free.set()
        for client in slow:
            client.expect("waits")

    def test_opens_for_a_hung_app_delay_only_its_own_rooms(self):
        slow = [self.dial(key) for key in self.start_with_slow_rooms(open=self.blocked())]
        self.connect(self.room()).echo()
        self.assertEqual(call(self.entry, "POST", f"/v1/route/{self.room()}/page").status, 200)
        self.free.set()
        self.assertEqual({client.response() for client in slow}, {(101, None)})


class Storms(Fairness):
    def crowd(self, key, count, hosts):
        """Sends `count` handshakes to these hosts, half of them as an EventSource. Returns the connections."""
        links = []
        for number in range(count):
            link = self.enterContext(socket.create_connection(("127.0.0.1", hosts[number // 2 % len(hosts)].ingress), timeout=120))
            link.sendall(handshake(f"/rooms/{key}/ws", AS_EVENT_SOURCE if number % 2 else None))
            links.append(link)
        return links

    def assert_accepted(self, links):
        heads = [link.recv(4096) for link in links]
        self.assertEqual([head for head in heads if b"Ringside-Error" in head][:1], [])
        self.assertEqual([head[9:12] for head in heads], [b"101", b"200"] * (len(links) // 2))

    def check_storm(self, *flags):
        self.start("a", *flags)
        key = self.room()
        regular, other = self.connect(key), self.connect(self.room())
        self.on(key, open=self.blocked())
        links = self.crowd(key, 400, [self.entry, self.a])
        self.wait(lambda: len(self.steps(key)) >= 17, "the opens wait")
        regular.send("during the storm")
        page = self.in_background(call, self.entry, "POST", f"/v1/route/{key}/page")
        other.echo()
        self.free.set()
        regular.expect("during the storm")
        self.assertEqual(page.result().status, 200)
        self.assert_accepted(links)

    def test_clients_that_reconnect_together_are_all_accepted(self):
        self.check_storm()

    def test_they_are_also_accepted_by_an_app_with_few_slots(self):
        self.check_storm("--app-max-concurrency", "3")

    def test_clients_of_many_rooms_are_accepted_by_an_app_with_few_slots(self):
        self.start("a", "--app-max-concurrency", "2", "--app-queue", "4", "--forward-in-flight", "32")
        keys = [self.room(open=self.blocked()) for _ in range(50)]
        links = [link for key in keys for link in self.crowd(key, 4, [self.entry])]
        self.free.set()
        self.assert_accepted(links)

    @pytest.mark.nightly
    @pytest.mark.release_only
    def test_10000_clients_reconnect_to_one_room(self):
        limits = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))
        self.addCleanup(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
        self.start()
        key = self.room()
        regular = self.connect(key)
        former = self.crowd(key, 10_000, [self.entry])
        self.assert_accepted(former)
        self.on(key, open=lambda _: time.sleep(0.002), close=lambda _: time.sleep(0.002))
        for link in former:
            link.close()
        self.wait(lambda: total(self.entry, "ringside_client_connections") < 100, "they have left")
        links = self.crowd(key, 10_000, [self.entry])
        regular.echo()
        for each in key, self.room():
            self.assertEqual(call(self.entry, "POST", f"/v1/route/{each}/page").status, 200)
        self.assertLess(len(self.events(key, "open")), 20_000, "they were served during the storm")
        self.assert_accepted(links)

    def test_a_client_that_leaves_while_it_waits_never_reaches_the_app(self):
        self.start("a", "--forward-queue-per-key", "1")
        key = self.room(open=self.blocked())
        first = self.dial(key)
        self.wait(lambda: self.events(key, "open"), "the first open runs")
        connections = total(self.entry, "ringside_client_connections")
        impatient = [self.dial(key) for _ in range(10)]
        self.wait(lambda: total(self.entry, "ringside_client_connections") >= connections + 10, "they have connected")
        for client in impatient:
            client.vanish()
        self.wait(lambda: total(self.entry, "ringside_client_connections") <= connections, "they have left")
        self.free.set()
        self.assertEqual(first.response(), (101, None))
        self.connect(key).echo()
        self.assertEqual((len(self.events(key, "open")), self.events(key, "close")), (2, []))

    def test_waiting_clients_are_turned_away_at_their_deadline(self):
        self.start("a", *PATIENT, "--forward-queue-per-key", "1")
        key = self.room()
        self.occupy(key)
        for client in [self.dial(key, end="brief") for _ in range(5)]:
            self.assertIsNotNone(self.assert_turned_away(client))

    def test_waiting_clients_are_turned_away_when_their_entry_stops(self):
        self.start("a", *PATIENT, "--forward-queue-per-key", "1")
        key = self.room(open=self.blocked())
        self.dial(key)
        self.wait(lambda: self.events(key, "open"), "the first open runs")
        waiting = self.dial(key)
        self.connect(self.room())
        self.entry.daemon.kill(signal.SIGTERM)
        self.assertEqual(self.assert_turned_away(waiting, 1012), "draining")


class TurnQueues(Fairness):
    def test_a_flood_of_requests_does_not_get_socket_events_refused(self):
        self.start("a", *PATIENT, "--forward-queue-per-key", "2")
        key = self.room()
        client, job = self.connect(key), self.occupy(key)
        pages = [self.in_background(self.post, key) for _ in range(4)]
        self.wait(lambda: len(self.steps(key)) == 5, "the queue is full")
        self.assertEqual(self.post(key)["Ringside-Error"], "key_queue_full")
        late = self.dial(key)
        client.send("waits")
        self.wait(lambda: len(self.steps(key)) == 7, "the events wait too")
        job.release()
        client.expect("waits")
        self.assertEqual((late.response(), {page.result().status for page in pages}), ((101, None), {200}))

    def test_socket_events_leave_the_places_of_requests_free(self):
        self.start("a", *PATIENT, "--forward-queue-per-key", "2")
        key = self.room()
        self.occupy(key)
        self.dial(key)
        self.wait(lambda: len(self.steps(key)) == 2, "the open waits")
        for _ in range(4):
            self.in_background(self.post, key)
        self.wait(lambda: len(self.steps(key)) == 6, "a full queue of requests waits too")


class FullOutboxes(Fairness):
    def setUp(self):
        super().setUp()
        self.start("a", *PATIENT, "--state-outbox-max", "8MiB")
        self.room_key, self.archive = self.room(), self.key(self.a, self.blocked())
        self.effect = {"send": self.archive, "path": "/archive", "text": "r" * 5000}

    def fill(self):
        """Fills the room's outbox with a few large messages."""
        for size in 200_000, 200_000, 4000:
            self.turn(self.room_key, lambda request, size=size: self.send_until_refused(request, bytes(size)))

    def send_until_refused(self, request, body):
        while request.send(self.archive, body, path="/archive").status < 300:
            pass

    def check_waits(self, handler):
        key = self.room_key
        device = self.connect(key)
        self.fill()
        self.on(key, open=lambda request: handler(request) if request.path.endswith("public") else None,
                message=lambda request: handler(request) if request.body == b"reading" else echo(request))
        device.send("reading")
        late = self.dial(key, end="public")
        self.wait(lambda: len(self.messages(key)) >= 3 and len(self.events(key, "open")) >= 4, "the events are retried")
        self.connect(key).echo()
        self.free.set()
        self.assertEqual(late.response(), (101, None))
        device.expect("stored")

    def test_events_wait_until_their_effects_fit(self):
        self.check_waits(respond(self.effect, body=b"stored"))

    def test_events_wait_if_the_handler_fails_after_a_refused_call(self):
        self.check_waits(lambda request: (200, {}, b"stored") if request.send(self.archive, bytes(5000), path="/archive").status < 300 else 500)

    def test_events_wait_if_their_list_of_effects_was_refused(self):
        def handler(request):
            call(request.host, "POST", "/v1/effects", json.dumps([self.effect]).encode(), **request.chain)
            return 200, {}, b"stored"

        self.check_waits(handler)

    def test_a_turn_that_can_never_fit_still_closes_its_socket(self):
        def handler(request):
            call(request.host, "POST", "/v1/effects", json.dumps([{"send": "k"}] * 10_000).encode(), **request.chain)
            return respond({"send": "k"})(request)

        client = self.connect(self.room(message=handler))
        client.send("too much")
        self.assert_closed(client, 1011)
        self.assertEqual(len(self.messages(client.key)), 1)


class Strangers(Fairness):
    def test_a_flood_of_messages_in_many_rooms_does_not_get_ahead_of_other_clients(self):
        self.start("a", "--app-max-concurrency", "2", *PATIENT)
        permits, handled = threading.Semaphore(0), []
        self.addCleanup(permits.release, 1000)
        flood = [self.connect(self.room(message=lambda _: handled.append(1) or permits.acquire() and 200)) for _ in range(20)]
        victim = self.connect(self.room())
        for client in flood:
            client.send("1", "2", "3")
        self.wait_for_messages(60)
        permits.release(20)  # nothing was waiting behind the first messages when they were sent
        self.wait(lambda: len(handled) == 21 and metric(self.a, "ringside_app_queue") == 19, "the second messages are in line")
        victim.send("hello")
        self.wait(lambda: metric(self.a, "ringside_app_queue") == 20, "the other client's message is in line too")
        permits.release()
        victim.expect("hello")

    def connect_stranger(self, count, **handlers):
        """Returns the sockets that one client has opened in many rooms, from many addresses of its IPv6 network."""
        return [self.connect(self.room(**handlers), X_Forwarded_For=f"2001:db8::{number + 1}") for number in range(count)]

    def counted_handler(self):
        """Returns a handler, the list of its requests, and the semaphore that lets one of them finish."""
        permits, handled = threading.Semaphore(0), []
        self.addCleanup(permits.release, 1000)
        return lambda request: handled.append(request) or permits.acquire() and 200, handled, permits

    def check_clients_take_turns(self, *flags):
        self.start("a", "--ingress-trusted", "127.0.0.1", *flags, *PATIENT)
        handler, handled, permits = self.counted_handler()
        flood, victim = self.connect_stranger(40, message=handler), self.connect(self.room(message=handler))
        for client in flood:
            client.send("1")
        self.wait_for_messages(40)
        victim.send("hello")
        self.wait_for_messages(41)
        for count in range(1, 41):
            self.wait(lambda: len(handled) >= count, f"{count} messages have begun")
            permits.release()
        self.assertIn(b"hello", [request.body for request in handled[:15]])

    def test_a_client_with_many_rooms_gets_one_turn_at_the_app(self):
        self.check_clients_take_turns("--app-max-concurrency", "2")

    def test_a_client_with_many_rooms_gets_one_turn_at_its_entry_member(self):
        self.check_clients_take_turns("--forward-in-flight", "8")

    def test_the_slow_messages_of_one_client_leave_a_slot_for_another(self):
        self.start("a", "--ingress-trusted", "127.0.0.1", "--app-max-concurrency", "8", *PATIENT)
        handler, handled, _ = self.counted_handler()
        flood, victim = self.connect_stranger(10, message=handler), self.connect(self.room())
        for client in flood:
            client.send("1")
        self.wait(lambda: len(handled) + metric(self.a, "ringside_app_queue") == 10, "all of the slow messages have arrived")
        victim.send("hello")
        victim.expect("hello")

    def test_the_closes_of_one_client_do_not_delay_those_of_another(self):
        self.start("a", "--ingress-trusted", "127.0.0.1", "--app-max-concurrency", "2", *PATIENT)
        handler, handled, permits = self.counted_handler()
        flood, victim = self.connect_stranger(60, close=handler), self.connect(self.room(close=handler))
        for client in [*flood, victim]:
            client.vanish()
            self.wait(lambda: self.listed(client.key), "the close is stored")
        for count in range(1, 61):
            self.wait(lambda: len(handled) >= count, f"{count} closes have begun")
            permits.release()
        self.assertIn(victim.key, [request.key for request in handled[:20]])

    def test_a_client_does_not_wait_for_the_closes_of_other_rooms(self):
        self.start("a", "--ingress-trusted", "127.0.0.1", "--app-max-concurrency", "8", *PATIENT)
        running, next_in_line = (self.connect(self.room(close=self.blocked())) for _ in range(2))
        strangers = self.connect_stranger(20, close=self.blocked())
        first = self.connect(key := self.room())
        running.vanish()
        self.wait(lambda: self.events(running.key, "close"), "a close from the client's own address holds a slot")
        for client in strangers:
            client.vanish()
        self.wait(lambda: sum(len(self.events(each.key, "close")) for each in strangers) >= 4, "the closes have all slots that they may")
        for client in (next_in_line, first):
            client.vanish()
            self.wait(lambda client=client: self.listed(client.key), "the close is stored")
        self.connect(key).echo()
        self.close_of(first)

    def visit(self, key, end="ws"):
        with socket.create_connection(("127.0.0.1", self.entry.ingress), timeout=120) as link:
            link.sendall(handshake(f"/rooms/{key}/{end}", AS_EVENT_SOURCE))
            self.assertEqual(link.recv(4096)[9:12], b"200")

    def test_closes_keep_pace_with_opens(self):
        self.start()
        key = self.room()
        for stranger in [self.in_background(lambda: [self.visit(key) for _ in range(25)]) for _ in range(16)]:
            stranger.result()
        self.assertGreaterEqual(2 * len(self.events(key, "close")), len(self.events(key, "open")))

    def test_failing_closes_do_not_push_a_room_out_of_memory(self):
        self.start("a", "--state-memory", "16MiB", "--state-value-max", "256KiB")
        key = self.room(close=respond(status=405, Retry_After="600"))
        client = self.connect(key)
        for _ in range(480):
            self.visit(key, "ws?q=" + "a" * 1950)
        self.wait(lambda: len(self.events(key, "close")) == 480, "all closes have failed")
        reads = metric(self.a, "ringside_state_reads_total")
        for _ in range(20):
            client.echo()
        self.assertLessEqual(metric(self.a, "ringside_state_reads_total") - reads, 5)

    def test_a_key_keeps_at_most_1000_dead_closes(self):
        self.start()
        key = self.room(close=respond(status=400))
        for stranger in [self.in_background(lambda: [self.visit(key) for _ in range(130)]) for _ in range(8)]:
            stranger.result()
        self.wait(lambda: len(self.events(key, "close")) == 1040, "all closes have failed")
        self.wait(lambda: self.sql("SELECT count(*) FROM ringside_messages") == "1000", "the rest are discarded")
        self.connect(key).echo()
