"""Five members and PostgreSQL in namespaces, under a light load: splits, one-way cuts, pauses, silent deaths and cuts from the store.

No read may be outdated at a member that reaches the store, no confirmed change may be lost, and each fault must be resolved in time.
RINGSIDE_SILENCE_FAULTS (100) faults are dealt to RINGSIDE_SILENCE_CLUSTERS (4) clusters, which run at the same time.
RINGSIDE_SEED fixes the faults, but not their timing.
"""
import collections
import concurrent.futures
import contextlib
import ctypes
import itertools
import os
import random
import signal
import time

from scenario import USUAL, Cluster, NetworkHost, ScenarioTest, names, network, wait_until
from postgres import Postgres, programs
from silence_load import PACE, Load, counting_app

FAULTS = int(os.environ.get("RINGSIDE_SILENCE_FAULTS", "100"))
CLUSTERS = min(FAULTS, int(os.environ.get("RINGSIDE_SILENCE_CLUSTERS", "4")))
SEED = int(os.environ.get("RINGSIDE_SEED", time.time()))
MEMBERS = 5
STORE = MEMBERS  # its index in the network

# The promises, in seconds.
TAKEN_OVER = 20
UNLOCKED = 30  # a member may fall silent in the middle of a statement
LEFT_WITHOUT_STORE = 15
HEALED = 65  # two rounds of gossip.heal_period
OVERTIME = 15  # a missed bound is measured for this much longer
HOLD = 5  # for this long a resolved fault must stay resolved


def ring_of(host):
    return sorted(member["name"] for member in host.ring()["members"])


def have_ring(hosts):
    return all(host.ready() and ring_of(host) == sorted(names(hosts)) for host in hosts)


class Site:
    """One cluster with its network and its store. Each kind of fault is a method, which returns when the fault may be mended."""

    def __init__(self, test, number, app):
        self.network = test.enterContext(network.Network(MEMBERS + 1))
        self.server = Postgres(fsync=False, settings={"listen_addresses": "*"})
        self.cluster = Cluster(test.cluster.binary, test.folder)
        flags = ["--insecure", *USUAL, "--state-store", f"postgres://ringside@{self.network.address(STORE)}:{self.server.port}/postgres"]
        self.hosts = self.cluster.hosts = [
            NetworkHost(test.cluster.binary, test.folder, f"c{number}n{index + 1}", self.network.hosts[index], self.network.address(index),
                        app_address=app, flags=flags, environment={"PGPASSWORD": self.server.password}) for index in range(MEMBERS)]
        self.chance = random.Random(f"{SEED} {number}")
        self.times = collections.defaultdict(list)  # by the name of a bound and its seconds
        self.violations, self.fault, self.load = [], "the start", None

    def indices(self, hosts):
        return [self.hosts.index(host) for host in hosts]

    def others(self, hosts):
        return [host for host in self.hosts if host not in hosts]

    def some(self):
        return self.chance.sample(self.hosts, self.chance.randint(1, MEMBERS - 1))

    def announce(self, kind, *groups):
        self.fault = f"{time.strftime('%T')} {kind} {' | '.join(' '.join(sorted(names(group))) for group in groups)}"
        print(self.fault, flush=True)

    def violate(self, text):
        self.violations.append(f"{self.fault}: {text}")

    def expect(self, kind, bounds):
        """`bounds` has the seconds and the condition for each name. Returns whether all conditions have come true."""
        began, all_true = time.monotonic(), True
        while bounds:
            for what, (bound, condition) in list(bounds.items()):
                holds, seconds = condition(), time.monotonic() - began
                if holds or seconds > bound + OVERTIME:
                    del bounds[what]
                    all_true &= holds
                    self.times[f"{kind}: {what}", bound].append(seconds if holds else float("inf"))
                    if seconds > bound:
                        self.violate(f"{what}: {'only after' if holds else 'not within'} {seconds:.1f} s; the bound is {bound} s")
            time.sleep(PACE)
        return all_true

    def hold(self, seconds, what, condition):
        end = time.monotonic() + seconds
        while condition():
            if time.monotonic() > end:
                return
            time.sleep(PACE)
        self.violate(f"this has not lasted: {what}")

    def expect_service(self, kind, serving, idle=(), ring=TAKEN_OVER, changes=TAKEN_OVER):
        """The members `serving` have all keys. The members `idle` run, but are not ready."""
        began = time.monotonic()
        bounds = {"the right members are ready and in the ring": (ring, lambda: have_ring(serving)),
                  "all keys are read": (TAKEN_OVER, lambda: self.load.serves("GET", serving, began)),
                  "all keys are changed": (changes, lambda: self.load.serves("POST", serving, began))}
        if idle:
            bounds["the other sides are not ready"] = TAKEN_OVER, lambda: all(host.answers("/v1/readyz") == 503 for host in idle)
        if self.expect(kind, bounds):
            resolved = time.monotonic()
            self.hold(HOLD, f"only {names(serving)} are ready and in the ring", lambda: have_ring(serving) and not any(host.ready() for host in idle))
            if wrong := [name for name in names(self.others(serving)) if self.load.served[name] > resolved]:
                self.violate(f"{wrong} have still served keys")

    def divide(self, kind, cut):
        """Returns two or three sides, in the order of their right to go on."""
        hosts = self.chance.sample(self.hosts, MEMBERS)
        ends = [0, *sorted(self.chance.sample(range(1, MEMBERS), self.chance.randint(1, 2))), MEMBERS]
        sides = [hosts[first:last] for first, last in itertools.pairwise(ends)]
        self.announce(kind, *sides)
        for one, other in itertools.combinations(sides, 2):
            cut(self.indices(one), self.indices(other))
        sides.sort(key=lambda side: (-len(side), min(names(side))))
        self.expect_service(kind, sides[0], self.others(sides[0]))
        return sides

    def kill_silently(self, hosts):
        self.announce("silent death", hosts)
        self.network.part(self.indices(hosts), range(MEMBERS + 1))
        for host in hosts:
            host.kill()

    def stop_some(self, kind):
        stopped = self.some()
        self.announce(kind, stopped)
        for host in stopped:
            host.daemon.kill(signal.SIGSTOP)
        return stopped

    def cut_store(self, hosts):
        self.announce("no store", hosts)
        self.load.without_store = frozenset(names(hosts))
        self.network.part(self.indices(hosts), [STORE])

    def split(self):
        self.divide("split", self.network.part)

    def one_way_split(self):
        self.divide("one-way split", self.network.cut)

    def split_whose_winner_dies(self):
        first, second, *rest = self.divide("split", self.network.part)
        self.kill_silently(first)
        self.expect_service("death of the serving side", second, sum(rest, []), changes=UNLOCKED)

    def one_way_link(self):
        one, other = self.chance.sample(self.hosts, 2)
        self.announce("one-way link", [one], [other])
        self.network.cut(self.indices([one]), self.indices([other]))
        self.expect_service("one-way link", self.hosts)

    def silent_death(self):
        dead = self.some()
        self.kill_silently(dead)
        self.expect_service("silent death", self.others(dead), changes=UNLOCKED)

    def death_of_all_but_one(self):
        survivor = self.chance.choice(self.hosts)
        self.kill_silently(self.others([survivor]))
        self.expect_service("death of all but one", [survivor], changes=UNLOCKED)

    def death_in_a_statement(self):
        """The server gets only the first part of a transaction that has locked a key."""
        host, key = self.chance.choice(list(zip(self.hosts, self.load.shared)))
        self.network.cut_after(100_000, self.indices([host]), [STORE])
        self.load.without_store = frozenset([host.name])
        with contextlib.suppress(TimeoutError):
            answer = host.get(f"/v1/stream/{key}", method="PUT", body=bytes(300_000), timeout=1)
            assert answer.status == 503, answer.body
        self.kill_silently([host])
        self.expect_service("death in a statement", self.others([host]), changes=UNLOCKED)

    def long_pause(self):
        self.expect_service("long pause", self.others(self.stop_some("long pause")), changes=UNLOCKED)

    def short_pause(self):
        """It ends at any moment of the takeover."""
        self.stop_some("short pause")
        time.sleep(self.chance.uniform(0.5, 12))

    def one_loses_the_store(self):
        host = self.chance.choice(self.hosts)
        self.cut_store([host])
        self.expect_service("one without the store", self.others([host]), ring=LEFT_WITHOUT_STORE, changes=UNLOCKED)

    def all_lose_the_store(self):
        self.cut_store(self.hosts)
        self.hold(LEFT_WITHOUT_STORE + HOLD, "all stay in the ring", lambda: all(len(ring_of(host)) == MEMBERS for host in self.hosts))

    KINDS = (death_in_a_statement, split, death_of_all_but_one, one_loses_the_store, long_pause, one_way_split, silent_death,
             short_pause, split_whose_winner_dies, one_way_link, all_lose_the_store)

    def mend(self):
        """Returns whether the cluster has recovered."""
        self.network.mend()
        for host in self.hosts:
            host.daemon.kill(signal.SIGCONT)
            if not host.daemon.running():
                if host.daemon.wait() != -signal.SIGKILL:
                    self.violate(host.daemon.tail())
                host.start_daemon()
        whole = self.expect("mended", {"all are ready and in the ring": (HEALED, lambda: have_ring(self.hosts))})
        since = time.monotonic()
        return whole and self.expect("mended", {"then all keys are changed": (UNLOCKED, lambda: self.load.serves("POST", self.hosts, since))})

    @contextlib.contextmanager
    def store(self):
        """Moves this thread into the store's namespace for good, so that the server and its tools start there."""
        with open(f"/proc/{self.network.hosts[STORE].holder.pid}/ns/net", "rb") as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), 0) != 0:
                raise OSError(ctypes.get_errno(), "setns")
        with self.server:
            (self.server.folder / "data" / "pg_hba.conf").write_text("host all all all scram-sha-256\n", encoding="ascii")
            self.server.sql("SELECT pg_reload_conf()")
            yield

    def play(self, kinds):
        with self.store(), self.cluster:
            self.cluster.start()
            self.cluster.wait_agreed(HEALED)
            self.load = Load(self.hosts)
            try:
                wait_until(lambda: self.load.serves("GET", self.hosts, 0), HEALED, "the clients are served")
                recovered = all(map(self.play_fault, kinds))
            finally:
                self.load.stop()
            self.report_outdated()
            if recovered and not (balance := self.load.balance()).good():
                self.violations.append(str(balance))

    def play_fault(self, kind):
        self.load.writers = {key: self.chance.choice(self.hosts) for key in self.load.writers}
        time.sleep(self.chance.uniform(2, 4))  # the members get their keys into memory
        kind(self)
        recovered = self.mend()
        self.load.without_store = frozenset()
        self.report_outdated()
        return recovered

    def report_outdated(self):
        outdated, self.load.outdated = self.load.outdated, []
        if outdated:
            self.violate(f"{len(outdated)} reads were outdated, the first {outdated[0]}")


class Silence(ScenarioTest):
    def test_silence_is_resolved_in_time_and_no_read_is_outdated(self):
        if why := network.unavailable():
            self.skipTest(f"no network namespaces: {why}")
        if not programs():
            self.skipTest("PostgreSQL is not installed")
        print(f"\nRINGSIDE_SEED={SEED}")
        kinds = list(itertools.islice(itertools.cycle(Site.KINDS), FAULTS))
        random.Random(SEED).shuffle(kinds)
        app = self.enterContext(counting_app(self.folder / "app.sock"))
        sites = [Site(self, number + 1, app) for number in range(CLUSTERS)]
        with concurrent.futures.ThreadPoolExecutor(CLUSTERS) as threads:
            plays = [threads.submit(site.play, kinds[number::CLUSTERS]) for number, site in enumerate(sites)]

        print(f"{'seconds until':<76}{'faults':>8}{'worst':>8}{'bound':>8}")
        for what, bound in sorted({name for site in sites for name in site.times}):
            times = [seconds for site in sites for seconds in site.times[what, bound]]
            print(f"{what:<76}{len(times):>8}{max(times):>8.1f}{bound:>8}")
        violations = [text for site in sites for text in site.violations]
        print(*violations, sep="\n")
        for play in plays:
            play.result()
        self.tell(f"{sum(site.load.reads for site in sites)} reads and {sum(len(site.load.changes) for site in sites)} changes")
        if violations:
            self.fail(f"{len(violations)} violations, the first: {violations[0]}")
