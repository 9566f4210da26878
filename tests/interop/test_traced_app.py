"""Two instances of a FastAPI app under `ringside run`. The app's OpenTelemetry SDK and ringside read the same variables."""
import itertools
import pathlib
import re
import signal
import sys
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor

import mixed  # noqa: F401 (finds `support`)
import peers
from processes import Process
from support import BINARY, ROOT, clean_environment, fetch, reserve_default_ports, route, wait_until

sys.path.insert(0, str(ROOT / "tests" / "support"))
from otlp import Receiver  # noqa: E402

WAIT_SECONDS = 60  # seconds: a bound, not an expectation


class TracedApp(unittest.TestCase):
    def setUp(self):
        packages = peers.need("frameworks/fastapi")
        self.enterContext(reserve_default_ports())
        self.receiver = self.enterContext(Receiver()).start()
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="ringside-test-")))
        environment = {**clean_environment(), "XDG_RUNTIME_DIR": str(folder), "XDG_STATE_HOME": str(folder),
                       "PYTHONPATH": str(packages), "PYTHONDONTWRITEBYTECODE": "1",
                       "OTEL_EXPORTER_OTLP_ENDPOINT": self.receiver.url, "OTEL_SERVICE_NAME": "shop",
                       "OTEL_METRICS_EXPORTER": "none", "OTEL_LOGS_EXPORTER": "none", "OTEL_BSP_SCHEDULE_DELAY": "100"}
        command = [BINARY, "run", "--app-id", "traced", "--state", "--workers", "1", "--",
                   "sh", "-c", 'exec "$0" -m uvicorn traced_fastapi:app --port "$PORT"', sys.executable]
        self.instances = []
        for number in range(2):
            instance = Process(f"run {number}", command, folder / f"run-{number}.log", env=environment, cwd=ROOT / "tests" / "apps")
            self.instances.append(instance)
            self.addCleanup(instance.wait, WAIT_SECONDS)
            self.addCleanup(instance.kill, signal.SIGTERM)
            instance.port = int(self.wait(lambda: re.search(r"API http://127.0.0.1:(\d+)", instance.log()), "the address of the API")[1])
        self.wait(lambda: all(self.has_whole_ring(each) for each in self.instances), "both instances are on the ring")

    def wait(self, condition, what):
        return wait_until(condition, WAIT_SECONDS, what, self.instances, pause=0.05)

    def has_whole_ring(self, instance):
        try:
            return fetch(instance.port, "/v1/readyz").status == 204 and len(fetch(instance.port, "/v1/ring").json()["members"]) == 2
        except OSError:
            return False

    def whole_trace(self, request_id):
        """The spans at the entry and at the owner, and those of the app for its request and for its work."""
        def find():
            requests = [span for span in self.receiver.spans if span.attributes.get("ringside.request_id") == request_id]
            of_app = [span for span in self.receiver.of_trace(requests[0].trace) if span.scope != "ringside"] if requests else []
            found = [*sorted(requests, key=lambda span: bool(span.parent)), *(span for span in of_app if span.kind == "SERVER"),
                     *(span for span in of_app if span.name == "work")]
            return len(found) == 4 and found

        return self.wait(find, f"the spans of the request {request_id}")

    def test_a_request_through_two_members_and_the_app_is_one_trace_whose_parts_add_up(self):
        entry, owner = (instance.port for instance in self.instances)
        entry_name, owner_name = (fetch(port, "/v1/self").json()["name"] for port in (entry, owner))
        key = next(key for key in map(str, itertools.count()) if fetch(entry, f"/v1/lookup/{key}").json()["owner"]["name"] == owner_name)

        def post(request_id, path):
            return fetch(entry, route(key, path), "POST", {"X-Request-Id": request_id}, timeout=WAIT_SECONDS).body

        pool = self.enterContext(ThreadPoolExecutor())
        try:
            first = pool.submit(post, "first", "/count?hold=true")
            self.wait(lambda: fetch(owner, "/v1/local/holding").json(), "the first request is at the app")
            second = pool.submit(post, "second", "/count")
            self.wait(lambda: b"\nringside_turn_waiting 1\n" in fetch(owner, "/metrics").body, "the second request waits for its turn")
        finally:
            fetch(owner, "/v1/local/release", "POST")
        self.assertEqual((first.result(), second.result()), (b"1", b"2"))

        *_, first_work = self.whole_trace("first")
        at_entry, at_owner, at_app, work = self.whole_trace("second")
        self.assertEqual(self.receiver.flaws(), [])
        self.assertEqual([(span.name, span.member) for span in (at_entry, at_owner)], [("POST", entry_name), ("POST", owner_name)])
        self.assertEqual([step.name for step in self.receiver.children(at_entry)], ["forward"])
        self.assertEqual([step.name for step in self.receiver.children(at_owner)], ["wait for turn", "app", "commit", "response"])
        [forward], [turn, app, commit, response] = self.receiver.children(at_entry), self.receiver.children(at_owner)

        trace = self.receiver.of_trace(at_entry.trace)
        self.assertEqual([at_owner.parent, at_app.parent], [forward.id, app.id])
        self.assertEqual([span for span in trace if span.parent not in {each.id for each in trace}], [at_entry])
        self.assertEqual({span.resource["service.name"] for span in trace}, {"shop"})
        self.assertNotEqual(first_work.trace, at_entry.trace)

        # Each of these moments causes the next, in another process or in the same. So no load of the machine changes their order.
        moments = [at_entry.start, forward.start, at_owner.start, turn.start, first_work.end, turn.end, app.start, at_app.start,
                   work.start, work.end, app.end, commit.start, commit.end, forward.end, at_entry.end]
        self.assertEqual(moments, sorted(moments))
        # Only the choice of the route, before the first step, has no span.
        self.assertEqual(forward.duration, at_entry.end - forward.start)
        self.assertEqual(turn.duration + app.duration + commit.duration + response.duration, at_owner.end - turn.start)
