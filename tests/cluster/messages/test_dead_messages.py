"""Many dead messages, a tenth of them in one outbox: the gauges, and one command that retries those of a path.

RINGSIDE_DEAD_MESSAGES is their number (1,200). `scripts/dev nightly dead-messages` has 100,000.
"""
import collections
import functools
import os
import time

import pytest

from messages.job_hosts import JobHosts
from store_case import needs_postgres
from stores import sql
from support import fetch, metric, run
from postgres import Postgres

pytestmark = pytest.mark.keyed
DEAD = int(os.environ.get("RINGSIDE_DEAD_MESSAGES", 1200))
SCRAPES, CENSUS_SECONDS = 100, 10


class Many(JobHosts):
    patience = JobHosts.patience + DEAD / 100

    def wait_gauges(self, select, dead):
        self.wait(lambda: not select("SELECT 1 FROM ringside_messages WHERE due > 0 LIMIT 1"), "only dead messages are left")
        began = time.monotonic()
        for host in self.cluster.hosts:
            self.wait(lambda: [metric(host, f"ringside_messages_{each}") for each in ("dead", "failing", "due")] == [dead, 0, 0],
                      f"the gauges of {host.name} are right")
        print(f"\nthe gauges show {dead:,} dead messages after {time.monotonic() - began:.0f} s")

    def retry_one_path(self, select, store=None):
        hosts = self.start("ab", store=store)
        messages = [("large" if number % 10 == 0 else f"k{number % (DEAD // 10)}", "b" if number % 7 == 0 else "a") for number in range(DEAD)]
        self.send_all([(f"{key}/broken/{path}", "+") for key, path in messages])
        self.wait_gauges(select, DEAD)
        for host in hosts:
            fetch(host.app_port, "/mend")
        chosen, began = collections.Counter(key for key, path in messages if path == "a"), time.monotonic()
        code, _, said = run("messages", "--state", "dead", "--path", "/broken/a", "--retry-all", "--addr", self.a.api_address,
                            timeout=self.patience)
        print(f"one command has retried {chosen.total():,}, {chosen['large']:,} of them of one key, in {time.monotonic() - began:.0f} s")
        self.assertEqual(code, 0, said)
        self.assertIn(f"retried {chosen.total()} of {chosen.total()} messages", said)
        self.wait_gauges(select, DEAD - chosen.total())
        for key in chosen:
            self.assertEqual(int(self.get(f"/v1/state/{key}").body), chosen[key], key)

    @pytest.mark.nightly
    def test_with_a_file(self):
        self.retry_one_path(functools.partial(sql, self.folder))

    @needs_postgres
    def test_with_postgres_which_a_scrape_does_not_ask(self):
        server = self.enterContext(Postgres(fsync=False))
        self.retry_one_path(server.sql, server.store())
        began = time.monotonic()
        server.sql("ALTER SYSTEM SET log_statement = 'all'")
        server.sql("SELECT pg_reload_conf()")
        self.wait(lambda: "execute " in server.process.log(), "the server logs statements")
        [dead] = {metric(self.a, "ringside_messages_dead") for _ in range(SCRAPES)}
        log, seconds = server.process.log(), time.monotonic() - began
        counts = log.count("failures > 0")
        print(f"{SCRAPES} scrapes in {seconds:.1f} s: meanwhile {log.count('execute ')} statements, of which {counts} count dead messages")
        self.assertLessEqual(counts, len(self.cluster.hosts) * (seconds // CENSUS_SECONDS + 2))
        server.stop()
        self.assertEqual(metric(self.a, "ringside_messages_dead"), dead)
