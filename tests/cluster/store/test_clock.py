"""Members whose clocks are wrong. Lifetimes, alarms and stored responses follow the clock of the database."""
import contextlib
import json
import sqlite3
import time

import pytest

from faketime import needs_faketime, preload_faketime
from keyed import WAIT_SECONDS, state
from ownership.move_case import MoveTest
from store_case import ServerTest, keys_of, logged
from support import metric, route
from messages.test_alarms import Recorder

pytestmark = pytest.mark.keyed
OFFSETS = {"ahead": 600, "behind": -600}  # seconds
LIFETIME = 300  # seconds: less than the offsets, and more than the test takes


@needs_faketime
class StepOfTheClock(MoveTest):
    """The clock of a store in a file is that of its host."""
    has_store = False  # the test names its own

    def app_options(self, address):
        environment = {**preload_faketime(self.folder), "FAKETIME_TIMESTAMP_FILE": str(self.folder / "offset"), "FAKETIME_NO_CACHE": "1"}
        return {"app_address": address, "environment": environment}, ["--state-store", f"file:{self.folder}/state.db"]

    def set_offset(self, seconds):
        (self.folder / "next").write_text(f"{seconds:+}", encoding="ascii")
        (self.folder / "next").replace(self.folder / "offset")

    def lease(self, column):
        with contextlib.closing(sqlite3.connect(self.folder / "state.db")) as store:
            return store.execute(f"SELECT {column} FROM ringside_members WHERE name = 'a'").fetchone()[0]

    def test_a_turn_from_before_a_move_still_keeps_a_doubt_from_ending(self):
        self.set_offset(0)
        a, b = self.start()
        self.begin(a, "first")
        self.set_offset(-600)
        self.drain(b)
        beat = self.lease("beat")
        self.wait(lambda: self.lease("beat") > beat + 4, "a has renewed its lease for some seconds")
        self.assertFalse(self.lease("settled"))
        self.gates["first"].set()
        self.wait(lambda: self.lease("settled"), "a has no earlier turn")


@needs_faketime
class Clocks(ServerTest):
    def post(self, host, key, after):
        """Stores a value, an alarm and a response. Returns Ringside-Repeat."""
        fields = {"Ringside-State": "1", "Ringside-State-TTL": f"{LIFETIME}s", "Ringside-Alarm": f"{after}s"}
        answer = host.get(route(key), method="POST", body=json.dumps(fields).encode(), headers={"Idempotency-Key": "1"}, timeout=WAIT_SECONDS)
        self.assertEqual(answer.status, 204)
        return answer["Ringside-Repeat"]

    def test_clocks_ten_minutes_ahead_and_behind_are_reported_and_change_no_time(self):
        app, preload = Recorder(self), preload_faketime(self.folder)

        def add(name, **environment):
            return self.add(name, None, "--state-idempotency-ttl", f"{LIFETIME}s", app_address=app.address, environment=environment)

        right = add("right")
        self.start()
        began = time.time()
        taken_over = [f"old{number}" for number in range(40)]
        for key in taken_over:
            self.post(right, key, LIFETIME)
        wrong = [add(name, **preload, FAKETIME=f"{offset:+}") for name, offset in OFFSETS.items()]
        self.start(wrong)
        self.assertLessEqual(set(OFFSETS), {right.owner(key) for key in taken_over})

        due, short_lived = {}, {}
        for host in wrong:
            later, soon, short_lived[host] = keys_of(host, 3)
            self.post(host, later, LIFETIME)
            due[soon] = time.time() + 2
            self.post(host, soon, 2)
            self.assertEqual(state(host, short_lived[host], "PUT", b"1", Ringside_State_TTL="1s").status, 204)
        self.wait(lambda: set(due) <= set(app.alarms), "the alarms that are due come")
        for key, at in due.items():
            self.assertGreater(app.alarms[key][0][0], at - 1)  # a member ignores a difference of up to a second
        for key in taken_over:
            self.assertEqual((state(right, key).body, self.post(right, key, LIFETIME)), (b"1", "replayed"))
        self.assertEqual(set(app.alarms), set(due))
        self.wait(lambda: all(state(host, key).status == 404 for host, key in short_lived.items()), "the lifetimes of a second end")

        stored = self.select("""SELECT alarm FROM ringside_state WHERE alarm > 0 UNION ALL SELECT expires FROM ringside_answers
                                UNION ALL SELECT expires FROM ringside_state WHERE alarm > 0""").split()
        self.assertGreater(min(map(int, stored)) / 1000, began + LIFETIME - 1)
        self.assertLess(max(map(int, stored)) / 1000, time.time() + LIFETIME + 1)
        for host in wrong:
            self.wait_logged(host, "warn", "clock_differs")
            self.assertAlmostEqual(metric(host, "ringside_state_clock_offset_seconds"), -OFFSETS[host.name], delta=2)
        self.assertEqual((logged(right, "clock_differs"), metric(right, "ringside_state_clock_offset_seconds")), ([], 0))
