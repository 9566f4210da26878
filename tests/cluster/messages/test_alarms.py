"""Alarms of keys: when the app gets them, and that they outlive hosts.

RINGSIDE_ALARMS: alarms that are due within one second while a host is killed (1000).
"""
import collections
import http.server
import json
import os
import sqlite3
import threading
import time

import pytest

from stores import sql, store_of, write_alarms
from support import ClusterTest, metric, route, run, serve, wait_until

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
WAIT_SECONDS = 20  # seconds: a bound, not an expectation
MANY = int(os.environ.get("RINGSIDE_ALARMS", 1000))


class Recorder:
    """An app in this process that notes the alarms it gets. It counts them in the state, and answers an ordinary POST with the
    headers that are its body, as JSON."""

    def __init__(self, test):
        self.alarms = collections.defaultdict(list)
        self.running, self.most = 0, 0  # alarms at the same time
        self.answers_alarms = threading.Event()
        self.answers_alarms.set()
        recorder, lock = self, threading.Lock()

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            wbufsize = 65536  # one write for each response
            disable_nagle_algorithm = True

            def do_POST(self):
                with lock:
                    recorder.running += 1
                    recorder.most = max(recorder.most, recorder.running)
                try:
                    self.answer()
                finally:
                    with lock:
                        recorder.running -= 1

            def answer(self):
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                headers = json.loads(body) if body else {}
                if self.path == "/alarm":
                    recorder.alarms[self.headers["Ringside-Key"]].append((time.time(), self.headers["Ringside-Alarm"]))
                    recorder.answers_alarms.wait(WAIT_SECONDS)
                    headers = {"Ringside-State": int(self.headers.get("Ringside-State", 0)) + 1}
                self.send_response(204)
                for name, value in headers.items():
                    self.send_header(name, str(value))
                self.end_headers()

            def log_message(self, *_):
                pass

        self.address = serve(test, Handler)


class Alarms(ClusterTest):
    def start(self, store=None):
        self.app = Recorder(self)
        self.cluster.add("a", app_address=self.app.address, flags=["--state-store", store or store_of(self.folder)])
        self.cluster.start()
        self.cluster.wait_agreed()
        return self.cluster.hosts[0]

    def post(self, host, key, **headers):
        body = json.dumps({name.replace("_", "-"): value for name, value in headers.items()}).encode()
        self.assertEqual(host.get(route(key), method="POST", body=body, timeout=WAIT_SECONDS).status, 204)

    def wait_state(self, host, key, value):
        wait_until(lambda: host.get(f"/v1/state/{key}").body == value, WAIT_SECONDS, f"the state of {key} is {value}", [host.daemon])

    def test_the_app_gets_a_request_with_the_state_when_the_alarm_is_due(self):
        host = self.start()
        self.app.answers_alarms.clear()  # an alarm is listed until its turn is committed
        began = time.time()
        self.post(host, "k", Ringside_State="5", Ringside_Alarm="300ms")
        [listed] = host.get("/v1/alarms").json()["alarms"]
        self.assertEqual(host.get("/v1/alarms?after=2020-01-02T03:04:05Z").json()["alarms"], [listed])
        self.assertEqual(listed["key"], "k")
        self.assertEqual(run("alarms", "--addr", host.api_address)[1].split()[2:], [listed["due"], "k"])
        self.app.answers_alarms.set()
        self.wait_state(host, "k", b"6")
        [(came, due)] = self.app.alarms["k"]
        self.assertEqual(due, listed["due"])
        self.assertGreaterEqual(came, began + 0.3)
        self.assertEqual(host.get("/v1/alarms").json(), {"alarms": []})

    def test_a_node_begins_no_alarm_before_it_has_joined(self):
        self.app = Recorder(self)
        flags = ["--state-store", store_of(self.folder), "--join-min-members", "2"]
        a, b = (self.cluster.add(name, app_address=self.app.address, flags=flags) for name in "ab")
        a.seeds, b.seeds = [], [f"127.0.0.1:{a.peer_port}"]
        a.start_daemon()
        wait_until(lambda: a.answers("/v1/alarms") == 200, WAIT_SECONDS, "a has opened the store", [a.daemon])
        wait_until(lambda: a.get("/v1/app").json()["state"] == "up", WAIT_SECONDS, "the app is up", [a.daemon])
        write_alarms(self.folder, ["k"], 0)
        time.sleep(2.5)  # two polls of the store, in which nothing may happen
        self.assertEqual((metric(a, "ringside_owner_waiting"), self.app.alarms), (0, {}))
        b.start_daemon()
        self.wait_state(a, "k", b"1")

    def test_an_alarm_can_be_cancelled_moved_and_set_by_put(self):
        host = self.start()
        for key in ("cancelled", "moved", "deleted"):
            self.post(host, key, Ringside_State="0", Ringside_Alarm="1h")
        self.post(host, "cancelled", Ringside_Alarm="off")
        self.post(host, "moved", Ringside_Alarm="2026-01-01T00:00:00Z")
        self.assertEqual(host.get("/v1/state/deleted", method="DELETE").status, 204)
        self.assertEqual(host.get("/v1/state/put", method="PUT", body=b"7", headers={"Ringside-Alarm": "10ms"}).status, 204)
        self.wait_state(host, "moved", b"1")
        self.wait_state(host, "put", b"8")
        self.assertEqual(host.get("/v1/alarms").json(), {"alarms": []})
        self.assertEqual(sorted(self.app.alarms), ["moved", "put"])
        wrong = host.get("/v1/state/put", method="PUT", body=b"7", headers={"Ringside-Alarm": "soon"})
        self.assertEqual((wrong.status, "such as 30s" in wrong.json()["detail"]), (400, True))

    def test_a_copy_of_a_store_has_the_alarms_of_keys_without_a_value(self):
        host = self.start()
        self.post(host, "k", Ringside_Alarm="1h")
        host.kill()
        for _ in range(2):
            self.assertEqual(run("state", "copy", "--replace", store_of(self.folder), f"file:{self.folder}/copy.db")[0], 0)
        copy = sqlite3.connect(self.folder / "copy.db")
        self.addCleanup(copy.close)
        self.assertEqual(copy.execute("SELECT count(*) FROM ringside_state WHERE alarm > 0").fetchall(), [(1,)])

    def test_a_store_is_not_copied_onto_itself_under_another_name(self):
        self.post(self.start(store=f"file:{self.folder}/state.db"), "k")
        code, _, errors = run("state", "copy", "--replace", f"file:{self.folder}/state.db", f"file:{self.folder}/./state.db")
        self.assertEqual(code, 2)
        self.assertIn("the same store", errors)


class Burst(ClusterTest):
    def test_alarms_that_are_due_together_change_each_state_once_though_a_host_is_killed(self):
        apps = [Recorder(self) for _ in "abc"]
        for name, app in zip("abc", apps):
            self.cluster.add(name, app_address=app.address, flags=["--state-store", store_of(self.folder)])
        self.cluster.start()
        self.cluster.wait_agreed()
        write_alarms(self.folder, [f"key-{number}" for number in range(MANY)], after=1)
        left = self.cluster.hosts[0]
        wait_until(lambda: sum(len(app.alarms) for app in apps) > MANY // 2, WAIT_SECONDS + MANY / 500, "half of them", [left.daemon])
        self.cluster.hosts[2].kill()
        wait_until(lambda: not left.get("/v1/alarms?limit=1").json()["alarms"], WAIT_SECONDS + MANY / 500, "no alarm is left", [left.daemon])
        self.assertEqual(sql(self.folder, "SELECT value, count(*) FROM ringside_state GROUP BY value"), f"1|{MANY}")
        self.assertLessEqual(max(app.most for app in apps), 64)
