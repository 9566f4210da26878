"""The warning about an app that gets more requests than it can handle. tests/unit/control/pile_up_test.cpp has the apps that must get none."""
import concurrent.futures
import threading
import time

from senders import OwnMembers

WORKERS, CLIENTS, SERVICE_SECONDS = 2, 32, 0.05


class PileUp(OwnMembers):
    def test_the_log_and_the_status_suggest_a_limit(self):
        self.start()
        queue, is_over = concurrent.futures.ThreadPoolExecutor(WORKERS), threading.Event()
        self.addCleanup(queue.shutdown)

        def handle(_):
            queue.submit(time.sleep, SERVICE_SECONDS).result()

        def keep_asking(key):
            while not is_over.is_set():
                self.post(key)

        keys = [self.key(handler=handle) for _ in range(CLIENTS)]
        for key in keys:
            self.post(key)
        clients = [self.in_background(keep_asking, key) for key in keys]
        try:
            self.wait(lambda: "app_queueing" in self.a.daemon.log(), "the log has the warning")
            self.wait(lambda: "set app.max_concurrency to " in self.ringside("status"), "the status has it too")
        finally:
            is_over.set()
        for client in clients:
            client.result()
