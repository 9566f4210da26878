"""Starting, stopping and idling of a daemon."""
import signal
import socket
import subprocess
import time

from support import ClusterTest, ECHO, cpu_seconds, fetch, free_port, metric, route, run, sanitized, wait_until
from processes import anonymous_bytes


class Lifecycle(ClusterTest):
    def two(self, **options):
        for name in "ab":
            self.cluster.add(name, app_command=ECHO, **options)
        self.cluster.start()
        self.cluster.wait_agreed()
        return self.cluster.hosts

    def test_sigterm_leaves_the_cluster_and_exits_0(self):
        a, b = self.two()
        b.daemon.kill(signal.SIGTERM)
        self.assertEqual(b.daemon.wait(10), 0, b.daemon.tail())
        # b has left and is not a suspect, so the others take over its keys at once, not after 5 s.
        status = {m["name"]: m["status"] for m in a.members()}
        wait_until(lambda: [m["name"] for m in a.ring()["members"]] == ["a"], 2, "b left the ring", [a.daemon])
        self.assertEqual({m["name"]: m["status"] for m in a.members()}["b"], "leave", f"at the exit of b: {status}")
        self.assertEqual(a.get(route("any", "/echo")).status, 200)

    def test_with_drain_status_faulty_a_leaving_member_is_faulty_for_the_others(self):
        a, b = self.two(flags=["--drain-status", "faulty"])
        b.daemon.kill(signal.SIGTERM)
        self.assertEqual(b.daemon.wait(10), 0, b.daemon.tail())
        wait_until(lambda: [m["name"] for m in a.ring()["members"]] == ["a"], 2, "b left the ring", [a.daemon])
        self.assertEqual({m["name"]: m["status"] for m in a.members()}["b"], "faulty")

    def test_a_request_in_flight_is_finished_before_the_exit(self):
        a, b = self.two()
        key = next(f"k{i}" for i in range(1000) if a.owner(f"k{i}") == "b")
        for entry in (a, b):
            if not b.daemon.running():
                b.start_daemon()
                self.cluster.wait_ready(b)
                self.cluster.wait_agreed()
            with self.subTest(entry=entry.name), socket.create_connection(("127.0.0.1", entry.api_port), timeout=10) as client:
                before = fetch(b.app_port, "/count").json()["count"]
                client.sendall(f"GET {route(key, '/slow/1')} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
                wait_until(lambda: fetch(b.app_port, "/count").json()["count"] > before, 5, "the app has the request")
                b.daemon.kill(signal.SIGTERM)
                self.assertIn(b"HTTP/1.1 200", client.recv(4096))
                self.assertEqual(b.daemon.wait(10), 0)

    def test_sigint_is_a_clean_exit_too(self):
        host = self.cluster.add("a", app_command=ECHO)
        self.cluster.start()
        host.daemon.kill(signal.SIGINT)
        self.assertEqual(host.daemon.wait(10), 0, host.daemon.tail())

    def test_a_node_that_leaves_before_it_has_joined_serves_no_key(self):
        for name, flags in {"a": [], "b": ["--drain-app-path", "/slow/1"]}.items():
            host = self.start_host(name, *flags, seeds=[f"127.0.0.1:{free_port()}"])
            wait_until(lambda: host.get("/v1/app").json()["state"] == "up", 10, "the app is up", [host.daemon])
            with socket.create_connection(("127.0.0.1", host.api_port), timeout=10) as client:
                client.sendall(f"GET {route('k', '/echo')} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
                wait_until(lambda: metric(host, "ringside_owner_waiting") == 1, 10, "the request waits", [host.daemon])
                host.daemon.kill(signal.SIGTERM)
                self.assertRegex(client.recv(4096), rb"(?s)^HTTP/1.1 503.*Ringside-Error: draining")
            self.assertEqual(host.daemon.wait(10), 0, host.daemon.tail())
            # While it waited for its app, the node would stay in other members' rings and refuse their requests.
            self.assertNotRegex(host.daemon.log(), "app_(not_)?prepared")

    def test_a_node_that_joins_while_it_is_drained_forwards_requests(self):
        port = free_port()
        a = self.start_host("a", seeds=[f"127.0.0.1:{port}"])
        self.assertEqual(a.get("/v1/drain", method="POST").status, 202)
        self.start_host("b", seeds=[a.peer], peer_port=port)
        wait_until(lambda: a.get(route("k", "/echo")).status == 200, 20, "a forwards", [a.daemon])
        self.assertEqual(a.get(route("k", "/echo"))["Ringside-Served-By"], "b")

    def test_a_daemon_that_must_join_in_time_ends_with_an_error_when_nobody_answers(self):
        host = self.cluster.add("a", app_command=ECHO, flags=["--join-timeout", "1s"])
        host.seeds = [f"127.0.0.1:{free_port()}"]
        host.start_app()
        host.start_daemon()
        self.assertEqual(host.daemon.wait(10), 1, host.daemon.tail())
        for piece in ("gave_up", "join.timeout", "none of the 1 seeds", "remedy"):
            self.assert_logs(host.daemon, piece)

    def test_a_drain_only_postpones_the_join_timeout(self):
        host = self.start_host("a", "--join-timeout", "3s", seeds=[f"127.0.0.1:{free_port()}"])
        self.assertEqual(host.get("/v1/drain", method="POST").status, 202)
        with self.assertRaises(subprocess.TimeoutExpired):
            host.daemon.wait(3.5)
        self.assertEqual(host.get("/v1/drain", method="DELETE").status, 204)
        self.assertEqual(host.daemon.wait(20), 1, host.daemon.tail())
        self.assert_logs(host.daemon, "gave_up")

    def test_seeds_that_lead_nowhere_and_missing_members_count_as_not_joined(self):
        for flags, cause in ((["--join", f"file:{self.folder}/nobody"], "none of the 1 seeds"),
                             (["--join-min-members", "2"], "1 of 2 members")):
            host = self.cluster.add(f"n{len(self.cluster.hosts)}", app_command=ECHO, flags=["--join-timeout", "1s", *flags])
            host.start_app()
            host.start_daemon()
            self.assertEqual(host.daemon.wait(10), 1, host.daemon.tail())
            self.assert_logs(host.daemon, cause)

    def test_a_daemon_that_needs_more_members_ends_too_and_one_that_has_joined_stays(self):
        a = self.cluster.add("a", app_command=ECHO)
        self.cluster.start()
        b = self.cluster.add("b", app_command=ECHO, flags=["--join-timeout", "2s"])
        c = self.cluster.add("c", app_command=ECHO, flags=["--join-timeout", "2s", "--join-min-members", "9"])
        for host in (b, c):
            host.seeds = [a.peer]
            host.start_app()
            host.start_daemon()
        self.assertEqual(c.daemon.wait(10), 1, c.daemon.tail())
        self.assert_logs(c.daemon, "3 of 9 members")
        self.assertTrue(b.ready())
        self.assertNotIn("gave_up", b.daemon.log())

    def test_two_members_whose_seeds_name_only_each_other_become_ready_together(self):
        b_port = free_port()
        a = self.start_host("a", seeds=[f"127.0.0.1:{b_port}"])
        wait_until(lambda: "refused" in a.get("/v1/readyz").body.decode(), 10, "a has found nobody", [a.daemon])
        b = self.start_host("b", seeds=[a.peer], peer_port=b_port)
        for host in (a, b):
            self.cluster.wait_ready(host)
        self.cluster.wait_agreed()
        self.assertEqual(a.get(route("k", "/echo")).status, 200)

    def test_over_ipv6_members_find_each_other_and_forward(self):
        hosts = []
        for name in "ab":
            host = self.cluster.add(name, app_command=ECHO, flags=["--listen-api", f"[::1]:{free_port()}"])
            hosts.append(host)
        for host in hosts:
            host.agent_command = lambda host=host, on_ipv4=host.agent_command: [
                f"[::1]:{host.peer_port}" if part == host.peer_listener else part for part in on_ipv4()]
            host.seeds = [f"[::1]:{other.peer_port}" for other in hosts]
            host.start_app()
            host.start_daemon()
        for host in hosts:
            self.cluster.wait_ready(host)
        a, b = hosts
        wait_until(lambda: {m["address"] for m in a.ring()["members"]} == {f"[::1]:{h.peer_port}" for h in hosts}, 10,
                   "both are in the ring", [h.daemon for h in hosts])
        key = next(f"k{i}" for i in range(1000) if a.owner(f"k{i}") == "b")
        self.assertEqual(a.get(route(key, "/echo")).json()["app"], "b")
        at = next(flag for flag in a.flags if str(flag).startswith("[::1]"))
        self.assertEqual(run("call", key, "/echo", "--addr", at)[0], 0)

    def test_the_api_on_a_unix_socket(self):
        path = self.folder / "api.sock"
        host = self.cluster.add("a", app_command=ECHO, flags=["--listen-api", f"unix:{path}"])
        self.cluster.start()
        self.assertEqual(run("status", "--ready", "--addr", f"unix://{path}")[0], 0)
        code, out, _ = run("call", "--addr", f"unix://{path}", "k", "/echo")
        self.assertEqual(code, 0)
        self.assertIn('"path": "/echo"', out)
        # The socket file of a killed daemon is replaced, that of a running one is not.
        host.daemon.stop()
        self.assertTrue(path.exists())
        host.start_daemon()
        self.cluster.wait_ready(host)
        other = self.cluster.add("b", flags=["--listen-api", f"unix:{path}"])
        other.start_daemon()
        self.assertEqual(other.daemon.wait(10), 1)
        self.assert_logs(other.daemon, str(path))
        self.assertTrue(host.ready())

    def test_a_daemon_that_was_killed_can_start_again_at_once(self):
        host = self.cluster.add("a", app_command=ECHO)
        self.cluster.start()
        for _ in range(3):
            self.assertEqual(host.get(route("k", "/echo")).status, 200)
            host.daemon.stop()
            host.start_daemon()
            self.cluster.wait_ready(host)

    def test_an_idle_daemon_is_small_and_quiet(self):
        if sanitized():
            self.skipTest("a sanitizer's memory and time are not the daemon's")
        a, b = self.two(flags=["--workers", "2"])
        for host in (a, b):
            host.get(route("k", "/echo"))
        before = [cpu_seconds(h.daemon.pid) for h in (a, b)]
        started = time.monotonic()
        signal.sigtimedwait([], 8)  # idle on purpose: this is measured
        took = time.monotonic() - started
        for host, cpu in zip((a, b), before):
            share = (cpu_seconds(host.daemon.pid) - cpu) / took
            memory = anonymous_bytes(host.daemon.pid) / 1e6
            print(f"[idle {host.name}: {memory:.1f} MB of its own, {100 * share:.2f} % of a core] ", end="", flush=True)
            self.assertLess(memory, 2.5, "megabytes")  # 1.8 on Debian 12
            self.assertLess(share, 0.005, "share of a core")
