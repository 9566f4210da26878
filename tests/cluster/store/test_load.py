"""What a locked row and many alarms cost. `scripts/dev nightly store-lock store-alarms` has the long forms.

RINGSIDE_LOCK_SECONDS: how long the row is locked (3).
RINGSIDE_ALARM_ROWS alarms (2000) are due at once, and then over RINGSIDE_ALARM_SECONDS (2), for each size of the cluster in
RINGSIDE_ALARM_MEMBERS (3).
"""
import collections
import concurrent.futures
import itertools
import os
import sys
import time

import pytest

from keyed import WAIT_SECONDS
from store_case import MOST_CONNECTIONS, ServerTest, keys_of, needs_pgbouncer
from stores import slice_of
from support import ROOT, metric, wait_until
from postgres import PgBouncer
from messages.test_alarms import Recorder
from keys.test_state import count

sys.path.insert(0, str(ROOT / "tests" / "support"))
from due_alarms import FIRST_VERSION  # noqa: E402

pytestmark = pytest.mark.keyed
LOCK_SECONDS = float(os.environ.get("RINGSIDE_LOCK_SECONDS", 3))
ALARMS = int(os.environ.get("RINGSIDE_ALARM_ROWS", 2000))
ALARM_SECONDS = int(os.environ.get("RINGSIDE_ALARM_SECONDS", 2))
ALARM_MEMBERS = [int(size) for size in os.environ.get("RINGSIDE_ALARM_MEMBERS", "3").split(",")]


class Load(ServerTest):
    @needs_pgbouncer
    def test_other_keys_are_changed_while_a_row_is_locked(self):
        """One member connects directly, and one through PgBouncer. Each has a locked key that a client tries all the time."""
        pool = self.enterContext(PgBouncer(self.server))
        hosts = [self.add("direct", self.role(self.server, "direct")), self.add("pooled", self.server.store(pool.port))]
        self.start()
        keys = {host: keys_of(host, 41) for host in hosts}
        self.assertEqual([count(host, keys[host][0]) for host in hosts], [1, 1])

        def change(host, own_keys):
            results = collections.Counter()
            for key in itertools.takewhile(lambda _: time.monotonic() < end, itertools.cycle(own_keys)):
                result = count(host, key)
                results["stored" if isinstance(result, int) else result] += 1
            return results

        most = 0
        with self.server.transaction("UPDATE ringside_state SET changed = 0"), concurrent.futures.ThreadPoolExecutor(10) as clients:
            end = time.monotonic() + LOCK_SECONDS
            locked = [clients.submit(change, host, keys[host][:1]) for host in hosts]
            others = [clients.submit(change, host, keys[host][first::4]) for host in hosts for first in range(1, 5)]
            while concurrent.futures.wait(locked + others, timeout=0.25).not_done:
                most = max(most, *self.sessions().values())
        locked, others = (sum((client.result() for client in group), collections.Counter()) for group in (locked, others))
        share = others["stored"] / others.total()
        print(f"\nlocked for {LOCK_SECONDS:.0f} s: {share:.3%} of the changes of other keys succeeded ({dict(others)}); "
              f"the locked keys got {dict(locked)}; at most {most} connections a member")
        self.assertGreaterEqual(share, 0.999)
        self.assertIn(most, range(1, MOST_CONNECTIONS + 1))
        self.assertEqual((locked["stored"], locked["state_not_stored"] > 0), (0, True))

    def write_alarms(self, seconds):
        """Writes rows as members do. Requests could not set so many alarms for one moment."""
        first = int((time.time() + 2 + ALARMS / 10_000) * 1000)
        for start in range(0, ALARMS, 10_000):  # the length of an argument of psql is limited
            slices = ",".join(str(slice_of(f"key-{number}")) for number in range(start, min(start + 10_000, ALARMS)))
            self.execute(f"""INSERT INTO ringside_state (key, version, was, type, expires, changed, alarm, slice)
                             SELECT 'key-' || {start} + n - 1, {FIRST_VERSION}, 0, '', 0, 0,
                                    {first} + ({start} + n - 1) * {seconds * 1000} / {ALARMS}, slice
                             FROM unnest('{{{slices}}}'::int[]) WITH ORDINALITY AS new (slice, n)""")

    def rows_read_for_each_alarm(self, members, seconds):
        """Counts the rows that the server reads other than by the primary key, which serves the turn of each alarm. The entries of
        indexes are only printed: they include the dead entry that each finished alarm leaves until a scan or a vacuum meets it."""
        self.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
        app = Recorder(self)
        hosts = [self.add(f"m{number}", app_address=app.address) for number in range(members)]
        # Each member counts the late alarms every 10 s, for its gauge. On a slow machine that reads many rows, which are no scan's.
        counted = set()

        def have_come(count):
            counted.update((host.name, metric(host, "ringside_messages_due")) for host in hosts)
            return len(app.alarms) >= count

        try:
            self.start()
            # After a vacuum the scans need only the index, and the statistics of the table would miss their rows.
            self.execute("ALTER TABLE ringside_state SET (autovacuum_enabled = false)")
            self.write_alarms(seconds)
            for count in (*range(100, ALARMS, 100), ALARMS):  # each wait has its own time limit
                wait_until(lambda count=count: have_come(count), WAIT_SECONDS + seconds, f"{count} alarms come",
                           [host.daemon for host in hosts], pause=0.5)
            self.assertEqual(len(app.alarms), ALARMS)
            self.wait(lambda: sum(metric(host, 'ringside_state_writes_total{result="stored"}') for host in hosts) >= ALARMS, "all are stored")
        finally:
            self.cluster.stop()
            self.cluster.hosts.clear()
        self.wait(lambda: not self.sessions(), "the sessions have ended, and have reported their statistics")
        scanned, fetched, by_key, entries = map(int, self.select("""
            SELECT min(seq_tup_read), min(tables.idx_tup_fetch),
                   sum(idx_tup_read) FILTER (WHERE indisprimary), sum(idx_tup_read) FILTER (WHERE NOT indisprimary)
            FROM pg_stat_user_tables AS tables JOIN pg_stat_user_indexes USING (relid) JOIN pg_index USING (indexrelid)
            WHERE tables.relname = 'ringside_state'""").split("|"))
        # The gauges only give an estimate of what their counts have read, so this check comes before they are subtracted.
        read = scanned + fetched - by_key
        self.assertGreaterEqual(read, ALARMS, "the statistics are incomplete")
        each = (read - sum(rows for _, rows in counted)) / ALARMS
        print(f"\n{ALARMS} alarms over {seconds} s, {members} members: {each:.2f} rows read for each ({scanned} in all by scans of the "
              f"table), {entries / ALARMS:.2f} entries of indexes, and {by_key / ALARMS:.2f} rows by the primary key")
        self.assertEqual(self.select("SELECT count(*) FROM ringside_state WHERE value = '1' AND alarm = 0"), str(ALARMS))
        return each

    def test_each_alarm_is_read_about_once(self):
        for members, seconds in itertools.product(ALARM_MEMBERS, (0, ALARM_SECONDS)):
            with self.subTest(members=members, seconds=seconds):
                self.assertLessEqual(self.rows_read_for_each_alarm(members, seconds), 1.5)
