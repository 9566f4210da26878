"""The Django shop of config/examples, which enqueues jobs in its own transactions, and records their ids when it handles them.

RINGSIDE_SHOP_KILLS is the number of kills. The times from a commit to its handler are printed, so run this with -s.
"""
import collections
import concurrent.futures
import contextlib
import http.client
import json
import os
import random
import signal
import subprocess
import sys
import threading

import pytest

import peers

sys.path.append(str(peers.ROOT / "tests" / "cluster"))
from keyed import WAIT_SECONDS  # noqa: E402
from postgres import PgBouncer, Postgres  # noqa: E402
from store_case import needs_pgbouncer, needs_postgres  # noqa: E402
from support import ClusterTest, fetch, free_port, wait_until  # noqa: E402

pytestmark = pytest.mark.release_only

SHOP = peers.ROOT / "config" / "examples" / "shop"
KILLS = int(os.environ.get("RINGSIDE_SHOP_KILLS", "3"))
RECOVERY_SECONDS = 240  # a bound; a job that several kills have interrupted backs off
CLIENTS, CUSTOMERS = 6, 8
TIMED_ORDERS = 40


@needs_postgres
class Shop(ClusterTest):
    def setUp(self):
        self.packages = peers.need("shop/python")
        self.server = self.enterContext(Postgres(settings={"track_commit_timestamp": "on"}))
        super().setUp()

    def start(self, names, port=None):
        """The shop's user has no privileges on ringside's tables. `port` is that of a pool, for the members."""
        self.server.sql(f"CREATE USER shop PASSWORD '{self.server.password}'; GRANT CREATE ON SCHEMA public TO shop")
        python = ["env", f"PYTHONPATH={SHOP}:{self.packages}", "PYTHONDONTWRITEBYTECODE=1", "DJANGO_SETTINGS_MODULE=shop.settings",
                  "PGHOST=127.0.0.1", f"PGPORT={self.server.port}", "PGUSER=shop", f"PGPASSWORD={self.server.password}", "PGDATABASE=postgres",
                  sys.executable, "-m"]
        subprocess.run([*python, "django", "migrate", "--run-syncdb", "--verbosity=0"], check=True)
        # The cluster appends the host's name and the app's port to the command.
        gunicorn = [*python[:-2], "sh", "-c", f'exec {sys.executable} -m gunicorn --threads 8 --bind "127.0.0.1:$1" '
                    "'django.core.wsgi:get_wsgi_application()'"]
        for name in names:
            host = self.cluster.add(name, app_command=gunicorn)
            host.ingress = free_port()
            host.flags += ["-c", SHOP / "app.yaml", "--listen-ingress", f"127.0.0.1:{host.ingress}", "--workers", "1",
                           "--state-store", self.server.store(port)]
            self.addCleanup(self.kill_app, host)
        self.cluster.start()
        self.cluster.wait_agreed(WAIT_SECONDS)
        self.server.sql("GRANT EXECUTE ON FUNCTION ringside_send TO shop")
        return self.cluster.hosts

    def kill_app(self, host):
        if host.app and host.app.running():
            os.killpg(host.app.pid, signal.SIGKILL)  # with Gunicorn's worker
            host.app.stop()
            wait_until(lambda: not host.app_listens(), WAIT_SECONDS, "Gunicorn's worker has ended")

    def order(self, host, customer="ann", card="4242"):
        return fetch(host.ingress, "/orders", "POST", {"Content-Type": "application/json"},
                     json.dumps({"customer": customer, "item": "tea", "card": card}), WAIT_SECONDS)

    def numbers(self, query):
        return [int(line) for line in self.server.sql(query).split()]

    def wait_until_all_jobs_are_done(self):
        jobs = "SELECT (SELECT count(*) FROM ringside_enqueued) + (SELECT count(*) FROM ringside_messages)"
        wait_until(lambda: self.numbers(jobs) == [0], RECOVERY_SECONDS, "all jobs are done")

    def test_every_committed_order_ships_exactly_once_through_kills(self):
        hosts, stop, progress = self.start("abc"), threading.Event(), threading.Semaphore(0)
        confirmed, declined = collections.defaultdict(list), []

        def shop():
            while not stop.is_set():
                customer, card = f"c{random.randrange(CUSTOMERS)}", random.choice(["4242", "4242", "4242", "0000"])
                with contextlib.suppress(OSError, http.client.HTTPException):  # the order may or may not have been placed
                    answer = self.order(random.choice(hosts), customer, card)
                    if answer.status == 201:
                        confirmed[customer].append(answer.json()["order"])
                        progress.release()
                    elif answer.status == 402:
                        declined.append(customer)

        def wait_for_orders(count):
            while progress.acquire(blocking=False):
                pass
            for _ in range(count):
                self.assertTrue(progress.acquire(timeout=WAIT_SECONDS), "the shop takes no orders")

        def has_overtaken():
            return any(numbers != sorted(numbers) for numbers in map(list, list(confirmed.values())))

        with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
            clients = [pool.submit(shop) for _ in range(CLIENTS)]
            try:
                for kill in range(KILLS):
                    wait_for_orders(random.randint(10, 30))
                    host, kills_app, kills_member = random.choice(hosts), kill % 3 != 0, kill % 3 != 1
                    if kills_member:
                        host.daemon.stop()
                    if kills_app:
                        self.kill_app(host)
                        host.start_app()
                    if kills_member:
                        host.start_daemon()
                    self.cluster.wait_ready(host, WAIT_SECONDS)
                wait_until(lambda: declined and has_overtaken(), WAIT_SECONDS, "transactions have rolled back, and committed out of order")
            finally:
                stop.set()
        for client in clients:
            client.result()

        self.wait_until_all_jobs_are_done()
        orders = self.numbers("SELECT id FROM orders ORDER BY id")
        self.assertEqual(self.numbers("SELECT order_id FROM shipments ORDER BY order_id"), orders)
        self.assertEqual(self.numbers("SELECT count(*) FROM handled_jobs"), [len(orders)])
        self.assertLessEqual({number for numbers in confirmed.values() for number in numbers}, set(orders))
        print(f"\n{KILLS} kills, {len(orders)} orders shipped once, {orders[-1] - len(orders)} rolled back ({len(declined)} of them declined)")

    def test_a_job_that_is_delivered_again_changes_nothing_and_clients_cannot_ship(self):
        [host] = self.start("a")
        number = self.order(host).json()["order"]
        self.wait_until_all_jobs_are_done()
        body = json.dumps({"order": number})
        self.assertEqual(fetch(host.app_port, "/ship", "POST", {"Ringside-Message-Id": self.server.sql("SELECT id FROM handled_jobs")}, body).status, 204)
        self.assertIn(fetch(host.ingress, "/ship", "POST", {"Ringside-Message-Id": "ab" * 16}, body).status, (400, 403))
        self.assertEqual(self.numbers("SELECT order_id FROM shipments"), [number])
        self.assertEqual(fetch(host.ingress, f"/orders/{number}").json(), {"item": "tea", "shipped": True})

    def print_times(self, setup, hosts):
        for number in range(2 * TIMED_ORDERS):
            self.assertEqual(self.order(hosts[number % len(hosts)], f"c{number}").status, 201)
            if number == TIMED_ORDERS - 1:  # a member only starts to listen once it has found a job
                self.wait_until_all_jobs_are_done()
        self.wait_until_all_jobs_are_done()
        # A job's id and its shipment are written by the same transaction.
        times = self.numbers(f"""SELECT round(extract(epoch FROM handled_at - pg_xact_commit_timestamp(orders.xmin)) * 1000) FROM orders
                                 JOIN shipments ON order_id = orders.id
                                 JOIN handled_jobs ON pg_xact_commit_timestamp(handled_jobs.xmin) = pg_xact_commit_timestamp(shipments.xmin)
                                 WHERE orders.id > {TIMED_ORDERS} ORDER BY 1""")
        self.assertGreaterEqual(len(times), TIMED_ORDERS)
        print(f"\nfrom commit to handler, {setup}: median {times[len(times) // 2]} ms, slowest {times[-1]} ms")

    def test_time_from_commit_to_handler(self):
        self.print_times("with notifications", self.start("ab"))

    @needs_pgbouncer
    def test_time_from_commit_to_handler_behind_pgbouncer(self):
        pool = self.enterContext(PgBouncer(self.server))
        self.print_times("behind PgBouncer in transaction mode", self.start("ab", pool.port))
