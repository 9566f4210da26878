"""Schedules under wrong clocks and changes, deadlines, and running a job early."""
import json
import time

import pytest

from faketime import needs_faketime, preload_faketime
from senders import PATIENT, Hold, OwnMembers, SharedMembers, SharedMembersOnServer, append, call, cancel, outcome, respond, retry, send, stop_daemon
from support import metric, route
from messages.test_jobs import FOR_AN_HOUR, in_half_a_year
from messages.test_sends import LATER, fail_first, seconds_of

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
DAY = 86400


def dropped(hosts, reason):
    return sum(metric(host, f'ringside_messages_dropped_total{{reason="{reason}"}}') for host in hosts)


class Core:
    """These cases run with a file and with PostgreSQL."""

    def test_a_changed_schedule_keeps_its_failing_run(self):
        for former, changed in (({"Ringside_Every": "24h"}, {"Ringside_Cron": in_half_a_year()}), ({"Ringside_Every": "24h"}, {"Ringside_Every": "1h", **LATER})):
            key = self.key(self.b, lambda request: FOR_AN_HOUR if request.path == "/in" else append(request))
            run = self.sent(send(self.a, key, Ringside_Name="n", **former))
            self.wait_failures(key)
            schedule = self.sent(send(self.a, key, path="/mended", Ringside_Name="n", **changed))
            self.wait_value(key, b"m")
            self.assertEqual(([each.id for each in self.apps.requests[key]], self.listed(key, "id")), ([run, run], [schedule]))

    def test_a_failing_job_is_dropped_at_its_deadline_and_frees_the_jobs_behind_it(self):
        before = dropped((self.a, self.b), "deadline")
        key, receiver = self.key(self.a), self.key(self.b, lambda request: FOR_AN_HOUR if request.body == b"late" else append(request))
        self.send_from(key, receiver, b"late", Ringside_Job_Deadline="1s")
        self.send_from(key, receiver, b"next")
        self.wait_value(receiver, b"next")
        self.wait_states(key)
        self.assertEqual(dropped((self.a, self.b), "deadline"), before + 1)
        self.wait(lambda: "message_expired" in self.a.daemon.log(), "the log says so")

    def test_a_job_with_on_dead_is_dead_lettered_at_its_deadline_and_can_still_be_retried(self):
        key, receiver = self.key(self.a, lambda _: 200), self.key(self.b)
        self.turn(key, respond({"send": receiver, "text": "m", "name": "n", "deadline": "2020-01-01T00:00:00Z", "on_dead": "/refund"}))
        [notice] = self.wait(lambda: self.bodies(key), "the sender is notified")
        self.assertEqual((json.loads(notice)["cause"], json.loads(notice)["deadline"], self.bodies(receiver)),
                         ("deadline_passed", "2020-01-01T00:00:00.000Z", []))
        self.assertEqual(retry(self.a, key, "n").status, 204)
        self.wait_value(receiver, b"m")


class CoreOnServer(Core, SharedMembersOnServer):
    pass


class Schedules(Core, SharedMembers):
    def test_frequent_cron_jobs_run_in_the_repeated_hour_and_others_run_once(self):
        for cron, after, due in (("*/15 * * * *", "2036-10-26T00:46", "2036-10-26T01:00"), ("30 2 * * *", "2036-10-26T00:31", "2036-10-27T01:30")):
            self.sent(send(self.a, key := self.key(), Ringside_Cron=f"{cron} Europe/Berlin", Ringside_Delay=f"{after}:00Z"))
            self.assertEqual(self.listed(key, "due"), [f"{due}:00.000Z"])

    def test_every_attempt_has_the_scheduled_time(self):
        key, receiver = self.key(self.a), self.key(self.b, fail_first(500))
        self.send_from(key, receiver, b"m", Ringside_Delay="2020-02-03T04:05:06.789Z", Ringside_Scheduled_At="forged")
        self.wait_value(receiver, b"m")
        self.assertEqual([each.headers.get_all("Ringside-Scheduled-At") for each in self.apps.requests[receiver]], [["2020-02-03T04:05:06.789Z"]] * 2)
        self.assertIsNone(self.apps.requests[key][0].headers["Ringside-Scheduled-At"])

    def test_a_schedule_continues_after_a_run_has_missed_its_deadline(self):
        key = self.key(self.b)
        self.sent(send(self.a, key, Ringside_Every="3650d", Ringside_Delay="2020-01-01T00:00:00Z", Ringside_Job_Deadline="1h"))
        self.wait(lambda: seconds_of(self.listed(key, "due")[0]) > time.time(), "the next run is planned")
        self.assertEqual((self.bodies(key), self.listed(key, "state")), ([], ["waiting"]))

    def test_a_bad_deadline_is_refused_and_the_deadline_of_a_copied_request_is_ignored(self):
        key = self.key()
        for headers in ({"Ringside_Job_Deadline": "soon"}, {"Ringside_Job_Deadline": "0s"}, {"Ringside_Job_Deadline": "2040-01-01T00:00:00Z", "Ringside_Every": "1h"}):
            answer = send(self.a, key, **headers)
            self.assertEqual((outcome(answer), b"Ringside-Job-Deadline" in answer.body), ((400, "bad_request"), True))
        self.sent(send(self.a, key, Ringside_Deadline="2020-01-01T00:00:00Z"))
        self.wait_value(key, b"m")

    def test_a_waiting_job_or_alarm_runs_now(self):
        job = self.sent(send(self.a, key := self.key(self.b), **LATER))
        self.ringside("messages", key, "--retry", job)
        self.wait_value(key, b"m")
        self.turn(key, respond(Ringside_Alarm="1h"))
        self.assertEqual(retry(self.a, key, "alarm").status, 204)
        self.wait_states(key)
        self.assertEqual([each.path for each in self.apps.requests[key]], ["/in", "/", "/alarm"])

    def test_running_a_schedule_now_leaves_its_regular_runs_alone(self):
        for schedule in ({"Ringside_Cron": in_half_a_year()}, {"Ringside_Every": "1h", **LATER}):
            key, receiver = self.key(self.a), self.key(self.b)
            [regular] = self.send_from(key, receiver, b"m", Ringside_Name="n", **schedule)
            before = self.listed(key)
            for which, value in (("n", b"m"), (regular, b"mm")):
                self.assertEqual(retry(self.b, key, which).status, 204)
                self.wait_value(receiver, value)
                self.wait(lambda: self.listed(key) == before, "only the schedule is left")
            self.assertEqual(len({regular, *(each.id for each in self.apps.requests[receiver])}), 3)

    def test_retrying_a_failed_run_starts_no_extra_run(self):
        run = self.sent(send(self.a, key := self.key(self.b, fail_first(400)), Ringside_Name="n", Ringside_Every="24h"))
        self.wait_states(key, "waiting", "dead")
        self.assertEqual(retry(self.a, key, "n").status, 204)
        self.wait_states(key, "waiting")
        self.assertEqual((retry(self.a, key, run).status, self.value(key)), (404, b"m"))

    def test_a_schedule_without_a_handler_is_dead_lettered_once(self):
        before, key = dropped((self.a, self.b), "no_handler"), self.key(self.b, lambda _: 404)
        self.sent(send(self.a, key, Ringside_Name="n", Ringside_Every="100ms", Ringside_Max_Attempts="1"))
        for dead in (1, 2):
            self.wait(lambda: dropped((self.a, self.b), "no_handler") >= before + 3, "runs are skipped")
            self.assertEqual(self.listed(key, "state").count("dead"), dead)
            self.apps.handlers[key], value = append, self.value(key)
            self.wait(lambda: len(self.value(key) or b"") > len(value or b"") + 1, "the handler is back")
            before, self.apps.handlers[key] = dropped((self.a, self.b), "no_handler"), lambda _: 404
        self.assertEqual(cancel(self.a, key, "n").status, 204)


class Slots(OwnMembers):
    def test_a_job_does_not_start_after_waiting_for_a_slot_beyond_its_deadline(self):
        a, b = self.start("ab", *PATIENT, "--app-max-concurrency", "1", "--forward-queue-wait", "1m")
        key, receiver, hold = self.key(a), self.key(b), Hold(self)
        self.in_background(call, b, "POST", route(self.key(b, hold)))
        hold.arrived()
        self.send_from(key, receiver, b"m", Ringside_Job_Deadline="2s")
        deadline = time.time() + 2
        self.wait(lambda: time.time() > deadline, "the deadline has passed")
        hold.release()
        self.wait_states(key)
        self.assertEqual((self.bodies(receiver), dropped([a], "deadline")), ([], 1))


class DeadRuns(OwnMembers):
    def test_failing_schedules_stop_adding_dead_letters(self):
        self.start("a")
        key = self.key()
        self.turn(key, respond(*[{"send": key, "path": "/broken", "every": "100ms"}] * 50))
        self.apps.handlers[key] = lambda _: 400
        self.wait(lambda: dropped([self.a], "too_many_dead") > 0, "runs are dropped")
        self.assertEqual(call(self.a, "GET", "/v1/queues").json()["queues"][0]["dead"], 1000)
        self.wait(lambda: "message_discarded" in self.a.daemon.log(), "the log says so")


class LostResults(OwnMembers):
    def test_a_job_that_has_succeeded_is_not_dead_lettered_at_its_deadline(self):
        a, b = self.start("ab", *PATIENT)
        hold = Hold(self)
        key, receiver = self.key(a, lambda _: 200), self.key(b, hold)
        self.turn(key, respond({"send": receiver, "text": "m", "deadline": "3s", "on_dead": "/refund"}))
        deadline = time.time() + 3
        hold.arrived()
        stop_daemon(a)  # so that it never learns the result
        hold.release()
        self.wait(lambda: call(b, "GET", f"/v1/state/{receiver}").body == b"m", "the job has succeeded")
        self.wait(lambda: time.time() > deadline, "the deadline has passed")
        a.kill()
        self.restart(a)
        self.wait_states(key)
        self.assertEqual((self.bodies(receiver), self.bodies(key)), ([b"m"], []))


@needs_faketime
class WrongClocks(OwnMembers):
    def start_at(self, offset):
        self.set_clock(offset)
        self.start(environment={**preload_faketime(self.folder), "FAKETIME_TIMESTAMP_FILE": str(self.folder / "offset"), "FAKETIME_NO_CACHE": "1"})

    def set_clock(self, offset):
        (self.folder / "next").write_text(f"{round(offset):+}", encoding="ascii")
        (self.folder / "next").replace(self.folder / "offset")

    def restart_at(self, offset, statement=None):
        self.a.kill()
        self.set_clock(offset)
        if statement:
            self.sql(statement)
        self.restart(self.a)

    def test_declaring_a_schedule_again_corrects_its_time_at_once(self):
        self.start_at(30 * DAY)
        schedules = {self.key(): each for each in ({"Ringside_Every": "1h"}, {"Ringside_Every": "1h", "Ringside_Delay": "1h"}, {"Ringside_Cron": "@hourly"})}
        for key, schedule in schedules.items():
            self.sent(send(self.a, key, Ringside_Name="n", **schedule))
        self.restart_at(0)
        for key, schedule in schedules.items():
            self.sent(send(self.a, key, Ringside_Name="n", **schedule))
            self.assertLess(max(map(seconds_of, self.listed(key, "due"))), time.time() + 2 * 3600)

    def test_schedules_and_retries_recover_without_being_declared_again(self):
        self.start_at(30 * DAY)
        key, receiver, failing = self.key(), self.key(), self.key(handler=lambda _: FOR_AN_HOUR)
        [schedule] = self.send_from(key, receiver, b".", Ringside_Every="1s")
        self.sent(send(self.a, failing))
        self.wait_failures(failing)
        self.wait(lambda: self.value(receiver), "the schedule runs")
        self.apps.handlers[failing] = append
        self.restart_at(0)
        runs = len(self.value(receiver))
        self.wait(lambda: len(self.value(receiver)) >= runs + 2, "the schedule runs again")
        self.wait_value(failing, b"m")
        self.assertEqual(cancel(self.a, key, schedule).status, 204)

    def test_a_run_follows_new_zone_rules_and_happens_once(self):
        """Replacing the stored zone has the same effect as new rules for it."""
        self.start_at(0)
        self.sent(send(self.a, key := self.key(), Ringside_Cron=in_half_a_year("Etc/GMT-2")))
        old = seconds_of(self.listed(key, "due")[0])
        self.restart_at(old + 1 - time.time(), "UPDATE ringside_messages SET request = CAST(replace(CAST(request AS text), 'GMT-2', 'GMT-1') AS blob)")
        self.wait(lambda: seconds_of(self.listed(key, "due")[0]) == old + 3600, "the run has moved")
        self.assertEqual(self.bodies(key), [])
        self.restart_at(old + 3601 - time.time())
        self.wait(lambda: seconds_of(self.listed(key, "due")[0]) > old + DAY, "the next run is planned")
        self.assertEqual([seconds_of(each.headers["Ringside-Scheduled-At"]) for each in self.apps.requests[key]], [old + 3600])
