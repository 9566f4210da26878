"""Copies that are killed, and large ones under load. `scripts/dev nightly backups` sets the numbers higher."""
import collections
import contextlib
import itertools
import os
import pathlib
import random
import re
import subprocess
import threading
import time

import pytest

from store.backups import Databases, Files
from keyed import WAIT_SECONDS
from senders import call
from store_case import StoreTest
from support import BINARY, route, run

pytestmark = [pytest.mark.keyed, pytest.mark.release_only]
KILLS, KEYS = (int(os.environ.get(f"RINGSIDE_{name}", usual)) for name, usual in (("BACKUP_KILLS", 5), ("BACKUP_KEYS", 50_000)))
MOST_MIB = 64


class UnderLoad:
    @contextlib.contextmanager
    def load(self, *steps):
        """Repeats each step in a thread of its own. Yields how often each status has come."""
        statuses, ends = collections.Counter(), threading.Event()

        def repeat(step):
            for number in itertools.takewhile(lambda _: not ends.is_set(), itertools.count()):
                try:
                    statuses.update(answer.status for answer in step(number))
                except OSError as error:
                    statuses[repr(error)] += 1

        threads = [threading.Thread(target=repeat, args=[step]) for step in steps]
        for thread in threads:
            thread.start()
        try:
            yield statuses
        finally:
            ends.set()
            for thread in threads:
                thread.join()


class Faults(UnderLoad):
    def fill(self, store, keys, size, prefix="key"):
        self.command("state", "check", "--write", store)
        value = f"zeroblob({size})" if store.startswith("file:") else f"CAST(repeat('x', {size}) AS bytea)"
        self.query(store, f"""WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {keys})
                              INSERT INTO ringside_state (key, version, was, value, type, expires, changed, slice)
                              SELECT '{prefix}' || n, 16777216, 0, {value}, '', 0, 0, n % 4096 FROM numbers""")

    def met_by_member(self, store):
        """What a member finds: "nothing", "refused", or the number of keys."""
        code, checked, _ = run("state", "check", store, timeout=WAIT_SECONDS)
        if "no tables yet" in checked:
            self.assertFalse(store.startswith("file:") and os.path.exists(store.removeprefix("file:")))
            return "nothing"
        host = self.cluster.hosts[0]
        host.flags[1] = store
        host.start_daemon()
        self.wait(lambda: host.ready() or not host.daemon.running(), "the member is ready or has ended")
        if not host.daemon.running():
            self.assertEqual((code, "has not finished" in checked), (1, True), checked)
            return "refused"
        host.daemon.stop()
        return int(self.query(store, "SELECT count(*) FROM ringside_state"))

    def test_a_copy_that_is_killed_leaves_nothing_that_a_member_takes_for_whole(self):
        def killed_at(share, *words):
            with subprocess.Popen([BINARY, "state", "copy", *words], stderr=subprocess.DEVNULL) as copy:
                time.sleep(share * took)  # the moment is what this tests
                copy.kill()
            return self.met_by_member(words[1])

        chance = random.Random(seed := random.randrange(1 << 32))
        self.add("a").start_app()
        self.fill(self.store, 30_000, 100)
        self.fill(former := self.new_file(), 10_000, 100, "former")
        backup = self.back_up()
        began = time.monotonic()
        self.copy(backup, used := self.new_store())
        took, seen = time.monotonic() - began, collections.Counter()
        for number in range(KILLS):
            self.copy(former, used, "--replace")
            for kind, words, allowed in (("backup", [self.store, self.new_file()], ["nothing", "refused", 30_000]),
                                         ("restore into an empty store", [backup, self.new_store()], ["nothing", "refused", 30_000]),
                                         ("restore into a used store", [backup, used, "--replace"], [10_000, 30_000])):
                met = killed_at(1.2 * (number + chance.random()) / KILLS, *words)
                self.assertIn(met, allowed, f"{kind}, seed {seed}")
                seen[kind, met] += 1
        print(dict(seen))

    def test_a_large_copy_needs_little_memory_and_fails_no_request(self):
        def most_mib(*words):
            with subprocess.Popen([BINARY, "state", "copy", *words], stderr=subprocess.PIPE, text=True) as copy:
                peak, began = 0, time.monotonic()
                while found := re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{copy.pid}/status").read_text(encoding="ascii")):
                    peak = int(found[1]) / 1024
                    time.sleep(0.005)  # the peak of an ended process would include that of this one
                said = copy.stderr.read()
            self.assertEqual(copy.returncode, 0, said)
            print(f"{said.splitlines()[-1]} in {time.monotonic() - began:.1f} s with {peak:.1f} MiB, after {said.count('copying')} lines of progress")
            return peak

        self.fill(self.store, KEYS, 100)
        self.fill(self.store, 2 * MOST_MIB, 1 << 20, "large")
        host, backup = self.start_alone(), self.new_file()
        with self.load(*[lambda _: [call(host, "POST", route(f"counter{random.randrange(10_000)}"))]] * 4) as statuses:
            self.wait(lambda: statuses, "the clients have begun")
            self.assertLessEqual(most_mib(self.store, backup), MOST_MIB)
            self.wait(lambda before=statuses.total(): statuses.total() > before + 3000, "the store has caught up")
        self.assertEqual(set(statuses), {200})
        self.assertLessEqual(most_mib(backup, self.new_store()), MOST_MIB)


class File(Faults, Files, StoreTest):
    pass


class Server(Faults, Databases, StoreTest):
    pass
