"""Sessions and games go on while all hosts are restarted, one after the other.

RINGSIDE_SESSIONS sets how many sessions there are at any time (default 60), RINGSIDE_SESSION_TIME how many seconds each lasts
(default 2). There is a tenth as many games."""
import itertools
import os
import random
import signal
import threading
import time

from support import ClusterTest, fetch, free_port, wait_until
from routes.test_sessions import App, Browser

COUNT = int(os.environ.get("RINGSIDE_SESSIONS", 60))
LIFE = float(os.environ.get("RINGSIDE_SESSION_TIME", 2))
ROUTES = """
routes:
  - {match: "/games/{room}", key: "{room}", pin: true}
  - {match: "/shop/**", session: {cookie: sid}}
"""
WAIT_SECONDS = 20 + 2 * LIFE  # seconds: a bound, not an expectation


class Session:
    """A browser's. It is lost if the app makes another one for it."""

    def __init__(self):
        self.browser, self.visits = Browser(), 0

    def go_on(self, host):
        status, text = self.browser.visit(host)
        self.visits += 1
        return None if (status, text.split()[1]) == (200, "made" if self.visits == 1 else "knows") else f"{status} {text}"

    def end(self, host):
        self.browser.visit(host, "DELETE")


class Game:
    """The app counts its moves, in memory."""

    numbers = itertools.count()

    def __init__(self):
        self.path, self.moves = f"/games/{next(self.numbers)}", 0

    def go_on(self, host):
        answer = fetch(host.ingress_port, self.path)
        self.moves += 1
        return None if (answer.status, int(answer.body.split()[-1])) == (200, self.moves) else f"{answer.body}, not {self.moves}"

    def end(self, host):
        pass


class RollingRestart(ClusterTest):
    def setUp(self):
        super().setUp()
        settings = self.folder / "ringside.yaml"
        settings.write_text(ROUTES, encoding="utf-8")
        self.hosts, self.apps = [], {}
        for name in "abc":
            self.apps[name] = app = App(self, name)
            host = self.cluster.add(name, app_address=app.address)
            host.ingress_port = free_port()
            # A key counts as used for a minute after a game: the drain ends at its time limit.
            host.flags += ["-c", settings, "--listen-ingress", f"127.0.0.1:{host.ingress_port}",
                           "--drain-timeout", f"{LIFE + 2}s", "--drain-notice", "1s"]
            self.hosts.append(host)
        self.cluster.start()
        self.cluster.wait_agreed()
        self.lost, self.ended, self.over = [], 0, threading.Event()

    def play(self):
        """All users in turn, through any host. A new one comes for each that has ended."""
        kinds = [Session] * COUNT + [Game] * (COUNT // 10)
        users = [(kind(), time.monotonic() + LIFE * random.random()) for kind in kinds]
        while not self.over.wait(0.01):
            for place, (user, end) in enumerate(users):
                if trouble := self.ask(user.go_on):
                    self.lost.append(trouble)
                if trouble or time.monotonic() > end:
                    self.ask(user.end)
                    self.ended += 1
                    users[place] = (type(user)(), time.monotonic() + LIFE)

    def ask(self, what):
        for host in random.sample(self.hosts, 3):
            try:
                return what(host)
            except ConnectionRefusedError:  # as a load balancer does, which goes on to the next host
                pass
        return "no host accepts connections"

    def test_none_of_them_loses_its_state(self):
        users = threading.Thread(target=self.play)
        users.start()
        try:
            for host in self.hosts:
                host.daemon.kill(signal.SIGTERM)
                wait_until(lambda: not host.daemon.running(), WAIT_SECONDS, f"{host.name} has ended", [host.daemon])
                app = self.apps[host.name]
                app.end()
                app.listen()
                host.start_daemon()
                self.cluster.wait_ready(host)
                self.cluster.wait_agreed()
        finally:
            self.over.set()
            users.join()
        self.assertEqual(self.lost, [])
        self.assertGreater(self.ended, COUNT)
