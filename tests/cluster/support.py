"""Shared by the cluster tests: the binary under test, clusters that end with their test, logs of failed tests."""
import http.server
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import unittest

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path.insert(0, str(ROOT / "scripts" / "lib"))
from cluster import Cluster, clean_environment, fetch, route  # noqa: E402,F401
from processes import Timeout, cpu_seconds, free_port, reserve_default_ports, resident_bytes, wait_until  # noqa: E402,F401

BINARY = pathlib.Path(os.environ.get("RINGSIDE_BINARY", ROOT / "build" / "release" / "ringside")).resolve()
ECHO = [sys.executable, ROOT / "tests" / "apps" / "echo.py"]
ACTORS = [sys.executable, ROOT / "tests" / "apps" / "actors.py"]


def run(*arguments, timeout=10, env=None, typed=None):
    """Runs the command line like an operator: exit code, standard output, standard error."""
    done = subprocess.run([BINARY, *map(str, arguments)], capture_output=True, text=True, timeout=timeout, check=False,
                          input=typed, stdin=subprocess.DEVNULL if typed is None else None, env={**clean_environment(), **(env or {})})
    return done.returncode, done.stdout, done.stderr


def metric(host, name):
    """The value of one line of /metrics; name with its labels, if it has any."""
    for line in host.get("/metrics").body.decode().splitlines():
        if line.startswith(name + " "):
            return float(line.rpartition(" ")[2])
    raise KeyError(f"no metric {name}")


def has_thread_sanitizer():
    return BINARY.exists() and b"__tsan_init" in BINARY.read_bytes()


def sanitized():
    """Whether the build has a sanitizer, and so needs several times the memory."""
    return b"__asan_init" in BINARY.read_bytes() or has_thread_sanitizer()


class AppServer(http.server.ThreadingHTTPServer):
    request_queue_size = 1024
    daemon_threads = True

    def handle_error(self, request, client_address):
        """A daemon may close a connection at any time."""
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(request, client_address)


def serve(test, handler):
    """Plays an app in this process until the end of the test. Returns its address."""
    server = AppServer(("127.0.0.1", 0), handler)
    test.addCleanup(server.server_close)
    test.addCleanup(server.shutdown)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"127.0.0.1:{server.server_port}"


def receiver(test, answer, context=None):
    """Receives webhooks until the end of the test: `answer(headers, body)` returns the status. `context`: https."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.send_response(answer(dict(self.headers), self.rfile.read(int(self.headers["Content-Length"]))))
            self.end_headers()

        def log_message(self, *_):
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    if context:
        server.socket = context.wrap_socket(server.socket, server_side=True)
    test.addCleanup(server.server_close)
    test.addCleanup(server.shutdown)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server


class ClusterTest(unittest.TestCase):
    """A cluster for each test: self.cluster, empty. A failure shows the ends of all logs."""

    cluster_type = Cluster

    def setUp(self):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="ringside-test-"))
        self.addCleanup(shutil.rmtree, self.folder)
        self.cluster = self.cluster_type(BINARY, self.folder)
        self.addCleanup(self.cluster.stop)

    def start_host(self, name, *flags, seeds=(), peer_port=None):
        """Starts one host alone, with these seeds; returns when it answers, ready or not."""
        host = self.cluster.add(name, app_command=ECHO, flags=list(flags))
        host.seeds = list(seeds)
        host.peer_port = peer_port or host.peer_port
        host.start_app()
        host.start_daemon()
        wait_until(lambda: host.answers("/v1/livez"), 15, f"{name} answers", [host.daemon])
        return host

    def redeploy(self, host):
        host.daemon.kill(signal.SIGTERM)
        self.assertEqual(host.daemon.wait(30), 0, host.daemon.tail())
        host.app.kill(signal.SIGTERM)
        host.app.wait()
        host.start_app()
        host.start_daemon()
        self.cluster.wait_ready(host)

    def assert_logs(self, process, text):
        """The log has a thread of its own, so a line may appear later than the event that it reports."""
        wait_until(lambda: not process.running() or text in process.log(), 10, f"{process.name} logs {text!r}")
        self.assertIn(text, process.log())

    def _callTestMethod(self, method):
        try:
            method()
        except Exception as error:
            for process in self.cluster.processes():
                error.add_note(process.tail())
            raise


class SharedClusterTest(ClusterTest):
    """One cluster for all tests of the class, made by make_cluster(cluster)."""

    @classmethod
    def setUpClass(cls):
        cls.shared_folder = pathlib.Path(tempfile.mkdtemp(prefix="ringside-test-"))
        cls.addClassCleanup(shutil.rmtree, cls.shared_folder)
        cls.cluster = Cluster(BINARY, cls.shared_folder)
        cls.addClassCleanup(cls.cluster.stop)
        cls.make_cluster(cls.cluster)
        cls.cluster.start()
        cls.cluster.wait_agreed()

    def setUp(self):
        for process in self.cluster.processes():
            self.assertTrue(process.running(), f"{process.name} died in an earlier test of this class")
