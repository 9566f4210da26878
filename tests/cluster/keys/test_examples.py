"""The apps in config/examples, with real clients, on clusters of three members of which one is killed.

These variables make the presence test longer. This is 40,000 players, 2,000 heartbeats per second, offline after 30 seconds (by default
after three missed heartbeats), for 10 minutes, with a restart of each member and then a kill:

    EXAMPLES_PLAYERS=40000 EXAMPLES_RATE=2000 EXAMPLES_OFFLINE=30 EXAMPLES_MINUTES=10 scripts/dev test tests/cluster/keys/test_examples.py -s -k players
"""
import http.client
import itertools
import os
import random
import re
import shutil
import signal
import socket
import threading
import time
import unittest

from support import ROOT, ClusterTest, wait_until

WAIT_SECONDS = 30  # seconds: a bound, not an expectation
PLAYERS = int(os.environ.get("EXAMPLES_PLAYERS", 300))
RATE = float(os.environ.get("EXAMPLES_RATE", 300))  # heartbeats per second, of all players
OFFLINE_AFTER = int(os.environ.get("EXAMPLES_OFFLINE", 3 * PLAYERS / RATE))  # seconds
LATE = 5  # seconds after that until everybody sees it
MINUTES = float(os.environ.get("EXAMPLES_MINUTES", 0))
CONNECTIONS = max(12, int(RATE / 40))


class Client:
    """Keeps a connection to one member. After an error it goes on with the next member, as a load balancer would."""

    def __init__(self, hosts, number=0):
        self.entries = itertools.cycle(hosts[number % len(hosts):] + hosts[:number % len(hosts)])
        self.connection = None
        self.move()

    def move(self):
        if self.connection:
            self.connection.close()
        self.connection = http.client.HTTPConnection("127.0.0.1", next(self.entries).api_port, timeout=WAIT_SECONDS)

    def ask(self, method, key, path, body):
        """The status and the body of the response."""
        self.connection.request(method, path, body=body, headers={"Ringside-Key": key})
        response = self.connection.getresponse()
        return response.status, response.read().decode()

    def request(self, method, key, path, body=None, wanted=range(200, 500)):
        """Repeats the request until the status is one of those wanted. Returns the status, the body, and when the last attempt
        began."""
        deadline = time.time() + WAIT_SECONDS
        while True:
            began = time.time()
            try:
                status, text = self.ask(method, key, path, body)
                if status in wanted:
                    return status, text, began
                problem = f"{status} {text}"
            except (OSError, http.client.HTTPException) as error:
                problem = repr(error)
            if time.time() > deadline:
                raise AssertionError(f"{method} {path} of {key}: {problem}")
            self.move()
            time.sleep(0.01)


class Game(Client):
    """The same for short responses, with less processor time, of which the members and their apps need most here."""

    def move(self):
        if self.connection:
            self.connection.close()
        self.connection, self.port = None, next(self.entries).api_port

    def ask(self, method, key, path, body):
        if not self.connection:
            self.connection = socket.create_connection(("127.0.0.1", self.port), WAIT_SECONDS)
            self.connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.connection.sendall(f"{method} {path} HTTP/1.1\r\nHost: localhost\r\nRingside-Key: {key}\r\nContent-Length: 0\r\n\r\n".encode())
        response = b""
        while b"\r\n\r\n" not in response:
            response += self.receive()
        head, _, body = response.partition(b"\r\n\r\n")
        length = re.search(rb"(?i)\r\ncontent-length: *(\d+)", head)
        while length and len(body) < int(length[1]):
            body += self.receive()
        return int(head[9:12]), body.decode()

    def receive(self):
        if data := self.connection.recv(65536):
            return data
        raise ConnectionError("the connection was closed")


class Players:
    """Players that send heartbeats through all members, and a visitor who looks at one after the other."""

    def __init__(self, hosts):
        self.hosts, self.began = hosts, time.time()
        self.playing = set(range(PLAYERS))
        self.heard = {}  # player: when the last heartbeat that was accepted had been sent
        self.late = set()  # players who can have been offline, since this computer was slow
        self.errors, self.beats, self.looks, self.ended = [], [0] * CONNECTIONS, 0, threading.Event()
        self.threads = [threading.Thread(target=self.guard, args=work, daemon=True)
                        for work in [(self.look, 0), *((self.play, number) for number in range(CONNECTIONS))]]
        for thread in self.threads:
            thread.start()

    def guard(self, work, number):
        try:
            work(Game(self.hosts, number), number)
        except Exception as error:  # pylint: disable=broad-except
            self.errors.append(repr(error))

    def play(self, client, number):
        """Sends the heartbeats of its share of the players, at an even pace."""
        due = time.time()
        for player in itertools.cycle(range(number, PLAYERS, CONNECTIONS)):
            if self.ended.wait(max(0, due - time.time())):
                return
            if player in self.playing:
                due += CONNECTIONS / RATE
                before = self.heard.get(player)
                self.heard[player] = client.request("POST", f"player:{player}", "/heartbeat", wanted=[200])[2]
                self.beats[number] += 1
                if before and time.time() >= before + OFFLINE_AFTER:
                    self.late.add(player)

    def look(self, client, _):
        while not self.ended.wait(0.002):
            player = random.randrange(PLAYERS)
            if player in self.heard:
                self.status(client, player)

    def status(self, client, player):
        """What is shown about the player. It must be `online` until the time after the last heartbeat is over, and `offline` soon
        after."""
        heard, asked = self.heard[player], time.time()
        shown = client.request("GET", f"player:{player}", "/status", wanted=[200])[1]
        if shown != "offline\n" and player not in self.playing and asked > heard + OFFLINE_AFTER + LATE:
            self.errors.append(f"player:{player} is shown online {asked - heard:.3f} s after the last heartbeat")
        if shown == "offline\n" and time.time() < heard + OFFLINE_AFTER:
            self.errors.append(f"player:{player} is shown offline {time.time() - heard:.3f} s after a heartbeat")
        self.looks += 1
        return shown

    def wait_round(self, timeout):
        """Waits until every player who still plays has sent a heartbeat after this moment."""
        now, left = time.time(), list(self.playing)

        def heard_all():
            while left and self.heard.get(left[-1], 0) > now:
                left.pop()
            return self.errors or not left

        wait_until(heard_all, timeout, "all players were heard")

    def end(self):
        self.ended.set()
        for thread in self.threads:
            thread.join()


class ExampleTest(ClusterTest):
    def start(self, *command, **environment):
        """Three members with this app, which gets PORT and RINGSIDE_ADDR, as with `ringside run`."""
        file = ROOT / "config" / "examples" / command[-1]
        settings = [f"{name}={value}" for name, value in environment.items()]
        for name in "abc":
            host = self.cluster.add(name, app_command=["sh", "-c", f"PORT=$1 exec {' '.join(command[:-1])} '{file}'"],
                                    flags=["--state-store", f"file:{self.folder}/state.db"])
            host.app_command = ["env", *settings, *host.app_command]
        self.cluster.start()
        self.cluster.wait_agreed()
        return self.cluster.hosts

    def owner(self, key):
        name = self.cluster.hosts[0].owner(key)
        return next(host for host in self.cluster.hosts if host.name == name)


class Examples(ExampleTest):
    def restart_each(self):
        for host in self.cluster.hosts:
            host.daemon.kill(signal.SIGTERM)
            self.assertEqual(host.daemon.wait(60), 0)
            host.start_daemon()
            self.cluster.wait_ready(host)

    def test_players_are_online_while_they_send_heartbeats(self):
        interval = PLAYERS / RATE
        hosts = self.start("python3", "presence.py", OFFLINE_AFTER=f"{OFFLINE_AFTER}s")
        players = Players(hosts)
        self.addCleanup(players.end)
        players.wait_round(WAIT_SECONDS + 3 * interval)
        client = Client(hosts)
        shown = {player: players.status(client, player) for player in random.sample(range(PLAYERS), 100)}
        began = time.time()
        if MINUTES:
            self.restart_each()
        stopped = set(random.sample(range(PLAYERS), PLAYERS // 10))
        players.playing -= stopped
        killed = hosts[2]
        killed.kill()
        players.wait_round(WAIT_SECONDS + 3 * interval)
        killed.start_app()
        killed.start_daemon()
        self.cluster.wait_ready(killed)
        players.wait_round(WAIT_SECONDS + 3 * interval)
        while time.time() < began + MINUTES * 60 and not players.errors:
            players.wait_round(WAIT_SECONDS + 3 * interval)
        for player in shown.keys() - stopped - players.late:
            self.assertEqual(players.status(client, player), shown[player], "online since the same time")
        rate = sum(players.beats) / (time.time() - players.began)
        for player in stopped:
            wait_until(lambda player=player: players.status(client, player) == "offline\n", WAIT_SECONDS + 3 * interval, f"player:{player} is offline")
        players.end()
        self.assertEqual(players.errors, [])
        print(f"[{rate:,.0f} heartbeats per second, {players.looks:,} looks at players, {len(players.late)} late] ", end="", flush=True)

    def test_a_bank_keeps_its_money_after_the_death_of_a_host(self):
        self.check_bank(self.start("python3", "bank.py"))

    @unittest.skipUnless(shutil.which("php"), "php is missing here")
    def test_a_bank_in_php_does_so_too(self):
        self.check_bank(self.start("php", "-S", "127.0.0.1:$1", "bank.php"))

    def check_bank(self, hosts):
        killed = self.owner("ann")
        others = [host for host in hosts if host is not killed]
        client, total = Client(others), 1_000_000

        def balance(account):
            return int(client.request("GET", account, "/balance", wanted=[200])[1])

        self.assertEqual(client.ask("POST", "ann", "/deposit", str(total))[0], 200)
        self.assertEqual(client.ask("POST", "ann", "/transfer?to=bob", str(total + 1))[0], 402)
        self.assertEqual(client.ask("POST", "ann", "/orders/rent?to=eve&every=100ms", "1")[0], 202)
        for _ in range(10):
            self.assertEqual(client.ask("POST", "ann", "/transfer?to=bob", "30")[0], 202)
        killed.kill()
        left = balance("ann")
        wait_until(lambda: balance("ann") < left, WAIT_SECONDS, "the next owner pays the standing order")
        self.assertEqual(client.ask("DELETE", "ann", "/orders/rent", None)[0], 202)
        wait_until(lambda: not others[0].get("/v1/messages").json()["messages"], WAIT_SECONDS, "all messages are delivered")
        self.assertEqual((balance("bob"), balance("ann") + balance("eve")), (300, total - 300))
