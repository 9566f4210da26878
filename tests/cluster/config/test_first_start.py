"""What `validate` and a starting daemon make of their surroundings and of settings that cannot work."""
import os
import re

from support import ROOT, ClusterTest, free_port, run


class FirstStart(ClusterTest):
    def routes_file(self):
        file = self.folder / "routes.yaml"
        file.write_text('routes: [{match: "/carts/{id}", key: "cart:{id}"}]\n', encoding="ascii")
        return file

    def test_routes_without_a_listener_are_invalid_unless_the_member_may_be_behind_a_gateway(self):
        file = self.routes_file()
        code, out, errors = run("validate", "-c", file)
        self.assertEqual((code, out), (2, ""))
        self.assertIn("listen.ingress", errors)
        code, out, _ = run("validate", "-c", file, "--join", "127.0.0.1:7601")
        self.assertEqual(code, 0)
        self.assertRegex(out, "note: .*listen.ingress")
        self.assertEqual(run("validate", "-c", file, "--listen-ingress", "127.0.0.1:8080"), (0, "the configuration is valid\n", ""))

    def test_only_a_member_without_a_listener_warns_of_its_routes(self):
        flags = ["-c", self.routes_file()]
        hosts = self.cluster.add("a", flags=flags), self.cluster.add("b", flags=[*flags, "--listen-ingress", f"127.0.0.1:{free_port()}"])
        for host in hosts:
            host.start_daemon()
            self.assert_logs(host.daemon, "agent_listening")
        self.assertEqual(["routes_without_listener" in host.daemon.log() for host in hosts], [True, False])

    def test_a_missing_secret_is_noted(self):
        file = self.folder / "tokens"
        self.assertIn(f"note: {file} is missing", run("validate", "--api-token-file", file)[1])
        file.touch()
        self.assertNotIn("note", run("validate", "--api-token-file", file)[1])

    def test_the_files_of_the_examples_are_valid(self):
        files = list(ROOT.glob("config/examples/*/app.yaml"))
        self.assertTrue(files)
        for file in files:
            self.assertEqual(run("validate", "-c", file, "--state-store", "file"), (0, "the configuration is valid\n", ""), file)

    def test_a_daemon_that_is_pinned_to_one_processor_starts_one_worker(self):
        allowed = os.sched_getaffinity(0)
        host = self.cluster.add("a")
        os.sched_setaffinity(0, {min(allowed)})
        try:
            host.start_daemon()
        finally:
            os.sched_setaffinity(0, allowed)
        self.assert_logs(host.daemon, "agent_listening")
        self.assertEqual(re.search(r"workers\W+(\d+)", host.daemon.log())[1], "1")
