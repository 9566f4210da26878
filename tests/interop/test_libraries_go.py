"""The Go library's items, calls, steps, live output and cache, against the daemon and against the fakes for unit tests.

The tests are written in Go, in libraries/go. Their process is the daemon's app.
"""
import shutil

import mixed  # noqa: F401 (finds `support`)
import test_libraries as libraries
from support import ClusterTest, free_port
from processes import Process


class GoTests(libraries.Go, ClusterTest):
    def test_they_pass(self):
        shutil.copytree(libraries.APPS / "go", self.home / "tests")
        self.shell('test -z "$(gofmt -l tests)" && go test -c -o app ./tests')
        port, ingress = free_port(), f"127.0.0.1:{free_port()}"
        host = self.cluster.add("a", app_address=f"127.0.0.1:{port}", flags=[
            "--state-store", f"file:{self.folder}/state.db", "--workers", "1", "--listen-ingress", ingress,
            "--routes", '[{match: /socket, key: "{query:key}", socket: true}]'])
        app = Process("app", [self.home / "app", "-test.timeout=3m"], self.folder / "app.log", env={
            **self.environment, "PORT": str(port), "RINGSIDE_ADDR": f"http://{host.api_address}", "INGRESS": f"http://{ingress}"})
        self.addCleanup(app.stop)
        host.start_daemon()
        self.assertEqual(app.wait(200), 0, app.log())
        self.assertRegex(app.log(), r"(?m)^PASS$")
