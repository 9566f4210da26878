"""Durations and times in ringside's headers, as the languages of apps print them."""
import datetime
import json
import sys

from stores import store_of
from support import ROOT, ClusterTest, route, run, wait_until

sys.path.insert(0, str(ROOT / "tests" / "support"))
from recorder import Recorder  # noqa: E402

WAIT_SECONDS = 20  # seconds: a bound, not an expectation
HOUR = datetime.timedelta(hours=1, microseconds=7)
FUTURE = ["1h30m0s", "720h0m0s", "3599.999871s", "30d", "1w2d", "1y", "2562047h47m16.854775807s", f"{HOUR.total_seconds()}s",
          str(HOUR), str(30 * HOUR), str(datetime.timedelta.max), "PT15M", "P1DT2H", "P2W"]
PAST = ["-0.25s", "-1e-05s", str(-HOUR), str(datetime.timedelta.min), "-PT5S", "PT-5S", "PT-9999999H"]
TINY = ["1.5\u00b5s", "1e-05s", "PT0.00001S"]


class ComputedTimes(ClusterTest):
    def setUp(self):
        super().setUp()
        self.app = Recorder()
        self.addCleanup(self.app.close)
        # The body of a request is what the response has as headers.
        self.app.reset(lambda message, connection: connection.sendall(b"HTTP/1.1 204 No Content\r\n" + message.body + b"\r\n"))
        self.host = self.cluster.add("a", app_address=f"127.0.0.1:{self.app.port}",
                                     flags=["--state-store", store_of(self.folder)])
        self.cluster.start()

    def store(self, name, values):
        """Stores a value with that header for two keys each: by the app's response, and by PUT. Returns the keys."""
        keys = []
        for value in values:
            answered, put = (f"{way}-{name}-{value.encode().hex()}" for way in ("answered", "put"))
            answer = self.host.get(route(answered), method="POST", body=f"Ringside-State: v\r\n{name}: {value}\r\n".encode())
            self.assertEqual(answer.status, 204, answer.body)
            answer = self.host.get(f"/v1/state/{put}", method="PUT", body=b"v", headers={name: value})
            self.assertEqual(answer.status, 204, answer.body)
            keys += [answered, put]
        return keys

    def test_an_alarm_in_the_past_is_due_at_once_and_one_in_the_future_is_not(self):
        now = datetime.datetime.now(datetime.timezone(datetime.timedelta(hours=-5)))
        self.store("Ringside-Alarm", [*FUTURE, str(now + HOUR), (now + HOUR).isoformat()])
        due = {key.encode() for key in self.store("Ringside-Alarm", [*PAST, *TINY, str(now - HOUR)])}

        def alarms():
            return {message.values(b"Ringside-Key")[0] for message in self.app.taken() if message.target == b"/alarm"}
        wait_until(lambda: due <= alarms(), WAIT_SECONDS, "the alarms have come", [self.host.daemon])
        self.assertEqual(alarms(), due)

    def test_a_ttl_in_the_past_or_below_a_millisecond_does_not_mean_for_ever(self):
        kept = self.store("Ringside-State-TTL", FUTURE)
        for key in self.store("Ringside-State-TTL", PAST + TINY):
            wait_until(lambda key=key: self.host.get(f"/v1/state/{key}").status == 404, WAIT_SECONDS, f"{key} has expired")
        self.assertEqual({self.host.get(f"/v1/state/{key}").status for key in kept}, {200})

    def test_a_timeout_is_read_in_the_same_way(self):
        for value in FUTURE:
            self.assertEqual(self.host.get(route("k"), headers={"Ringside-Timeout": value}).status, 204, value)
        self.app.reset(lambda *_: None)  # no response
        for value in PAST:
            # The millisecond ends either before the app has taken the connection, or after it.
            late = self.host.get("/v1/local/", headers={"Ringside-Timeout": value})
            self.assertIn("the request timed out", late.json()["detail"], value)

    def test_a_delay_of_iso_8601_has_its_length_in_a_header_and_in_an_effect(self):
        for delay, minutes in {"PT15M": 15, "P1DT2H": 26 * 60, "P2W": 14 * 24 * 60, "P0Y0M1D": 24 * 60}.items():
            expected = datetime.datetime.now(datetime.UTC) + datetime.timedelta(minutes=minutes)
            self.host.get(f"/v1/send/{delay}/in", method="POST", headers={"Ringside-Delay": delay})
            effects = json.dumps([{"send": delay, "path": "/in", "delay": delay}])
            self.host.get(route(delay), method="POST", body=f"Ringside-Effects: {effects}\r\n".encode())
            messages = self.host.get(f"/v1/messages?key={delay}").json()["messages"]
            self.assertEqual(len(messages), 2, delay)
            for message in messages:
                self.assertAlmostEqual(datetime.datetime.fromisoformat(message["due"]), expected, delta=datetime.timedelta(minutes=5))

    def test_months_and_years_of_iso_8601_are_refused_with_a_remedy(self):
        for delay in ("P1M", "P1Y", "P1M2DT3H"):
            answer = self.host.get("/v1/send/k/in", method="POST", headers={"Ringside-Delay": delay})
            self.assertEqual(answer.status, 400, delay)
            self.assertRegex(answer.body, rb"month.*days")

    def test_huge_parts_of_iso_8601_do_not_cancel_each_other(self):
        self.assertEqual(run("validate", "--state-ttl=P999999DT-9999999H1M")[0], 2)

    def test_the_configuration_takes_the_same_forms_but_no_negative_one(self):
        self.assertEqual(run("validate", "--state-ttl=30d", "--forward-timeout=1m30s", "--drain-timeout=0:01:30")[0], 0)
        self.assertEqual(run("validate", "--state-ttl=P30D")[0], 0)
        code, out, err = run("validate", "--state-ttl=-1s")
        self.assertEqual(code, 2)
        self.assertIn("'-1s' is negative", out + err)
