"""Three hosts whose apps keep their state in one store, and what can happen to them while clients go on.

RINGSIDE_STATE_FAULTS: names of the faults, separated by commas (all). RINGSIDE_STATE_STOP: seconds that a member is stopped at least;
a third of it is then the time in which a suspect can refute, once both others suspect it.
"""
import itertools
import os
import random
import signal
import sys
import time

from support import ROOT, ClusterTest, wait_until

ROUNDS = int(os.environ.get("RINGSIDE_STATE_ROUNDS", 0))
SEED = int(os.environ.get("RINGSIDE_SEED", 1))
FAULTS = os.environ.get("RINGSIDE_STATE_FAULTS", "").split(",")
STOP = float(os.environ.get("RINGSIDE_STATE_STOP", 0))
SUSPECT_TIME = f"{round(STOP / 3 * 1000) or 300}ms"
# A stopped member is soon declared dead, and one that returns often keeps its keys.
FLAGS = ["--workers", "2", "--gossip-suspect-timeout", SUSPECT_TIME, "--gossip-ping-timeout", "300ms", "--gossip-ping-req-timeout", "600ms",
         "--gossip-damping-enabled", "false", "--dev"]


class FaultyCluster(ClusterTest):
    def go_on(self):
        """Returns when the clients have had some more answers."""
        raise NotImplementedError

    def app_of(self, _host):
        """The app's file and its first arguments."""
        return [ROOT / "tests" / "apps" / "counter.py"]

    def start(self, *stores):
        """One value of state.store for all hosts, or one for each."""
        for name, store in zip("abc", itertools.cycle(stores)):
            host = self.cluster.add(name, app_command=[sys.executable], flags=["--state-store", store, *FLAGS])
            host.app_command += self.app_of(host)
        self.cluster.start()
        self.cluster.wait_agreed()

    def next_round(self):
        """Called before each fault."""

    def play(self, *more):
        """ROUNDS faults, or one of each kind. `more`: further kinds, functions of a host."""
        dice = random.Random(SEED)
        faults = [self.kill_app, self.kill_ringside, self.kill_both, self.stop_ringside, self.restart, *more]
        faults = [each for each in faults if each.__name__ in FAULTS or FAULTS == [""]]
        for number in range(ROUNDS or len(faults)):
            self.next_round()
            faults[number % len(faults)](dice.choice(self.cluster.hosts))
            self.cluster.wait_agreed(30)
            self.go_on()

    def kill_app(self, host):
        host.app.stop()
        self.go_on()
        host.start_app()

    def kill_ringside(self, host):
        host.daemon.stop()
        self.go_on()
        host.start_daemon()
        self.cluster.wait_ready(host)

    def kill_both(self, host):
        host.kill()
        self.go_on()
        host.start_app()
        host.start_daemon()
        self.cluster.wait_ready(host)

    def stop_ringside(self, host):
        """It wakes when others own its keys, and does not know that yet."""
        until = time.monotonic() + STOP
        host.daemon.kill(signal.SIGSTOP)
        self.wait_given_up(host)
        self.go_on()
        while time.monotonic() < until:
            self.go_on()
        host.daemon.kill(signal.SIGCONT)

    def cut_off(self, host):
        """It reaches its app, its clients and the store, but no other member. So its keys have two owners until it is outvoted."""
        self.assertEqual(host.get("/v1/faults/*", method="PUT", body=b'{"drop": true}').status, 200)
        self.wait_given_up(host)
        self.go_on()
        self.assertEqual(host.get("/v1/faults/*", method="DELETE").status, 200)

    def wait_given_up(self, host):
        others = [other for other in self.cluster.hosts if other is not host]
        wait_until(lambda: all(host.name not in [member["name"] for member in other.ring()["members"]] for other in others), 30,
                   f"{host.name} has left the ring", [other.daemon for other in others])

    def restart(self, host):
        host.daemon.kill(signal.SIGTERM)
        self.assertEqual(host.daemon.wait(30), 0, host.daemon.tail())
        host.app.stop()
        host.start_app()
        host.start_daemon()
        self.cluster.wait_ready(host)
