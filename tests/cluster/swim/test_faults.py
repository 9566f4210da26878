"""Fault injection, only with --dev: messages to a member are lost or late, gossip and requests alike."""
import json
import time

from support import ECHO, ClusterTest, metric, route, wait_until

DEV = ["--dev", "--gossip-suspect-timeout", "500ms", "--gossip-ping-timeout", "300ms", "--gossip-ping-req-timeout", "600ms"]


class Faults(ClusterTest):
    def start(self, count, flags):
        for name in "abcde"[:count]:
            self.cluster.add(name, app_command=ECHO, flags=flags)
        self.cluster.start()
        self.cluster.wait_agreed()
        return self.cluster.hosts

    def put(self, host, peer, **fault):
        return host.get(f"/v1/faults/{peer}", method="PUT", body=json.dumps(fault).encode())

    def status(self, host, name):
        return {member["name"]: member["status"] for member in host.members()}[name]

    def test_without_dev_there_are_none(self):
        a, = self.start(1, [])
        for method, path in (("GET", "/v1/faults"), ("PUT", "/v1/faults/*"), ("DELETE", "/v1/faults/*")):
            answer = a.get(path, method=method, body=b'{"drop": true}' if method == "PUT" else None)
            self.assertEqual((answer.status, answer["Ringside-Error"]), (403, "forbidden"))
            self.assertIn("--dev", answer.json()["detail"])

    def test_a_request_to_that_member_is_lost_or_late_and_others_are_not(self):
        a, b, c = self.start(3, DEV)
        keys = {name: next(k for k in map("k{}".format, range(1000)) if a.owner(k) == name) for name in "abc"}
        self.assertEqual(self.put(a, "b", delay="400ms").json(), {"faults": [{"peer": b.peer, "delay": "400ms"}]})
        began = time.monotonic()
        self.assertEqual(a.get(route(keys["b"])).json()["app"], "b")
        self.assertGreaterEqual(time.monotonic() - began, 0.4)
        self.put(a, "b", drop=True)
        lost = a.get(route(keys["b"]), headers={"Ringside-Timeout": "900ms"})
        self.assertIn(lost.status, (503, 504))
        self.assertEqual(a.get(route(keys["a"])).json()["app"], "a")
        self.assertEqual(a.get(route(keys["c"])).json()["app"], "c")
        self.assertEqual(c.get(route(keys["b"])).json()["app"], "b")
        # One broken connection is no death: the third member is asked and can reach it.
        self.assertEqual(self.status(a, "b"), "alive")
        self.assertEqual(a.get("/v1/faults/b", method="DELETE").json(), {"faults": []})
        self.assertEqual(a.get(route(keys["b"])).status, 200)

    def test_two_members_that_cannot_reach_each_other_are_served_through_the_third(self):
        a, b, _ = self.start(3, DEV)
        self.put(a, "b", drop=True)
        self.put(b, "a", drop=True)
        keys = {name: [k for k in map("k{}".format, range(60)) if a.owner(k) == name] for name in "ab"}
        for entry, owner in ((a, "b"), (b, "a")):
            for method in ("GET", "POST"):
                answer = entry.get(route(keys[owner][0]), method=method, timeout=12)
                self.assertEqual((answer.status, answer["Ringside-Served-By"]), (200, owner), answer.body)
            for key in keys[owner]:
                self.assertEqual(entry.get(route(key))["Ringside-Served-By"], owner)
            self.assertGreater(metric(entry, "ringside_request_detours_total"), 0)
            self.assertEqual(self.status(entry, owner), "alive")

    def test_a_detour_finds_the_only_member_that_reaches_the_owner(self):
        # Gossip has its default settings, with which a relay could keep a request for 37 s.
        a, *cut_off, _ = self.start(4, ["--dev", "--workers", "1", "--forward-breaker-failures", "1"])
        for host in cut_off:
            self.put(host, "a", drop=True)
            self.put(a, host.name, drop=True)
        key = next(k for k in map("k{}".format, range(1000)) if a.owner(k) == "a")
        for entry in cut_off * 4:
            answer = entry.get(route(key), method="POST", body=b"x", headers={"Ringside-Timeout": "25s"}, timeout=30)
            self.assertEqual((answer.status, answer["Ringside-Served-By"]), (200, "a"), answer.body)
        self.assertEqual([metric(host, 'ringside_errors_total{executed="no"}') for host in cut_off], [0, 0])

    def test_a_member_that_is_cut_off_from_all_is_removed_and_returns(self):
        a, b, c = self.start(3, DEV)
        self.assertEqual(self.put(a, "*", drop=True).status, 200)
        wait_until(lambda: self.status(b, "a") == self.status(c, "a") == "faulty", 20, "b and c give a up",
                   self.cluster.processes())
        # It hears no member, so it suspects none.
        self.assertEqual([self.status(a, name) for name in "bc"], ["alive", "alive"])
        self.assertEqual(a.get("/v1/faults/*", method="DELETE").json(), {"faults": []})
        self.cluster.wait_agreed(40)

    def test_a_cluster_in_two_parts_tells_the_smaller_one_and_is_one_again(self):
        hosts = self.start(5, DEV)
        few, many = hosts[:2], hosts[2:]
        for here, there in ((few, many), (many, few)):
            for host in here:
                for other in there:
                    self.assertEqual(self.put(host, other.name, drop=True).status, 200)
        for here, there in ((few, many), (many, few)):
            for host in here:
                wait_until(lambda h=host, t=there: {self.status(h, other.name) for other in t} == {"faulty"}, 30,
                           f"{host.name} has given the other side up", self.cluster.processes())
        key = next(k for k in map("k{}".format, range(1000)) if few[0].owner(k) == "a")
        self.assertIn(many[0].owner(key), "cde")  # two owners while it lasts
        for host in hosts:
            host.get("/v1/faults/*", method="DELETE")
        self.cluster.wait_agreed(60)
        for host in few:
            told = host.get("/v1/events?follow=false&types=partition-*").body.decode()
            self.assertLess(told.index("partition-detected"), told.index("partition-healed"))
        for host in many:  # most of what they knew was there all the time
            self.assertNotIn("partition-", host.get("/v1/events?follow=false&types=partition-*").body.decode())
