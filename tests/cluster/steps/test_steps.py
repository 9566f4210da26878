"""The steps of jobs, on the file, on PostgreSQL and on Citus (RINGSIDE_TEST_STORE=citus): their records, and when those go away."""
import contextlib
import http.client
import unittest
from urllib.parse import quote

import pytest

from keyed import WAIT_SECONDS
from senders import CRASH, PATIENT, Hold, OwnMembers, SharedMembers, SharedMembersOnServer, call, cancel, outcome, retry
from store_case import needs_postgres
from stores import ON_CITUS, drop_tables, new_server, store_of
from support import metric

pytestmark = pytest.mark.keyed
not_on_citus = unittest.skipIf(ON_CITUS, "Citus is the store of this run")
MIB = 2**20
JOB_STEPS = 10_000
MISSING = (404, "not_found")


def path_of(job, name):
    return f"/v1/steps/{quote(job.key, safe='')}/{job.id}/{quote(name, safe='')}"


def step(job, name, method="GET", body=None, **headers):
    """A call from the handler of `job`, which is a senders.Request."""
    return call(job.host, method, path_of(job, name), body, **headers, **job.chain)


class Jobs:
    def record(self, job, name, result=b"1"):
        answer = step(job, name, "PUT", result)
        self.assertEqual(answer.status, 204, answer.body)

    def recorded(self, key):
        """The number of steps that the store has for the key."""
        return int(self.sql(f"SELECT count(*) FROM ringside_steps WHERE key = '{key}'"))

    def hold_job(self, key, sender=None, status=200, **headers):
        """Sends the key a job, which records the step `first` and stays at the app. Returns its Hold and the message's id."""
        hold = self.apps.handlers[key] = Hold(self, before=lambda job: self.record(job, "first"), after=lambda _: status)
        [message] = self.send_from(sender or key, key, b"job", **headers)
        hold.arrived()
        return hold, message

    def dead_letter(self, key, sender=None):
        """Returns the id of a dead letter that has one step."""
        hold, message = self.hold_job(key, sender, 400)
        hold.release()
        self.wait(lambda: (message, "dead") in [(each["id"], each["state"]) for each in self.listed(sender or key)], "the job is dead-lettered")
        return message


class Records(Jobs):
    def test_a_result_is_stored_at_once_with_its_bytes_and_its_type(self):
        steps = sum(metric(host, "ringside_steps_total") for host in (self.a, self.b))
        job, name, data = self.hold_job(key := self.key())[0].arrived(), "pay/ü ?%", bytes(range(256))
        self.assertEqual(outcome(step(job, name)), MISSING)
        for _ in range(2):  # a retry
            self.assertEqual((step(job, name, "PUT", data, Content_Type="image/png").status, self.recorded(key)), (204, 2))
        self.record(job, "empty", b"")
        for answer in step(job, name), *(call(host, "GET", path_of(job, name)) for host in (self.a, self.b)):
            self.assertEqual((answer.status, answer.body, answer["Content-Type"]), (200, data, "image/png"))
        self.assertEqual((step(job, "empty").status, step(job, "empty").body), (200, b""))
        self.assertEqual(sum(metric(host, "ringside_steps_total") for host in (self.a, self.b)), steps + 4)

    def test_the_steps_of_a_job_are_listed_in_the_order_in_which_they_were_recorded(self):
        hold, message = self.hold_job(key := self.key())
        self.record(hold.arrived(), "then", b"four")
        listed = call(self.b, "GET", f"/v1/steps/{key}/{message}").json()["steps"]
        self.assertEqual([(each["name"], each["bytes"]) for each in listed], [("first", 1), ("then", 4)])
        self.assertEqual(outcome(call(self.a, "PUT", f"/v1/steps/{key}/{message}", b"1")), (400, "bad_request"))
        hold.release()
        self.wait(lambda: call(self.a, "GET", f"/v1/steps/{key}/{message}").json() == {"steps": []}, "the job has succeeded")

    def test_a_step_does_not_commit_the_rest_of_its_turn_or_conflict_with_it(self):
        hold, _ = self.hold_job(key := self.key())
        self.assertEqual(hold.arrived().state("PUT", b"new").status, 202)
        self.record(hold.arrived(), "second")
        self.assertEqual((self.value(key), hold.arrived().state().body), (None, b"new"))
        hold.release()
        self.wait_states(key)
        self.assertEqual((self.value(key), len(hold.requests)), (b"new", 1))

    def test_later_attempts_get_the_results_of_attempts_that_have_failed_or_crashed(self):
        seen = []

        def handler(job):
            seen.append([answer.body for answer in (step(job, name) for name in "012") if answer.status == 200])
            self.record(job, str(len(seen) - 1), b"%d" % len(seen))
            return [500, CRASH, (200, {"Ringside-State": "done"})][len(seen) - 1]

        self.send_from(key := self.key(handler=handler), key, b"job", Ringside_Name="job")
        for failures in 1, 2:
            self.wait(lambda: len(seen) > failures or any(each >= failures for each in self.listed(key, "failures") if each), "an attempt has failed")
            retry(self.a, key, "job")  # skips the backoff
        self.wait_value(key, b"done")
        self.assertEqual((seen, self.recorded(key)), ([[], [b"1"], [b"1", b"2"]], 0))

    def test_the_commit_that_completes_a_job_deletes_its_steps_and_no_others(self):
        for sender in None, self.key(self.a), self.key(self.b):
            with self.subTest(sender=sender):
                dead = self.dead_letter(key := self.key(self.a), self.key())
                hold, _ = self.hold_job(key, sender, (200, {"Ringside-State": "done"}))
                self.assertEqual(self.recorded(key), 2)
                hold.release()
                self.wait_value(key, b"done")
                self.assertEqual(self.sql(f"SELECT job FROM ringside_steps WHERE key = '{key}'"), dead)

    def test_a_job_that_changes_nothing_still_deletes_its_steps(self):
        for sender in None, self.key():
            self.hold_job(key := self.key(), sender)[0].release()
            self.wait_states(sender or key)
            self.assertEqual(self.recorded(key), 0)

    def test_a_retried_dead_letter_has_its_steps_and_another_job_has_none(self):
        for sender in None, self.key():
            message, seen = self.dead_letter(key := self.key(), sender), []
            self.apps.handlers[key] = lambda job: seen.append(step(job, "first").status)
            self.send_from(sender or key, key, b"another")
            self.wait_states(sender or key, "dead")
            self.assertEqual(retry(self.a, sender or key, message).status, 204)
            self.wait_states(sender or key)
            self.assertEqual((seen, self.recorded(key)), ([404, 200], 0))

    def test_each_run_of_a_schedule_starts_without_steps(self):
        seen = []

        def handler(job):
            seen.append((step(job, "first").status, step(job, "first", "PUT", b"1").status))  # the cancellation may abort a later run

        self.send_from(key := self.key(handler=handler), key, b"job", Ringside_Every="1s", Ringside_Delay="1ms", Ringside_Name="tick")
        self.wait(lambda: len(seen) >= 2, "the schedule has run twice")
        self.assertEqual((cancel(self.a, key, "tick").status, seen[:2]), (204, [(404, 204)] * 2))

    def test_an_erasure_deletes_the_steps_of_its_key_only(self):
        erased, kept = self.key(), self.key()
        for key, sender in (erased, None), (erased, self.key()), (kept, erased):
            self.dead_letter(key, sender)
        self.assertEqual(call(self.a, "POST", f"/v1/state/{erased}?erase=true").status, 200)  # it reports the deleted messages
        self.assertEqual([self.recorded(erased), self.recorded(kept)], [0, 1])

    def test_the_largest_name_and_result_are_stored_and_bad_calls_say_what_is_wrong(self):
        job = self.hold_job(key := self.key())[0].arrived()
        for answer, expected, word in (
                (step(job, "n" * 257, "PUT", b"1"), (400, "bad_request"), b"256"), (step(job, "", "PUT", b"1"), (400, "bad_request"), b"256"),
                (step(job, "n", "PUT", b"x" * (MIB + 1)), (413, "body_too_large"), b"1MiB"),
                (step(job, "n", "PUT", b"1", Content_Type="t" * 257), (400, "bad_request"), b"Content-Type"),
                (step(job, "first", "DELETE"), (405, "method_not_allowed"), b"GET and PUT"),
                (call(self.a, "PUT", f"/v1/steps/{key}/None/n", b"1"), (400, "bad_request"), b"Ringside-Message-Id")):
            self.assertEqual((outcome(answer), word in answer.body), (expected, True), answer.body)
        self.assertEqual(self.recorded(key), 1)
        self.record(job, "n" * 256, b"x" * MIB)
        self.assertTrue(step(job, "n" * 256).body == b"x" * MIB)

    def test_a_handler_cannot_record_steps_for_another_key_or_after_its_turn(self):
        hold, _ = self.hold_job(key := self.key(self.a))
        job, other = hold.arrived(), self.key(self.a)
        self.assertEqual(outcome(call(self.a, "PUT", f"/v1/steps/{other}/{job.id}/n", b"1", **job.chain)), (409, "conflict"))
        hold.release()
        self.wait_states(key)
        self.assertEqual((outcome(step(job, "late", "PUT", b"1")), self.recorded(key), self.recorded(other)), ((409, "turn_aborted"), 0, 0))

    def test_the_results_of_a_job_are_limited_to_32_mib(self):
        job = self.hold_job(key := self.key())[0].arrived()
        for number in range(31):
            self.record(job, str(number), b"x" * MIB)
        refused = step(job, "more", "PUT", b"x" * MIB)  # `first` has one byte
        self.assertEqual((outcome(refused), b"32MiB" in refused.body, self.recorded(key)), ((409, "conflict"), True, 32), refused.body)

    @pytest.mark.nightly
    def test_a_job_can_record_10000_steps(self):
        hold, _ = self.hold_job(key := self.key())
        job = hold.arrived()
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", job.host.api_port, timeout=WAIT_SECONDS)) as client:
            for number in range(1, JOB_STEPS):
                client.request("PUT", path_of(job, str(number)), None, job.chain)
                response = client.getresponse()
                self.assertEqual((response.status, response.read()), (204, b""))
        refused = step(job, "more", "PUT", b"1")
        self.assertEqual((outcome(refused), b"10000" in refused.body, self.recorded(key)), ((409, "conflict"), True, JOB_STEPS))
        hold.release()
        self.wait_states(key)
        self.assertEqual(self.recorded(key), 0)


class Restarts(Jobs):
    def begin(self):
        self.start("a", *PATIENT, store=self.store)

    def crash(self):
        """A member sweeps the store when it starts."""
        self.a.kill()
        self.restart(self.a)

    def test_a_job_has_its_steps_after_a_crash_and_deletes_them_when_it_completes(self):
        self.begin()
        keys = {self.key(): sender for sender in (None, self.key())}
        for key, sender in keys.items():
            self.hold_job(key, sender)
            self.apps.handlers[key] = lambda job: (200, {"Ringside-State": step(job, "first").body.decode()[:1]})
        self.crash()
        for key in keys:
            self.wait_value(key, b"1")
            self.assertEqual(self.recorded(key), 0)

    def test_the_sweep_deletes_the_steps_of_cancelled_jobs_and_deleted_dead_letters_only(self):
        self.begin()
        gone, kept = [], []
        for is_own in True, False:
            for group in gone, kept:
                dead, failing, scheduled = keys = [self.key() for _ in range(3)]
                senders = keys if is_own else [self.key() for _ in keys]
                messages = [self.dead_letter(dead, senders[0])]
                for key, sender, status, options in (failing, senders[1], 503, {}), (scheduled, senders[2], 400, {"Ringside_Every": "1h"}):
                    hold, _ = self.hold_job(key, sender, status, Ringside_Name="job", Ringside_Delay="1ms", **options)
                    self.apps.handlers[key] = lambda _, status=status: status  # so that a retry doesn't record the step again
                    hold.release()
                    self.wait(lambda: any(self.listed(sender, "failures")), "the job has failed")
                    messages.append("job")
                if group is gone:
                    self.assertEqual([cancel(self.a, *each).status for each in zip(senders, messages)], [204] * 3)
                    for message in self.listed(senders[2], "id"):  # the dead run outlives its schedule
                        cancel(self.a, senders[2], message)
                group += keys
        self.crash()
        self.wait(lambda: not any(map(self.recorded, gone)), "the steps of the jobs that no longer exist are gone")
        self.assertEqual([self.recorded(key) for key in kept], [1] * 6)

    def test_a_key_with_more_dead_letters_than_it_counts_deletes_the_steps_of_each_job_that_completes(self):
        """A key counts the steps of 100 jobs in memory, and a sweep reads 100 steps at a time."""
        self.begin()
        key, sender = self.key(handler=lambda job: self.record(job, "first") or 400), self.key()
        first, second, *_, last = self.send_from(sender, key, *[b"job"] * 120)
        self.wait(lambda: self.recorded(key) == 120 and self.sql("SELECT count(*) FROM ringside_messages WHERE due > 0") == "0", "all are dead")
        self.apps.handlers[key] = lambda _: 200
        retry(self.a, sender, first)
        self.wait(lambda: self.recorded(key) == 119, "the first job's step is gone")
        cancel(self.a, sender, last)
        self.crash()
        self.wait(lambda: self.recorded(key) == 118, "the sweep has reached the last job's step")
        retry(self.a, sender, second)
        self.wait(lambda: self.recorded(key) == 117, "the second job's step is gone")


@not_on_citus
@pytest.mark.sanitized
class File(Records, SharedMembers):
    pass


class Server(Records, SharedMembersOnServer):
    pass


@not_on_citus
class RestartsWithFile(Restarts, OwnMembers):
    def setUp(self):
        super().setUp()
        self.store = store_of(self.folder)


@needs_postgres
class RestartsWithServer(Restarts, OwnMembers):
    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(new_server(fsync=False))

    def setUp(self):
        drop_tables(self.server)
        super().setUp()
        self.store = self.server.store()

    def sql(self, statement):
        return self.server.sql(statement)
