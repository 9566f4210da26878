"""The conformance suite of Durable Streams, without forks and subscriptions, which ringside does not have."""
import json
import os
import subprocess
import sys

import pytest

import peers

sys.path.append(str(peers.ROOT / "tests" / "cluster"))
from support import ClusterTest  # noqa: E402
from store_case import needs_postgres  # noqa: E402
from stores import new_server, store_of  # noqa: E402

pytestmark = pytest.mark.release_only

WAIT_MS = 120_000  # for one case
SUITE = f"""import {{ runConformanceTests }} from "@durable-streams/server-conformance-tests";
runConformanceTests({{ baseUrl: process.env.STREAMS_URL, longPollTimeoutMs: {WAIT_MS} }});
"""
# Parts of the names of the cases that have a time limit in their own code. No option extends it, so a busy machine can fail them.
TIMED = ("TTL Expiration Behavior", "SSE Mode", "SSE with Stream Closure", "offset=now with SSE", "long-poll when appended",
         "should wait for new data", "longpoll-closed-stream-immediate", "concurrent readers", "random operation sequences",
         "should handle large payload")


class Conformance(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.packages = peers.need("streams/js")

    def start(self, store):
        """Returns the owner of all keys, and a member without an app."""
        flags = ["--state-store", store, "--workers", "2"]
        owner = self.cluster.add("owner", app_command=[sys.executable, peers.HERE / "streams" / "app.py"], flags=flags)
        other = self.cluster.add("other", flags=flags)
        self.cluster.start()
        self.cluster.wait_agreed()
        return owner, other

    def check(self, host, cases=250, without=()):
        """The package's own command cannot select cases, so vitest runs them."""
        folder = self.folder / f"suite-{host.name}"
        (folder / "node_modules").mkdir(parents=True)  # vitest writes here, and the installed packages are shared
        (folder / "node_modules" / "@durable-streams").symlink_to(self.packages / "node_modules" / "@durable-streams")
        (folder / "streams.test.mjs").write_text(SUITE)
        result = folder / "result.json"
        done = subprocess.run([self.packages / "node_modules" / ".bin" / "vitest", "run", f"--testTimeout={WAIT_MS}", "--reporter=json",
                               f"--outputFile={result}", f"--testNamePattern=^(?!.*({'|'.join(['Fork - ', *without])}))"],
                              cwd=folder, env={**os.environ, "STREAMS_URL": f"http://{host.api_address}"}, stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=800, check=False)
        self.assertTrue(result.exists(), done.stdout + done.stderr)
        report = json.loads(result.read_text())
        failures = [f"{case['fullName']}: {case['failureMessages'][0]:.300}" for file in report["testResults"]
                    for case in file["assertionResults"] if case["status"] == "failed"]
        print(f"through {host.name}: {report['numPassedTests']} passed, {len(failures)} failed")
        self.assertEqual((report["numPassedTests"], len(failures)), (cases, 0),
                         "\n".join([*failures, *(file["message"] for file in report["testResults"]), done.stderr]))

    def check_both(self, store):
        for host in self.start(store):
            with self.subTest(through=host.name):
                self.check(host)

    def test_the_cases_without_a_time_limit_pass_through_another_member(self):
        _, other = self.start(store_of(self.folder))
        self.check(other, cases=191, without=TIMED)

    @pytest.mark.nightly
    def test_all_cases_pass_through_the_owner_and_another_member_with_a_file(self):
        self.check_both(store_of(self.folder))

    @pytest.mark.nightly
    @needs_postgres
    def test_all_cases_pass_through_the_owner_and_another_member_with_postgres(self):
        self.check_both(self.enterContext(new_server(fsync=False)).store())
