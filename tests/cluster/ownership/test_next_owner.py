"""All members are replaced at once, and no request is lost."""
import concurrent.futures
import http.client
import itertools
import signal
import threading

import pytest

from support import ECHO, ClusterTest, metric, route, wait_until

pytestmark = pytest.mark.data_plane

KEYS = [f"user:{i}" for i in range(40)]


class Replaced(ClusterTest):
    def ask(self, host, method, answers, stop):
        """Sends one request after the other, until the test ends it or the host no longer listens."""
        for key in itertools.cycle(KEYS):
            if stop.is_set():
                return
            try:
                answer = host.get(route(key, "/echo"), method=method, timeout=40)
            except ConnectionRefusedError:
                return
            except (http.client.HTTPException, OSError) as error:
                answers.append((host.name, method, repr(error)))
                return
            answers.append((host.name, method, answer.status if answer.status == 200 else answer.body))

    def test_all_members_at_once_lose_no_request_while_nobody_owns_keys(self):
        old = [self.cluster.add(name, app_command=ECHO) for name in "abc"]
        self.cluster.start()
        self.cluster.wait_agreed()
        new = [self.cluster.add(name, app_command=ECHO) for name in "def"]
        answers, stop = [], threading.Event()
        with concurrent.futures.ThreadPoolExecutor(24) as clients:
            try:
                asking = [clients.submit(self.ask, host, method, answers, stop)
                          for host in old for method in ("GET", "POST") * 2]
                wait_until(lambda: len(answers) > 100, 10, "requests flow", self.cluster.processes())
                for host in new:  # their daemons start before their apps
                    host.seeds = [other.peer for other in self.cluster.hosts]
                    host.start_daemon()
                    wait_until(lambda h=host: h.answers("/v1/outboundz") == 204, 30, f"{host.name} has joined", [host.daemon])
                for host in old:
                    host.daemon.kill(signal.SIGTERM)
                asking += [clients.submit(self.ask, host, method, answers, stop)
                           for host in new for method in ("GET", "POST") * 2]
                wait_until(lambda: all(metric(host, "ringside_owner_waiting") > 0 for host in new), 20,
                           "requests wait for the first owner", [host.daemon for host in new])
                for host in old:
                    self.assertEqual(host.daemon.wait(30), 0, host.daemon.tail())
                for host in new:
                    host.start_app()
                self.cluster.wait_agreed(20, new)
                before = len(answers)
                wait_until(lambda: len(answers) > before + 100, 10, "requests flow again", [host.daemon for host in new])
            finally:
                stop.set()
            for each in asking:
                each.result()
        self.assertEqual([answer for answer in answers if answer[2] != 200], [])
