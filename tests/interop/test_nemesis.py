"""Servers, pools and members are killed, stopped and cut off, and standbys are promoted, while clients count, repeat, read, set alarms
and transfer money by messages.

  sync      PostgreSQL with a synchronous standby, behind PgBouncer in transaction mode
  async     the same with an asynchronous standby, which lags before each failover
  patroni   Patroni with etcd in synchronous mode; members have both servers in their URL

Nothing confirmed is lost, nothing counts twice, each confirmed alarm takes effect once, and the histories are linearizable, but for
reads from memory while the store cannot be reached. With `async` that holds for the keys that no failover has set back. Each key that
was set back is logged and counted by the member that had confirmed its change. No other key is reported.

Each transfer is credited once and in order, and each bank keeps its sum. With `async` that holds between accounts that were not set back:
a member may deliver a credit from memory although the store has lost its debit, or delete a message although the store has lost its credit.

pytest runs a short form. The seed fixes the faults and the clients' choices, but not their timing.
"""
import argparse
import collections
import contextlib
import functools
import itertools
import json
import random
import re
import sys
import time
import unittest

import pytest

import histories
import peers
from faulty_cluster import SEED, FaultyCluster
from nemesis_clients import AlarmSetter, Counter, Registers, Repeater, Teller, send
from nemesis_stores import HELD, MEMBERS, RESET, SETUPS, SWALLOWED, WAIT_SECONDS
from support import ROOT, metric, route, wait_until

sys.path.insert(0, str(ROOT / "tests" / "support"))
import counts  # noqa: E402

pytestmark = [pytest.mark.early, pytest.mark.release_only]
BEYOND_PATIENCE = 3.5  # seconds; a member abandons a statement after 3 s
STEPS = 10  # successes of each kind of client that show that it works
QUIET_KEYS = 12  # changed before a loss and not asked for afterwards


class Nemesis(FaultyCluster):
    """Plays the faults and checks the result."""

    def run_with(self, setup, faults=None, seed=SEED):
        """`faults`: how many; one of each kind by default."""
        if missing := SETUPS[setup].missing():
            self.skipTest(f"missing here: {', '.join(missing)}")
        self.checker, self.dice = peers.need("porcupine"), random.Random(seed)
        self.weathers = itertools.cycle(self.dice.sample([HELD, SWALLOWED, RESET], 3))
        self.outages = []  # begin, end, and whether a member was isolated
        self.set_back = set()  # keys that a failover has lost a change of
        self.reports = dict.fromkeys(MEMBERS, 0)  # lines of state_lost from a member's earlier processes
        self.known_losses = 0
        self.store = self.enterContext(SETUPS[setup](self.folder, seed))
        self.store.start()
        self.addCleanup(self.cluster.stop)  # before the store, or members would dial a relay that is closing
        self.start(*self.store.urls)
        self.start_clients(seed)
        self.play_faults(faults)
        self.stop_clients()
        wait_until(lambda: not any(client.thread.is_alive() for client in self.clients), WAIT_SECONDS, "each repeated request is answered")
        self.check()

    def app_of(self, host):
        return [ROOT / "tests" / "apps" / "accounts.py", host.api_port]

    # --- clients

    def start_clients(self, seed):
        self.round, self.history = 0, []
        self.registers, self.counters, self.repeated, self.banks = [], [], [], []
        self.notes = {Counter: [], Repeater: [], AlarmSetter: [], Teller: []}
        self.next_round()
        hosts, keys = self.cluster.hosts, {Counter: self.counters, Repeater: self.repeated, AlarmSetter: None, Teller: self.banks}
        self.clients = [kind(host, hosts, keys[kind], notes, seed) for kind, notes in self.notes.items() for host in hosts]
        for client in self.clients:
            client.thread.start()
        self.clients += [Registers(number, [host], self.registers, self.history, seed) for number, host in enumerate(hosts * 2)]
        self.addCleanup(self.stop_clients)
        self.recover()

    def stop_clients(self):
        for client in self.clients:
            client.stopping = True

    def next_round(self):
        """Long histories take too long to check, so each fault has new registers. Half of the counters and accounts stay for the whole run."""
        self.round += 1
        self.registers[:] = [f"register:{self.round}:{number}" for number in range(8)]
        for keys, name in ((self.counters, "count"), (self.repeated, "repeat")):
            keys[:] = [f"{name}:{when}:{number}" for when in ("always", self.round) for number in range(6)]
        self.banks[:] = [[f"account:{when}:{number}" for number in range(3)] for when in ("always", self.round)]

    def mark(self):
        """The time and the lengths of the clients' records, for `confirmed_since` and `successes_since`."""
        return time.monotonic(), {kind: len(notes) for kind, notes in self.notes.items()}, len(self.history)

    def confirmed_since(self, mark):
        """The changes that were sent after the mark and confirmed, by the kind of their client."""
        now, lengths, _ = mark
        return {kind: [note for note in notes[lengths[kind]:] if note["by"] and note["due"] > now] for kind, notes in self.notes.items()}

    def successes_since(self, mark):
        return [*map(len, self.confirmed_since(mark).values()), sum("Return" in each for each in self.history[mark[2]:])]

    def go_on(self):
        mark = self.mark()
        wait_until(lambda: min(self.successes_since(mark)) >= STEPS, WAIT_SECONDS, "each kind of client succeeds")

    def recover(self):
        """Waits until each member has read and written a new key."""
        self.store.settle()
        self.cluster.wait_agreed(WAIT_SECONDS)
        mark = self.mark()
        wait_until(lambda: {note["by"] for note in self.confirmed_since(mark)[AlarmSetter]} == set(MEMBERS), WAIT_SECONDS,
                   "each member stores changes", [host.daemon for host in self.cluster.hosts])

    # --- faults

    def kinds(self):
        """The faults by their names. Failovers come first, so that the shortest run has one."""
        if self.store.loses:
            kinds = {"failover, reset": functools.partial(self.lose, RESET), "failover, silent": functools.partial(self.lose, SWALLOWED)}
        else:
            kinds = {f"failover, {how}": functools.partial(self.fail_over, how) for how in ("killed", "stopped", "cut off", "split")}
        for name in self.store.parts:
            kinds |= {f"{name} killed": functools.partial(self.kill, name), f"{name} stopped": functools.partial(self.pause, name),
                      f"{name} cut off": functools.partial(self.cut, name)}
        for how, fault in (("killed", self.kill_member), ("stopped", self.stop_ringside), ("without store", self.cut_from_store),
                           ("isolated", self.isolate)):
            kinds[f"member {how}"] = lambda fault=fault: fault(self.dice.choice(self.cluster.hosts))
        return kinds

    def play_faults(self, faults):
        kinds = self.kinds()
        names = list(kinds)
        faults = faults or len(names)
        while len(names) < faults:
            names += self.dice.sample(list(kinds), len(kinds))
        for name in names[:faults]:
            self.next_round()
            self.go_on()
            self.store.settle()
            mark = self.mark()
            kinds[name]()
            self.recover()
            self.go_on()
            self.assertTrue(all(client.thread.is_alive() for client in self.clients), "a client has crashed")
            print(f"{self.round - 1:3} {name:21} {time.monotonic() - mark[0]:4.1f} s, {sum(self.successes_since(mark))} successes", flush=True)
        if faults >= len(kinds):  # the pool can hide a few short faults from the clients
            self.assertTrue(any(not note["by"] for note in self.notes[Counter]), "no fault has reached a client")
            self.assertTrue(any(note["tries"] > 1 for note in self.notes[Repeater]), "no request was repeated after a failure")

    def last(self):
        """Lets a fault last. One in four, by chance, lasts until members abandon their statements."""
        time.sleep(BEYOND_PATIENCE if self.dice.random() < 0.25 else self.dice.uniform(0.1, 1.3))

    @contextlib.contextmanager
    def outage(self, isolated=False):
        """From a fault of the store until all members reach it again."""
        began = time.monotonic_ns()
        yield
        self.recover()
        self.outages.append((began, time.monotonic_ns(), isolated))

    def disturb(self, name):
        """Returns when the cut has hit a connection."""
        def hits():
            return sum(self.store.relay.counts[each] for each in ("held", "swallowed", "reset"))

        before = hits()
        self.store.cut(name, next(self.weathers))
        wait_until(lambda: hits() > before, WAIT_SECONDS, f"the cut of {name} has an effect")

    def kill(self, name):
        with self.outage():
            self.store.parts[name].kill()
            self.last()
            self.store.parts[name].start()

    def pause(self, name):
        with self.outage():
            self.store.parts[name].pause()
            self.last()
            self.store.parts[name].resume()

    def cut(self, name):
        with self.outage():
            self.disturb(name)
            self.last()
            self.store.relay.mend()

    def fail_over(self, how):
        with self.outage():
            if how == "split":  # the primary has commits that wait for the standby; a member that gives up must not confirm them
                self.store.cut_replication(SWALLOWED)
                time.sleep(BEYOND_PATIENCE)
            if how == "stopped":
                self.store.primary.pause()
            elif how == "cut off":
                self.disturb("primary")
            else:
                self.store.primary.kill()
            self.store.promote()
            self.store.rebuild()

    def kill_member(self, host):
        self.check_counter(host)
        self.kill_ringside(host)
        self.reports[host.name] = len(self.reported(host))

    def cut_from_store(self, host):
        with self.outage():
            self.disturb(host.name)
            self.last()
            self.store.relay.mend()

    def isolate(self, host):
        """It reaches only its clients and its app, while others change its keys. It meets the other members again before the store:
        test_linearizable.py has a member that reaches only the store."""
        def all_alive():
            return all([member["status"] for member in each.members()] == ["alive"] * 3 for each in self.cluster.hosts)

        with self.outage(isolated=True):
            self.disturb(host.name)
            self.cut_off(host)
            wait_until(all_alive, WAIT_SECONDS, f"{host.name} is back", [host.daemon])
            self.store.relay.mend()

    # --- losses

    def lose(self, weather):
        """Promotes a standby that lags. Half of the quiet keys lose their last change, and the others their whole row."""
        quiet = [f"quiet:{self.round}:{number}" for number in range(QUIET_KEYS)]
        self.change(quiet[::2])
        self.store.settle()
        earlier = {host.name: len(self.reported(host)) for host in self.cluster.hosts}
        self.store.cut_replication(SWALLOWED)
        mark = self.mark()
        confirmed = self.change(quiet)
        self.go_on()
        with self.outage():
            self.store.cut("primary", weather)
            confirmed += itertools.chain(*self.confirmed_since(mark).values())
            had = self.store.rows()
            self.store.primary.kill()
            self.store.promote()
            has = self.store.rows()
            self.store.rebuild()
        set_back = {key for key, row in had.items() if row != has.get(key)}
        self.set_back |= set_back
        known = {(note["by"], note["key"]) for note in confirmed}
        self.assertEqual({key for _, key in known} - set_back, set(), "the standby has not lagged")
        self.known_losses += len(known)

        def unreported():
            return known - {(host.name, key) for host in self.cluster.hosts for key in self.reported(host)[earlier[host.name]:]}

        try:
            wait_until(lambda: not unreported(), 30, "each loss is logged by the member that has confirmed the change")
        except Exception as error:
            now = self.store.rows()
            for member, key in sorted(unreported())[:20]:
                error.add_note(f"{member} has not logged {key}: {had[key]} before the failover, {has.get(key)} after it, {now.get(key)} now")
            raise
        for key in quiet:
            wait_until(lambda: self.cluster.hosts[0].get(route(key)).body.decode() == has.get(key, (0, ""))[1], 30,
                       f"memory follows the store for {key}")

    def change(self, keys):
        """Counts once in each key. Returns the notes."""
        return [wait_until(lambda: (note := send(self.dice.choice(self.cluster.hosts), key, "POST", route(key)))["by"] and note,
                           WAIT_SECONDS, f"{key} is changed") for key in keys]

    @staticmethod
    def reported(host):
        """The key of each line, also those of the member's earlier processes."""
        return re.findall(r"error +state_lost .*?\bkey=\"?([^\s\"]+).*\n", host.daemon.log())

    def check_counter(self, host):
        wait_until(lambda: metric(host, "ringside_state_lost_total") == len(self.reported(host)) - self.reports[host.name], 30,
                   f"{host.name} has counted as many losses as it has logged", [host.daemon])

    # --- checks

    def check(self):
        wait_until(lambda: self.store.primary.sql("SELECT count(*) FROM ringside_state WHERE alarm > 0") == "0", WAIT_SECONDS,
                   "no alarm is left")
        wait_until(lambda: self.store.primary.sql("SELECT count(*) FROM ringside_messages") == "0", WAIT_SECONDS, "no message is left")
        # A new owner fences off a write that was in flight, which leaves a row without a value if the key was new.
        stored = {key: value for key, (_, value) in self.store.rows().items() if value and key not in self.set_back}
        notes = {kind: [note for note in each if note["key"] not in self.set_back] for kind, each in self.notes.items()}
        for kind, name in ((Counter, "count"), (Repeater, "repeat")):
            result = counts.compare(notes[kind], {key: int(value) for key, value in stored.items() if key.startswith(name)})
            print(f"\n{name}: {result}")
            self.assertTrue(result.good(), result)
        self.check_repeats(notes[Repeater])
        self.check_alarms(notes[AlarmSetter], stored)
        self.check_transfers(notes[Teller], stored)
        self.check_history()
        self.check_reports()

    def check_repeats(self, notes):
        tried, again = sum(note["tries"] > 1 for note in notes), sum(len(note["again"]) for note in notes)
        print(f"{tried} requests were repeated after a failure, and {again} after their answer")
        self.assertEqual([note for note in notes if set(note["again"]) - {note["said"]}], [])
        self.assertGreater(again, 0)

    def check_alarms(self, notes, stored):
        def allowed(note):
            return ["1"] if note["by"] else [None] if note["executed"] == "no" and note["status"] != 412 else ["1", None]

        confirmed = sum(bool(note["by"]) for note in notes)
        print(f"\n{confirmed} alarms were confirmed, and {len(notes) - confirmed} were not")
        self.assertEqual([(note, stored.get(note["key"])) for note in notes if stored.get(note["key"]) not in allowed(note)][:10], [])
        self.assertGreater(confirmed, 0)

    def check_transfers(self, notes, stored):
        accounts = {key: json.loads(value) for key, value in stored.items() if key.startswith("account")}
        pairs = collections.defaultdict(list)
        for note in notes:
            if note["to"] not in self.set_back:
                pairs[note["key"], note["to"]].append(note)
        for (sender, receiver), orders in pairs.items():
            with self.subTest(sender=sender, receiver=receiver):
                self.check_pair(orders, accounts.get(sender, {}).get("to", {}).get(receiver, [0, 0]),
                                accounts.get(receiver, {}).get("from", {}).get(sender, [0, 0]))
        wrong = [(key, each) for key, account in accounts.items() for each in account["wrong"] if each[0] not in self.set_back]
        self.assertEqual(wrong, [], "credits out of order: the receiver, the sender, the next number, and that of the credit")
        sums, damaged = collections.Counter(), {key.rpartition(":")[0] for key in self.set_back}
        for key, account in accounts.items():
            if (bank := key.rpartition(":")[0]) not in damaged:
                sums[bank] += account["balance"]
        confirmed = sum(bool(note["by"]) for orders in pairs.values() for note in orders)
        print(f"\n{confirmed} transfers were confirmed between {len(pairs)} pairs of accounts; {len(sums)} banks were not set back")
        self.assertEqual(set(sums.values()), {0}, sums)
        self.assertGreater(confirmed, 0)

    def check_pair(self, orders, debited, credited):
        """The last two are the number and the sum of the transfers, as the sender and the receiver have stored them."""
        self.assertEqual(credited, debited)
        confirmed = [note for note in orders if note["by"]]
        maybe = [note for note in orders if not note["by"] and note["executed"] != "no" and not note["fails"]]
        numbers = [int(note["said"]) for note in confirmed]
        self.assertEqual(len(set(numbers)), len(numbers), "two confirmed transfers have one number")
        self.assertLessEqual(max(numbers, default=0), debited[0], "a confirmed transfer is lost")
        self.assertLessEqual(debited[0], len(confirmed) + len(maybe), "a transfer was debited twice, or although it had failed")
        unconfirmed = debited[1] - sum(note["amount"] for note in confirmed)
        self.assertIn(unconfirmed, range(sum(note["amount"] for note in maybe) + 1), "the debits are not those that were ordered")

    def check_history(self):
        def from_memory(operation):
            """/v1/state marks a value that may be outdated, unless its member does not know that it has lost the key."""
            return operation["Do"] == "read" and any(
                began < operation["Return"] and operation["Call"] < ended and (isolated or not operation.get("Checked"))
                for began, ended, isolated in self.outages)

        history = [each for each in self.history if each["Key"] not in self.set_back]
        checked = [each for each in history if not from_memory(each)]
        print(f"\n{len(history) - len(checked)} reads may have come from memory while the store could not be reached")
        histories.check(self.checker, checked)
        print(dict(kinds := collections.Counter(each["Do"] for each in checked)))
        self.assertEqual(sorted(kinds), ["read", "set-if", "swap", "write"])

    def check_reports(self):
        reported = [key for host in self.cluster.hosts for key in self.reported(host)]
        print(f"\n{len(self.set_back)} keys were set back, {self.known_losses} losses had to be reported, {len(reported)} were reported")
        self.assertEqual(set(reported) - self.set_back, set(), "these keys have lost nothing")
        self.assertEqual(self.known_losses > 0, self.store.loses)
        for host in self.cluster.hosts:
            self.check_counter(host)


class ShortForm(Nemesis):
    def test_with_a_synchronous_standby_nothing_confirmed_is_lost_or_counts_twice(self):
        self.run_with("sync")

    @pytest.mark.nightly
    def test_with_an_asynchronous_standby_each_loss_that_a_member_knows_of_is_reported(self):
        self.run_with("async", faults=4)


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev nemesis", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("setup", choices=SETUPS)
    parser.add_argument("--faults", type=int, help="how many (one of each kind)")
    parser.add_argument("--seed", type=int, default=int(time.time()), help="(the time)")
    options = parser.parse_args()
    print(f"seed {options.seed}")

    class Chosen(Nemesis):
        def runTest(self):
            self.run_with(options.setup, options.faults, options.seed)

    result = unittest.TextTestRunner(verbosity=2).run(Chosen())
    sys.exit(0 if result.wasSuccessful() and not result.skipped else 1)


if __name__ == "__main__":
    main()
