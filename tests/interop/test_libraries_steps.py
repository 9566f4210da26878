"""A job with five steps, written with the Python library, while its app and its daemon are killed. RINGSIDE_SEED chooses other points."""
import contextlib
import json
import os
import random
import sqlite3
import sys
import time

import pytest

import mixed  # noqa: F401 (finds `support`)
import peers
from support import ClusterTest, free_port, wait_until

WAIT_SECONDS = 60  # a bound, not an expectation
STEPS = "abcde"


class FiveSteps(ClusterTest):
    def setUp(self):
        super().setUp()
        self.host = self.cluster.add("a", flags=["--state-store", f"file:{self.folder}/state.db", "--workers", "1"])
        self.host.app_port = free_port()
        self.host.app_address = f"127.0.0.1:{self.host.app_port}"
        self.host.app_command = ["env", f"RINGSIDE_ADDR=http://{self.host.api_address}", sys.executable, "-B",
                                 peers.HERE / "libraries" / "five_steps.py", self.folder]
        self.cluster.start()

    def wait(self, condition, what, **options):
        return wait_until(condition, WAIT_SECONDS, what, self.host.processes(), **options)

    def send(self, key):
        return self.host.get(f"/v1/send/{key}/work", method="POST").json()["id"]

    def end(self, key, status):
        (self.folder / f"{key}.end").write_text(str(status))

    def journal(self, key):
        file = self.folder / f"{key}.journal"
        return [json.loads(line) for line in file.read_text().split("\n")[:-1]] if file.exists() else []

    def records(self, key, job):
        answers = {name: self.host.get(f"/v1/steps/{key}/{job}/{name}") for name in STEPS}
        self.assertLessEqual({answer.status for answer in answers.values()}, {200, 404})
        return {name: answer.json() for name, answer in answers.items() if answer.status == 200}

    def results(self, key):
        """Waits for the job's commit. Returns the results of its steps."""
        self.wait(lambda: self.host.answers(f"/v1/state/{key}") == 200, "the job is done")
        (results,) = self.host.get(f"/v1/state/{key}").json()
        return results

    def check_kills(self, kills):
        """Each kill has a job of its own, because ringside would dead-letter a job that keeps crashing its app."""
        seed = int(os.environ.get("RINGSIDE_SEED", 1))
        chance, kept = random.Random(seed), []
        for kill in range(kills):
            key, lines = f"order{kill}", chance.randint(1 if kill else 2, 2 * len(STEPS))  # the first kill always follows a record
            job = self.send(key)
            self.wait(lambda: len(self.journal(key)) >= lines, "the job reaches the point of the kill", pause=0.001)
            time.sleep(chance.uniform(0, 0.008))  # the point within the step
            if kill % 3 == 1:
                self.host.kill()
                self.host.start_daemon()
                self.wait(lambda: self.host.answers(f"/v1/steps/{key}/{job}/none") == 404, "the daemon reads its store")
            else:
                self.host.app.stop()
            before, recorded = self.journal(key), self.records(key, job)
            self.end(key, 200)
            self.host.start_app()
            results = self.results(key)

            journal = self.journal(key)
            story = f"seed {seed}, kill {kill}: recorded {recorded}, killed after line {len(before)} of {journal}"
            self.assertLessEqual({(name, result) for what, name, result in before if what == "returned"}, recorded.items(), story)
            self.assertEqual([name for what, name, _ in journal[len(before):] if what == "ran" and name in recorded], [], story)
            self.assertLessEqual(recorded.items(), results.items(), story)
            idempotency_keys = {(name, given) for what, name, given in journal if what == "ran"}
            self.assertEqual((len(idempotency_keys), len({given for _, given in idempotency_keys})), (len(STEPS), len(STEPS)), story)
            self.assertEqual(self.records(key, job), {}, story)
            kept.append(len(recorded))
        print("steps recorded at each kill:", kept)
        self.assertGreater(kept[0], 0)

    def test_no_recorded_step_runs_again_after_3_kills(self):
        self.check_kills(3)

    @pytest.mark.nightly
    def test_no_recorded_step_runs_again_after_50_kills(self):
        self.check_kills(50)

    def test_records_survive_dead_lettering_and_are_gone_after_completion(self):
        self.end("order", 422)
        job = self.send("order")
        self.wait(lambda: self.host.get("/v1/messages?state=dead").json()["messages"], "the job is dead-lettered")
        recorded = self.records("order", job)
        self.assertEqual(list(recorded), list(STEPS))
        self.end("order", 200)
        self.assertLess(self.host.get(f"/v1/messages/order/{job}/retry", method="POST").status, 300)
        self.assertEqual(self.results("order"), recorded)
        self.assertEqual([name for what, name, _ in self.journal("order") if what == "ran"], list(STEPS))
        self.assertEqual(self.records("order", job), {})
        with contextlib.closing(sqlite3.connect(self.folder / "state.db", timeout=WAIT_SECONDS)) as store:
            self.assertEqual(store.execute("SELECT count(*) FROM ringside_steps").fetchone(), (0,))
