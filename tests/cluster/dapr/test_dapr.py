"""Dapr's API for actors (listen.dapr): the same cases against ringside and against daprd, and hosts that die.

RINGSIDE_DAPRD: a folder with the programs daprd, placement and scheduler of Dapr 1.16.2 or later. Without it the comparison is skipped.
RINGSIDE_DAPR_KILLS: how often a host is killed under load (5).
"""
import base64
import http.client
import http.server
import json
import os
import shutil
import subprocess
import sys
import threading
import time
import unittest

import pytest

from dapr import actor_cases
from stores import store_of
from support import ACTORS, ClusterTest, free_port, reserve_default_ports, run, serve, wait_until
import daprd
from postgres import Postgres, programs
from processes import Process, accepts

pytestmark = [pytest.mark.data_plane, pytest.mark.keyed, pytest.mark.dapr, pytest.mark.sanitized]
KILLS = int(os.environ.get("RINGSIDE_DAPR_KILLS", 5))


class Cases(ClusterTest):
    def check(self, ports, sidecars, **options):
        for name, fault in actor_cases.run_all(ports, sidecars, **options):
            with self.subTest(name):
                self.assertIsNone(fault)

    def test_ringside_passes_all_cases(self):
        ports, sidecars = [free_port(), free_port()], [f"127.0.0.1:{free_port()}" for _ in range(2)]
        for name, port, sidecar in zip("ab", ports, sidecars):
            self.cluster.add(name, flags=[
                "--listen-dapr", sidecar, "--app-id", "cases", "--state-store", store_of(self.folder),
                "--app-address", f"127.0.0.1:{port}", "--app-health-path", "/healthz", "--app-health-interval", "500ms",
                "--app-grace", "1s"])
        hosts = self.cluster.hosts
        for host in hosts:
            host.seeds = [other.peer for other in hosts]
            host.start_daemon()
        self.check(ports, sidecars)

    @unittest.skipUnless(daprd.PROGRAMS, "RINGSIDE_DAPRD does not name a folder with the programs of Dapr")
    def test_daprd_passes_the_cases_that_are_not_marked(self):
        dapr = daprd.Dapr(self.folder / "dapr")
        self.addCleanup(dapr.stop)
        ports, sidecars = [free_port(), free_port()], [free_port(), free_port()]
        for app, sidecar in zip(ports, sidecars):
            dapr.add(app, sidecar)
        self.check(ports, [f"127.0.0.1:{port}" for port in sidecars], is_dapr=True)


def field(number, value):
    return bytes([number << 3 | 2, len(value)]) + value


class Scheduler(http.server.BaseHTTPRequestHandler):
    """The etcd of Dapr's scheduler, with one reminder of the actor counter/x."""

    def do_POST(self):
        question = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        name = b"dapr/jobs/actorreminder||default||counter||x||r"
        job = field(3, b"\x08\x01") + field(5, field(5, field(2, field(1, b"shop"))))
        found = [{"key": base64.b64encode(name).decode(), "value": base64.b64encode(job).decode()}]
        fits = base64.b64decode(question["key"]) <= name < base64.b64decode(question["range_end"])
        body = json.dumps({"kvs": found, "count": "1"} if fits else {"count": "0"}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def ask(port, verb, path, body=None, timeout=10):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=timeout)
    try:
        connection.request(verb, path, None if body is None else json.dumps(body))
        answer = connection.getresponse()
        return answer.status, answer.read()
    finally:
        connection.close()


class Hosts(ClusterTest):
    def add(self, name, actors="counter"):
        port = free_port()
        host = self.cluster.add(name, app_command=["env", f"DAPR_HTTP_PORT={port}", f"ACTORS={actors}", *ACTORS],
                                flags=["--listen-dapr", f"127.0.0.1:{port}", "--state-store", store_of(self.folder),
                                       "--workers", "1"])
        host.dapr_port = port
        return host

    def test_the_history_of_an_actor_has_its_saves_and_reminders(self):
        host, log, actor = self.add("a"), self.folder / "access.log", "/v1.0/actors/counter/x"
        host.flags += ["--observability-access-log-file", log]
        self.cluster.start()
        wait_until(lambda: ask(host.dapr_port, "POST", f"{actor}/method/add")[0] == 200, 10, "the app has the actors", [host.daemon])
        self.assertEqual(ask(host.dapr_port, "POST", f"{actor}/reminders/r", {"dueTime": "1h"})[0], 204)
        turns = host.get("/v1/keys?key=dapr/counter/x").json()["turns"]
        calls = [turn for turn in turns if turn["kind"] == "call"]
        self.assertEqual([(turn["path"], turn["changed"]) for turn in calls], [(f"{actor}/reminders/r", True), (f"{actor}/state", True)])
        self.assertEqual(calls[0]["version"], host.get("/v1/state?prefix=dapr/counter/x").json()["keys"][0]["version"])
        wait_until(lambda: "/reminders/r" in log.read_text(), 10, "the last call has its line", [host.daemon])
        keys = {line["target"]: line.get("key") for line in map(json.loads, log.read_text().splitlines())}
        self.assertEqual({keys[f"{actor}/{end}"] for end in ("method/add", "state", "reminders/r")}, {"dapr/counter/x"})

    def test_calls_go_on_when_hosts_die(self):
        """Each confirmed call counts, and reminders go on, while the host of an actor is killed again and again."""
        hosts = [self.add(name) for name in "abc"]
        self.cluster.start()
        self.cluster.wait_agreed()
        entry = hosts[0]  # stays
        wait_until(lambda: ask(entry.dapr_port, "POST", "/v1.0/actors/counter/x/method/add")[0] == 200, 10, "an app has the actors",
                   [entry.daemon])
        names = [f"c{number}" for number in range(12)]
        confirmed, slowest, ended = dict.fromkeys(names, 0), [], threading.Event()
        for name in names:
            status = ask(entry.dapr_port, "POST", f"/v1.0/actors/counter/{name}/reminders/r", {"dueTime": "1s", "period": "1s"})[0]
            self.assertEqual(status, 204)

        def load(name):
            while not ended.is_set():
                if ask(entry.dapr_port, "POST", f"/v1.0/actors/counter/{name}/method/add")[0] == 200:
                    confirmed[name] += 1

        threads = [threading.Thread(target=load, args=[name]) for name in names]
        for thread in threads:
            thread.start()
        try:
            for number in range(KILLS):
                victim = hosts[1 + number % 2]
                moved = [f"m{number}-{i}" for i in range(200) if entry.owner(f"dapr/counter/m{number}-{i}") == victim.name][:1]
                self.assertTrue(moved)
                victim.kill()
                start = time.monotonic()
                while ask(entry.dapr_port, "POST", f"/v1.0/actors/counter/{moved[0]}/method/add")[0] != 200:
                    pass
                slowest.append(time.monotonic() - start)
                victim.start_app()
                victim.start_daemon()
                self.cluster.wait_ready(victim)
                self.cluster.wait_agreed()
        finally:
            ended.set()
            for thread in threads:
                thread.join()
        print(f"{KILLS} hosts killed, {sum(confirmed.values())} calls confirmed; until the next call was answered: "
              f"median {sorted(slowest)[KILLS // 2] * 1000:.0f} ms, longest {max(slowest) * 1000:.0f} ms")

        def value(name, key):
            return int(ask(entry.dapr_port, "GET", f"/v1.0/actors/counter/{name}/state/{key}")[1] or 0)
        for name in names:
            self.assertGreaterEqual(value(name, "count"), confirmed[name], name)
            before = value(name, "reminded")
            wait_until(lambda: value(name, "reminded") > before, 20, f"the reminder of {name} goes on", [entry.daemon])

    def test_an_app_calls_another_one(self):
        """dapr.apps names a ringside of the other app."""
        other = self.add("other")
        other.flags += ["--app-id", "shop"]
        other.start_app()
        other.start_daemon()
        self.cluster.wait_ready(other)
        port = free_port()
        own = self.cluster.add("own", flags=["--listen-dapr", f"127.0.0.1:{port}", "--app-id", "till", "--dapr-apps",
                                             f"shop=127.0.0.1:{other.dapr_port}", "--state-store", f"file:{self.folder}/own.db"])
        own.start_daemon()
        wait_until(lambda: accepts(port), 10, "the other ringside listens", [own.daemon])
        path = "/v1.0/invoke/shop/method/any/page"
        self.assertEqual(ask(port, "GET", path), (200, b'{"entities": ["counter"]}'))
        other.kill()
        status, body = ask(port, "GET", path)
        self.assertEqual((status, json.loads(body)["errorCode"]), (500, "ERR_DIRECT_INVOKE"))

    def test_actors_live_where_an_app_has_their_type(self):
        """Even those whose keys another member owns: half of them here."""
        hosts = [self.add("a", "left"), self.add("b", "right")]
        self.cluster.start()
        self.cluster.wait_agreed()
        for host in hosts:
            for kind in "left", "right":
                for number in range(8):
                    path = f"/v1.0/actors/{kind}/{number}"
                    wait_until(lambda: ask(host.dapr_port, "POST", f"{path}/method/add")[0] == 200, 10, f"{path} answers", [host.daemon])
        for kind in "left", "right":
            for number in range(8):
                path = f"/v1.0/actors/{kind}/{number}"
                self.assertEqual(ask(hosts[0].dapr_port, "GET", f"{path}/state/count"), (200, b"2"), path)
                self.assertEqual(ask(hosts[0].dapr_port, "POST", f"{path}/reminders/r", {"dueTime": "0s"})[0], 204)
        for kind in "left", "right":
            for number in range(8):
                path = f"/v1.0/actors/{kind}/{number}/state/reminded"
                wait_until(lambda: ask(hosts[1].dapr_port, "GET", path) == (200, b"1"), 10, f"the reminder of {path}", [hosts[0].daemon])

    def start_redis(self):
        if not shutil.which("redis-server"):
            self.skipTest("redis-server is not installed")
        port = free_port()
        redis = Process("redis", ["redis-server", "--port", port, "--save", ""], self.folder / "redis.log", False)
        self.addCleanup(redis.stop)
        wait_until(lambda: accepts(port), 10, "Redis listens", [redis])
        return port

    @unittest.skipUnless(daprd.PROGRAMS, "RINGSIDE_DAPRD does not name a folder with the programs of Dapr")
    def test_an_installation_of_dapr_moves_to_ringside(self):
        """The same app with Dapr first, and then with ringside: its actors keep their state and reminders."""
        redis, sidecar, app_port = self.start_redis(), free_port(), free_port()
        app = Process("app", ["env", f"DAPR_HTTP_PORT={sidecar}", *ACTORS, "app", app_port], self.folder / "app.log", False)
        self.addCleanup(app.stop)
        dapr = daprd.Dapr(self.folder / "dapr", redis)
        self.addCleanup(dapr.stop)
        dapr.add(app_port, sidecar, "shop")
        names = [f"c{number}" for number in range(20)]
        wait_until(lambda: accepts(sidecar), 20, "daprd listens", dapr.processes)
        for number, name in enumerate(names):
            path = f"/v1.0/actors/counter/{name}"
            for _ in range(1 + number % 3):
                wait_until(lambda path=path: ask(sidecar, "POST", f"{path}/method/add")[0] == 200, 30, f"{path} answers", dapr.processes)
        for name in names[:10]:
            self.assertEqual(ask(sidecar, "POST", f"/v1.0/actors/counter/{name}/reminders/r", {"dueTime": "1h", "period": "1s"})[0], 204)
        for name in names[10:15]:  # these have begun
            self.assertEqual(ask(sidecar, "POST", f"/v1.0/actors/counter/{name}/reminders/r", {"dueTime": "0s", "period": "1s"})[0], 204)
            path = f"/v1.0/actors/counter/{name}/state/reminded"
            wait_until(lambda path=path: ask(sidecar, "GET", path)[0] == 200, 10, "the reminder comes", dapr.processes)
        dapr.processes[-1].stop()
        store = store_of(self.folder)
        code, _, text = run("state", "import", f"dapr-redis://127.0.0.1:{redis}", f"dapr-scheduler://127.0.0.1:{dapr.etcd}", store,
                            "--dapr-app", "shop", "--write")
        self.assertEqual(code, 0, text)
        self.assertIn("20 actors of shop: 25 values, 15 reminders", text)
        host = self.add("a")
        self.cluster.start()
        for number, name in enumerate(names):
            path = f"/v1.0/actors/counter/{name}"
            wait_until(lambda path=path: ask(host.dapr_port, "GET", f"{path}/state/count")[0] == 200, 10, "the state is here", [host.daemon])
            self.assertEqual(ask(host.dapr_port, "POST", f"{path}/method/add"), (200, b"%d" % (2 + number % 3)))
        for name in names[:10]:
            status, body = ask(host.dapr_port, "GET", f"/v1.0/actors/counter/{name}/reminders/r")
            self.assertEqual((status, json.loads(body)["period"]), (200, "1s"))
            self.assertEqual(ask(host.dapr_port, "GET", f"/v1.0/actors/counter/{name}/state/reminded")[0], 204)
        for name in names[10:15]:
            path = f"/v1.0/actors/counter/{name}/state/reminded"
            before = int(ask(host.dapr_port, "GET", path)[1])
            wait_until(lambda path=path, before=before: int(ask(host.dapr_port, "GET", path)[1]) > before, 10, "the reminder goes on",
                       [host.daemon])

    def test_actors_of_dapr_are_taken_over(self):
        """State from Redis and reminders from the scheduler's etcd, which this test plays; in a dry run first."""
        port = self.start_redis()
        for key, value in {"shop||counter||x||count": "41", "shop||counter||y||count": "7", "other||counter||x||count": "0"}.items():
            subprocess.run(["redis-cli", "-p", str(port), "hset", key, "data", value, "version", "1"], check=True, stdout=subprocess.DEVNULL)
        store = store_of(self.folder)
        command = ["state", "import", f"dapr-redis://127.0.0.1:{port}", f"dapr-scheduler://{serve(self, Scheduler)}", store,
                   "--dapr-app", "shop"]
        code, _, text = run(*command)
        self.assertEqual(code, 0, text)
        self.assertIn("2 actors of shop: 2 values, 1 reminder", text)
        self.assertFalse((self.folder / "state.db").exists())
        code, _, text = run(*command, "--write")
        self.assertEqual(code, 0, text)
        self.assertIn("already has state for this key", run(*command, "--write")[2])
        host = self.add("a")
        self.cluster.start()
        wait_until(lambda: ask(host.dapr_port, "GET", "/v1.0/actors/counter/x/state/reminded")[0] == 200, 15, "the reminder comes",
                   [host.daemon])
        self.assertEqual(ask(host.dapr_port, "POST", "/v1.0/actors/counter/x/method/add"), (200, b"42"))

    @unittest.skipUnless(programs(), "PostgreSQL is not installed")
    def test_state_of_dapr_in_postgresql_is_taken_over(self):
        """Both versions of its component. The first one has bytes as JSON strings in base64."""
        tables = {
            "v1": """CREATE TABLE state (key text PRIMARY KEY, value jsonb NOT NULL, isbinary boolean NOT NULL, insertdate timestamptz
                NOT NULL DEFAULT now(), updatedate timestamptz, expiredate timestamptz);
                INSERT INTO state (key, value, isbinary, expiredate) VALUES ('shop||counter||x||count', '41', false, NULL),
                ('shop||counter||x||note', '"ImhpIg=="', true, now() + interval '1 hour'), ('till||counter||x||count', '0', false, NULL)""",
            "v2": """CREATE TABLE state (key text PRIMARY KEY, value bytea NOT NULL, etag uuid NOT NULL DEFAULT gen_random_uuid(),
                created_at timestamptz NOT NULL DEFAULT now(), updated_at timestamptz, expires_at timestamptz);
                INSERT INTO state (key, value, expires_at) VALUES ('shop||counter||x||count', '41', NULL),
                ('shop||counter||x||note', '"hi"', now() + interval '1 hour'), ('till||counter||x||count', '0', NULL)"""}
        host = self.add("a")
        for version, table in tables.items():
            with self.subTest(version), Postgres(fsync=False) as server:
                subprocess.run([programs() / "psql", "-q", "-v", "ON_ERROR_STOP=1", server.url, "-c", table], check=True)
                code, _, text = run("state", "import", f"dapr-{server.url}", store_of(self.folder), "--dapr-app", "shop", "--write",
                                    "--replace", "--no-reminders")
                self.assertEqual(code, 0, text)
                self.assertIn("1 actor of shop: 2 values", text)
                self.cluster.start()
                path = "/v1.0/actors/counter/x/state"
                wait_until(lambda: ask(host.dapr_port, "GET", f"{path}/count") == (200, b"41"), 15, "the state is there", [host.daemon])
                self.assertEqual(ask(host.dapr_port, "GET", f"{path}/note"), (200, b'"hi"'))
                host.kill()

    def test_run_tells_the_app_where_its_sidecar_is(self):
        script = ("import os; print(*(os.environ[name] for name in ('DAPR_HTTP_PORT', 'DAPR_GRPC_PORT', 'APP_ID')), "
                  "os.environ['APP_PORT'] == os.environ['PORT'])")
        port = free_port()
        self.enterContext(reserve_default_ports())
        environment = {"XDG_RUNTIME_DIR": str(self.folder), "XDG_STATE_HOME": str(self.folder)}
        code, output, _ = run("run", "--app-id", "shop", "--listen-dapr", f"127.0.0.1:{port}", "--state", "--workers", "1", "--",
                              sys.executable, "-c", script, timeout=30, env=environment)
        self.assertEqual((code, output.strip().splitlines()[-1]), (0, f"{port} {port} shop True"))
