"""Transfers among accounts on three hosts, each a debit and a message for the credit, while apps and hosts are killed.
tests/bench/transfers.go has the app and the clients. It compares each account with the responses that the clients got.

RINGSIDE_TRANSFERS transfers (3,000) among RINGSIDE_ACCOUNTS accounts (50), with RINGSIDE_KILLS kills (2); `-k` chooses the store.
`scripts/dev nightly transfers` has a million.
"""
import json
import os
import random
import shutil
import subprocess
import sys

import pytest

from support import ROOT, ClusterTest
from citus import MISSING, Citus, installation
from postgres import Postgres

sys.path.insert(0, str(ROOT / "tests" / "support"))
import bank_hosts  # noqa: E402

pytestmark = [pytest.mark.keyed, pytest.mark.skipif(not shutil.which("go"), reason="there is no Go compiler")]
TRANSFERS = int(os.environ.get("RINGSIDE_TRANSFERS", 3000))
ACCOUNTS = int(os.environ.get("RINGSIDE_ACCOUNTS", 50))
KILLS = int(os.environ.get("RINGSIDE_KILLS", 2))
CLIENTS = 128
PROGRESS_KILLS = 20  # a line is printed after this many


class Transfers(ClusterTest):
    def start(self, store):
        self.program = bank_hosts.build(self.folder)
        bank_hosts.start(self.cluster, "abc", [self.program], ["--state-store", store, "--workers", "1", "--gossip-damping-enabled", "false"])

    def kill(self, host, whole):
        if whole:
            host.kill()
            self.cluster.start([host])
        else:
            host.app.stop()
            host.start_app()
            self.cluster.wait_ready(host)

    def transfer(self):
        command = [self.program, "load", f"-count={TRANSFERS}", f"-accounts={ACCOUNTS}", f"-kills={KILLS}", f"-clients={CLIENTS}",
                   *(str(host.api_port) for host in self.cluster.hosts)]
        load = self.enterContext(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.addCleanup(load.kill)
        choice = random.Random(1).choice
        for number in range(1, KILLS + 1):
            self.assertEqual(load.stdout.readline(), "kill\n")
            self.assert_running()
            self.kill(choice(self.cluster.hosts), whole=number % 2 == 0)
            print(file=load.stdin, flush=True)
            if number % PROGRESS_KILLS == 0:
                print(f"{number} of {KILLS} kills", flush=True)
        self.assertEqual(load.stdout.readline(), "drained\n")
        self.assert_running()
        self.cluster.stop()  # so the check reads the store, not a member's memory
        self.cluster.start()
        self.cluster.wait_agreed()
        result = json.loads(load.communicate("\n")[0])
        print(f"\n{result['total']:,} transfers among {ACCOUNTS:,} accounts with {KILLS} kills in {result['seconds']:.0f} s, of which "
              f"{result['drain_seconds']:.0f} s were after the last response; the sum was {result['sum_before']:,} and is "
              f"{result['sum']:,}; repeated requests: {result['failures']}")
        self.assertEqual(result["errors"], 0, result["faults"])
        self.assertEqual((result["total"], result["sum"]), (TRANSFERS, result["sum_before"]))
        self.assertTrue(result["failures"], "no kill has met a request")

    def assert_running(self):
        self.assertEqual([each.tail() for each in self.cluster.processes() if not each.running()], [])

    def test_each_is_credited_once_and_in_order_with_a_file(self):
        self.start(f"file:{self.folder}/state.db")
        self.transfer()

    def test_each_is_credited_once_and_in_order_with_postgres(self):
        self.start(self.enterContext(Postgres(fsync=False)).store())
        self.transfer()

    @pytest.mark.skipif(not installation(), reason=MISSING)
    def test_each_is_credited_once_and_in_order_on_citus_without_a_commit_in_two_phases(self):
        """The servers count their statements, because a log of all would have gigabytes."""
        citus = self.enterContext(Citus(fsync=False, settings={"shared_preload_libraries": "citus,pg_stat_statements"}))
        citus.sql("CREATE EXTENSION pg_stat_statements")

        def total(query):
            return sum(int(node.sql(query)) for node in citus.nodes)

        prepared = "SELECT coalesce(sum(calls), 0) FROM pg_stat_statements WHERE query ILIKE 'PREPARE TRANSACTION%'"
        self.start(citus.store())
        before = total(prepared)
        self.transfer()
        self.assertEqual(total(prepared), before)
        self.assertEqual(total("SELECT dealloc FROM pg_stat_statements_info"), 0, "the servers have dropped some counts")
        citus.sql("UPDATE ringside_state SET changed = 0")
        self.assertGreater(total(prepared), before, "the counts show the two phases of this statement, which spans the workers")
