"""Neither gossip nor requests cross from one cluster to another, even when an address gets a new owner."""
import os
import signal

from support import ClusterTest, metric, route, wait_until


class ClusterIds(ClusterTest):
    def served_by(self, entry, key):
        answer = entry.get(route(key, "/echo"))
        return answer.status, answer["Ringside-Served-By"]

    def test_a_request_is_not_run_by_a_member_of_another_cluster_that_took_the_owners_address(self):
        for name, ours, theirs in (("by its name", ["--cluster", "shop"], ["--cluster", "bank"]),
                                   ("by its app", ["--app-id", "shop"], ["--app-id", "bank"]),
                                   ("using only its seeds", [], [])):
            with self.subTest(name):
                slow = [*ours, "--gossip-suspect-timeout", "60s"]  # silence makes no member faulty here
                a = self.start_host("a", *slow)
                b = self.start_host("b", *slow, seeds=[a.peer])
                self.cluster.wait_agreed(hosts=[a, b])
                keys = [key for key in map(str, range(1000)) if a.owner(key) == "b"][:20]
                b.kill()
                c = self.start_host("c", *theirs, peer_port=b.peer_port)
                self.cluster.wait_ready(c)
                answers = {self.served_by(a, key) for key in keys}
                self.assertEqual(answers, {(200, "a")})
                self.assertEqual([m["name"] for m in c.members()], ["c"])
                self.cluster.stop()
                self.cluster.hosts.clear()

    def test_the_address_of_a_member_that_has_ended_does_not_join_two_clusters_with_equal_names(self):
        for how in (signal.SIGTERM, signal.SIGKILL):
            with self.subTest(how.name):
                # A member that has said goodbye gets only one ping, before it becomes a tombstone.
                reap = ["--gossip-reap-faulty", "5s"] if how == signal.SIGTERM else []
                a = self.start_host("a", "--observability-log-level", "debug", "--observability-log-format", "text", *reap)
                b = self.start_host("b", seeds=[a.peer])
                self.cluster.wait_agreed(hosts=[a, b])
                if how == signal.SIGTERM:
                    b.daemon.kill(how)
                    b.daemon.wait(30)
                a.daemon.kill(signal.SIGSTOP)  # the address of a deleted pod is silent, so a must not find the port closed
                os.waitid(os.P_PID, a.daemon.pid, os.WSTOPPED)  # its threads stop later than the signal is sent
                b.kill()
                c = self.start_host("c", peer_port=b.peer_port)
                self.cluster.wait_ready(c)
                a.daemon.kill(signal.SIGCONT)
                wait_until(lambda: metric(c, "ringside_gossip_pings_received_total") > 0, 60, "c gets a ping for b", [a.daemon, c.daemon])
                if how == signal.SIGKILL:  # a member that is alone also looks for the faulty ones
                    wait_until(lambda: a.get("/v1/heal", method="POST") and " heal " in a.daemon.log(), 60, "a looks for b", [a.daemon])
                self.assertEqual([m["name"] for m in c.members()], ["c"])
                self.assertNotIn("c", [m["name"] for m in a.members()])
                self.cluster.stop()
                self.cluster.hosts.clear()

    def test_a_new_member_of_the_cluster_may_take_a_used_address(self):
        for who_knows_whom in ("its seed is a member", "it is a seed of a member"):
            with self.subTest(who_knows_whom):
                b = self.start_host("b")
                a = self.start_host("a", seeds=[b.peer])
                self.cluster.wait_agreed(hosts=[a, b])
                b.kill()
                c = self.start_host("c", peer_port=b.peer_port, seeds=[a.peer] if who_knows_whom == "its seed is a member" else [])
                self.cluster.wait_ready(c)
                wait_until(lambda: a.get("/v1/heal", method="POST") and len(c.members()) == 2, 30, "they meet", [a.daemon, c.daemon])
                self.cluster.wait_agreed(hosts=[a, c])
                self.cluster.stop()
                self.cluster.hosts.clear()

    def test_services_that_differ_only_in_their_app_never_become_one_cluster(self):
        a = self.start_host("a", "--app-id", "shop")
        b = self.start_host("b", "--app-id", "bank", seeds=[a.peer])
        c = self.start_host("c", seeds=[a.peer])  # without an id it adopts that of the cluster it joins
        self.cluster.wait_ready(c)
        wait_until(lambda: metric(a, 'ringside_peer_connections_refused_total{reason="other_cluster"}') > 0, 10,
                   "a refuses b", [a.daemon, b.daemon])
        self.assertFalse(b.ready())
        self.assertIn("another cluster", b.get("/v1/readyz").body.decode())
        self.cluster.wait_agreed(hosts=[a, c])
        d = self.start_host("d", "--app-id", "bank", seeds=[c.peer])
        wait_until(lambda: "another cluster" in d.get("/v1/readyz").body.decode(), 10, "c refuses d for a's sake",
                   [c.daemon, d.daemon])
        self.assertEqual({m["name"] for m in c.members()}, {"a", "c"})
