"""Backups of a bank while money moves and streams grow. `scripts/dev nightly backups` makes more of them."""
import json
import os
import random
import sys

import pytest

from followers import noise, stream
from keyed import state
from senders import call
from store.backups import Databases, Files
from store_case import StoreTest
from support import ROOT, route
from store.test_backup_faults import UnderLoad

pytestmark = [pytest.mark.keyed, pytest.mark.release_only]
BACKUPS = int(os.environ.get("RINGSIDE_BACKUPS", 3))
ACCOUNTS = [f"account{number}" for number in range(40)]


class Faults(UnderLoad):
    def add_bank(self, name):
        host = self.add(name)
        host.app_command = [sys.executable, ROOT / "tests" / "apps" / "accounts.py", host.api_port]
        return host

    def check_bank(self, host, store):
        """Returns the number of transfers."""
        host.flags[1] = store
        self.cluster.start([host])
        self.wait(lambda: not call(host, "GET", "/v1/messages").json()["messages"], "the messages are delivered")
        accounts = [answer.json() for key in ACCOUNTS if (answer := state(host, key)).status == 200]
        self.assertEqual((sum(each["balance"] for each in accounts), [wrong for each in accounts for wrong in each["wrong"]]), (0, []))
        for each in call(host, "GET", "/v1/streams").json()["streams"]:
            self.assertTrue(stream(host, each["key"], name=each["name"]).body == noise(6000, each["name"])[:each["bytes"]], each)
        host.kill()
        return sum(number for each in accounts for number, _ in each["to"].values())

    def test_each_backup_of_a_bank_under_load_has_the_right_sum(self):
        def transfer(_):
            order = {"to": random.choice(ACCOUNTS), "amount": random.randrange(1, 1000), "fails": False}
            return [call(random.choice(hosts), "POST", route(random.choice(ACCOUNTS), "/transfer"), json.dumps(order))]

        def renew_stream(number):
            key, data = ACCOUNTS[number % 5], noise(6000, str(number))
            return [stream(hosts[0], key, "PUT", data[:3000], name=str(number)), stream(hosts[0], key, "POST", data[3000:], name=str(number)),
                    *([stream(hosts[0], key, "DELETE", name=str(number - 5))] if number >= 5 else [])]

        hosts, backups = [self.add_bank(name) for name in "ab"], []
        self.start()
        with self.load(*[transfer] * 4, renew_stream) as statuses:
            for _ in range(BACKUPS):
                self.wait(lambda before=statuses[200]: statuses[200] > before + 20, "more money has moved")
                backups.append(self.back_up())
        self.assertEqual(set(statuses), {200, 201, 204})
        self.cluster.stop()
        self.cluster.hosts.pop()
        in_flight, transfers = sum(int(self.query(each, "SELECT count(*) FROM ringside_messages")) for each in backups), []
        for backup in backups:
            self.copy(backup, empty := self.new_store())
            self.copy(backup, self.store, "--replace")
            transfers.append(self.check_bank(hosts[0], empty))
            self.assertEqual(self.check_bank(hosts[0], self.store), transfers[-1])
        self.assertEqual(transfers, sorted(set(transfers)))
        print(f"{BACKUPS} backups with up to {transfers[-1]} transfers, and {in_flight} messages in flight in all")


class File(Faults, Files, StoreTest):
    pass


class Server(Faults, Databases, StoreTest):
    pass
