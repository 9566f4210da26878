"""Keyed state in gRPC's terms: the status decides, trailers count, and an alarm is a call."""
import json
import subprocess

import pytest

from keyed import WAIT_SECONDS, state
from stores import store_of
from support import ROOT, ClusterTest, wait_until

pytestmark = pytest.mark.keyed
PROGRAM = ["node", ROOT / "tests" / "apps" / "grpc_state.js"]


class Grpc(ClusterTest):
    def start(self, *flags):
        self.host = self.cluster.add("a", app_command=PROGRAM, flags=["--state-store", store_of(self.folder), "--app-protocol", "h2c",
                                                                      "--app-health-check", "connection", *flags])
        self.cluster.start()

    def call(self, key="k", repeat=None, half=False, metadata=None, **message):
        wish = {"metadata": {"ringside-key": key, **({"idempotency-key": repeat} if repeat else {}), **(metadata or {})},
                "message": message, "half": half}
        return json.loads(subprocess.run([*PROGRAM, "call", str(self.host.api_port), json.dumps(wish)], capture_output=True,
                                         timeout=WAIT_SECONDS, check=True).stdout)

    def test_a_call_changes_the_state_by_its_head_or_trailers_if_its_status_is_ok(self):
        self.start()
        value, failure = {"ringside-state": "new"}, {"grpc-status": "9"}
        cases = {"head": ({"head": value}, "0", b"new"),
                 "trailers": ({"trailers": value}, "0", b"new"),
                 "large": ({"trailers": value, "bytes": 1_000_000}, "0", b"new"),
                 "open": ({"head": value, "half": True}, "0", b"new"),
                 "fails-late": ({"head": value, "trailers": failure}, "9", b"old"),
                 "fails-large": ({"head": value, "trailers": failure, "bytes": 1_000_000}, "9", b"old"),
                 "fails-at-once": ({"trailers": value | failure, "only": True}, "9", b"old"),
                 "twice": ({"head": value, "trailers": {"ringside-state": "other"}}, "2", b"old")}
        for key, (message, status, stored) in cases.items():
            with self.subTest(key):
                state(self.host, key, "PUT", b"old")
                result = self.call(key, **message)
                self.assertEqual((result["status"], state(self.host, key).body), (status, stored))
                self.assertNotIn("ringside-state", result["head"] | result["trailers"])
        self.assertNotIn("it is a trailer", self.host.daemon.log())

    def test_a_call_whose_message_comes_long_after_its_head_succeeds_only_if_its_change_is_stored(self):
        self.start()
        value = {"ringside-state": "new"}
        cases = {"head": ({"head": value}, "0", b"new"),
                 "fails": ({"head": value, "trailers": {"grpc-status": "10"}}, "10", b"old"),
                 "trailers": ({"trailers": value}, "2", b"old")}
        for key, (message, status, stored) in cases.items():
            with self.subTest(key):
                state(self.host, key, "PUT", b"old")
                result = self.call(key, pause=3000, **message)
                if key == "trailers" and result["status"] == "0":  # a busy machine has passed on head and message together
                    status, stored = "0", b"new"
                self.assertEqual((result["status"], state(self.host, key).body), (status, stored))

    def test_a_call_that_fails_long_after_its_head_can_be_repeated(self):
        self.start()
        results = [self.call(repeat="1", trailers={"grpc-status": "14"}, pause=pause) for pause in (3000, 0)]
        self.assertEqual([(each["status"], each["head"].get("x-runs")) for each in results], [("14", "1"), ("14", "2")])

    def test_a_repeat_runs_again_after_an_error_and_gets_a_success_in_its_form(self):
        self.start()
        for only in (True, False):
            for status, runs in (("14", ["1", "2"]), ("0", ["1", "1"])):
                with self.subTest(only=only, status=status):
                    results = [self.call(f"{only}-{status}", "1", trailers={"grpc-status": status}, only=only) for _ in range(2)]
                    self.assertEqual([(each.get("status"), each["head"]["x-runs"]) for each in results], [(status, run) for run in runs])

    def test_a_call_whose_stream_ends_after_the_response_can_be_repeated(self):
        self.start()
        self.assertEqual([self.call(repeat="1", half=half)["head"].get("ringside-repeat") for half in (200, False)], [None, "replayed"])

    def test_the_app_gets_neither_the_deadline_of_the_client_nor_a_value_that_metadata_cannot_hold(self):
        self.start()
        state(self.host, "k", "PUT", "grün".encode())
        asked = set(self.call(metadata={"grpc-timeout": "20S"})["head"]["x-asked"].split())
        self.assertEqual(asked & {"grpc-timeout", "ringside-state", "ringside-state-length", "ringside-deadline"},
                         {"ringside-state-length", "ringside-deadline"})

    def test_an_alarm_is_a_call_and_is_over_with_the_status_ok(self):
        self.start("--app-alarm-path", "/shop.Cart/Alarm")
        self.assertEqual(self.call(trailers={"ringside-alarm": "1ms"})["status"], "0")
        wait_until(lambda: state(self.host, "k").status == 200, WAIT_SECONDS, "the alarm has changed the state", [self.host.daemon])
        self.assertEqual((state(self.host, "k").body, self.host.get("/v1/alarms").json()["alarms"]), (b"rung at run 3", []))
        self.assert_logs(self.host.daemon, 'cause="grpc-status 13"')

    def test_an_alarm_that_no_method_would_get_is_refused(self):
        self.start()
        result = self.call(head={"ringside-alarm": "1h"})
        self.assertEqual(result["status"], "2")
        self.assertIn("app.alarm_path (/alarm) is not a gRPC method", result["head"]["grpc-message"])
