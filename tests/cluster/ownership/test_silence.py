"""Members that cannot hear each other ask the store (config/guide/operations/failures.md). Gossip has its default timeouts."""
import concurrent.futures
import signal
import threading

import pytest

from keyed import WAIT_SECONDS, App, state
from store_case import ServerTest, keys_of, logged
from support import metric, route, wait_until
from keys.test_state import count

pytestmark = pytest.mark.keyed
TAKEOVER_SECONDS, STORE_LOSS_SECONDS = 20, 15  # as the guide promises


def ring_of(host):
    return "".join(sorted(member["name"] for member in host.ring()["members"]))


class Silence(ServerTest):
    def begin(self):
        hosts = [self.add(name, None, "--dev") for name in "abc"]
        self.start()
        return hosts

    def rows(self):
        return self.select("SELECT string_agg(name, '' ORDER BY name) FROM ringside_members")

    def lock_out(self, role):
        self.execute(f"ALTER ROLE {role} NOLOGIN")
        self.execute(f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{role}'")

    def wait_trusted(self, *hosts):
        self.wait(lambda: all(metric(host, "ringside_state_cache_trusted") for host in hosts), "reads come from memory")

    def test_the_last_of_three_hosts_takes_over(self):
        a, b, c = self.begin()
        key, = keys_of(b, 1)
        self.assertEqual(count(a, key), 1)
        for host in b, c:
            host.daemon.kill(signal.SIGSTOP)
        wait_until(lambda: ring_of(a) == "a", TAKEOVER_SECONDS, "a owns all keys", [a.daemon])
        self.assertEqual((count(a, key), self.rows()), (2, "a"))
        self.wait_trusted(a)
        b.daemon.kill(signal.SIGCONT)
        self.assertEqual(state(b, key).body, b"2")
        self.wait_logged(b, "lease_lost")

    def test_a_locked_row_of_a_silent_member_stops_no_change(self):
        a, b, c = self.begin()
        key, = keys_of(c, 1)
        server = getattr(self.server, "coordinator", self.server)
        # A share lock on the key lets c renew its lease, and keeps the others from deleting the row.
        with server.transaction("DO $$ BEGIN PERFORM FROM ringside_members WHERE name = 'c' FOR KEY SHARE; END $$"):
            c.daemon.kill(signal.SIGSTOP)
            wait_until(lambda: ring_of(a) == ring_of(b) == "ab", TAKEOVER_SECONDS, "c has lost its keys", [a.daemon])
            self.wait_logged(a, "owners_in_doubt")
            self.assertEqual(([count(host, key) for host in (a, b)], self.rows()), ([1, 2], "abc"))
        self.wait_trusted(a, b)

    def test_a_member_that_alone_lacks_the_store_gives_up_its_keys_and_returns(self):
        self.start([first := self.add("b")])  # it creates the tables
        self.start([a := self.add("a", self.role(self.server, "unlucky"))])
        key, = keys_of(a, 1)
        self.assertEqual(count(first, key), 1)
        self.lock_out("unlucky")
        wait_until(lambda: ring_of(a) == ring_of(first) == "b", STORE_LOSS_SECONDS, "a has left the ring", [a.daemon])
        self.assertEqual([count(host, key) for host in (first, a)], [2, 3])
        self.wait_logged(a, "store_lost_alone")
        self.execute("ALTER ROLE unlucky LOGIN")
        self.wait(lambda: ring_of(a) == ring_of(first) == "ab", "a has returned")
        self.assertEqual(self.count_when_served(a, key), 4)

    def test_changes_wait_for_the_last_turn_of_a_member_that_alone_lacks_the_store(self):
        begun, gate = threading.Event(), threading.Event()

        def answer(method, *_):
            if method == "POST":
                begun.set()
                gate.wait()
            return {}, b""

        clients = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        self.addCleanup(gate.set)
        self.start([b := self.add("b")])
        self.start([a := self.add("a", self.role(self.server, "unlucky"), app_address=App(self, answer).address)])
        key, = keys_of(a, 1)
        clients.submit(a.get, route(key), method="POST", timeout=STORE_LOSS_SECONDS + WAIT_SECONDS)
        self.wait(begun.is_set, "the turn has begun")
        self.lock_out("unlucky")
        self.wait(lambda: ring_of(a) == ring_of(b) == "b", "a has left the ring")
        put = clients.submit(state, b, key, "PUT", b"7")
        self.assertRaises(TimeoutError, put.result, 1)
        self.assertEqual(state(a, key, "PUT", b"8")["Ringside-Error"], "store_unreachable")  # the turn itself may make this call
        gate.set()
        self.assertEqual((put.result().status, state(b, key).body), (204, b"7"))

    def test_a_member_that_is_cut_off_serves_no_old_values_and_then_no_key(self):
        a, b, c = self.begin()
        changed, erased = keys_of(a, 2)
        self.assertEqual([count(a, key) for key in (changed, erased)], [1, 1])
        self.assertEqual(a.get("/v1/faults/*", method="PUT", body=b'{"drop": true}').status, 200)
        self.wait(lambda: ring_of(b) == ring_of(c) == "bc", "the others have taken its keys")
        self.assertEqual((count(b, changed), state(b, erased, "DELETE").status), (2, 204))

        def is_outvoted():
            answers = [state(a, key) for key in (changed, erased)]
            self.assertNotIn(b"1", [answer.body for answer in answers])
            return all(answer["Ringside-Error"] == "not_joined" for answer in answers)

        self.wait(is_outvoted, "a serves no key")
        self.assertEqual([host.get("/v1/readyz").status for host in (a, b, c)], [503, 204, 204])
        self.wait_logged(a, "outvoted", "cannot reach b")
        self.assertEqual(a.get("/v1/faults/*", method="DELETE").status, 200)
        self.cluster.wait_agreed(30)
        self.wait_trusted(a, b, c)
        self.assertEqual((count(a, changed), state(a, erased).status), (3, 404))

    def test_isolated_members_never_outvote_members_that_reach_each_other(self):
        a, b, c, d = (self.add(name, None, "--dev") for name in "abcd")
        self.start()
        for host in a, b:  # their names would win a tie
            self.assertEqual(host.get("/v1/faults/*", method="PUT", body=b'{"drop": true}').status, 200)
        self.wait(lambda: ring_of(c) == ring_of(d) == "cd", "the others have taken their keys")
        # One isolated member may lose to the other first, and only that is logged. So this asks for the present verdict.
        for host in a, b:
            self.wait(lambda: b"cannot reach c, which uses the same store" in host.get("/v1/self").body, f"{host.name} gives way to c")
        self.assertEqual(logged(c, "outvoted") + logged(d, "outvoted"), [])

    def test_a_killed_and_a_stopped_member_leave_no_row_and_no_doubt(self):
        a, b, c = self.begin()
        self.assertEqual(self.rows(), "abc")
        b.daemon.stop()
        c.daemon.kill(signal.SIGTERM)
        self.wait(lambda: self.rows() == "a", "their rows are gone")
        self.assertEqual(logged(a, "owners_in_doubt"), [])
