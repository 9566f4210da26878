"""Shared by the tests of a store that has several servers: members whose app counts, a load, and the comparison of its answers."""
import collections
import concurrent.futures
import sys

from keyed import WAIT_SECONDS, App, state
from stores import slice_of
from support import ROOT, ClusterTest, metric, route, sanitized, wait_until

sys.path.insert(0, str(ROOT / "tests" / "support"))
import counts  # noqa: E402
from open_load import OpenLoad  # noqa: E402

RATE = 50 if sanitized() else 150  # requests a second. An overloaded member would count its servers as failed
KEYS = [f"counter:{number}" for number in range(100)]
MAP = """SELECT slice, nodeport FROM generate_series(0, 4095) slice
         JOIN pg_dist_placement ON shardid = get_shard_id_for_distribution_column('ringside_state', slice) JOIN pg_dist_node USING (groupid)"""


def count(method, headers, _):
    """A POST adds one. An alarm is a POST, too."""
    number = int(headers.get("Ringside-State", 0)) + (method == "POST")
    return {"Ringside-State": number} if method == "POST" else {}, b"%d" % number


class SeveralServers(ClusterTest):
    """`self.database` has the catalog of Citus."""

    def setUp(self):
        super().setUp()
        self.app, self.requests, self.load = App(self, count), [], None

    def start(self, store, names="ab"):
        hosts = [self.cluster.add(name, app_address=self.app.address, flags=["--state-store", store, "--workers", "1"]) for name in names]
        self.cluster.start(hosts)
        self.cluster.wait_agreed()
        self.hosts, self.entry = hosts, hosts[0]

    def stop(self):
        self.cluster.stop()
        self.cluster.hosts.clear()

    def wait(self, condition, what, seconds=WAIT_SECONDS):
        return wait_until(condition, seconds, what, [host.daemon for host in self.hosts])

    def wait_servers(self, in_use, failing=0):
        self.wait(lambda: all((metric(host, "ringside_state_servers"), metric(host, "ringside_state_servers_failing")) == (in_use, failing)
                              for host in self.hosts), f"each member uses {in_use} servers, of which {failing} fail")

    def keys_by_port(self, keys=KEYS):
        """The port of each worker, and those of the keys that it has."""
        ports = dict(map(int, line.split("|")) for line in self.database.sql(MAP).splitlines())
        found = collections.defaultdict(list)
        for key in keys:
            found[ports[slice_of(key)]].append(key)
        return found

    def post(self, key, request_id=None):
        return self.entry.get(route(key), method="POST", headers={"Idempotency-Key": request_id} if request_id else {}, timeout=WAIT_SECONDS)

    def set_alarm(self, key, after):
        """The value is 0 until the alarm has come."""
        self.assertEqual(state(self.entry, key, "PUT", b"0", Ringside_Alarm=after).status, 204)

    def wait_alarms(self, keys):
        for key in keys:
            self.wait(lambda key=key: state(self.entry, key).body == b"1", f"the alarm of {key} has come once")

    def begin_load(self):
        self.load = OpenLoad({host.name: host.api_port for host in self.hosts}, RATE, self.folder / "record", KEYS, ["POST"])
        self.addCleanup(setattr, self.load, "stopping", True)

    def go_on(self, seconds):
        """Until the requests of so many seconds have been sent."""
        until = self.load.sent + RATE * seconds
        self.wait(lambda: self.load.sent >= until, "requests are sent", WAIT_SECONDS + seconds)

    def end_load(self):
        """Returns its requests."""
        self.load.stop()
        requests = counts.read(self.folder / "record")
        self.requests += requests
        return requests

    def assert_succeed(self, requests, keys=KEYS, share=0.99):
        requests = [each for each in requests if each["key"] in keys]
        failed = collections.Counter(counts.reason(each) for each in requests if each["status"] != 200)
        print(f"\n{len(requests) - failed.total()} of {len(requests)} changes have succeeded {dict(failed)}")
        self.assertGreaterEqual(1 - failed.total() / len(requests), share, failed)

    def assert_counts(self):
        """Compares the answers of all loads with the table. A last change of each key waits for those that were not confirmed."""
        with concurrent.futures.ThreadPoolExecutor(20) as pool:
            list(pool.map(lambda key: self.wait(lambda: self.post(key, "last").status == 200, f"{key} can be changed"), KEYS))
        rows = self.database.sql("SELECT key, encode(value, 'escape') FROM ringside_state WHERE key LIKE 'counter:%'")
        stored = [line.split("|") for line in rows.splitlines()]
        self.assertCountEqual([key for key, _ in stored], KEYS)
        result = counts.compare(self.requests, {key: int(value) - 1 for key, value in stored})
        self.assertTrue(result.good(), result)
