"""Hosts with job_app.py under a supervisor, for the tests with crashes and with many messages."""
import contextlib
import http.client
import signal
import sys

from senders import call
from stores import store_of
from support import ROOT, ClusterTest, wait_until
from processes import Process
from keys.test_shared_turns import at_once

CLIENTS = 16


class JobHosts(ClusterTest):
    kills_ringside = False
    patience = 180  # seconds: a bound, not an expectation

    def start(self, names, *flags, store=None):
        self.crashes = 0
        hosts = [self.cluster.add(name, app_command=[sys.executable, "-S", ROOT / "tests" / "cluster" / "messages" / "job_app.py"],
                                  flags=["--state-store", store or store_of(self.folder), "--workers", "2", *flags]) for name in names]
        self.a = hosts[0]
        for host in hosts:
            host.seeds = [other.peer for other in hosts]
            host.start_daemon()
            self.start_app(host)
        self.wait(lambda: all(host.ready() for host in hosts) and self.cluster.agree(), "the hosts are ready")
        return hosts

    def start_app(self, host):
        host.app = Process(f"app {host.name}", [*host.app_command, host.app_port, host.api_port, *[host.daemon.pid] * self.kills_ringside],
                           self.folder / f"app-{host.name}.log")

    def supervise(self):
        for host in self.cluster.hosts:
            self.assertIn(host.daemon.child.poll(), (None, -signal.SIGKILL))
            if not host.app.running():
                self.crashes += 1
                if self.kills_ringside:
                    host.daemon.wait(self.patience)
                    host.start_daemon()
                self.start_app(host)

    def wait(self, condition, what):
        """Meanwhile it restarts what has been killed."""
        def check():
            self.supervise()
            with contextlib.suppress(OSError, http.client.HTTPException):
                return condition()

        return wait_until(check, self.patience, what, pause=0.2)

    def get(self, path):
        return self.wait(lambda: (answer := call(self.a, "GET", path)).status < 500 and answer, f"an answer to {path}")

    def send_all(self, messages):
        """Each is a key with a path, and a body. Waits for room in a full outbox."""
        def work(part):
            port = self.cluster.hosts[part % len(self.cluster.hosts)].api_port
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=self.patience)) as connection:
                def is_stored():
                    connection.request("POST", f"/v1/send/{target}", body)
                    response = connection.getresponse()
                    self.assertIn(response.status, (202, 429), response.read())
                    return response.status == 202

                for target, body in messages[part::CLIENTS]:
                    wait_until(is_stored, self.patience, "the outbox has room", pause=0.2)

        at_once(work, range(CLIENTS))

    def logged(self, *parts):
        return [line for host in self.cluster.hosts for line in host.daemon.log().splitlines() if all(part in line for part in parts)]
