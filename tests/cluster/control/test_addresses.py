"""Members that others cannot connect to at the address that they advertise."""
from support import ClusterTest, free_port, metric, route, wait_until


class Addresses(ClusterTest):
    def test_an_unreachable_member_owns_no_keys_and_all_logs_give_the_reason(self):
        a = self.start_host("a")
        b = self.start_host("b", seeds=[a.peer])
        self.cluster.wait_agreed()
        wrong = f"127.0.0.9:{free_port()}"
        c = self.start_host("c", "--advertise", wrong, seeds=[a.peer])

        def shut_out():
            rings = [{m["name"] for m in host.ring()["members"]} for host in (a, b, c)]
            return rings == [{"a", "b"}] * 3 and any(m["unreachable"] for m in a.members())

        wait_until(shut_out, 10, "c is in nobody's ring", [host.daemon for host in self.cluster.hosts])
        self.assertEqual(metric(c, "ringside_address_unreachable"), 1)
        self.assertIn("address_unreachable", {warning["code"] for warning in c.get("/v1/self").json()["warnings"]})
        for host, event in ((a, "member_unreachable"), (c, "address_unreachable")):
            with open(host.daemon.log_path, encoding="utf-8") as log:
                lines = [line for line in log if event in line]
            self.assertTrue(lines, host.name)
            self.assertIn(wrong, lines[0])
            self.assertIn("--advertise", lines[0])
            self.assertEqual("outgoing" in lines[0], host is a)  # only c knows which direction fails
        for entry in (a, c):  # it still forwards
            for key in map(str, range(20)):
                answer = entry.get(route(key, "/echo"))
                self.assertEqual(answer.status, 200)
                self.assertIn(answer["Ringside-Served-By"], "ab")

    def test_two_members_with_one_advertised_address_report_it_and_the_wrong_one_serves_nothing(self):
        a = self.start_host("a")
        b = self.start_host("b", seeds=[a.peer])
        self.cluster.wait_agreed()
        c = self.start_host("c", "--advertise", a.peer, "--gossip-suspect-timeout", "500ms", seeds=[b.peer])
        wait_until(lambda: "is responding at the address" in c.get("/v1/readyz").body.decode(), 10, "c says so", [c.daemon])
        self.assert_logs(c.daemon, "address_shared")
        self.assert_logs(a.daemon, "address_claimed")
        self.cluster.wait_agreed(hosts=[a, b])
        # Meanwhile no member answers it, and later it suspects none of them for that.
        a.kill()
        wait_until(lambda: "address_is_ours" in c.daemon.log(), 15, "c has the address for itself", [c.daemon])
        wait_until(lambda: any(m["unreachable"] for m in b.members()), 15, "b hears of c", [b.daemon, c.daemon])
        self.assertEqual(metric(b, "ringside_gossip_refutations_total"), 0)
