"""Clients of held sockets send numbered messages while apps, owners and entries fail. `-s` shows the figures.

The nightly cases have 1,000 sockets in 100 rooms. RINGSIDE_SEED chooses other victims.
"""
import collections
import contextlib
import itertools
import random
import re
import resource
import selectors
import signal
import socket
import threading
import time

import pytest

from faulty_cluster import SEED
from keyed import state
from senders import stop_daemon
from socket_case import CLOSE, LOSS_SECONDS, PING, PONG, TEXT, frame, handshake, with_ingress
from store_case import needs_postgres
from stores import new_server, store_of
from support import ROOT, ClusterTest, run, wait_until

pytestmark = [pytest.mark.early, pytest.mark.release_only]
APP = ["node", ROOT / "tests" / "apps" / "socket_rooms.js"]
# With damping, a member that returns often would get no keys.
FLAGS = ["--workers", "2", "--gossip-damping-enabled", "false", "--dev"]
WAIT_SECONDS = 60  # a bound, not an expectation
PER_ROOM = 10


class Player:
    """`got` has the numbers of each kind of message of the app. `end` becomes a close code, or a text."""

    def __init__(self, entry, room):
        self.entry, self.room, self.socket = entry, room, socket.create_connection(("127.0.0.1", entry.ingress))
        self.id = self.end = None
        self.unread, self.sent, self.got = b"", 0, {"reply": [], "turn": [], "snapshot": []}
        self.write(handshake(f"/rooms/{room}/ws"))

    def write(self, data):
        with contextlib.suppress(ConnectionError):  # read() notes the end
            self.socket.sendall(data)

    def count(self):
        self.sent += 1
        self.write(frame(TEXT, b"%d" % self.sent))

    def read(self):
        data = b""
        with contextlib.suppress(ConnectionError):
            data = self.socket.recv(65536)
        self.unread += data
        if not data:
            self.end = "broken"
        elif not self.id and b"\r\n\r\n" in self.unread:
            head, self.unread = self.unread.split(b"\r\n\r\n", 1)
            if head.startswith(b"HTTP/1.1 101") and b"Ringside-Error" not in head:  # a client that is turned away gets 101 too
                self.id = re.search(r"(?i)x-socket: (\w+)", head.decode())[1]
            else:
                self.end = head.decode()
        # All frames are shorter than 126 bytes.
        while self.id and not self.end and len(self.unread) >= 2 and len(self.unread) >= (size := 2 + self.unread[1]):
            self.take(self.unread[0] & 15, self.unread[2:size])
            self.unread = self.unread[size:]

    def take(self, opcode, payload):
        if opcode == PING:
            self.write(frame(PONG, payload))
        elif opcode == CLOSE:
            self.end = int.from_bytes(payload[:2])
        else:
            kind, number = payload.decode().split()
            self.got[kind].append(int(number))


class Crowd:
    """One thread serves all players. Each tick, some of them send two messages without waiting for a reply."""
    TICK_SECONDS = 0.02

    def __init__(self, test):
        self.players, self.senders_per_tick, self.is_over = [], 0, False
        self.selector, self.lock = test.enterContext(selectors.DefaultSelector()), threading.Lock()
        self.thread = threading.Thread(target=self.serve)
        self.thread.start()
        test.addCleanup(self.stop)

    def add(self, entry, room):
        player = Player(entry, room)
        with self.lock:
            self.selector.register(player.socket, selectors.EVENT_READ, player)
            self.players.append(player)
        return player

    def pace(self, senders_per_tick):
        with self.lock:
            self.senders_per_tick = senders_per_tick

    def serve(self):
        line = collections.deque()
        while not self.is_over:
            time.sleep(self.TICK_SECONDS)
            with self.lock:
                for ready, _ in self.selector.select(0):
                    ready.data.read()
                    if ready.data.end:
                        self.selector.unregister(ready.fileobj).fileobj.close()
                line = line or collections.deque(self.open())
                for _ in range(min(self.senders_per_tick, len(line))):
                    if not (player := line.popleft()).end:
                        player.count()
                        player.count()

    def open(self):
        return [player for player in self.players if player.id and not player.end]

    def stop(self):
        self.is_over = True
        self.thread.join()
        for player in self.players:
            player.socket.close()


class Rooms(ClusterTest):
    def start(self, store, rooms):
        """Three owners, and two gateways that share the sockets of each room."""
        most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        self.store, self.dice, self.rooms = store, random.Random(SEED), [f"room{number}" for number in range(rooms)]
        self.gateways, self.owners = [self.add("gateway") for _ in range(2)], [self.add("owner", APP) for _ in range(3)]
        self.cluster.start()
        self.cluster.wait_agreed(WAIT_SECONDS)
        self.crowd = Crowd(self)
        self.fill(*self.gateways)

    def server(self):
        return self.enterContext(new_server(fsync=False)).store()

    def add(self, role, app=None):
        return with_ingress(self.cluster.add(f"{role}{len(self.cluster.hosts)}", app_command=app, flags=["--state-store", self.store, *FLAGS]))

    def wait(self, condition, what, seconds=WAIT_SECONDS, pause=0.1):
        return wait_until(condition, seconds, what, [each for each in self.cluster.processes() if not each.is_told_to_end], pause)

    def fill(self, *entries):
        """Opens half of each room's sockets at each entry."""
        for entry in entries * (PER_ROOM // 2):
            players = [self.crowd.add(entry, room) for room in self.rooms]
            self.wait(lambda: all(each.id or each.end for each in players), "the handshakes have ended")
            self.assert_open(players)

    def assert_open(self, players):
        self.assertEqual(collections.Counter((each.entry.name, each.end) for each in players if each.end), {})

    def go_on(self):
        """Lets the players send 100 or 200 messages a second. Returns when each room has answered one that was sent from now on."""
        self.crowd.pace(1 + len(self.rooms) // 100)
        before = {player: player.sent for player in self.crowd.open()}

        def answered():
            self.assert_open(before)
            return {player.room for player, sent in before.items() if player.got["reply"][-1:] > [sent]}

        self.wait(lambda: len(answered()) == len(self.rooms), "each room goes on")

    def stored(self, room):
        """The room's state, or None while it cannot be read. It fails if an event came twice, out of order, or after its close."""
        answer = state(self.gateways[0], room)
        if answer.status != 200:
            return None
        self.assertEqual(answer.json()["flaws"], [], room)
        return answer.json()

    def wait_stored(self):
        """Stops the messages. Each room must then list exactly its open sockets, with all their messages."""
        self.crowd.pace(0)
        for room in self.rooms:
            sent = {each.id: each.sent for each in self.crowd.open() if each.room == room}
            self.wait(lambda: (stored := self.stored(room)) and stored["members"] == sent, f"{room} has {sent}")
            self.assertCountEqual([each["id"] for each in self.gateways[0].get(f"/v1/sockets/{room}").json()["sockets"]], sent)


class Owners(Rooms):
    def kill_app(self, host):
        host.app.stop()
        host.start_app()

    def drain(self, host):
        for flags in ([], ["--cancel"]):
            code, _, said = run("drain", *flags, "--addr", host.api_address, timeout=WAIT_SECONDS)
            self.assertEqual(code, 0, said)
            self.go_on()

    def replace(self, host):
        self.owners[self.owners.index(host)] = new = self.add("owner", APP)
        self.cluster.start([new])
        self.go_on()
        host.daemon.kill(signal.SIGTERM)
        self.assertEqual(host.daemon.wait(WAIT_SECONDS), 0)
        host.app.stop()

    def kill_and_restart(self, host):
        host.kill()
        self.cluster.start([host])

    def kill_until_keys_move(self, host):
        host.kill()
        self.go_on()
        self.cluster.start([host])

    def inflict(self, changes, count):
        """Kills an app before each change. Returns the number of turns of each room."""
        self.go_on()
        for change in itertools.islice(itertools.cycle(changes), count):
            for fault in (self.kill_app, change):
                fault(self.dice.choice(self.owners))
                self.wait(self.cluster.agree, "the members agree")
                self.go_on()
        self.wait_stored()
        self.assert_open(self.crowd.players)
        return {room: sum(each.sent for each in self.crowd.players if each.room == room) for room in self.rooms}

    def play(self, store, rooms, changes):
        self.start(store, rooms)
        turns = self.inflict([self.drain, self.replace], changes // 2)
        for player in self.crowd.players:
            self.wait(lambda: turns[player.room] in player.got["turn"], f"the last broadcast of {player.room}")
            self.assertEqual(player.got, {"reply": list(range(1, player.sent + 1)), "turn": list(range(1, turns[player.room] + 1)), "snapshot": [0]})

        turns, lost = self.inflict([self.kill_until_keys_move, self.kill_and_restart], changes // 2), 0
        for player in self.crowd.players:
            def missed():
                return set(range(1, turns[player.room] + 1)) - set(player.got["turn"])

            self.wait(lambda: max(missed(), default=0) <= max(player.got["snapshot"], default=0), f"a snapshot covers the gaps of {player.room}")
            for kind in ("reply", "turn"):
                self.assertEqual(player.got[kind], sorted(set(player.got[kind])))
            lost += len(missed())
        self.assert_open(self.crowd.players)
        print(f"{sum(turns.values())} messages; crashes lost {lost} of {sum(turns.values()) * PER_ROOM} frames of broadcasts")

    def test_no_socket_closes_and_each_message_counts_once(self):
        self.play(store_of(self.folder), rooms=10, changes=4)

    @pytest.mark.nightly
    def test_1000_sockets_outlive_50_apps_and_50_changes_of_owners_with_a_file(self):
        self.play(store_of(self.folder), rooms=100, changes=50)

    @pytest.mark.nightly
    @needs_postgres
    def test_1000_sockets_outlive_50_apps_and_50_changes_of_owners_with_postgres(self):
        self.play(self.server(), rooms=100, changes=50)


class Entries(Rooms):
    """The closes must come within the block of a fault."""

    @contextlib.contextmanager
    def kill(self, host):
        host.kill()
        yield
        self.cluster.start([host])

    @contextlib.contextmanager
    def pause(self, host):
        stop_daemon(host)
        yield
        host.daemon.kill(signal.SIGCONT)

    @contextlib.contextmanager
    def cut_off(self, host):
        """It reaches its clients and the store, but no other member."""
        self.assertEqual(host.get("/v1/faults/*", method="PUT", body=b'{"drop": true}').status, 200)
        yield
        self.assertEqual(host.get("/v1/faults/*", method="DELETE").status, 200)

    @contextlib.contextmanager
    def kill_all(self, _):
        for process in self.cluster.processes():
            process.kill()
        self.cluster.stop()
        self.cluster.start()
        yield

    def inflict(self, fault, entry):
        self.go_on()
        spared = [each for each in self.crowd.open() if each.entry is not entry and fault != self.kill_all]
        doomed = set(self.crowd.open()) - set(spared)
        # The fault meets opens before, in and after their commit.
        late = [self.crowd.add(entry, room) for room in self.rooms * 3]
        self.wait(lambda: any(each.id for each in late), "the first of the late sockets is open", pause=0.005)
        began = time.monotonic()
        with fault(entry):
            for room in self.rooms:
                ids = {each.id for each in spared if each.room == room}
                self.wait(lambda: (stored := self.stored(room)) and set(stored["members"]) <= ids,
                          f"{room} has its closes after {fault.__name__} of {entry.name}", began + LOSS_SECONDS - time.monotonic(), 0.25)
            print(f"{fault.__name__} of {entry.name}: all closes after {time.monotonic() - began:.1f} s")
        self.wait(self.cluster.agree, "the members agree")
        self.wait(lambda: all(each.end for each in doomed), "the entry has closed its clients")
        self.wait(lambda: all(each.id or each.end for each in late), "each late handshake has a response")
        # An owner drops its output for an entry until it learns of the entry's return. A resume follows.
        self.wait(lambda: all(each.got["snapshot"] or each.end for each in late), "each late socket has a snapshot, or is closed")
        self.assertLessEqual({each.end for each in doomed}, {1012, "broken"})
        self.assert_open(spared)
        for each in late:
            with contextlib.suppress(OSError):
                each.socket.shutdown(socket.SHUT_RDWR)
        self.wait(lambda: all(each.end for each in late), "the late players have left")
        self.wait_stored()

    def play(self, store, rooms, faults, also_at_owner):
        self.start(store, rooms)
        entries = [self.gateways[1], *([self.dice.choice(self.owners)] if also_at_owner else [])]
        for entry, fault in [*itertools.product(entries, faults), (self.gateways[1], self.kill_all)]:
            if not any(each.entry is entry for each in self.crowd.open()):
                self.fill(entry)
            self.inflict(fault, entry)
        self.fill(*self.gateways)
        self.go_on()
        self.wait_stored()

    def test_each_open_has_one_close(self):
        self.play(store_of(self.folder), 10, [self.kill, self.cut_off], also_at_owner=False)

    @pytest.mark.nightly
    def test_each_open_of_1000_sockets_has_one_close_with_a_file(self):
        self.play(store_of(self.folder), 100, [self.kill, self.pause, self.cut_off], also_at_owner=True)

    @pytest.mark.nightly
    @needs_postgres
    def test_each_open_of_1000_sockets_has_one_close_with_postgres(self):
        self.play(self.server(), 100, [self.kill, self.pause, self.cut_off], also_at_owner=True)
