"""Shared by the short and the long soak: five hosts under a light load, a fault every minute, and a cluster that must be as
healthy at the end as at the beginning. SoakTest.FAULTS has the possible faults.

They are drawn from a seed (RINGSIDE_SOAK_SEED, else the time), which is printed.
"""
import collections
import contextlib
import http.client
import os
import random
import signal
import socket
import threading
import time

from scenario import ScenarioTest, names, wait_until
from support import ECHO, resident_bytes, route, sanitized

SEED = int(os.environ.get("RINGSIDE_SOAK_SEED") or time.time())
CALM = "calm"
PAUSE = 0.1  # after a reply, for each of the two clients
HANGS = 40  # seconds: a request waits for the next owner until the members agree on a death: at most 37 s
AGREES = 65  # seconds after a fault (G4: a split with Ringpop's heal period)
WARM_UP = 2  # minutes, after which nothing may grow
MEMORY_GROWTH = 4 << 20  # bytes, of a daemon that ran all the time
FILES_GROWTH = 10  # descriptors: connections come and go with the members


class Load:
    """Two clients that request new keys from all hosts in turn. Outcomes are counted by the phase in which the request
    started. A third client leaves in the middle of its requests."""

    def __init__(self, hosts):
        self.hosts, self.victim = hosts, None
        self.phase = (CALM, 0)  # the current fault, and the number of phases so far
        self.outcomes = collections.Counter()  # (fault, status or kind of error)
        self.hung = []  # (phase, entry, seconds), where the entry was not the victim
        self.over = threading.Event()
        self.threads = [threading.Thread(target=self.run, args=[number]) for number in range(2)]
        self.threads.append(threading.Thread(target=self.leave))

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.over.set()
        for thread in self.threads:
            thread.join()

    def run(self, number):
        asked = 0
        while not self.over.wait(PAUSE):
            asked += 1
            entry, phase, started = self.hosts[asked % len(self.hosts)], self.phase, time.monotonic()
            try:
                outcome = entry.get(route(f"{number}-{asked}", "/echo"), timeout=30).status
            except (OSError, http.client.HTTPException) as error:  # that host is down, or stopped for 30 s
                outcome = type(error).__name__
            took = time.monotonic() - started
            if took > HANGS and entry is not self.victim:
                self.hung.append((phase[0], entry.name, took))
            if phase == self.phase:  # no phase changed meanwhile
                self.outcomes[phase[0], outcome] += 1

    def leave(self):
        chance = random.Random(SEED)
        while not self.over.wait(PAUSE):
            method, path, length = chance.choice([("GET", "/bytes/1000000", 0), ("GET", "/slow/1", 0), ("PUT", "/echo", 200_000)])
            head = f"{method} {route(str(chance.random()), path)} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n"
            with socket.socket(socket.AF_UNIX) as client, contextlib.suppress(OSError):  # a host that is down, or no answer yet
                client.settimeout(PAUSE / 2)
                client.connect(str(chance.choice(self.hosts).api_socket))
                client.sendall(head.encode() + bytes(chance.randint(0, length)))
                client.recv(1000)


def files(pid):
    return len(os.listdir(f"/proc/{pid}/fd"))


class SoakTest(ScenarioTest):
    def soak(self, minutes, seconds_each=60):
        """A fault every `seconds_each`, `minutes` times that."""
        print(f"[seed {SEED}] ", end="", flush=True)
        chance = random.Random(SEED)
        hosts = self.network_of(5, app_command=ECHO)
        self.cluster.start()
        self.cluster.wait_agreed()
        done = collections.Counter()
        sizes = {}  # pid -> the first size after the warm-up
        with Load(hosts) as load:
            for minute in range(minutes):
                ends = time.monotonic() + seconds_each
                # n1 runs all the time, so its memory is checked.
                victim, fault = chance.choice(hosts[1:]), chance.choice(self.FAULTS)
                self.let(5)
                load.phase, load.victim = (fault.__name__, minute), victim
                done[fault.__name__] += 1
                fault(self, hosts, victim, chance)
                self.cluster.wait_agreed(AGREES)
                wait_until(lambda: all(host.ready() for host in hosts), 15, "all are ready", self.running())
                self.let(2)  # breakers close after a second
                load.phase = (CALM, minute + 1)
                self.let(max(1, ends - time.monotonic()))
                self.assertEqual({k: n for k, n in load.outcomes.items() if k[0] == CALM and k[1] != 200}, {},
                                 f"requests failed while all was well, after {dict(done)}, the last {fault.__name__}")
                self.assertEqual(load.hung, [])
                if minute + 1 >= min(WARM_UP, minutes):
                    self.look_at_sizes(hosts, sizes)
        self.cluster.wait_agreed(5)
        first, last = sizes[hosts[0].daemon.pid]
        self.tell(f"{minutes} faults {dict(done)}, {sum(load.outcomes.values())} requests; "
                  f"memory {first[0] / 1e6:.1f} to {last[0] / 1e6:.1f} MB, descriptors {first[1]} to {last[1]}")
        for pid, (first, last) in sizes.items():
            if not sanitized():  # a sanitizer keeps freed memory, and reports leaks by the exit code
                self.assertLessEqual(last[0], first[0] + MEMORY_GROWTH, f"the memory of {pid} grew")
            self.assertLessEqual(last[1], first[1] + FILES_GROWTH, f"the descriptors of {pid} grew in number")
        for host in hosts:
            host.daemon.kill(signal.SIGTERM)
            self.assertEqual(host.daemon.wait(35), 0, host.daemon.tail())

    def look_at_sizes(self, hosts, sizes):
        for host in hosts:
            now = (resident_bytes(host.daemon.pid), files(host.daemon.pid))
            first, _ = sizes.get(host.daemon.pid, (now, now))
            sizes[host.daemon.pid] = (first, now)

    def all_but(self, victim):
        """Indices: the victim's, and the others'."""
        index = self.cluster.hosts.index(victim)
        return [index], [i for i in range(len(self.cluster.hosts)) if i != index]

    def killed(self, _hosts, victim, chance):
        victim.daemon.stop()
        self.let(chance.uniform(0, 12))
        victim.start_daemon()
        self.cluster.wait_ready(victim)

    def left_and_came(self, _hosts, victim, _chance):
        victim.daemon.kill(signal.SIGTERM)
        self.assertEqual(victim.daemon.wait(35), 0)
        victim.start_daemon()
        self.cluster.wait_ready(victim)

    def frozen(self, _hosts, victim, chance):
        victim.daemon.kill(signal.SIGSTOP)
        try:
            self.let(chance.uniform(1, 15))
        finally:
            victim.daemon.kill(signal.SIGCONT)

    def cut_off(self, _hosts, victim, chance):
        self.network.part(*self.all_but(victim))
        self.let(chance.uniform(1, 20))
        self.network.mend()

    def mute(self, _hosts, victim, chance):
        self.network.cut(*self.all_but(victim))
        self.let(chance.uniform(1, 20))
        self.network.mend()

    def split(self, _hosts, _victim, chance):
        everybody = chance.sample(range(5), 5)
        self.network.part(everybody[:2], everybody[2:])
        self.let(chance.uniform(1, 20))
        self.network.mend()

    def app_killed(self, _hosts, victim, chance):
        victim.app.stop()
        self.let(chance.uniform(0, 10))
        os.unlink(victim.app_address.removeprefix("unix:"))
        victim.start_app()

    FAULTS = [killed, left_and_came, frozen, cut_off, mute, split, app_killed]
